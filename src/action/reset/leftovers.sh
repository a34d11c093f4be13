# Removes what the components of the platform left on a host without pods. White space separates the names, and a name
# that ends with `*` is a prefix: $1 interfaces, $2 prefixes of chains, $3 routing tables, $4 protocols of routes,
# $5 mount points, $6 files and directories.
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
set -f
for family in -4 -6; do
    for table in $3; do
        ip $family route flush table "$table" 2>/dev/null
        while ip $family rule del table "$table" 2>/dev/null; do :; done
    done
    for protocol in $4; do ip $family route flush proto "$protocol" 2>/dev/null; done
done
links=$(ip -o link show) || exit 1
for link in $(printf '%s\n' "$links" | cut -d' ' -f2 | sed 's/[@:].*//'); do
    for name in $1; do
        # The peer of a veth is deleted with it.
        # shellcheck disable=SC2254 # The name is a pattern.
        case $link in $name) ip link del "$link" 2>/dev/null || ! ip link show "$link" >/dev/null 2>&1 ||
            { echo "failed to delete the interface $link" >&2; exit 1; } ;;
        esac
    done
done
for prefix in $2; do remove_chains "$prefix"; done
for mount in $5; do while timeout 20 umount -l "$mount" 2>/dev/null; do :; done; done
set +f
remove_planned $6

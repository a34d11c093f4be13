# Removes what the components of the platform left on a host without pods. White space separates the names, and a name
# that ends with `*` is a prefix: $1 interfaces, $2 prefixes of chains, $3 routing tables, $4 protocols of routes,
# $5 mount points, $6 files and directories, $7 prefixes of the comments of rules, $8 tables of nftables.
set -f
remove_routes "$3" "$4" && remove_links "$1" || exit 1
for prefix in $2; do remove_chains "$prefix" || exit 1; done
for prefix in $7; do remove_commented_rules "$prefix" || exit 1; done
for table in $8; do remove_nft_tables "$table" || exit 1; done
for mount in $5; do while timeout 20 umount -l "$mount" 2>/dev/null; do :; done; done
no_mounts $5 || exit 1
set +f
remove_planned $6

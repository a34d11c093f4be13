# Gets provision, whose digest is $1 and whose size is $2, and starts it as a relay. It comes from the relay at the address
# $3 and the port $4, or with $3 = store from the blob $4, which stays when $5 is "keep". Standard input has the ticket
# for the program on its first line, then the order of the relay. Exits with 69 when the other relay failed.
umask 077
read -r ticket && mkdir -p "${order%/*}" "${program%/*}" && stop && cat >$order || exit 1
out=${order%.*}.out started=''
trap 'rm -f -- "$out"; [ -n "$started" ] || stop' EXIT
if [ "$3" = store ]; then
    cp -- "$4" $program || exit 1
    [ "$5" = keep ] || rm -f -- "$4"
else
    command -v bash >/dev/null || { echo "bash is missing" >&2; exit 1; }
    # bash is the only client of TCP that hosts usually have. A firewall may drop the packets.
    # shellcheck disable=SC2016 # bash expands it.
    timeout 4 bash -c ': <"/dev/tcp/$1/$2"' bash "$3" "$4" 2>/dev/null || { echo "no connection to port $4" >&2; exit 69; }
    # shellcheck disable=SC2016 # bash expands it.
    echo "$ticket" | timeout 60 bash -c 'read -r ticket && exec 3<>"/dev/tcp/$3/$4" || exit 1
        printf "GET /v2/provision/blobs/sha256:%s HTTP/1.0\r\nAuthorization: %s\r\n\r\n" "$1" "$ticket" >&3
        while read -r -n 1000 -t 15 line <&3 && [ ${#line} -gt 1 ]; do :; done
        exec head -c "$2" <&3' bash "$@" >$program
fi
[ "$(sha256 $program)" = "$1" ] || { echo "the program arrived incomplete or changed" >&2; exit 69; }
chmod 700 $program && : >"$out" || exit 1
systemd-run --quiet --collect --unit=$unit -p NoNewPrivileges=yes -p CapabilityBoundingSet= -p TimeoutStopSec=5 \
    -p "ExecStopPost=/bin/rm -f $program $order" sh -c "exec $program relay serve <$order >$out 2>&1" || exit 1
for _ in $(seq 150); do
    read -r said _ <"$out"
    [ "$said" != serving ] || { started=yes; rm -f $order; exit 0; }
    [ -z "$said" ] && systemctl -q is-active $unit || break
    sleep 0.1
done
echo "the relay did not start: $(head -n 1 "$out")" >&2
exit 1

# Whether TCP connections to "ADDRESS PORT" ... can be made from here. Prints "WORD ADDRESS PORT" for each: open; closed (the
# host answers that nothing listens there); silent (no answer in 2 seconds); rejected (a router or a firewall says no);
# unknown. Or "tools none" where no program at hand makes connections. Nothing is sent over a connection.
tried=$(timeout 2 bash -c ': </dev/tcp/127.0.0.1/1' 2>&1)
case $?$tried in 0* | 124* | 143* | *refused* | *reset*) tool=bash ;; *) tool='' ;; esac
if [ "$tool" = bash ]; then
    try() { timeout 2 bash -c ': <"/dev/tcp/$1/$2"' bash "$1" "$2" 2>&1; }
elif command -v perl >/dev/null; then
    try() { timeout 2 perl -e 'use Socket qw(:DEFAULT inet_pton pack_sockaddr_in6); my ($h, $p) = @ARGV; my $f = $h =~ /:/ ? AF_INET6 : AF_INET;
        my $i = inet_pton($f, $h); socket(my $s, $f, SOCK_STREAM, 0) or die "$!\n";
        connect($s, $f == AF_INET6 ? pack_sockaddr_in6($p, $i) : pack_sockaddr_in($p, $i)) or die "$!\n"' "$1" "$2" 2>&1; }
elif python=$(command -v python3 || ls /usr/libexec/platform-python 2>/dev/null); then
    try() { timeout 2 "$python" -c 'import socket, sys; socket.create_connection((sys.argv[1], int(sys.argv[2])))' "$1" "$2" 2>&1; }
else
    echo "tools none"
    exit 0
fi
one() {
    a=$1
    # A name is resolved as the host's own programs resolve it.
    case $1 in *[!0-9.]*) case $1 in *:*) ;; *) a=$(getent ahosts "$1" | { read -r x _; echo "$x"; }) ;; esac ;; esac
    [ -n "$a" ] || { echo "unresolved $1 $2"; return; }
    said=$(try "$a" "$2")
    case $? in
    0) echo "open $1 $2" ;;
    # The timeout of BusyBox ends with the status of the signal.
    124 | 143) echo "silent $1 $2" ;;
    *)
        case $said in
        *refused* | *reset*) echo "closed $1 $2" ;;
        *"No route"* | *nreachable* | *rohibited* | *ermission* | *"not permitted"*) echo "rejected $1 $2" ;;
        *) echo "unknown $1 $2" ;;
        esac
        ;;
    esac
}
n=0
for t in "$@"; do
    one "${t% *}" "${t#* }" &
    n=$((n + 1))
    [ $((n % 64)) != 0 ] || wait
done
wait

# Arguments: $1 the program as a blob, $2 the directory, $3 whether to `keep` the blob, $4 the command of
# `provision certs`. The order is on standard input.
umask 077
mkdir -p -- "$2" && chmod 700 "$2" || exit 1
program=$(beside "$2/program") && cp -- "$1" "$program" && chmod 700 "$program" || exit 1
[ "$3" = keep ] || rm -f -- "$1"
"$program" certs "$4"
code=$?
rm -f -- "$program"
exit $code

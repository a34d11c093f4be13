# Prints $3 bytes of the file $1, or as many as it has, after its first $2 MiB.
# dd only moves the position in the file: that of uutils loses data when it writes long lines to a pipe.
{ dd bs=1048576 skip="$2" count=0 2>/dev/null && head -c "$3"; } <"$1"

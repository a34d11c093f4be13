# Appends standard input to the file $1, which only root can read. When $2 is "first", it replaces the content.
umask 077
if [ "$2" = first ]; then cat >"$1"; else cat >>"$1"; fi

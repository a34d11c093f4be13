# Sets the kernel parameter $1 to $2, and records its first value for `reset`.
d=/var/lib/provision; mkdir -p "$d" || exit 1
f="/proc/sys/$(printf %s "$1" | tr ./ /.)"
grep -q "^$1=" "$d/sysctl.before" 2>/dev/null || echo "$1=$(tr -s '\t\n ' '   ' <"$f" | sed 's/ *$//')" >>"$d/sysctl.before"
printf %s "$2" >"$f"

# Prints "table" when the firewall rules of provision are loaded, and "table same" when they have the version $1.
command -v nft >/dev/null || exit 0
tables=$(nft list tables) || exit 1
printf '%s\n' "$tables" | grep -qx 'table inet provision' || exit 0
if [ -n "$1" ] && nft list chain inet provision "$1" >/dev/null 2>&1; then echo 'table same'; else echo table; fi

# Prints name and version of those packages in the arguments that are installed; without arguments, of all.
dpkg-query -W -f '${db:Status-Status} ${Package} ${Version}\n' "$@" 2>/dev/null | sed -n 's/^installed //p'

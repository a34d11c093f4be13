# Prints name and version of those packages in the arguments that are installed; without arguments, of all. A package that
# the site holds has `held` as a third word.
dpkg-query -W -f '${db:Status-Status} ${Package} ${Version} ${db:Status-Want}\n' "$@" 2>/dev/null |
    sed -n 's/ hold$/ held ./; s/ [^ ]*$//; s/^installed //p'

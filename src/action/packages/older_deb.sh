# older NAME VERSION: whether an older version of the package is installed.
older() {
    have=$(dpkg-query -W -f '${db:Status-Status} ${Version}\n' "$1" 2>/dev/null | sed -n 's/^installed //p' | head -n 1)
    [ -n "$have" ] && dpkg --compare-versions "$have" lt "$2"
}

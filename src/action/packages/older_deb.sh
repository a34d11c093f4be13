# version NAME: prints the installed version of the package, and fails without one.
version() { dpkg-query -W -f '${db:Status-Status} ${Version}\n' "$1" 2>/dev/null | sed -n 's/^installed //p' | head -n 1 | grep .; }
# older NAME VERSION: whether an older version of the package is installed.
older() { have=$(version "$1") && dpkg --compare-versions "$have" lt "$2"; }

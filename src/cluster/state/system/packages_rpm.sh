# Prints name and version of those packages in the arguments that are installed; without arguments, of all.
[ $# -gt 0 ] || set -- -a
rpm -q --qf '%{NAME} %{EPOCHNUM}:%{VERSION}-%{RELEASE}\n' "$@" 2>/dev/null | grep -v ' is not installed$' || true

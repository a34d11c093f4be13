# Prints name and version of those packages in the arguments that are installed.
rpm -q --qf '%{NAME} %{EPOCHNUM}:%{VERSION}-%{RELEASE}\n' "$@" 2>/dev/null | grep -v ' is not installed$' || true

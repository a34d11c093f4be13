# older NAME VERSION: whether the package is installed. dnf itself selects the newer version.
older() { rpm -q "$1" >/dev/null 2>&1; }

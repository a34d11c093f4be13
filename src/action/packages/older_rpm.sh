# version NAME: fails unless the package is installed.
version() { rpm -q "$1" 2>/dev/null; }
# older NAME VERSION: whether the package is installed. dnf itself selects the newer version.
older() { version "$1" >/dev/null; }

# sha256 FILE [SIZE]: prints the digest in hex. Uses openssl where it is installed: with the SHA instructions of the
# processor it is three times as fast as coreutils on large files.
sha256() {
    if [ "${2:-$(stat -Lc %s -- "$1")}" -gt 1000000 ] && command -v openssl >/dev/null 2>&1; then
        _h=$(openssl dgst -sha256 -r <"$1" 2>/dev/null) _h=${_h%% *}
        if [ ${#_h} = 64 ]; then echo "$_h"; return; fi
    fi
    _h=$(sha256sum <"$1") && echo "${_h%% *}"
}

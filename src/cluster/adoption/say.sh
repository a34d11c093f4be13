# say KEY COMMAND...: prints the output of the command as KEY=BASE64, and ends the script when the command fails.
say() {
    key=$1
    shift
    out=$("$@") || { echo "failed to read $key" >&2; exit 1; }
    printf '%s=%s\n' "$key" "$(printf '%s\n' "$out" | base64 -w0)"
}

# $1 the firewall, or nothing; the other arguments are its rules. Prints "missing RULE" for each that it does not have,
# "extra RULE" for each other rule that provision added, and "end".
firewall=$1
shift
wanted=$(printf '%s\n' "$@")
if [ -n "$firewall" ]; then
    have=$(rules_of "$firewall") || exit 1
    without "$wanted" "$have" | sed 's/^/missing /'
    if [ "$firewall" = firewalld ]; then
        have=$(rules_of firewalld --permanent) || exit 1
        without "$wanted" "$have" | sed 's/^/missing /'
    fi
fi
without "$(cat $added 2>/dev/null)" "$(printf '%s\n' "$wanted" | sed "s/^/$firewall /")" | sed 's/^[a-z]* /extra /'
echo end

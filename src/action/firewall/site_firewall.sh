# $1 the firewall, or nothing; the other arguments are its rules. Adds those that it does not have, and removes the other
# rules that provision added. A rule that the site had before is not recorded, so it is never removed.
firewall=$1
shift
wanted=$(printf '%s\n' "$@")
if [ -n "$firewall" ]; then
    have=$(rules_of "$firewall" --permanent) || exit 1
    missing=$(without "$wanted" "$have")
    without "$missing" "$(recorded "$firewall")" | sed "s/^/$firewall /" >>$added || exit 1
    # firewalld has a second set of rules until its next reload.
    [ "$firewall" = ufw ] || missing=$wanted
    change_rules "$firewall" add "$missing" || exit 1
fi
remove_added "$firewall" "$wanted"

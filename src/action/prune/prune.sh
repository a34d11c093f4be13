# Removes what a host does not need any more. Each line of standard input is `label IMAGE KEY=VALUE`, `image NAME` or
# `file PATH`.
while read -r kind name label; do
    case $kind in
    label) ctr -n k8s.io images label "$name" "$label" ;;
    image) ctr -n k8s.io images rm "$name" ;;
    file) rm -f -- "$name" ;;
    *) false ;;
    esac >/dev/null </dev/null || exit 1
done

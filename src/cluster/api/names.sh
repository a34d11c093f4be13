# Prints NAMESPACE/NAME for each object of the resource $1 that the field selector $2 matches, and `end`. The API sends a
# table, which has no contents.
table=$(kube get "$1" --all-namespaces --field-selector="$2" --no-headers) || exit
printf '%s\n' "$table" | awk 'NF > 1 { print $1 "/" $2 }'
echo end

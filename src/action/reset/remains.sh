# Prints what a reset would remove, one thing on each line, then `end`. White space separates the names: $1 files,
# $2 directories, $3 the paths of the site that stay, and from $4 on the arguments of leftovers.sh.
spare "$3"
for f in $1; do ! is_own_file "$f" || echo "file $f"; done
has_entries() { echo "directory $planned"; }
for planned in $2; do with_content has_entries "$planned" || exit 1; done
network=$(chains_named "$own_chains" && routes_named '' $own_protocol && links_named "$own_links" &&
    commented_rules "$dns_cache_comment" && nft_tables_named kube-proxy) || exit 1
[ -z "$network" ] || printf '%s\n' "$network" | sed 's/^/network /'
leftovers=$(
    links_named "$4" && routes_named "$6" "$7" || exit 1
    for prefix in $5; do chains_named "$prefix" || exit 1; done
    for mount in $8; do [ ! -e "$mount" ] || mounts_in "$mount" || exit 1; done
    for path in $9; do ! is_present "$path" || echo "$path"; done
    for prefix in ${10}; do commented_rules "$prefix" || exit 1; done
    for table in ${11}; do nft_tables_named "$table" || exit 1; done
) || exit 1
[ -z "$leftovers" ] || printf '%s\n' "$leftovers" | sed 's/^/leftover /'
echo end

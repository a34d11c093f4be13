# Prints what a reset would remove, one thing on each line, then `end`. The arguments are those of uninstall.sh and leftovers.sh.
spare "$keeps"
for f in $files; do ! is_own_file "$f" || echo "file $f"; done
has_entries() { echo "directory $planned"; }
for planned in $dirs; do with_content has_entries "$planned" || exit 1; done
network=$(chains_named "$own_chains" && routes_named '' $own_protocol && links_named "$own_links" &&
    commented_rules "$dns_cache_comment" && nft_tables_named kube-proxy) || exit 1
[ -z "$network" ] || printf '%s\n' "$network" | sed 's/^/network /'
leftovers=$(
    links_named "$interfaces" && routes_named "$route_tables" "$route_protocols" || exit 1
    for prefix in $chain_prefixes; do chains_named "$prefix" || exit 1; done
    for mount in $mounts; do [ ! -e "$mount" ] || mounts_in "$mount" || exit 1; done
    for path in $paths; do ! is_present "$path" || echo "$path"; done
    for prefix in $rule_comments; do commented_rules "$prefix" || exit 1; done
    for table in $nft_tables; do nft_tables_named "$table" || exit 1; done
) || exit 1
[ -z "$leftovers" ] || printf '%s\n' "$leftovers" | sed 's/^/leftover /'
echo end

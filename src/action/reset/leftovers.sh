# Removes what the components of the platform left on a host without pods. An interface or a path that ends with `*` is
# a prefix.
set -f
remove_routes "$route_tables" "$route_protocols" && remove_links "$interfaces" || exit 1
for prefix in $chain_prefixes; do remove_chains "$prefix" || exit 1; done
for prefix in $rule_comments; do remove_commented_rules "$prefix" || exit 1; done
for table in $nft_tables; do remove_nft_tables "$table" || exit 1; done
for mount in $mounts; do while timeout 20 umount -l "$mount" 2>/dev/null; do :; done; done
no_mounts $mounts || exit 1
set +f
remove_planned $paths

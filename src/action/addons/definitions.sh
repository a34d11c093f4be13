# Applies the definitions in the directories `crds` of a chart and of its enabled subcharts, and prints their names. They
# are too large for the annotation of a client-side apply. Fields that others have changed are overwritten.
# shellcheck disable=SC2154 # render.sh sets t.
mkdir "$t/out" && render --include-crds --output-dir "$t/out" >/dev/null || exit 1
find "$t/out" -type f -path '*/crds/*' ! -path '*/templates/*' >"$t/found" && sort -o "$t/found" "$t/found" || exit 1
set --
while read -r file; do set -- "$@" -f "$file"; done <"$t/found"
[ $# = 0 ] || kubectl apply --server-side --force-conflicts --field-manager=provision -o name "$@"

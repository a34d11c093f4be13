# Defines `render`, which runs `helm template` with the APIs of the cluster. Arguments: $1 the chart, or nothing when it
# follows the values on standard input, $2 its sha256, $3 the release, $4 the namespace, $5 whether to skip the check of the
# values against the chart's schema.
chart=$1 release=$3 ns=$4 t=/run/provision/render-$$ schema=''
[ "$5" != true ] || schema=--skip-schema-validation
read_values
[ -n "$chart" ] || { chart=$t/chart && cat >"$chart"; } || exit 1
check "$chart" "$2"
ln -s "$chart" "$t/chart.tgz" || exit 1
# The list is printed also when an extension of the API does not answer.
apis=$(kubectl --request-timeout=30s api-resources --no-headers 2>/dev/null |
    sed -n 's|.* \([^ ]*\)  *[a-z]*  *\([^ ]*\) *$|\1,\1/\2|p' | sort -u | tr '\n' ,)
version=$(kubectl --request-timeout=30s get --raw /version | sed -n 's/.*"gitVersion": *"\([^"]*\)".*/\1/p')
[ -n "$apis" ] && [ -n "$version" ] || { echo "the API does not list its resources" >&2; exit 1; }
# shellcheck disable=SC2086,SC2154 # read_values sets the options.
render() { helm template "$release" "$t/chart.tgz" -n "$ns" --kube-version "$version" --api-versions "${apis%,}" --no-hooks $schema $values "$@"; }

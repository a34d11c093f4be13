#!/usr/bin/env bash
# The same images cross the gap with `provision`, Zarf and Hauler: each builds one archive with an empty cache, verifies it,
# and pushes it to an empty registry. The tools take turns. Prints one table of ratios. Needs five times the images' size in TMPDIR.
# Usage: bundlers.sh     `zarf` and `hauler` must be in PATH.
# BENCH_IMAGES: the number of images, each of 250 MB; by default 20
# BENCH_RUNS: the number of runs of each tool, of which the table has the median; by default 3
# PROVISION_LAB_PROGRAM: the program to measure; by default, the release binary is built
set -euo pipefail
cd "$(dirname "$0")/../.."
for program in zarf hauler docker-registry skopeo curl jq ss; do
    command -v $program >/dev/null || { echo "bundlers.sh needs $program in PATH" >&2; exit 2; }
done
provision=${PROVISION_LAB_PROGRAM:+$(realpath "$PROVISION_LAB_PROGRAM")}
[ -n "$provision" ] || { cargo build --quiet --release; provision=$PWD/target/release/provision; }
cosign=$(tests/tools/tool.sh cosign 3.0.4)
. tests/bench/bundlers/upstream.sh

work=$(mktemp -d) servers=() tools=(provision zarf hauler)
trap 'kill "${servers[@]}" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
# No tool finds a cache, a login or a cluster of the user.
export HOME=$work/home TMPDIR=$work/home XDG_CACHE_HOME=$work/home PROVISION_CACHE=$work/home/cache KUBECONFIG=$work/none
mkdir home

provision_build() { "$provision" bundle lock -l home/lock.toml && "$provision" bundle build -l home/lock.toml -o out/bundle.tar; }
provision_verify() { "$provision" bundle verify out/bundle.tar; }
provision_push() { "$provision" bundle push "$target" -b out/bundle.tar --plain-http --allow-unsigned --images-only; }

# Zarf verifies only a signed package. Without its SBOMs and its compression, it saves time.
zarf_build() { zarf package create . -o out --skip-sbom --signing-key cosign.key --signing-key-pass bench --plain-http --confirm; }
zarf_verify() { zarf package verify out/*.tar --key cosign.pub; }
zarf_push() {
    zarf package mirror-resources out/*.tar --key cosign.pub --images --registry-url "$target" --no-img-checksum --plain-http --confirm
}

# Hauler has no command that verifies an archive. It must load one before it can push.
hauler_build() { hauler store sync -s home/store --image-txt images.txt --exclude-extras && hauler store save -s home/store -f out/haul.tar.zst; }
hauler_verify() { hauler store load -s home/store -f out/haul.tar.zst; }
hauler_push() { hauler store copy -s home/store --plain-http "registry://$target"; }

empty() { rm -rf "$@" && mkdir "$@"; } # DIRECTORY...

# The time ends when the files are on the disk.
measure() { # TOOL OPERATION
    local begun
    sync --file-system .
    begun=$(date +%s%3N)
    "$1_$2" >tool.log 2>&1 </dev/null || { echo "failed: $1 $2"; tail -n 20 tool.log; exit 1; } >&2
    sync --file-system .
    jq -nc --arg tool "$1" --arg operation "$2" "{\$tool, \$operation, seconds: ($(($(date +%s%3N) - begun)) / 1000)}" | tee -a figures
}

all_arrived() {
    local repository count=0
    for repository in $(curl -fsS --noproxy '*' "$target/v2/_catalog" | jq -r '.repositories[] | select(contains("bench/app"))'); do
        skopeo inspect --raw --tls-verify=false "docker://$target/$repository:1" >/dev/null && count=$((count + 1))
    done
    [ $count = "$(wc -l <images.txt)" ]
}

table() {
    echo "== seconds, and the time of provision divided by that of the other"
    jq -sr 'def median: sort | (.[(length - 1) / 2 | floor] + .[length / 2 | floor]) / 2;
        def rounded: . * 100 | round / 100;
        def took($tool; $operations): [$operations[] as $one | map(select(.tool == $tool and .operation == $one).seconds) | median] | add;
        (["build"], ["verify"], ["push"], ["build", "verify", "push"]) as $row | took("provision"; $row) as $own |
        [$ARGS.positional[] as $tool | took($tool; $row) | "\($tool) \(rounded) (\($own / . | rounded))"] |
        "\($row | join(" + ")): \(join(", "))"' --args "${tools[@]}" <figures
}

serve_upstream "${BENCH_IMAGES:-20}"
serve_registry target
target=$served
COSIGN_PASSWORD=bench "$cosign" generate-key-pair 2>/dev/null
jq -Rn '{kind: "ZarfPackageConfig", metadata: {name: "bench", uncompressed: true},
    components: [{name: "images", required: true, images: [inputs]}]}' <images.txt >zarf.yaml

for _ in $(seq "${BENCH_RUNS:-3}"); do
    for tool in "${tools[@]}"; do
        empty home out target
        measure "$tool" build
        # Only the archive crosses the gap.
        empty home
        measure "$tool" verify
        measure "$tool" push
        all_arrived || { echo "failed: $tool has not pushed all images" >&2; exit 1; }
    done
done
table

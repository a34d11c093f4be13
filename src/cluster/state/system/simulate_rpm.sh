# As simulate_deb.sh, with dnf. $1 is repomd.xml, $2 has the packages to install, and $3 those to update.
dir=${INPUT%/*}/dnf
mkdir -p "$dir/repodata" && printf %s "$1" >"$dir/repodata/repomd.xml" &&
    base64 -d <"$INPUT" | gzip -dc >"$dir/repodata/primary.xml" || exit 1
simulate() {
    dnf --assumeno --best --setopt=reposdir="$dir/none" --setopt=cachedir="$dir/cache" --setopt=logdir="$dir" \
        --repofrompath=provision,"file://$dir" --disablerepo='*' --enablerepo=provision --setopt=install_weak_deps=False \
        "$@" >"$dir/out" 2>&1
    status=$?
    if [ $status = 0 ] || grep -q '^Operation aborted' "$dir/out"; then
        # The section `Removing:` has only the oldest kernels, beyond installonly_limit.
        awk '/^[^ ]/ { section = $0 } $1 == "replacing" { replaced = $2; sub(/\.[^.]*$/, "", replaced) }
            $1 == "replacing" && replaced != name && $2 != name { print "removes", replaced }
            /^ [^ ]/ { name = $1 } /^ [^ ]/ && section ~ /^(Installing|Upgrading)/ { print "gets", name }
            /^ [^ ]/ && section ~ /^Removing dependent/ { print "removes", name }' "$dir/out"
    else
        awk '/^(Error|Failed|No match|All matches)/ { cause = 1 } cause && !/^\(try/ { $1 = $1; print "refuses", $0; n++ }
            END { if (!n) print "refuses", $0 }' "$dir/out"
    fi
}
set -f
# shellcheck disable=SC2086 # Lists of names.
{ [ -z "$2" ] || simulate install $2; [ -z "$3" ] || simulate upgrade $3; }
echo end

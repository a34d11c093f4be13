# Asks apt what it would do to install or update the packages in the arguments from the repository of a bundle, and changes
# nothing. $1 is the Release file, and $INPUT has the index. The lines are `gets NAME`, `removes NAME` and `refuses TEXT`.
dir=${INPUT%/*}/apt release=$1
shift
# The names that `apt-get update` would give these files. That command runs hooks of the site.
list=$dir/_var_lib_provision_repo_deb_._
mkdir "$dir" && printf %s "$release" >"${list}Release" && base64 -d <"$INPUT" | gzip -dc >"${list}Packages" &&
    echo 'deb [trusted=yes] file:/var/lib/provision/repo/deb ./' >"$dir/sources.list" || exit 1
if apt-get -q -s -y -o Dir::Etc::sourcelist="$dir/sources.list" -o Dir::Etc::sourceparts=- -o Dir::State::lists="$dir" \
    -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= -o Dir::Log::Planner= -o APT::Default-Release= \
    -o Debug::NoLocking=1 install --no-install-recommends "$@" >"$dir/out" 2>&1; then
    # A package that an interrupted run has unpacked is only configured.
    awk '{ sub(/:.*/, "", $2) } $1 == "Inst" || $1 == "Conf" { print "gets", $2 }
        $1 == "Remv" || $1 == "Purg" { print "removes", $2 }' "$dir/out"
else
    awk '/held packages will be|unmet dependencies/ { cause = 1; next } !/^ / { cause = 0 }
        cause || /^E: / { $1 = $1; print "refuses", $0; n++ } END { if (!n) print "refuses", $0 }' "$dir/out"
fi
echo end

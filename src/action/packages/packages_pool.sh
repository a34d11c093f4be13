# Arguments: $1 the content store, $2 the directory of the repository, $3 the names of the packages that have to be
# installed, separated by white space, then for each package its path, digest, name and version. Fills the pool with
# links to the content store, and hashes each file again immediately before.
store=$1 repo=$2 install=$3; shift 3
export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
umask 022
remove_tree "$repo/pool" && mkdir -p -- "$repo/pool" || exit 1
# apt reads as a user of its own.
chmod 755 -- "${repo%/*/*}" "${repo%/*}" "$repo" "$repo/pool" || exit 1
while [ $# -gt 0 ]; do
    check "$store/$2" "$2"
    ln -f -- "$store/$2" "$repo/$1" 2>/dev/null || cp -- "$store/$2" "$repo/$1" || exit 1
    if older "$3" "$4"; then install="$install $3"; fi
    shift 4
done

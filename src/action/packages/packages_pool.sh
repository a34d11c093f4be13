# Arguments: $1 the content store, $2 the directory of the repository, $3 the names of the packages that have to be
# installed, separated by white space, $4 "missing" to install only those that are, "all" to update too, or for the update
# of a drained node the value of packages.reboot, $5 the record of that update, $6 the file that makes a reboot due.
# The file `list` in the repository has a line for each package with its path, digest, name and version.
# Fills the pool with links to the content store, and hashes each file again immediately before.
store=$1 repo=$2 mode=$4 record=$5 due=$6 install='' update=''
export LC_ALL=C
umask 022
remove_tree "$repo/pool" && mkdir -p -- "$repo/pool" || exit 1
# apt reads as a user of its own.
chmod 755 -- "${repo%/*/*}" "${repo%/*}" "$repo" "$repo/pool" || exit 1
for name in $3; do version "$name" >/dev/null || install="$install $name"; done
while read -r path digest name wanted; do
    check "$store/$digest" "$digest"
    ln -f -- "$store/$digest" "$repo/$path" 2>/dev/null || cp -- "$store/$digest" "$repo/$path" || exit 1
    if [ "$mode" != missing ] && older "$name" "$wanted"; then update="$update $name"; fi
done <"$repo/list" || exit 1
case $mode in missing | all) ;; *)
    # An interrupted run may have installed a kernel, or unpacked half of a package.
    if [ -f "$record" ] && ! grep -qx '\.' "$record"; then update="$update $(cat "$record")"; fi
    for name in $install $update; do echo "$name"; done | put /dev/stdin "$record" 644 || exit 1
    ;;
esac

# copy_tree FROM TO: copies a directory, with hard links where possible. TO appears only when it is complete and on disk,
# which `mv` does not promise between two file systems.
copy_tree() (
    # Not "$1/." for a link: the cp of uutils cannot copy that to a new directory.
    from=$(readlink -f -- "$1") && remove_tree "$2.partial" && mkdir -p -- "${2%/*}" || exit 1
    { cp -al -- "$from" "$2.partial" 2>/dev/null || { remove_tree "$2.partial" && cp -a -- "$from" "$2.partial"; }; } &&
        sync -f "$2.partial" && mv -T -- "$2.partial" "$2" && sync "${2%/*}" || { remove_tree "$2.partial"; exit 1; }
)

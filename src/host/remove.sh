# mounts_in PATH: prints the mount points at and below PATH, the deepest first, escaped as in /proc/self/mountinfo.
mounts_in() (
    export LC_ALL=C
    all=$(cut -d' ' -f5 /proc/self/mountinfo) && [ -n "$all" ] && real=$(readlink -f -- "$1") &&
        real=$(printf '%s\n' "${real%/}" | sed -e :a -e '$!{N;ba' -e '}' -e 's/\\/\\134/g; s/ /\\040/g; s/\t/\\011/g; s/\n/\\012/g') ||
        { echo "failed to list the mounts below $1" >&2; exit 1; }
    printf '%s\n' "$all" | while IFS= read -r m; do case $m/ in "$real"/*) printf '%s\n' "$m" ;; esac; done | sort -r
)
# unescaped MOUNT: prints a line of mounts_in as a path, and a slash, which protects a line break at its end.
unescaped() { printf '%b/' "$(printf '%s\n' "$1" | LC_ALL=C sed 's/\\/\\0/g')"; }
# no_mounts PATH...: fails, and names the mounts, when a path is or contains a mount point. A link contains none.
no_mounts() (
    for path; do
        [ -e "$path" ] && [ ! -L "$path" ] || continue
        found=$(mounts_in "$path") || exit 1
        [ -n "$found" ] || continue
        printf '%s\n' "$found" | head -n 10 | while IFS= read -r m; do
            m=$(unescaped "$m")
            printf '%s is still mounted\n' "${m%/}"
        done >&2
        echo "$path was not removed: unmount these paths with umount, and run the same command again" >&2
        exit 1
    done
)
# remove_tree PATH...: removes absolute paths with their content, or none of them when one has a mount.
remove_tree() (
    no_mounts "$@" || exit 1
    for path; do
        [ -d "$path" ] && [ ! -L "$path" ] || { rm -f -- "$path" || exit 1; continue; }
        # -xdev does not notice a bind mount of the same file system. It is for a mount that appears after the check.
        find "$path" -xdev ! -type d -exec rm -f -- {} + && find "$path" -xdev -depth -type d -exec rmdir -- {} + || exit 1
    done
)

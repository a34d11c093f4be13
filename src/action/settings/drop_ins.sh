# Renames the drop-ins of containerd whose version is higher than that of its configuration, after a rollback. containerd
# would not start with them, and the program that wrote one writes it again.
set_newer_drop_ins_aside() {
    version_of() { sed -n 's/^version *= *\([0-9][0-9]*\).*/\1/p' "$1" 2>/dev/null | head -n 1; }
    root_version=$(version_of /etc/containerd/config.toml)
    for drop_in in /etc/containerd/conf.d/*.toml; do
        [ -f "$drop_in" ] && own_version=$(version_of "$drop_in") && [ "${own_version:-0}" -gt "${root_version:-99}" ] || continue
        mv -- "$drop_in" "$drop_in.newer" && echo "$drop_in needs a newer containerd, and is now $drop_in.newer" >&2 || return 1
    done
}

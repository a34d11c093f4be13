# shellcheck shell=bash
# Copies of the compiled dependencies, without anything of our own crates. Cargo still checks each of them.

# Writes them as a tar. Cargo compares the times of the files, and only this format keeps their fractions of a second.
pack_dependencies() {
    tar -c --format=posix --exclude=debug/build/provision -C "${CARGO_TARGET_DIR:-target}" debug/build
}

# Prints the path of the copy for this compiler and these versions.
cached_dependencies() {
    local key
    key=$(rustc -vV | cat - Cargo.toml Cargo.lock | sha256sum | cut -c1-16)
    echo "${XDG_CACHE_HOME:-$HOME/.cache}/provision/dependencies/$key.tar"
}

# Fills a new target directory from the cache, if that has a readable copy.
restore_dependencies() {
    local copy target=${CARGO_TARGET_DIR:-target}
    copy=$(cached_dependencies)
    [[ -e $copy && ! -e $target/debug ]] || return 0

    mkdir -p "$target"
    tar -x -f "$copy" -C "$target" || rm -rf "$copy" "$target/debug"
}

# Replaces the copy of other versions.
cache_dependencies() {
    local copy
    copy=$(cached_dependencies)
    [ ! -e "$copy" ] || return 0

    rm -rf "${copy%/*}"
    mkdir -p "${copy%/*}"
    pack_dependencies >"$copy.partial" && mv "$copy.partial" "$copy"
}

#!/usr/bin/env bash
# release/seed.sh DIR
#
# Writes DIR/rustc, a RUSTC_WRAPPER under which the hash maps of procedural macros have the same order in every build. The
# macro fl!, which the crate age uses, writes code in the order of such a map. Only the compiler gets the fixed seed: the
# program that it builds takes its random numbers from the kernel.
set -euo pipefail
dir=${1:?usage: release/seed.sh DIR}
mkdir -p "$dir"
gcc -shared -fPIC -Wall -Werror -o "$dir/libfixed-seed.so" -x c - <<'END'
#include <string.h>
#include <sys/random.h>
ssize_t getrandom(void *buffer, size_t length, unsigned int flags) {
    memset(buffer, 1, length);
    return length;
}
END
# A path in LD_PRELOAD cannot contain spaces.
cat >"$dir/rustc" <<'END'
#!/bin/sh
LD_LIBRARY_PATH=${0%/*}${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH} LD_PRELOAD=libfixed-seed.so exec "$@"
END
chmod +x "$dir/rustc"

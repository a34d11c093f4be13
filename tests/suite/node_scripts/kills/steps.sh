#!/bin/sh
# Counts the commands that change the node, and kills the process group $GROUP at the one with the number $KILL_AT.
is_due() {
    read -r kill_count </kills/count
    echo $((kill_count + 1)) >/kills/count
    [ $((kill_count + 1)) = "$KILL_AT" ]
}
# `timeout` gives its command another group, which is 0 here.
die() { echo "$*" >/kills/fired; kill -9 "-$GROUP" 0; }
step() { ! is_due || die "$@"; }
any_exists() { for kill_path; do [ ! -e "$kill_path" ] && [ ! -L "$kill_path" ] || return 0; done; return 1; }

# A copy is killed when it has opened its target.
cp() {
    if is_due; then
        for kill_path; do :; done
        case $1 in -a*) command mkdir -p "$kill_path" ;; *) [ -d "$kill_path" ] || : >"$kill_path" ;; esac
        die cp "$@"
    fi
    command cp "$@"
}
chmod() { case $2 in *.provision-*) ;; *) step chmod "$@" ;; esac; command chmod "$@"; }
find() { case $* in *-exec*) step find "$@" ;; esac; command find "$@"; }
ln() { step ln "$@"; command ln "$@"; }
mkdir() { any_exists "$@" || step mkdir "$@"; command mkdir "$@"; }
mv() { step mv "$@"; command mv "$@"; }
rm() { ! any_exists "$@" || step rm "$@"; command rm "$@"; }
rmdir() { ! any_exists "$@" || step rmdir "$@"; command rmdir "$@"; }
# The programs of this node change their state at once.
sleep() { :; }

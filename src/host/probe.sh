# The functions that answer probes. Each prints one line: the number of the probe, a keyword, and fields.
export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
# A start of kubectl spends a fifth of its time on the collection of garbage. With these, it collects only near the limit.
export GOGC=400 GOMEMLIMIT=96MiB
up=0.00
[ ! -r /proc/uptime ] || read -r up _ </proc/uptime
# In memory, so that a host whose disk is full or read-only still answers.
t=$(mktemp -d -p /run 2>/dev/null || mktemp -d) || exit 1
trap 'rm -rf "$t"' EXIT
# The query of the nodes creates this file when it fails. Each later query of the API would wait as long, and fail too.
export API_FAILED="$t/api-failed"
# A response of the API stays in this file until it is complete.
export API_ANSWER="$t/api-answer"
# Only %y and %z have fractions of a second in all of GNU, uutils and BusyBox.
fields='%a %u %g %s %Y %y %d-%i %Z %z'
# stats PATH...: reads the metadata with one process, in the order in which `meta` gets these paths.
stats() { stat -c "$fields|%n" -- "$@" >"$t/s" 2>/dev/null; [ ! -r "$t/s" ] || { exec 6<"$t/s" && next_stat; }; }
next_stat() { IFS='|' read -r ahead ahead_of <&6 || ahead_of=''; }
ahead_of=''
# meta PATH: sets s to its mode, owner, group, size and time, and size, changed and key.
meta() {
    if [ "$1" = "$ahead_of" ]; then s=$ahead && next_stat; else s=$(stat -c "$fields" -- "$1") || return 1; fi
    # shellcheck disable=SC2086 # The fields of stat.
    set -- $s
    s="$1 $2 $3 $4 $5.${7#*.}" size=$4 changed=${10} key=$9-$4-$5.${7#*.}-${10}.${12#*.}
}
# The time of the new directory is the current time: `date` has no portable format for fractions of a second.
meta "$t" || exit 1
s=${s##* }
now_us=$((${s%.*} * 1000000 + 1${s#*.} / 1000 - 1000000))
boot_us=$((now_us - ${up%.*} * 1000000 - 1${up#*.} * 10000 + 1000000))
# The digest of a large file is cached for up to ten minutes, as long as its metadata does not change. hashed.sh
# writes such records too.
digests=/run/provision/digests period=$((now_us / 600000000))
for d in "$digests"/*; do [ "$d" = "$digests/$period" ] || [ ! -e "$d" ] || rm -rf -- "$d"; done
b64() { base64 -w0; }
# digest FILE SIZE KEY CHANGED: sets h to the digest of a file that was changed at this time. A file that was changed just
# now may change again without another time, so its digest is not kept.
digest() {
    if [ "$2" -le 1000000 ]; then h=$(sha256sum <"$1") h=${h%% *}; return; fi
    k=$digests/$period/$3
    if [ -s "$k" ] && read -r h <"$k" && [ ${#h} = 64 ]; then return; fi
    h=$(sha256 "$1" "$2")
    if [ "$4" -lt $((now_us / 1000000 - 2)) ]; then (umask 077 && mkdir -p -- "${k%/*}" && echo "$h" >"$k") 2>/dev/null; fi
}
exists() { [ -L "$1" ] || [ -e "$1" ]; }
# unreadable NUMBER PATH: the answer for a path that could not be read. It may have been removed just now.
unreadable() { if exists "$2"; then echo "$1 unreadable"; else echo "$1 absent"; fi; }
# file NUMBER PATH CONTENT: with CONTENT 1 also at most 1 MiB of a regular file. Its digest is left to the reader when that
# is all of it.
file() {
    if ! exists "$2"; then echo "$1 absent"
    elif ! meta "$2"; then unreadable "$1" "$2"
    elif [ -L "$2" ]; then echo "$1 link $s $(readlink -- "$2" | b64)"
    elif [ -f "$2" ]; then
        if [ "$3" = 1 ] && [ "$size" -le 1048576 ]; then
            printf %s "$1 file $s - +"; b64 <"$2" || ! exists "$2" || printf ' unreadable'; echo; return
        fi
        digest "$2" "$size" "$key" "$changed"
        s="$s $h"
        if [ "$3" = 1 ]; then echo "$1 file $s +$(head -c 1048576 -- "$2" | b64)"; else echo "$1 file $s -"; fi
    elif [ -d "$2" ]; then echo "$1 dir $s"
    else echo "$1 other $s"; fi
}
# has_read UNIT PATHS: whether our drop-ins are among those that systemd has read. NeedDaemonReload misses a new directory at first.
has_read() {
    for drop_in in "/etc/systemd/system/$1.d"/*-provision.conf; do
        case " $2 " in *" $drop_in "*) ;; *) [ ! -e "$drop_in" ] || return 1 ;; esac
    done
}
# show UNIT: sets l, a, e, r and m to its properties.
show() {
    l='' a='' e='' r='' m=0 is_stale=''
    while IFS='=' read -r k v; do
        case $k in
            LoadState) l=$v ;; ActiveState) a=$v ;; UnitFileState) e=$v ;; NeedDaemonReload) r=$v ;;
            ExecMainStartTimestampMonotonic) m=${v:-0} ;;
            DropInPaths) has_read "$1" "$v" || is_stale=yes ;;
        esac
    done <<EOF
$(systemctl show -p LoadState -p ActiveState -p UnitFileState -p NeedDaemonReload -p ExecMainStartTimestampMonotonic -p DropInPaths "$1" 2>/dev/null)
EOF
    r=${is_stale:-$r}
}
unit() {
    show "$2"
    # Without an answer, the name is invalid, or the host has no systemd, or its systemd is too busy.
    if [ -z "$l" ] && [ -d /run/systemd/system ]; then
        systemctl show -p Version >/dev/null 2>&1 || { echo "$1 unreadable"; return; }
        show "$2"
    fi
    case $l in "" | not-found) echo "$1 absent"; return ;; esac
    [ "$m" = 0 ] && s=0 || s=$((boot_us + m))
    echo "$1 unit $a ${e:--} $r $s"
}
sysctl_() { if [ -r "$2" ]; then printf %s "$1 sysctl "; b64 <"$2"; echo; else echo "$1 absent"; fi; }
dir() {
    if [ ! -d "$2" ]; then echo "$1 absent"
    elif o=$(ls -1A -- "$2"); then echo "$1 names $(printf %s "$o" | b64)"
    else unreadable "$1" "$2"; fi
}
# blobs NUMBER HEX...: the sizes of those blobs that the store has. The number is that of the first probe for a blob.
blobs() { n=$1; shift; echo "$n blobs $(cd "$store" 2>/dev/null && stat -c '%n %s' -- "$@" 2>/dev/null | b64)"; }
# images NUMBER: the images of containerd, without those whose import did not end (see import.sh).
images() {
    o=$(timeout 20 ctr -n k8s.io images ls 2>/dev/null) || { echo "$1 absent"; return; }
    for m in /var/lib/provision/import/*.unflushed; do
        [ ! -e "$m" ] || o=$(printf %s "$o" | sed "/ sha256:$(basename "$m" .unflushed | tr -cd 0-9a-f) /d")
    done
    echo "$1 images $(printf %s "$o" | b64)"
}
# SELinux discards what a confined program, such as restorecon or modprobe, writes to the files in $t. Pipes are allowed.
piped='exec 3>&1
c=$({ { { sh -c "$1" 2>&5 3>&- 4>&- 5>&-; echo $? >&4; } | cat >&3; } 5>&1 | cat >&2; } 4>&1)
exit "${c:-1}"'
shell() {
    if [ -e /sys/fs/selinux/enforce ]; then timeout 60 sh -c "$piped" sh "$2"; else timeout 60 sh -c "$2"; fi >"$t/o" 2>"$t/e" </dev/null
    c=$? e=
    [ ! -s "$t/e" ] || e=$(tail -c 4096 "$t/e" | b64)
    printf %s "$1 shell $c +"; [ ! -s "$t/o" ] || b64 <"$t/o"; echo " +$e"
}

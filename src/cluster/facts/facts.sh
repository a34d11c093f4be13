# Prints the facts of a host for the planner as key=value lines. Read-only; coreutils, systemd and iproute2 only.
# A name server that does not answer delays every program that resolves a name. The answer itself does not matter.
(timeout 5 getent -s dns hosts "$3" >/dev/null 2>&1; case $? in 124 | 143) echo name_server=silent ;; esac) &
# Each process costs time on every host in every plan.
first_line() { line='' && { read -r line <"$2"; } 2>/dev/null; echo "$1=$line"; } # KEY FILE
names=$(uname -nrm) && release=${names% *} && release=${release##* }
echo "hostname=${names%% *}"
echo "machine=${names##* }"
echo "kernel=$release"
echo "glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null)"
[ ! -r /etc/os-release ] || . /etc/os-release
echo "os_id=${ID:-unknown}"
echo "os_like=${ID_LIKE:-}"
echo "os_version=${VERSION_ID:-}"
# Only GNU's date limits the digits of %N, and that of BusyBox may have no %N.
now=$(date +%s.%N)
case $now in
*.[0-9][0-9][0-9][0-9][0-9][0-9][0-9][0-9][0-9]) now=${now%??????} && echo "now_ms=${now%.*}${now#*.}" ;;
*) echo "now_ms=${now%%.*}500" && echo clock_step_ms=1000 ;;
esac
echo "boot_id=$(cat /proc/sys/kernel/random/boot_id)"
first_line machine_id /etc/machine-id
first_line product_uuid /sys/class/dmi/id/product_uuid
echo "macs=$(for i in /sys/class/net/*; do
    case ${i##*/} in lo | veth* | cni* | cali* | lxc* | docker* | kube-*) continue ;; esac
    case $(readlink "$i") in */virtual/*) ;; *) cat "$i/address" 2>/dev/null ;; esac
done | grep -vx '[0:]*' | sort -u | tr '\n' ',')"
addresses=$(ip -o addr show scope global 2>/dev/null)
each_address() { [ -z "$addresses" ] || printf '%s\n' "$addresses"; }
echo "addresses=$(each_address | while read -r _ _ _ a _; do printf '%s,' "${a%/*}"; done)"
echo "interfaces=$(for i in /sys/class/net/*; do [ ! -d "$i" ] || printf '%s,' "${i##*/}"; done)"
each_address | while read -r _ i _ a _; do echo "interface_of.${a%/*}=$i"; done
echo "memory_mib=$(($(sed -n 's/^MemTotal: *\([0-9]*\).*/\1/p' /proc/meminfo) / 1024))"
echo "disk_free_mib=$(($(stat -fc '%a * %S' /var/lib 2>/dev/null || echo 0) / 1048576))"
echo "read_only=$(for d in /etc /usr/local/bin /var/lib; do [ ! -d "$d" ] || [ -w "$d" ] || printf '%s,' "$d"; done)"
echo "cpus=$(nproc)"
case $(stat -fc %T /sys/fs/cgroup) in
    cgroup2fs) echo cgroup=v2 ;;
    *) if [ -d /sys/fs/cgroup/unified ]; then echo cgroup=hybrid; else echo cgroup=v1; fi ;;
esac
[ ! -e /sys/fs/selinux/enforce ] || case $(cat /sys/fs/selinux/enforce 2>/dev/null) in 1) echo selinux=enforcing ;; 0) echo selinux=permissive ;; esac
echo "swap=$(tail -n +2 /proc/swaps | wc -l)"
echo "systemd=$(systemctl is-system-running 2>/dev/null)"
missing=
for c in $1; do command -v "$c" >/dev/null 2>&1 || [ -x "/sbin/$c" ] || [ -x "/usr/sbin/$c" ] || missing="$missing$c,"; done
echo "missing_commands=$missing"
missing=
for c in $4; do command -v "$c" >/dev/null 2>&1 || [ -x "/sbin/$c" ] || [ -x "/usr/sbin/$c" ] || [ -x "/usr/local/bin/$c" ] || missing="$missing$c,"; done
echo "missing_for_kubeadm=$missing"
missing=
for f in $5; do [ -e "$f" ] || missing="$missing$f,"; done
echo "missing_files=$missing"
# The files and options of the kernel configuration that SystemVerification of kubeadm checks.
config='' options=''
for f in /proc/config.gz "/boot/config-$release" "/usr/src/linux-$release/.config" /usr/src/linux/.config \
    "/usr/lib/modules/$release/config" "/usr/lib/ostree-boot/config-$release" "/usr/lib/kernel/config-$release" \
    "/usr/src/linux-headers-$release/.config" "/lib/modules/$release/build/.config"; do
    [ -e "$f" ] && config=$f && break
done
case $config in
'') modprobe -n configs >/dev/null 2>&1 && config=loadable ;;
*.gz) options=$(gzip -dc "$config" 2>/dev/null | grep -E '^CONFIG_[A-Z0-9_]+=[ym]') ;;
*) options=$(grep -E '^CONFIG_[A-Z0-9_]+=[ym]' "$config") ;;
esac
[ -n "$options" ] || [ "$config" = loadable ] || config=${config:+unread}
echo "kernel_config=${config:-none}"
echo "kernel_options=$(printf '%s\n' "$options" | awk -F= -v all="$6" '{ set[$1] }
    END { n = split(all, name, " "); for (i = 1; i <= n; i++) if (("CONFIG_" name[i]) in set) printf "%s,", name[i] }')"
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    echo "controllers=$(tr ' ' ',' </sys/fs/cgroup/cgroup.controllers)"
else
    echo "controllers=$(grep -v '^#' /proc/cgroups 2>/dev/null | while read -r n _ _ on; do [ "$on" = 0 ] || printf '%s,' "$n"; done)"
fi
for k in max_user_instances max_user_watches; do
    f=/proc/sys/fs/inotify/$k
    [ -r "$f" ] && echo "inotify.$k=$(cat "$f")"
    [ -w "$f" ] || echo "inotify_read_only=yes"
done
other_runtimes
echo "etcd_dir=$(find /var/lib/etcd/ -mindepth 1 -maxdepth 1 ! -name lost+found 2>/dev/null | sed 's|.*/||; q')"
echo "ports=$(ss -Hltn 2>/dev/null | while read -r _ _ _ l _; do printf '%s,' "${l##*:}"; done)"
echo "filesystems=$(tr -d '\t' </proc/filesystems | sed 's/^nodev//' | tr '\n' ',')"
bridge=no; [ -d /proc/sys/net/bridge ] && bridge=yes
echo "bridge_nf=$bridge"
for m in $2; do
    echo "module.$m=$(module_state "$m")"
done
# shellcheck disable=SC2086 # A list of directories, one on each line.
(IFS='
' && set -f && set -- $7 && set +f && unset IFS && site "$@")
wait

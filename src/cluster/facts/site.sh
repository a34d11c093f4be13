# site DIRECTORY...: prints how the site has set up the host, as `site.KEY=VALUE` lines. A key may be repeated.
site() {
    places "$@" | with_d_types
    sed -n '/^flags/{s/^[^:]*: */site.cpu_flags=/p;q;}' /proc/cpuinfo
    ip -o addr show scope global 2>/dev/null | head -n 200 | while read -r _ link _ address _; do
        echo "site.address=$address $link $(cat "/sys/class/net/$link/address" 2>/dev/null)"
        echo "site.mtu=$link $(cat "/sys/class/net/$link/mtu" 2>/dev/null)"
    done
    # With forwarding, the kernel drops the routes of advertisements unless accept_ra is 2. Network managers that read
    # advertisements themselves set it to 0.
    ip -6 route show proto ra 2>/dev/null | sed -n 's/.* dev \([^ ]*\).*/\1/p' | sort -u | while read -r link; do
        ! grep -qsx 1 "/proc/sys/net/ipv6/conf/$link/accept_ra" || echo "site.advertised=$link"
    done
    sed -n 's/^net\.ipv6\.conf\.\(.*\)\.accept_ra = 2$/site.advertised=\1/p' /etc/sysctl.d/90-provision.conf 2>/dev/null | tr / .
    # A node has a route for each other node or pod, and they look like those of the site.
    own='^$' && [ ! -s /etc/provision/cluster ] || own=' via '
    { ip -4 route && ip -6 route; } 2>/dev/null | grep -vE "$own| dev (cali|lxc)" | head -n 500 | sed 's/^/site.route=/'
    cat /etc/resolv.conf /run/systemd/resolve/resolv.conf 2>/dev/null | awk '$1 == "nameserver" && ++n <= 20 { print "site.name_server=" $2 }'
    sed '/^# BEGIN provision/,/^# END provision/d; s/#.*//' /etc/hosts 2>/dev/null | awk 'NF > 1 && ++n <= 100 { print "site.host=" $1, $2 }'
    may_run=yes
    systemctl -q is-active fapolicyd multipathd.socket nm-cloud-setup.timer nm-cloud-setup 2>/dev/null || may_run=no
    if starts fapolicyd; then
        sources=$(sed -n 's/^ *trust *= *//p' /etc/fapolicyd/fapolicyd.conf 2>/dev/null)
        echo "site.fapolicyd=${sources:-rpmdb,file}"
    fi
    [ "$(id -u)" = 0 ] || echo site.unprivileged=yes
    for f in /etc/cni/net.d/*.conf /etc/cni/net.d/*.conflist /etc/cni/net.d/*.json; do [ ! -f "$f" ] || echo "site.cni=$f"; done
    # containerd uses AppArmor only when the host has the parser.
    if [ -e /sbin/apparmor_parser ] && grep -qsx Y /sys/module/apparmor/parameters/enabled &&
        [ ! -e /etc/apparmor.d/cri-containerd.apparmor.d ]; then
        echo site.default_apparmor=yes
    fi
    if multipathd_starts && ! multipathd_ignores_volumes; then echo site.multipath=yes; fi
    later_sysctls | head -n 500
    if [ -e /etc/systemd/zram-generator.conf ] || grep -q '^/dev/zram' /proc/swaps; then echo site.swap=zram; fi
    for f in /etc/systemd/system/*.swap; do [ ! -s "$f" ] || echo "site.swap=$f"; done
    # The last file with the key decides.
    [ -e /etc/cloud/cloud-init.disabled ] ||
        grep -Hs '^manage_etc_hosts *:' /etc/cloud/cloud.cfg /etc/cloud/cloud.cfg.d/*.cfg /var/lib/cloud/instance/vendor-cloud-config.txt \
            /var/lib/cloud/instance/cloud-config.txt | tail -n 1 | grep -iE ': *.?(true|yes|on|template)' | sed 's/:.*//; s/^/site.cloud_init_hosts=/'
    if starts nm-cloud-setup.timer || starts nm-cloud-setup; then echo site.cloud_setup=yes; fi
    [ -d /proc/sys/net/ipv6 ] || echo site.no_ipv6=yes
    grep -HsE '^install +[a-z0-9_-]+ +(/usr)?/bin/(false|true)' /etc/modprobe.d/*.conf /usr/lib/modprobe.d/*.conf | head -n 200 |
        while IFS=': ' read -r file _ module _; do
            # The line does not concern a module that is built in, which has no state.
            { [ -d "/sys/module/$module" ] && [ ! -e "/sys/module/$module/initstate" ]; } || echo "site.forbidden_module=$module $file"
        done
    # The last of the files by name decides, and the kubelet writes 99-kubelet.conf.
    grep -Hs '^[[:space:]]*InhibitDelayMaxSec[[:space:]]*=' /etc/systemd/logind.conf.d/*.conf /usr/lib/systemd/logind.conf.d/*.conf |
        sed 's/:[[:space:]]*InhibitDelayMaxSec[[:space:]]*=/:InhibitDelayMaxSec=/' |
        LC_ALL=C awk -F'[/:]' '$(NF - 1) > "99-kubelet.conf" && $(NF - 1) > last { last = $(NF - 1); line = $0 }
            END { if (last != "") print "site.shutdown_delay=" line }'
    [ -e /etc/provision/joined ] || before_join
}
# What only a host without Kubernetes shows clearly.
before_join() {
    ip -o addr show scope global dynamic 2>/dev/null | head -n 200 | while read -r _ _ _ address _; do echo "site.leased=${address%/*}"; done
    if iptables-save 2>/dev/null | grep -qE '^-A FORWARD -j (REJECT|DROP)'; then echo site.rejects_forwarding=iptables; fi
    nft list chains 2>/dev/null | awk '$1 == "table" { other = $2 == "inet" && $3 !~ /^(provision|firewalld)/ }
        other && /hook forward .*policy drop/ { print "site.rejects_forwarding=nftables"; exit }'
}
starts() { { [ "$may_run" != no ] && systemctl -q is-active "$1" 2>/dev/null; } || is_enabled "$1"; }
# Its socket starts a stopped multipathd again. Red Hat enables both units, which do nothing without the configuration.
multipathd_starts() {
    [ -e /run/multipathd.pid ] || { [ -e /etc/multipath.conf ] && { starts multipathd.socket || starts multipathd.service; }; }
}
# Whether the blacklist has the iSCSI disks that a storage attaches from its own target, tgt, and no exception has them.
multipathd_ignores_volumes() {
    { timeout 10 multipath -t || cat /etc/multipath.conf /etc/multipath/conf.d/*.conf; } 2>/dev/null | awk '
        function has(text,  pattern) {
            pattern = $2
            gsub(/"/, "", pattern)
            if (pattern == "*") return 1
            return sub(/^!/, "", pattern) ? text !~ pattern : text ~ pattern
        }

        { sub(/[{]/, " {") }
        $2 == "{" && $1 != "device" { section = $1 }
        section !~ /^blacklist/ { next }
        $1 == "devnode" && has("sdb") && has("sdz") && has("sdaa") { listed[section, $1] = 1 }
        $1 == "wwid" && has("360000000000000000e00000000010001") { listed[section, $1] = 1 }
        $1 == "protocol" && has("scsi:iscsi") { listed[section, $1] = 1 }
        $1 == "device" { is_volume = 1 }
        $1 == "vendor" && !has("IET") || $1 == "product" && !has("VIRTUAL-DISK") { is_volume = 0 }
        $1 == "}" && is_volume { listed[section, "device"] = 1; is_volume = 0 }
        END {
            count = split("devnode wwid protocol device", kind, " ")
            for (i = 1; i <= count; i++) if (listed["blacklist", kind[i]] && !listed["blacklist_exceptions", kind[i]]) exit 0
            exit 1
        }'
}
# places DIRECTORY...: the file system that has each directory, or will have it: device, free MiB, options and mount point,
# and then its size and its type.
places() {
    measure "$@" 2>/dev/null | awk -F'\t' '
        # Also sets `type` and `source`.
        function mount_of(at,  file, line, word, below, longest, found) {
            file = "/proc/self/mountinfo"
            while ((getline line <file) > 0) {
                split(line, word, " ")
                gsub(/\\040/, " ", word[5])
                below = word[5] == "/" ? "/" : word[5] "/"
                if (index(at "/", below) != 1 || length(below) < longest + 0) continue
                longest = length(below)
                found = word[6] " " word[5]
                split(substr(line, index(line, " - ") + 3), word, " ")
                type = word[1]; source = word[2]
            }
            close(file)
            return found
        }
        function mib(bytes) { return sprintf("%.0f", int(bytes / 1048576)) }

        $1 == "directory" { count++; place[count] = $2; name[count] = $3; options[count] = $4 }
        $1 == "device" { device[$2] = $3 }
        $1 == "blocks" { free[$2] = mib($3 * $5); size[$2] = mib($4 * $5) }
        END {
            for (i = 1; i <= count; i++) {
                path = place[i]
                if (!(path in free) || !(path in device)) { print "site.unmeasured=" name[i]; continue }
                print "site.place=" name[i] "\t" device[path], free[path], options[i] mount_of(path)
                print "site.size=" name[i] "\t" size[path]
                print "site.file_system=" name[i] "\t" type
                if (type ~ /^(ext[234]|xfs)$/ && !seen[device[path]]++) print "superblock", device[path], type, source
            }
        }' || printf 'site.unmeasured=%s\n' "$@"
}
# Copies the output of `places`, and reads the superblocks that it names. A node that has joined needs no such check.
with_d_types() {
    set -f
    while IFS= read -r line; do
        # shellcheck disable=SC2086 # The words of the line.
        set -- $line
        if [ "$1" != superblock ]; then
            printf '%s\n' "$line"
        elif [ ! -e /etc/provision/joined ] && [ -b "$4" ] && lacks_d_type "$3" "$4" 2>/dev/null; then
            echo "site.without_d_type=$2"
        fi
    done
}
# lacks_d_type TYPE DEVICE: whether its directories have no file types. Every XFS of version 5 has them.
lacks_d_type() {
    case $1 in
    xfs) byte_at 101 "$2" && [ $((byte & 15)) = 4 ] && byte_at 202 "$2" && [ $((byte & 2)) = 0 ] ;;
    *) byte_at 1120 "$2" && [ $((byte & 2)) = 0 ] ;;
    esac
}
byte_at() { byte=$(od -An -tu1 -j "$1" -N1 "$2") && byte=${byte##* } && [ -n "$byte" ]; }
# measure DIRECTORY...: prints the input of `places`. The second field is the nearest directory that exists, without links.
measure() {
    for dir; do
        at=$dir options=''
        until [ -d "$at" ]; do at=${at%/*} && at=${at:-/}; done
        if cd -P -- "$at"; then at=$PWD; else at=''; fi
        [ -w "$at" ] || options=ro,
        printf 'directory\t%s\t%s\t%s\n' "$at" "$dir" "$options"

        shift
        set -- "$@" "$at"
    done
    stat -c 'device	%n	%d' "$@"
    stat -fc 'blocks	%n	%a	%b	%S' "$@"
}
# The settings of the files that systemd-sysctl reads after that of provision, in its order: by name, where a file in
# /etc hides one of the same name elsewhere. `sysctl --system` reads /etc/sysctl.conf last.
later_sysctls() {
    {
        for f in /etc/sysctl.d/*.conf /run/sysctl.d/*.conf /usr/local/lib/sysctl.d/*.conf /usr/lib/sysctl.d/*.conf; do
            [ ! -e "$f" ] || echo "$f"
        done | LC_ALL=C awk -F/ '$NF > "90-provision.conf" && !seen[$NF]++ { print $NF "/" $0 }' | LC_ALL=C sort -t/ -k1,1 | cut -d/ -f2-
        echo /etc/sysctl.conf
    } | while IFS= read -r f; do
        [ ! -f "$f" ] || awk '/^[ \t]*[^#; \t].*=/ { gsub(/\t/, " "); print "site.sysctl=" FILENAME "\t" $0 }' "$f"
    done
}

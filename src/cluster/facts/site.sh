# site DIRECTORY...: prints how the site has set up the host, as `site.KEY=VALUE` lines. A key may be repeated.
site() {
    for dir; do place "$dir" || echo "site.unmeasured=$dir"; done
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
    systemctl -q is-active fapolicyd nm-cloud-setup.timer nm-cloud-setup 2>/dev/null || may_run=no
    if starts fapolicyd; then
        sources=$(sed -n 's/^ *trust *= *//p' /etc/fapolicyd/fapolicyd.conf 2>/dev/null)
        echo "site.fapolicyd=${sources:-rpmdb,file}"
    fi
    [ "$(id -u)" = 0 ] || echo site.unprivileged=yes
    for f in /etc/cni/net.d/*.conf /etc/cni/net.d/*.conflist /etc/cni/net.d/*.json; do [ ! -f "$f" ] || echo "site.cni=$f"; done
    if grep -qsx Y /sys/module/apparmor/parameters/enabled && [ ! -e /etc/apparmor.d/cri-containerd.apparmor.d ]; then
        echo site.default_apparmor=yes
    fi
    if [ -e /run/multipathd.pid ] && ! grep -qs '^ *blacklist' /etc/multipath.conf /etc/multipath/conf.d/*; then
        echo site.multipath=yes
    fi
    later_sysctls | head -n 500
    if [ -e /etc/systemd/zram-generator.conf ] || grep -q '^/dev/zram' /proc/swaps; then echo site.swap=zram; fi
    for f in /etc/systemd/system/*.swap; do [ ! -s "$f" ] || echo "site.swap=$f"; done
    # The last file with the key decides.
    [ -e /etc/cloud/cloud-init.disabled ] ||
        grep -Hs '^manage_etc_hosts *:' /etc/cloud/cloud.cfg /etc/cloud/cloud.cfg.d/*.cfg /var/lib/cloud/instance/vendor-cloud-config.txt \
            /var/lib/cloud/instance/cloud-config.txt | tail -n 1 | grep -iE ': *.?(true|yes|on|template)' | sed 's/:.*//; s/^/site.cloud_init_hosts=/'
    if starts nm-cloud-setup.timer || starts nm-cloud-setup; then echo site.cloud_setup=yes; fi
}
starts() { { [ "$may_run" != no ] && systemctl -q is-active "$1" 2>/dev/null; } || is_enabled "$1"; }
# place DIRECTORY: the file system that has the directory, or will have it: device, free MiB, options and mount point.
place() {
    at=$1
    until [ -d "$at" ]; do at=${at%/*} && at=${at:-/}; done
    at=$(cd -P -- "$at" && pwd) || return
    mount=$(at=$at/ awk '{ p = $5; gsub(/\\040/, " ", p); q = p == "/" ? p : p "/" }
        index(ENVIRON["at"], q) == 1 && length(q) >= n { n = length(q); found = $6 " " p } END { print found }' /proc/self/mountinfo)
    [ -w "$at" ] || mount=ro,$mount
    sizes=$(stat -fc '%a * %S,%b * %S' "$at") || return
    echo "site.place=$1	$(stat -c %d "$at") $(((${sizes%,*}) / 1048576)) $mount"
    echo "site.size=$1	$(((${sizes#*,}) / 1048576))"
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

//! The scripts that remove data, on a node in memory with real mounts.

use provision::action::Action;
use provision::host::{Command, Query, Script};

/// Runs shell lines, each of which must succeed, with every kind of shell and tools. `reset.sh` has their functions.
fn on_node(lines: &str) {
    for tools in ["dash", "bash", "busybox"] {
        with_tools(tools, "", &[], lines);
    }
}

/// As [`on_node`], for one kind of tools and with further variables. The node is the control plane of an inventory with
/// these further `tables`. Returns what the lines print.
pub(super) fn with_tools(tools: &str, tables: &str, variables: &[(&str, &str)], lines: &str) -> String {
    let text = "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n\
                [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n";
    let inv = provision::inventory::parse(&format!("{text}{tables}")).unwrap().inventory;
    let plan = provision::plan::reset_plan(&inv, &["cp1".into()], None);
    let Action::ResetHost(reset) = &plan.steps[0].action else { panic!("{plan:?}") };
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("scripts")).unwrap();
    for script in Script::ALL {
        let path = dir.path().join("scripts").join(script.name());
        std::fs::write(path, &Command::script(*script, &[]).argv[2]).unwrap();
    }
    std::fs::write(dir.path().join("scripts/remains"), Query::Remains.text()).unwrap();
    let mut sh = std::process::Command::new("unshare");
    sh.args(["--mount", "--net", "--pid", "--kill-child", "sh", "-c", include_str!("reset.sh"), "sh", tools, lines]);
    for (name, paths) in [("DIRS", &reset.dirs), ("FILES", &reset.files), ("KEEPS", &reset.keeps)] {
        sh.env(name, paths.join(" "));
    }
    let out = sh.envs(variables.iter().copied()).current_dir(&dir).output().unwrap();
    assert!(out.status.success(), "{tools} (this test needs root): {}", String::from_utf8_lossy(&out.stderr));
    String::from_utf8_lossy(&out.stdout).into_owned()
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn volumes_with_any_name_are_unmounted_and_keep_their_data() {
    on_node(
        r#"for name in plain 'a b' 'a\040b' "$(printf 'a\tb\nc\377')" plain plain/inner; do
            volume "/var/lib/kubelet/pods/1/$name"
        done
        volume '/var/lib/containerd/tmpmounts/a b'; volume '/run/containerd/task/a b'; volume /var/lib/kubelet-other
        uninstall
        is "$(cat /data/volume/file /var/lib/kubelet-other/file | xargs)" 'data data'
        is "$(ls /var/lib)" kubelet-other"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn volume_that_cannot_be_unmounted_is_named_and_nothing_is_removed() {
    on_node(
        r#"volume '/var/lib/kubelet/pods/1/a b'; touch /etc/kubernetes/pki/ca.key
        echo 'exit 32' >/usr/local/sbin/umount; chmod +x /usr/local/sbin/umount
        fails '/var/lib/kubelet/pods/1/a b is still mounted' clear
        fails '/var/lib/kubelet/pods/1/a b is still mounted' uninstall dirs="$DIRS"
        ls /data/volume/file /etc/kubernetes/pki/ca.key
        /usr/bin/umount '/var/lib/kubelet/pods/1/a b'
        uninstall; ls /data/volume/file; is "$(ls /var/lib)" ''"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn volumes_behind_links_keep_their_data() {
    on_node(
        r#"mv /var/lib '/data/my lib'; ln -s '/data/my lib' /var/lib
        volume /var/lib/kubelet/pods/1/v; ln -s /data/volume /var/lib/kubelet/link
        uninstall; ls /data/volume/file; is "$(ls /var/lib/)" ''"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn linked_directories_lose_only_our_files_and_stay_linked() {
    on_node(
        r#"mv /var/lib/kubelet /data; ln -s /data/kubelet /var/lib; touch /data/kubelet/pki/key /data/kubelet/.any
        volume /var/lib/kubelet/pods/1/v
        rmdir /var/lib/containerd; ln -s /data /var/lib/containerd; mkdir /data/io.containerd.content.v1.content
        mkdir /opt/cni; ln -s /data/volume /opt/cni/bin
        uninstall
        is "$(find /data | sort | xargs)" '/data /data/kubelet /data/volume /data/volume/file'
        ls /var/lib/kubelet/ /var/lib/containerd/"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn disks_of_the_kubelet_etcd_and_containerd_are_emptied_and_stay_mounted() {
    on_node(
        r#"disks='/var/lib/kubelet /var/lib/etcd /var/lib/containerd /var/lib/provision /var/log/pods'
        for d in $disks; do disk $d; mkdir $d/pki; touch $d/pki/key $d/.hidden; done
        cd /var/lib/etcd; mv pki member; mv .hidden member.partial
        cd /var/log/pods; mv pki a_b_01234567-0123-0123-0123-0123456789ab; rm .hidden; cd /
        volume /var/lib/kubelet/pods/1/v
        uninstall
        for d in $disks; do mountpoint $d; is "$(ls -A $d)" lost+found; done
        ls /data/volume/file"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn mount_of_the_kubelet_on_its_own_directory_is_removed() {
    on_node(
        r#"k=/var/lib/kubelet
        mounts() { grep -c " $k " /proc/self/mountinfo || :; }
        bind() { /usr/bin/mount --bind "$@" $k; }
        bind $k; uninstall; test ! -e $k
        disk $k; bind $k; uninstall; is "$(mounts)" 1; /usr/bin/umount $k
        bind /data; uninstall; is "$(mounts)" 1; /usr/bin/umount $k
        bind -o noexec $k; uninstall; is "$(mounts)" 1"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn leftovers_of_a_component_are_removed_and_those_of_others_stay() {
    on_node(
        r#"for link in own_a ownb other; do ip link add $link type bridge; ip link set $link up; done
        ip link add own_1 type veth peer name own_2
        ip route add 192.0.2.0/25 dev other proto 77; ip route add 192.0.2.128/25 dev other
        ip route add default dev other table 2005; ip rule add fwmark 7 table 2005
        mkdir -p /run/own /etc/own; disk /run/own/cgroup; touch /etc/own/pin_a /etc/own/pin_b /etc/own/other
        volume /run/own/volume
        remove() { run remove-leftovers interfaces='own_*' chain_prefixes=OWN_ route_tables=2005 route_protocols=77 \
            mounts=/run/own/cgroup paths='/run/own /etc/own/pin_* /etc/own/none*'; }
        if remove; then exit 1; fi
        ls /data/volume/file; /usr/bin/umount /run/own/volume
        remove; remove
        is "$(ip -o link show | grep -oE 'own[_b]|other' | xargs)" 'ownb other'
        is "$(ip -4 route show table all | cut -d' ' -f1)" 192.0.2.128/25; is "$(ip rule | grep -c 2005)" 0
        test ! -e /run/own; is "$(ls /etc/own)" other"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn chains_and_routes_that_remain_are_reported_by_the_script_and_by_the_probe() {
    on_node(
        r#"iptables-legacy -N OWN_A; iptables-legacy -N KUBE-A; iptables-legacy -A INPUT -j OWN_A; iptables-legacy -A INPUT -j KUBE-A
        ip link add own0 type bridge; ip link set own0 up; ip route add 192.0.2.0/25 dev own0 proto 77; touch /run/own
        left() { run remains interfaces=own0 chain_prefixes=OWN_ route_protocols=77 paths=/run/own | xargs; }
        is "$(left)" 'network KUBE-A leftover own0 leftover routes of protocol 77 leftover OWN_A leftover /run/own end'
        echo 'exit 1' >/usr/local/sbin/iptables-legacy-restore
        echo "case \$* in *flush*) exit 2 ;; esac; exec $(command -v ip) \"\$@\"" >/usr/local/sbin/ip; chmod +x /usr/local/sbin/*
        fails 'failed to remove the routes of protocol 77' remove-leftovers route_protocols=77
        fails 'failed to remove the chain OWN_A' remove-leftovers chain_prefixes=OWN_
        fails 'failed to remove the chain KUBE-A' uninstall dirs="$DIRS"
        rm /usr/local/sbin/ip /usr/local/sbin/iptables-legacy-restore
        run remove-leftovers interfaces=own0 chain_prefixes=OWN_ route_protocols=77 paths=/run/own; uninstall; is "$(left)" end"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn mounts_of_the_site_in_our_directories_are_named_and_keep_their_data() {
    on_node(
        r#"volume /var/lib/etcd/member/wal
        fails '/var/lib/etcd/member/wal is still mounted' clear aside=/var/lib/provision/aside
        [ ! -e /calls ]; umount /var/lib/etcd/member/wal
        for path in /var/lib/kubelet/pods /var/log/pods/a_b_0123456789abcdef0123456789abcdef; do
            volume $path; fails "$path is still mounted" clear; umount $path
        done
        echo t >/etc/provision/cluster; volume /etc/provision/audit
        fails '/etc/provision/audit is still mounted' uninstall dirs="$DIRS"
        ls /etc/provision/cluster
        volume /var/lib/provision/old/nfs
        fails 'old/nfs is still mounted' remove-tree /var/lib/provision/old
        fails 'old/nfs is still mounted' remove-tree /var/lib/provision/old/nfs
        ls /data/volume/file
        umount /var/lib/provision/old/nfs; run remove-tree /var/lib/provision/old /absent/path
        [ ! -e /var/lib/provision/old ]"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn nothing_is_removed_when_the_mounts_cannot_be_listed() {
    on_node(
        "umount -l /proc; fails 'failed to list the mounts' remove-tree /var/lib/kubelet/pki; ls /var/lib/kubelet/pki",
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn etcd_is_restored_on_a_disk_of_its_own() {
    on_node(
        r#"disk /var/lib/etcd; mkdir /var/lib/etcd/member; echo old >/var/lib/etcd/member/db
        echo key >/etc/kubernetes/pki/ca.key
        aside=/var/lib/provision/aside stage=/var/lib/provision/stage
        is "$(run clear aside=$aside)" kept
        is "$(cat $aside/etcd/member/db $aside/pki/ca.key | xargs)" 'old key'
        # The other control planes join with such a disk.
        run kubeadm join --ignore-preflight-errors=Mem
        grep -x 'kubeadm join --ignore-preflight-errors=Mem --ignore-preflight-errors=DirAvailable--var-lib-etcd' /calls
        run kubeadm init --ignore-preflight-errors=all; grep -x 'kubeadm init --ignore-preflight-errors=all' /calls
        # Data that does not fit leaves no part from which etcd would start.
        mkdir -p $stage/data/member; yes | head -c 2000000 >$stage/data/member/db
        fails 'No space' etcd-place $stage; is "$(ls -A /var/lib/etcd)" lost+found
        echo new >$stage/data/member/db; run etcd-place $stage
        is "$(cat /var/lib/etcd/member/db)" new; [ ! -e $stage ]
        run kubeadm join; grep -x 'kubeadm join' /calls
        run clear aside=$aside; is "$(cat $aside/etcd/member/db $aside/etcd/member.next/db | xargs)" 'old new'"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn files_of_the_site_beside_those_of_kubeadm_survive_a_restore_and_a_reset() {
    on_node(
        r#"cd /etc/kubernetes; mkdir pki/etcd tmp tmp/kubeadm-backup-etcd
        site='./cloud.conf ./manifests/kube-vip.yaml ./pki/etcd/backup.crt ./pki/oidc-ca.crt'
        touch $site super-admin.conf pki/ca.key pki/etcd/peer.key manifests/etcd.yaml manifests/.kubelet-keep
        mkdir /var/lib/etcd/member; touch /var/lib/etcd/copy.db; cd /
        left() { (cd /etc/kubernetes; find . -type f | sort | xargs); }
        run clear aside=/var/lib/provision/aside; is "$(left)" "$site"; is "$(ls /var/lib/etcd)" copy.db
        run kubeadm join; grep -x 'kubeadm join --ignore-preflight-errors=DirAvailable--var-lib-etcd' /calls
        echo '# Written by provision' >/etc/kubernetes/manifests/haproxy.yaml
        files='/etc/kubernetes/manifests/haproxy.yaml /etc/kubernetes/manifests/kube-vip.yaml'
        run remains files="$files" dirs="$DIRS" | grep -x 'file /etc/kubernetes/manifests/haproxy.yaml'
        run uninstall files="$files" dirs="$DIRS" | grep -x 'stays /etc/kubernetes/cloud.conf'
        is "$(left)" "$site"; is "$(run remains files="$files" dirs="$DIRS")" end"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn bind_mount_of_a_directory_with_other_data_loses_only_our_files() {
    on_node(
        r#"bound() {
            mkdir -p /data/pods /data/member /data/postgres; touch /data/postgres/base /data/config.yaml
            for d in kubelet etcd containerd; do mkdir -p /var/lib/$d; /usr/bin/mount --bind /data /var/lib/$d; done
            uninstall; is "$(ls /data | grep -v lost+found)" postgres; is "$(run remains dirs="$DIRS")" end
            mkdir /var/lib/provision; /usr/bin/mount --bind /data /var/lib/provision
            fails '/var/lib/provision is a mount of a directory that may hold other data' uninstall dirs="$DIRS"
            ls /data/postgres/base; for d in kubelet etcd containerd provision; do /usr/bin/umount /var/lib/$d; done
            rmdir /var/lib/provision
        }
        bound; disk /data; bound
        mkdir /data/my-kubelet; touch /data/my-kubelet/any; /usr/bin/mount --bind /data/my-kubelet /var/lib/kubelet
        uninstall; is "$(ls -A /data/my-kubelet)" ''"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn only_our_lines_of_fstab_are_undone() {
    on_node(
        r#"echo '/dev/gone /old ext4 defaults' >/etc/fstab.provision-before
        lines() { printf '%s\n' '/dev/new /data xfs defaults' '# provision: ask the team' '#/dev/c none swap sw' "$@"; }
        lines '# provision: /dev/a none swap sw' '# provision: /dev/b none swap sw' '/dev/b none swap pri=1' >/etc/fstab
        uninstall
        is "$(cat /etc/fstab)" "$(lines '/dev/a none swap sw' '/dev/b none swap pri=1')"
        grep -x 'swapon -a' /calls; is "$(ls -A /etc | grep fstab)" fstab"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn only_our_blocks_of_the_hosts_file_are_removed() {
    on_node(
        r#"begin='# BEGIN provision api endpoint' end='# END provision api endpoint'
        write() { printf '%s\n' one '# BEGIN provisioning' two "$begin" three "$begin" ours "$end" four >/etc/hosts; }
        check() { uninstall; is "$(xargs </etc/hosts)" 'one # BEGIN provisioning two three four'; }
        write; chown 1:2 /etc/hosts; chmod 640 /etc/hosts; check; is "$(stat -c %u:%g:%a /etc/hosts)" 1:2:640
        mv /etc/hosts /data; ln -s /data/hosts /etc; write; check; [ -L /etc/hosts ]
        rm /etc/hosts; touch /etc/hosts; mount --bind /data/hosts /etc/hosts; write; check"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn container_restores_only_the_sysctls_of_its_network() {
    on_node(
        r#"/usr/bin/mount -t tmpfs none /proc/sys; mkdir -p /proc/sys/vm /proc/sys/net/ipv4 /run/systemd
        after_reset() {
            echo 1 >/proc/sys/vm/overcommit_memory; echo 1 >/proc/sys/net/ipv4/ip_forward; mkdir -p /var/lib/provision
            printf '%s=0\n' vm.overcommit_memory net.ipv4.ip_forward >/var/lib/provision/sysctl.before
            uninstall && echo "$(cat /proc/sys/vm/overcommit_memory) $(cat /proc/sys/net/ipv4/ip_forward)"
        }
        is "$(after_reset)" "0 0"
        echo podman >/run/systemd/container
        is "$(after_reset)" "1 0""#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn mode_of_selinux_that_the_site_changed_later_stays() {
    on_node(
        r#"# after NOW INVENTORY [RECORD]
        after() {
            mkdir -p /etc/provision; echo disabled >/etc/provision/selinux-before; echo "SELINUX=$1" >/etc/selinux/config
            [ -z "$3" ] || echo "$3" >/etc/provision/selinux-set
            uninstall selinux="$2" && cut -d= -f2 /etc/selinux/config
        }
        is "$(after enforcing permissive)" enforcing
        is "$(after enforcing '' permissive)" enforcing
        is "$(after permissive permissive)" disabled
        is "$(after permissive enforcing permissive)" disabled"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn rules_of_the_dns_cache_and_the_tables_of_kube_proxy_are_removed() {
    on_node(
        r#"iptables-legacy -A INPUT -d 10.96.0.10 -m comment --comment 'NodeLocal DNS Cache: allow DNS traffic' -j ACCEPT
        iptables-legacy -t raw -A OUTPUT -d 10.96.0.10 -m comment --comment 'NodeLocal DNS Cache: skip conntrack' -j NOTRACK
        iptables-legacy -t raw -A OUTPUT -d 192.0.2.53 -j NOTRACK
        nft add table ip kube-proxy; nft add table ip site
        is "$(run remains | grep -c '^network')" 3
        uninstall
        is "$(iptables-legacy-save | grep '^-A')" '-A OUTPUT -d 192.0.2.53/32 -j NOTRACK'
        is "$(nft list tables | grep -e site -e kube)" 'table ip site'"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn rules_of_a_component_in_other_chains_and_its_tables_are_removed() {
    on_node(
        r#"iptables-legacy -A FORWARD -m comment --comment own:S93h -m comment --comment 'It was accepted.' -j ACCEPT
        iptables-legacy -A FORWARD -m comment --comment not-own:1 -j DROP
        nft add table arp own; nft add table ip6 own; nft add table ip own-site
        left() { run remains rule_comments=own: nft_tables=own; }
        is "$(left | grep -c '^leftover')" 3
        run remove-leftovers rule_comments=own: nft_tables=own
        is "$(left)" end
        is "$(iptables-legacy-save | grep '^-A')" '-A FORWARD -m comment --comment "not-own:1" -j DROP'
        is "$(nft list tables | grep own)" 'table ip own-site'"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn disk_of_etcd_gets_its_mode_unless_it_has_files_of_the_site() {
    on_node(
        r#"disk /var/lib/etcd; mkdir -p /var/lib/etcd/member /etc/kubernetes/manifests
        mode_after() { chmod 755 /var/lib/etcd; run kubeadm "$1" >/dev/null </dev/null; stat -c %a /var/lib/etcd; }
        rm -f /etc/kubernetes/manifests/etcd.yaml; is "$(mode_after join)" 755
        touch /etc/kubernetes/manifests/etcd.yaml; is "$(mode_after init) $(mode_after join)" '700 700'
        touch /var/lib/etcd/notes; is "$(mode_after join)" 755"#,
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn argument_without_a_known_name_ends_a_script_before_it_removes_anything() {
    for tools in ["dash", "bash", "busybox"] {
        let lines = r#"echo x >/var/lib/provision/file
            for argument in /var/lib/provision dirs =x keep=/data 'a;touch /made;b=' PATH=/data; do
                for script in clear clear-plane uninstall remove-leftovers etcd-member-place remove-placed-file; do
                    fails "unknown argument: $argument" $script "$argument"
                done
                fails 'unknown argument' uninstall dirs=/var/lib/provision "$argument"
            done
            run uninstall files='$(touch /made)'
            test -s /var/lib/provision/file; test ! -e /made"#;
        with_tools(tools, "", &[], lines);
    }
}

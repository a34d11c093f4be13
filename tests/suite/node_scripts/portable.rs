//! Scripts on a host that has BusyBox in place of GNU's programs, and no tar.

use std::time::{SystemTime, UNIX_EPOCH};

use provision::cluster::facts::SyncLatency;
use provision::host::{Query, Script};

use super::scratch_host::{on_scratch_host, text};

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn archives_of_each_tar_format_are_unpacked_without_tar() {
    let said = on_scratch_host(
        &[("UNPACK", &text(Script::Unpack))],
        r#"long=bin/$(printf %0120d 0 | sed 's|0|/|60'); mkdir -p "in/${long%/*}" /var/lib/provision
        head -c 1024 /dev/urandom >in/bin/a; head -c 70001 /dev/urandom >"in/$long"; : >in/empty; ln -s bin/a in/link
        formats='gnu pax ustar'
        for f in $formats; do tar --format=$f -czf $f -C in .; done
        minimal_busybox
        sum() { sha256sum "$1" | cut -c1-64; }
        for f in $formats; do
            run "$UNPACK" $f "$(sum $f)" a /opt/$f/a "$(sum in/bin/a)" 0755 b /opt/$f/b "$(sum "in/$long")" 0700
            test "$(sum /opt/$f/a)$(sum /opt/$f/b)" = "$(sum in/bin/a)$(sum "in/$long")"
            echo $(stat -c '%a %s' /opt/$f/*)
        done
        run "$UNPACK" gnu "$(sum gnu)" a /opt/other 0123 0755 2>&1 || ls /opt/other /var/lib/provision/* 2>/dev/null || true"#,
    );
    assert_eq!(said, "755 1024 700 70001\n".repeat(3) + "the archive has no a with the sha256 0123\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn facts_have_the_time_and_the_free_space_with_each_date_and_df() {
    for tools in [":", "minimal_busybox"] {
        let test = format!("mount -o remount,size=300m /var/lib; {tools}; run \"$FACTS\" '' '' localhost 2>&1");
        let now = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
        let (before, said, after) = (now(), on_scratch_host(&[("FACTS", Query::Facts.text())], &test), now());
        let fact = |key: &str| said.lines().find_map(|line| line.strip_prefix(key)).unwrap().parse::<u128>().unwrap();
        assert!((before - 1000..after + 1000).contains(&fact("now_ms=")), "{tools}: {said}");
        assert_eq!(fact("disk_free_mib="), 300, "{tools}");
        assert!(said.lines().all(|line| line.contains('=')), "{tools}: {said}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn audit_lists_owners_and_modes_and_compares_authorities_with_busybox() {
    let said = on_scratch_host(
        &[("AUDIT", Query::Audit.text())],
        r#"write /opt/k/a.key "$(printf -- '-----%s CERTIFICATE-----\nYQ==\n' BEGIN END)"; chmod 644 /opt/k/a.key; chown daemon:daemon /opt/k/a.key
        write /etc/kubernetes/manifests/kube-apiserver.yaml "$(printf -- '- --%s=/opt/k/a.key\n' client-ca-file etcd-cafile)"
        minimal_busybox
        run "$AUDIT" not-owned-by root /opt/k; run "$AUDIT" more-open-than 600 /opt/k '*.key'; run "$AUDIT" etcd-ca"#,
    );
    assert_eq!(said, "daemon:daemon /opt/k/a.key\n644 /opt/k/a.key\nthe same CA\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn restarted_kubelet_is_recognised_by_its_lease_with_busybox() {
    let said = on_scratch_host(
        &[("UP", include_str!("../../../src/action/settings/kubelet_up.sh"))],
        r#"minimal_busybox; systemctl start kubelet; rm /usr/local/bin/sleep; ln -s /bin/true /usr/local/bin/sleep
        for year in 2999 1999; do
            write /usr/local/bin/kubectl "echo $year-01-02T03:04:05.123456Z"; chmod +x /usr/local/bin/kubectl
            if TZ=XXX-9 run "$UP up"; then echo renewed; else echo old; fi
        done"#,
    );
    assert_eq!(said, "renewed\nold\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn directory_behind_a_link_is_copied_with_each_cp() {
    let copy =
        concat!(include_str!("../../../src/host/remove.sh"), include_str!("../../../src/action/execute/copy_tree.sh"));
    let uutils = format!(
        r#"r={}; l=$(echo $r/usr/lib/*-linux-gnu); rm -f /usr/local/bin/cp
        write /usr/local/bin/cp "exec $(echo $l/ld-linux*.so.?) --library-path $l $r/usr/bin/coreutils cp \"\$@\""
        chmod 755 /usr/local/bin/cp"#,
        crate::support::trixie::programs().display()
    );
    for tools in [":", "minimal_busybox", &uutils] {
        let test = format!(
            r#"write /opt/data/snap/db kept; ln -s data /opt/link; {tools}
            run "$COPY copy_tree /opt/link /var/lib/provision/copy"; test ! -L /var/lib/provision/copy
            cat /var/lib/provision/copy/snap/db"#
        );
        assert_eq!(on_scratch_host(&[("COPY", copy)], &test), "kept\n", "{tools}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn installed_program_is_hashed_once_and_again_after_a_change() {
    let probe = provision::host::script::render(&[provision::host::Probe::File("/opt/bin/a".into())]);
    for tools in ["rm /usr/bin/openssl", "minimal_busybox; rm /usr/local/bin/sha256sum"] {
        let test = format!(
            r#"{tools}; head -c 2000000 /dev/urandom >/opt/blob; sum=$(/usr/bin/sha256sum /opt/blob | cut -c1-64)
            write /usr/local/bin/sha256sum 'echo >>/run/hashed; exec /usr/bin/sha256sum'; chmod +x /usr/local/bin/sha256sum
            state() {{ echo "$(run "$PROBE" | grep -c "$sum") $(wc -l </run/hashed)"; }}
            # The records of digests expire at every tenth minute.
            while [ $(($(date +%s) % 600)) -gt 580 ]; do sleep 1; done
            run "$INSTALL" /opt/blob "$sum" /opt/bin/a 0755; state
            sleep 0.1; printf 12345678 | dd of=/opt/bin/a conv=notrunc 2>/dev/null; state
            echo x >>/opt/blob; rm /opt/bin/a; run "$INSTALL" /opt/blob "$sum" /opt/bin/a 0755 2>/dev/null || echo $? $(ls -A /opt /opt/bin)"#
        );
        let said = on_scratch_host(&[("INSTALL", &text(Script::Install)), ("PROBE", &probe)], &test);
        assert_eq!(said, "1 1\n0 2\n65 /opt: bin /opt/bin:\n", "{tools}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn files_with_the_same_content_or_another_directory_are_unpacked_without_leftovers() {
    let said = on_scratch_host(
        &[("UNPACK", &text(Script::Unpack))],
        r#"write in/a same; write in/b same; write in/c other; write in/unused unused; mkdir /var/lib/provision
        tar -czf archive -C in .; sum() { sha256sum "$1" | cut -c1-64; }
        run "$UNPACK" archive "$(sum archive)" a /opt/x/a "$(sum in/a)" 0755 b /opt/x/b "$(sum in/b)" 0700 c /opt/y/c "$(sum in/c)" 0644
        for f in $(find /opt /var/lib/provision -type f | sort); do echo $f $(stat -c %a $f) $(cat $f); done"#,
    );
    assert_eq!(said, "/opt/x/a 755 same\n/opt/x/b 700 same\n/opt/y/c 644 other\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn latency_is_measured_beside_the_data_of_a_member_with_each_dd_and_leaves_no_file() {
    for tools in [":", "minimal_busybox"] {
        for (prepare, directory) in [(":", "/var/lib"), ("mkdir -p /var/lib/etcd/member/wal", "/var/lib/etcd")] {
            let test = format!(
                r#"{prepare}; {tools}; before=$(find /var/lib)
                run "$FSYNC" /var/lib/etcd/member/wal; test "$(find /var/lib)" = "$before""#
            );
            let latency = SyncLatency::read(&on_scratch_host(&[("FSYNC", &text(Script::Fsync))], &test)).unwrap();

            assert_eq!(latency.directory, directory, "{tools}");
            assert!((2..=500).contains(&latency.writes) && latency.p99_us > 0, "{tools}: {latency}");
        }
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn measurement_on_a_full_disk_fails_and_leaves_no_file() {
    let test = r#"mount -o remount,size=8k /var/lib; run "$FSYNC" /var/lib/etcd 2>&1 >/dev/null || ls -A /var/lib"#;
    let said = on_scratch_host(&[("FSYNC", &text(Script::Fsync))], test);

    assert!(said.contains("No space left") && !said.contains("provision"), "{said}");
}

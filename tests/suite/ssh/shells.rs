//! Real login shells, logins that print, and other tools than GNU's.

use provision::host::{Fence, FileKind, LeaseReply, LeaseRequest, LeaseState, Script};

use super::lines::SYSTEMD;
use super::sudo::{Admin, PASSWORD, run};
use super::*;

/// Text that shells read differently.
const ODD: &str = "a!b !! 'c' \"d\" \\ \\\\ \\n $x `id` $(id) {e,f} ~ * % é\n#g\n\texit 9\n";

/// Starts sshd on a host with its own store, an imitated systemd and noexec /tmp. `more` runs in /usr/local/sbin, which
/// is the first directory in the PATH of commands.
fn start(more: &str) -> Sshd {
    let quoted = |text| provision::core::escape::shell_quote(&format!("#!/bin/sh\n{text}\n"));
    let systemd = SYSTEMD.map(|(name, text)| format!("printf %s {} >{name} && chmod 755 {name}", quoted(text)));
    Sshd::start_on(&format!(
        "mkdir -p /var/lib/provision && mount -t tmpfs tmpfs /var/lib/provision && \
         mount -t tmpfs tmpfs /usr/local/sbin && cd /usr/local/sbin && {} && (PATH=/usr/bin:/bin && {more}) && \
         mount --rbind /tmp /tmp && mount -o remount,bind,noexec /tmp",
        systemd.join(" && ")
    ))
}

/// Uses every method of a host, under a lease.
async fn assert_everything_works(what: &str, sshd: &Sshd, node: &Node) {
    let fails = |e: Error| format!("{what}: {}", e.report());
    let host = connect(node).await.map_err(fails).unwrap();
    let dir = sshd.file("lease").to_str().unwrap().to_owned();
    let description = ODD.lines().next().unwrap();
    let take = LeaseRequest::Take { follows: false, token: 1, id: "a", earlier: "", seconds: 600, description };
    let take = take.command(&dir);
    let taken = LeaseReply::read("here", &take, host.run(&take).await.map_err(fails).unwrap()).map_err(fails).unwrap();
    assert_eq!((taken.state, taken.description.as_str()), (LeaseState::Granted, description), "{what}");
    host.fence(Fence { dir, token: taken.token });

    let script = "id -u\nprintf %s \"$1$X\"\ncat\nprintf error >&2\nexit 7";
    let command = Command::new(["sh", "-c", script, "sh", ODD]).env("X", ODD);
    for (command, input) in [(command.clone(), ""), (command.clone(), ODD), (command.unit("provision-test"), ODD)] {
        let out = host.run(&command.stdin(input)).await.map_err(fails).unwrap();
        let printed = [out.stdout, out.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(
            (out.exit, printed),
            (ExitState::Code(7), [format!("0\n{ODD}{ODD}{input}"), "error".into()]),
            "{what}"
        );
    }

    let content: Vec<u8> = (0..1_100_000_u32).map(|n| n.to_le_bytes()[0]).collect();
    let (file, digest) = (sshd.file("it's a $file!"), Digest::of(&content));
    let path = file.to_str().unwrap().to_owned();
    let spec = FileSpec { path: path.clone(), content: content.clone(), mode: 0o640 };
    host.write_file(&spec).await.map_err(fails).unwrap();
    host.put_blob(&Blob::of_file(&file).unwrap(), &digest, 1_100_000, &|_| {}).await.map_err(fails).unwrap();
    assert!(host.run(&Command::new(["cat", &path])).await.unwrap().stdout == content, "{what}");

    // A snapshot of etcd has long stretches without a line feed.
    let (database, snapshot) = (sshd.file("database"), [vec![0; 3_000_000], vec![b'\n'], vec![0; 3_000_000]].concat());
    std::fs::write(&database, &snapshot).unwrap();
    let piece = Command::script(Script::ReadPiece, &[database.to_str().unwrap(), "1", "16777216"]).secret();
    assert!(host.run(&piece).await.unwrap().stdout == snapshot[1 << 20..], "{what}");

    let probes = [
        Probe::Content(path),
        Probe::Blob(digest.clone()),
        Probe::File("/proc/self".into()),
        Probe::Sysctl("kernel.ostype".into()),
        Query::Manifest.probe(&[ODD]),
    ];
    let answers = host.probe(&probes).await.map_err(fails).unwrap();
    let [
        Answer::File(found),
        Answer::Blob(1_100_000),
        Answer::File(link),
        Answer::Sysctl(os),
        Answer::Shell { code: 3, .. },
    ] = &answers[..]
    else {
        panic!("{what}: {answers:?}")
    };
    let time = file.metadata().unwrap().modified().unwrap().duration_since(std::time::UNIX_EPOCH).unwrap();
    assert_eq!(
        (found.mode, &found.digest, u128::from(found.mtime_us)),
        (0o640, &Some(digest), time.as_micros()),
        "{what}"
    );
    assert_eq!((link.kind, os.as_str()), (FileKind::Link, "Linux"), "{what}");
}

/// Each login prints to both streams, without a final line feed.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn everything_works_with_each_login_shell_and_its_output() {
    for (shell, startup) in [
        ("/bin/tcsh", ".tcshrc"),
        ("/bin/bsd-csh", ".cshrc"),
        ("/bin/zsh", ".zshenv"),
        ("/bin/fish", ".config/fish/config.fish"),
        ("/bin/bash", ".bashrc"),
    ] {
        assert!(PathBuf::from(shell).exists(), "install {shell}");
        for method in [SudoMethod::None, SudoMethod::Passwordless, SudoMethod::File] {
            let rules = if method == SudoMethod::File { "USER ALL=(ALL) ALL" } else { "USER ALL=(ALL) NOPASSWD: ALL" };
            let root_shell = format!(
                "mkdir .upper .work && mount -t overlay overlay -o lowerdir=/etc,upperdir=$PWD/.upper,workdir=$PWD/.work /etc && \
                 sed -i '/^root:/s|[^:]*$|{shell}|' /etc/passwd"
            );
            let admin = Admin::with(rules, start(if method == SudoMethod::None { &root_shell } else { "true" }));
            run("usermod", &["-s", shell, &admin.name], "");
            let (startup, home) = (admin.sshd.file(startup), admin.sshd.dir.path().display());
            std::fs::create_dir_all(startup.parent().unwrap()).unwrap();
            let greet = "printf '0 absent\\nend\\nhello'; printf 'sudo: hello' >&2; echo >>~/greeted";
            std::fs::write(admin.sshd.file("greet"), greet).unwrap();
            std::fs::write(startup, format!("sh {home}/greet\n")).unwrap();
            let greeted = admin.sshd.file("greeted");
            run("install", &["-m", "666", "/dev/null", greeted.to_str().unwrap()], "");
            let mut node = admin.with_password("here", PASSWORD);
            node.ssh.sudo.method = method;
            if method == SudoMethod::None {
                node.ssh.user = "root".into();
            }
            assert_everything_works(&format!("{shell}, {method:?}"), &admin.sshd, &node).await;
            assert!(greeted.metadata().unwrap().len() > 0, "{shell} did not read its startup file");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn everything_works_with_busybox_and_with_uutils() {
    let busybox = "for p in $(busybox --list); do ln -s /bin/busybox $p; done && \
                   printf '#!/bin/sh\\ncase $* in *-w* | *-o*) exit 1; esac; exec /usr/bin/flock \"$@\"' >flock.new && \
                   chmod 755 flock.new && mv flock.new flock";
    let uutils = format!(
        "r={} && l=$(echo $r/usr/lib/*-linux-gnu) && for p in $(ls $r/usr/lib/cargo/bin/coreutils); do \
         echo '#!/bin/sh' >$p && echo exec $l/ld-linux*.so.? --library-path $l $r/usr/bin/coreutils $p '\"$@\"' >>$p && \
         chmod 755 $p; done && ln -s /bin/bash sh",
        crate::support::trixie::programs().display()
    );
    for tools in [busybox, &uutils] {
        let sshd = start(&format!("{tools} && [ -x stat ]"));
        assert_everything_works(tools, &sshd, &node(&sshd)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn output_of_a_login_after_the_command_or_on_joined_streams_is_ignored() {
    let late = "(while kill -0 $$; do sleep 0.05; done 2>/dev/null; printf late; printf late >&2) &";
    for startup in [late, "trap 'echo bye; exit 0' EXIT", "exec 2>&1", "set -x", "head -c 300000 /dev/zero"] {
        let admin = with_bashrc(startup);
        let host = connect(&admin.with_password("here", PASSWORD)).await.unwrap();
        let out = host.run(&Command::new(["sh", "-c", "printf answer; exit 3"])).await.unwrap();
        assert_eq!((out.exit, out.stdout, out.stderr), (ExitState::Code(3), b"answer".into(), vec![]), "{startup}");
    }
}

fn with_bashrc(startup: &str) -> Admin {
    let admin = Admin::with("USER ALL=(ALL) ALL", Sshd::start());
    std::fs::write(admin.sshd.file(".bashrc"), startup).unwrap();
    run("usermod", &["-s", "/bin/bash", &admin.name], "");
    admin
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn login_that_runs_no_command_is_reported_and_receives_no_password() {
    for (startup, shown) in [("echo Please log in as ubuntu; exit 142", "log in as ubuntu"), ("exec cat", "#provision")]
    {
        let admin = with_bashrc(startup);
        let options = SshOptions { login_timeout: patience(5), ..SshOptions::default() };
        let connected = SshConnector::new(options).connect(&admin.with_password("w1", PASSWORD)).await;
        let error = connected.map(drop).unwrap_err().report();
        assert!(error.contains(&format!("w1: the login of {} did not run the command", admin.name)), "{error}");
        assert!(error.contains(shown) && !error.contains(PASSWORD), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn expired_password_and_expired_account_are_named_although_the_key_is_good() {
    for (option, subject, remedy) in
        [("--lastday=0", "password", "`passwd "), ("--expiredate=1", "account", "`chage -E ")]
    {
        let admin = Admin::with("USER ALL=(ALL) ALL", Sshd::start_with("PasswordAuthentication no\nUsePAM yes\n"));
        run("chage", &[option, &admin.name], "");

        let connected = connect(&admin.with_password("w1", PASSWORD)).await;
        let error = connected.map(drop).unwrap_err();

        assert_eq!(error.to_string(), format!("w1: the {subject} of {} has expired", admin.name));
        assert!(error.hints().concat().contains(remedy), "{}", error.report());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn end_of_the_input_is_sent_once() {
    let sshd = Sshd::start_with("UsePAM no\nLogLevel DEBUG2\n");
    let host = connect(&node(&sshd)).await.unwrap();
    assert!(host.run(&Command::new(["sh", "-c", "cat; sleep 0.5"]).stdin("x")).await.unwrap().ok());
    assert_eq!(std::fs::read_to_string(sshd.file("log")).unwrap().matches("rcvd eof").count(), 1);
}

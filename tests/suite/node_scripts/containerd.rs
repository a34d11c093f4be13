//! Changed settings of containerd, with the real program reading them. systemd is replaced by functions.

use std::process::Command;

use provision::cluster::state::files::template::containerd_config;

const SCRIPT: &str = include_str!("../../../src/action/settings/settings_runtime.sh");
const STUBS: &str = "put() { cp \"$1\" \"$2\"; }\nsystemctl() { echo \"$*\"; }\n\
                     timeout() { echo 'io.containerd.grpc.v1 cri linux/amd64 ok'; }\n";

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn imported_file_has_its_effect_unless_it_replaces_the_settings_of_cri() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().display().to_string();
    let scratch = |text: &str| text.replace("/etc/containerd", &root).replace("/etc/systemd/system", &root);
    let output =
        |args: &[&str]| String::from_utf8(Command::new("containerd").args(args).output().unwrap().stdout).unwrap();
    let first = output(&["--version"]).split_whitespace().nth(2).unwrap().trim_start_matches('v').starts_with("1.");
    let config = containerd_config(&crate::support::world::inventory(), "1.7.28", "pause:1").unwrap();
    std::fs::write(dir.path().join("new"), scratch(&config)).unwrap();
    std::fs::create_dir(dir.path().join("conf.d")).unwrap();
    let runtime =
        "[plugins.\"io.containerd.grpc.v1.cri\".containerd.runtimes.gpu]\nruntime_type = \"io.containerd.runc.v2\"\n";
    // NVIDIA's toolkit writes a copy of all settings for containerd 1.
    let whole = config.lines().filter(|line| !line.starts_with("imports")).collect::<Vec<_>>().join("\n");
    for (before, accepted) in [(whole.as_str(), true), ("version = 2", !first)] {
        std::fs::write(dir.path().join("conf.d/gpu.toml"), format!("{before}\n{runtime}")).unwrap();
        let script = format!("{STUBS}{}", scratch(SCRIPT));
        let out = Command::new("sh")
            .args(["-c", &script, "sh", "try", "./kept", "new", "new"])
            .current_dir(&root)
            .output()
            .unwrap();
        let restarted = String::from_utf8_lossy(&out.stdout).contains("restart containerd");
        assert_eq!((out.status.success(), restarted), (accepted, accepted), "{out:?}");
        assert!(output(&["--config", &format!("{root}/config.toml"), "config", "dump"]).contains("runtimes.gpu]"));
    }
}

//! The commands of the manual's tutorial, as they are printed, on empty hosts and with the imitation of upstream's sites.

use std::process::Command;

use regex::Regex;

use super::harness::{Lab, stderr, stdout};

pub(super) const ROOT: &str = env!("CARGO_MANIFEST_DIR");
/// The line that the script prints before each command.
const MARK: &str = "#### next command\n";

/// Creates the two images of the reader in a store of their own. Each has its name in `/version`.
const IMAGES: &str = r#"
docker() { podman --root ~/store --runroot "$run" --storage-driver vfs "$@"; }
run=$(mktemp -d); trap 'rm -rf "$run"' EXIT
for image in "$IMAGE" "$NEXT_IMAGE"; do
    echo "$image" >version
    tar -ch version /bin/busybox $(ldd /bin/busybox | grep -o '/[^ ]*') |
        docker import --change 'CMD ["/bin/busybox", "sleep", "9999"]' --change 'STOPSIGNAL 9' - "$image"
done
"#;

/// A command or a block of commands, and the lines of its output that a page shows.
pub(super) struct Printed {
    pub command: String,
    output: Vec<String>,
}

pub(super) fn printed(page: &str) -> Vec<Printed> {
    let text = std::fs::read_to_string(format!("{ROOT}/{page}")).unwrap();
    let mut all: Vec<Printed> = Vec::new();
    for (language, block) in text.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n')) {
        if language == "sh" {
            all.push(Printed { command: block.to_owned(), output: Vec::new() });
        }
        for line in block.lines().filter(|_| language == "console") {
            match line.strip_prefix("$ ") {
                Some(command) => all.push(Printed { command: command.to_owned(), output: Vec::new() }),
                None => all.last_mut().unwrap().output.push(line.to_owned()),
            }
        }
    }
    all
}

/// The first line that a page shows and `output` does not have in this order. Numbers and spaces may differ, and `...`
/// matches any text.
fn stale_line<'a>(shown: &'a [String], output: &str) -> Option<&'a String> {
    let (numbers, spaces) = (Regex::new(r" *\d+").unwrap(), Regex::new(" +").unwrap());
    let plain = |line: &str| spaces.replace_all(&numbers.replace_all(line.trim(), "0"), " ").into_owned();
    let mut lines = output.lines().map(plain);
    shown.iter().filter(|line| !matches!(line.trim(), "" | "...")).find(|line| {
        let parts: Vec<String> = line.split("...").map(|part| regex::escape(&plain(part))).collect();
        let pattern = Regex::new(&format!("^{}$", parts.join(".*"))).unwrap();
        !lines.any(|line| pattern.is_match(&line))
    })
}

#[test]
fn changed_word_or_order_makes_a_printed_output_stale() {
    let shown = ["[ 3/12] drain w1  changed 1.5s", "...", "done in ... changed"].map(str::to_owned);
    assert_eq!(stale_line(&shown, "x\n[10/200] drain w1 changed 18.0s\ny\ndone in 3s: 4 changed"), None);
    assert_eq!(stale_line(&shown, "[1/2] cordon w1 changed 1.0s\ndone in 3s: 4 changed"), Some(&shown[0]));
    assert_eq!(stale_line(&shown, "done in 3s: 4 changed\n[1/2] drain w1 changed 1.0s"), Some(&shown[2]));
}

#[test]
fn example_of_the_readme_is_a_part_of_the_tutorial() {
    let (tutorial, readme) = (printed("docs/src/tutorial.md"), printed("README.md"));
    assert!(readme.iter().any(|example| !example.output.is_empty()));
    for Printed { command, output } in &readme {
        let same = tutorial.iter().find(|own| own.command == *command).expect(command);
        assert_eq!(stale_line(output, &same.output.join("\n")), None, "{command}");
    }
}

/// The settings that containers need, and the pins of the imitation, as a shell line that writes them to `lab.toml`.
pub(super) fn settings_of(lab: &Lab) -> String {
    let own: toml::Table = std::fs::read_to_string(lab.inventory()).unwrap().parse().unwrap();
    let keys_of = |table: &str, keys: &[&str]| {
        let values = keys.iter().filter_map(|key| Some(format!("{key} = {}\n", own[table].get(key)?)));
        let file = lab.file(&format!("{table}.toml"));
        std::fs::write(&file, values.collect::<String>()).unwrap();
        format!("-e '/^\\[{table}\\]/r {file}'")
    };
    let runtime = keys_of("runtime", &["cgroup_driver", "restrict_oom_score_adj"]);
    let kubeadm = keys_of("kubeadm", &["ignore_preflight_errors"]);
    let tables: toml::Table = ["kubelet", "kube_proxy"].map(|key| (key.into(), own[key].clone())).into_iter().collect();
    let file = lab.file("tables.toml");
    std::fs::write(&file, tables.to_string()).unwrap();
    format!("sed {runtime} {kubeadm} \"$PROVISION_TEST_WITH\" | cat - {file} >lab.toml\n")
}

/// Runs shell lines in a new home directory, while the names of upstream lead to their imitation. Returns what they print.
pub(super) fn run_with_upstream(lab: &Lab, lines: &str) -> String {
    let script = format!(
        "set -euo pipefail; exec 2>&1; export HOME={home}; mkdir -p ~/.ssh ~/bin; cd; cp {key} .ssh\n\
         ln -s \"$PROVISION_LAB_PROGRAM\" bin/provision; PATH=~/bin:$PATH\n{lines}",
        home = lab.file("home"),
        key = lab.file("id_ed25519")
    );
    let mut run = Command::new(format!("{ROOT}/tests/lab/upstream.sh"));
    run.args(["bash", "-c", &script]).env("PROVISION_LAB_PROGRAM", lab.command(&[]).get_program());
    let out = run.output().unwrap();

    std::fs::write(lab.transcript(), &out.stdout).unwrap();
    assert!(out.status.success(), "{}{}", stdout(&out), stderr(&out));
    stdout(&out)
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn commands_work_as_printed() {
    let lab = Lab::prepare("tutorial", 3, 0);
    let commands = printed("docs/src/tutorial.md");
    let (home, hosts) = (lab.file("home"), ["cp1", "cp2", "cp3"].map(|node| lab.address(node)).join(","));
    let mut script = String::new();
    for Printed { command, .. } in &commands {
        script += &format!("printf %s '{MARK}'\n");
        if command.contains("provision init") {
            script += &settings_of(&lab);
        }
        script += &format!("{}\n", command.replace("provision init", "provision init --include lab.toml"));
        if command.starts_with("HOSTS=") {
            script += &format!("HOSTS={hosts} VERSION=$PROVISION_TEST_FROM NEXT_VERSION=$PROVISION_TEST_TO\n{IMAGES}");
        }
    }
    let said = run_with_upstream(&lab, &script);
    let outputs: Vec<&str> = said.split(MARK).skip(1).collect();
    assert_eq!(outputs.len(), commands.len());
    for (Printed { command, output }, real) in commands.iter().zip(outputs) {
        assert_eq!(stale_line(output, real), None, "the tutorial shows a line that `{command}` did not print:\n{real}");
    }
    let served = super::load::kubectl(&lab, "exec deployment/web -- /bin/busybox cat /version");
    assert_eq!(served.trim(), "shop.example/web:2");
    assert!(std::fs::metadata(format!("{home}/shop/delta.tar")).unwrap().len() < 20 << 20);

    let [_, to] = super::release::upgrade();
    let versions = super::load::kubectl(&lab, "get nodes --no-headers");
    assert_eq!(
        versions.lines().filter(|node| node.contains(" Ready ") && node.ends_with(&to)).count(),
        3,
        "{versions}"
    );
}

//! Compares the reader of ssh_config with `ssh -G`, for the same files and names.

use proptest::prelude::*;
use provision::inventory::ssh_config::{HostSettings, Query, find, parse};

const NAMES: [&str; 5] = ["w1", "w2", "cp1.example", "10.0.0.1", "other"];

fn pick(all: &'static [&'static str]) -> impl Strategy<Value = String> {
    prop::sample::select(all).prop_map(str::to_owned)
}

/// A line that ssh accepts and that depends only on the name and the user.
fn line() -> impl Strategy<Value = String> {
    let host =
        pick(&["w1", "w?", "*", "w1 w2", "* !w1", "!w2 w*", "*.example", "10.0.0.*", "\"w1\" # note", "!*", "W1"]);
    let criteria = pick(&[
        "all",
        "host w1,w2",
        "host *.example",
        "!host w1",
        "originalhost w? user admin",
        "originalhost !w1,*",
        "user admin,root",
        "!user admin",
        "localuser root",
        "localuser nobody",
        "host 203.0.113.*",
    ]);
    let value = prop_oneof![
        pick(&["%h.example", "203.0.113.1", "W9.Example", "a%%b"]).prop_map(|v| ("HostName", v)),
        pick(&["admin", "root", "\"ops\""]).prop_map(|v| ("User", v)),
        pick(&["22", "2222", "65535"]).prop_map(|v| ("Port", v)),
        pick(&["/keys/a", "~/.ssh/b", "\"/keys/with blank\"", "%d/c"]).prop_map(|v| ("IdentityFile", v)),
        pick(&["none", "a", "b:23", "ops@c:24,d", "ssh://ops@e:25", "f,g,h"]).prop_map(|v| ("ProxyJump", v)),
        pick(&["none", "nc %h %p"]).prop_map(|v| ("ProxyCommand", v)),
        pick(&["yes"]).prop_map(|v| ("ForwardAgent", v)),
    ];
    let set = (value, 0..4_u8).prop_map(|((key, value), form)| match form {
        0 => format!("  {key} {value}"),
        1 => format!("{}={value}", key.to_lowercase()),
        2 => format!("\t{} = {value}", key.to_uppercase()),
        _ => format!("{key}   {value}   "),
    });
    prop_oneof![
        2 => host.prop_map(|patterns| format!("Host {patterns}")),
        1 => criteria.prop_map(|criteria| format!("Match {criteria}")),
        6 => set,
        1 => Just("Include INCLUDED".to_owned()),
        1 => pick(&["", "# Host *", "   "]),
    ]
}

/// The output of `ssh -G`, by keyword.
fn said(file: &std::path::Path, name: &str) -> Vec<(String, String)> {
    let out = std::process::Command::new("ssh").arg("-G").arg("-F").arg(file).arg(name).output().unwrap();
    assert!(
        out.status.success(),
        "{}\n{}",
        String::from_utf8_lossy(&out.stderr),
        std::fs::read_to_string(file).unwrap()
    );
    let text = String::from_utf8(out.stdout).unwrap();
    text.lines().filter_map(|l| l.split_once(' ')).map(|(k, v)| (k.to_owned(), v.to_owned())).collect()
}

/// The result of `provision` in the form of `ssh -G`.
fn ours(found: &HostSettings, name: &str) -> (String, String, String, Vec<String>, Option<String>, Option<String>) {
    let jump = found.proxy_jump.clone().filter(|hops| !hops.is_empty()).map(|hops| {
        // ssh prints the last jump host in its parts, and the others as written.
        hops.join(",").replace("ssh://", "")
    });
    (
        found.host_name.clone().unwrap_or_else(|| name.to_owned()).to_lowercase(),
        found.user.clone().unwrap_or_else(|| "root".into()),
        found.port.unwrap_or(22).to_string(),
        found.identity_files.clone(),
        jump,
        found.proxy_command.clone(),
    )
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "needs root or packages: tests/run --cluster"]
    fn ssh_config_reader_returns_the_same_settings_as_ssh(
        lines in prop::collection::vec(line(), 0..14),
        included in prop::collection::vec(line(), 0..6),
    ) {
        let dir = tempfile::tempdir().unwrap();
        let (file, more) = (dir.path().join("config"), dir.path().join("more"));
        let included: String = included.iter().filter(|l| !l.starts_with("Include")).map(|l| format!("{l}\n")).collect();
        let text: String = lines.iter().map(|l| l.replace("INCLUDED", &more.display().to_string()) + "\n").collect();
        std::fs::write(&more, &included).unwrap();
        std::fs::write(&file, &text).unwrap();
        let config = parse("config", &text, &|_| vec![("more".to_owned(), included.clone())]);
        prop_assert_eq!(&config.broken, &Vec::new());
        for name in NAMES {
            let query = Query { name: name.to_owned(), local_user: "root".into(), ..Query::default() };
            let found = ours(&find(&config, &query), name);
            let all = said(&file, name);
            let one = |key: &str| all.iter().find(|(k, _)| k == key).map(|(_, v)| v.clone()).unwrap_or_default();
            let keys: Vec<String> = all.iter().filter(|(k, _)| k == "identityfile").map(|(_, v)| v.clone()).collect();
            // Without configured keys, ssh tries a list of default names.
            let keys = if keys.iter().any(|k| k == "~/.ssh/id_rsa") { Vec::new() } else { keys };
            let jump = Some(one("proxyjump")).filter(|j| !j.is_empty() && j != "none");
            let command = one("proxycommand");
            let theirs =
                (one("hostname"), one("user"), one("port"), keys, jump, Some(command).filter(|c| !c.is_empty() && c != "none"));
            prop_assert_eq!(found, theirs, "{}: {}\nincluded:\n{}", name, text, included);
        }
    }
}

//! The files of a login, in each encoding and at each kind of path.

use super::sudo::{Admin, PASSWORD};
use super::*;
use crate::support::encodings::of_windows;

/// The files are in `site` with the inventory, in `home`, or in the working directory `work`.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn login_works_with_files_from_windows_beside_the_inventory_at_home_and_in_the_working_directory() {
    let admin = Admin::with("USER ALL=(ALL) ALL", Sshd::start());
    let sshd = &admin.sshd;
    let places = [("site", ""), ("home", "~/"), ("work", ""), ("site", "./")];
    for (encoding, (place, prefix)) in places.into_iter().enumerate() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        let put = |path: &str, text: &str| std::fs::write(at(path), &of_windows(text)[encoding]).unwrap();
        for name in ["site", "home", "work"] {
            std::fs::create_dir(at(name)).unwrap();
        }
        put(&format!("{place}/key"), &std::fs::read_to_string(sshd.file("good")).unwrap());
        put(&format!("{place}/password"), &format!("{PASSWORD}\n"));
        put(&format!("{place}/config"), &format!("Port {}\nHostName 127.0.0.1\nUser {}\n", sshd.port, admin.name));
        put("home/known", &format!("[127.0.0.1]:{} {}\n", sshd.port, sshd.host_key));
        if prefix == "./" {
            put("work/password", "wrong horse\n");
        }
        put(
            "site/inventory.toml",
            &format!(
                "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n[[hosts]]\nname = \"cp1\"\n\
                 address = \"192.0.2.1\"\nrole = \"both\"\nkey_file = \"{prefix}key\"\nssh_config = \"{prefix}config\"\n\
                 sudo = {{ method = \"file\", file = \"{prefix}password\" }}\n\
                 jump = {{ address = \"gate\", key_file = \"{prefix}key\" }}\n"
            ),
        );
        let run = |words: &[&str]| {
            let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_provision"));
            command.args(words).current_dir(at("work")).env("HOME", at("home")).env("PROVISION_STATE", at("state"));
            let out = command.output().unwrap();
            let said = String::from_utf8([out.stdout, out.stderr].concat()).unwrap();
            assert!(out.status.success(), "{place}, {words:?}: {said}");
            said
        };
        run(&["lock", "show", "-i", "../site/inventory.toml", "--known-hosts=~/known"]);
        let said = run(&["validate", "-i", "../site/inventory.toml"]);
        assert_eq!(said.contains("key is used from the working directory"), place == "work", "{said}");
        assert_eq!(said.contains("password beside the inventory is used"), prefix == "./", "{said}");
        assert!(!said.contains("there is no"), "{said}");
    }
}

//! The commands of a new user before the first bundle, and what all commands do with their output.

mod ansible;
mod every_command;
mod host_keys;
mod init;
mod inputs;
mod outputs;

use std::process::{Command, Output};

use crate::support::site::text;

/// The home and working directory of a user.
struct Home(tempfile::TempDir);

impl Home {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn output(&self, line: &str) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_provision"));
        // Without programs in PATH, no command can start a lab.
        command.env_clear().env("HOME", self.0.path()).env("PATH", "/none");
        command.args(line.split_whitespace()).current_dir(&self.0).output().unwrap()
    }

    fn run(&self, code: i32, line: &str) -> String {
        let out = self.output(line);
        assert_eq!(out.status.code(), Some(code), "{line}: {}", text(&out));
        text(&out)
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.0.path().join(name)).unwrap_or_default()
    }

    fn inventory(&self) -> provision::inventory::Loaded {
        provision::inventory::load(&self.0.path().join("inventory.toml")).unwrap()
    }
}

//! The process of `provision` itself.

use std::process::Command;

#[test]
fn process_cannot_write_a_core_dump() {
    let dir = tempfile::tempdir().unwrap();
    // The writer of the pipe continues when provision opens its inventory, and provision waits until the pipe is closed.
    let script = r#"mkfifo inventory.toml
        "$0" validate -i inventory.toml >/dev/null 2>&1 &
        timeout 120 sh -c 'exec 3>inventory.toml; prlimit --pid "$0" --core --raw --noheadings -o SOFT,HARD' $!
        kill $!"#;
    let out =
        Command::new("sh").args(["-c", script, env!("CARGO_BIN_EXE_provision")]).current_dir(&dir).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&out.stdout), "0 0\n", "{out:?}");
}

//! Uploads files and blobs to a host: to a temporary file, whose digest is compared on the host before it is renamed.
//! Files, but not blobs, are synced to disk before that.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::core::Digest;
use crate::core::error::{Error, FailedCommand};
use crate::host::{DiskFault, ExitState, FileSpec, Output};

/// Writes a file. `$1` path, `$2` mode, `$3` SHA-256 in hex; the content is on standard input.
pub(super) const WRITE_FILE: &str = concat!(
    include_str!("../sha256.sh"),
    include_str!("../put.sh"),
    r#"umask 022
mkdir -p -- "$(dirname -- "$1")" && p=$(beside "$1") || exit 1
cat >"$p" || { rm -f -- "$p"; exit 28; }
[ "$(sha256 "$p")" = "$3" ] || { rm -f -- "$p"; exit 65; }
chown -- 0:0 "$p" && chmod -- "$2" "$p" && sync -- "$p" && mv -fT -- "$p" "$1" || { rm -f -- "$p"; exit 1; }
"#
);

/// Writes several files. Its arguments and its input are those of [`input_of`].
pub(super) const WRITE_FILES: &str = concat!(include_str!("../put.sh"), include_str!("write_files.sh"));

/// The arguments and the standard input of [`WRITE_FILES`].
pub(super) fn input_of(files: &[FileSpec]) -> (Vec<String>, Vec<u8>) {
    let args =
        |file: &FileSpec| [file.path.clone(), format!("{:04o}", file.mode), Digest::of(&file.content).hex().into()];
    let lines: String = files.iter().map(|file| BASE64.encode(&file.content) + "\n").collect();
    (files.iter().flat_map(args).collect(), lines.into_bytes())
}

/// Stores a blob. `$1` directory, `$2` SHA-256 in hex, `$3` size in bytes, `$4` `gzip` when the content on standard input is
/// compressed. The exit status is [`WRONG_CONTENT`], [`NOT_WRITTEN`] or another one.
///
/// The blob is not synced to disk, because it is hashed again before every use. A blob that a power failure damaged is
/// then removed and sent again.
pub(super) const PUT_BLOB: &str = concat!(
    include_str!("../sha256.sh"),
    include_str!("../put.sh"),
    r#"d=$1; umask 022
mkdir -p -- "$d" || exit 1
# What an upload that was cut off left an hour ago.
find "$d" -maxdepth 1 -type f -name '.*.provision-??????' -mmin +60 -exec rm -f {} +
free=$(($(df -Pk -- "$d" | tail -n 1 | tr -s ' ' | cut -d' ' -f4) * 1024))
if [ "$free" -lt "$3" ]; then echo "No space left on device: $free bytes are free in $d, $3 are needed" >&2; exit 28; fi
p=$(beside "$d/$2") || exit 1
if [ "$4" = gzip ]; then gzip -dc; else cat; fi >"$p" || { rm -f -- "$p"; exit 28; }
[ "$(sha256 "$p")" = "$2" ] || { rm -f -- "$p"; exit 65; }
chmod -- 0444 "$p" && mv -fT -- "$p" "$d/$2" || { rm -f -- "$p"; exit 1; }
"#
);

/// The exit status when the content does not match its digest.
pub(super) const WRONG_CONTENT: u32 = 65;
/// The exit status when not all of the content could be written.
const NOT_WRITTEN: u32 = 28;

/// The error when a disk that is full or read-only is the reason why `what` was not stored. Both scripts replace a file
/// only at their end, so the previous one is unchanged.
pub(super) fn not_stored(what: &str, output: &Output) -> Option<Error> {
    let stderr = String::from_utf8_lossy(&output.stderr);
    let fault = if output.ok() { None } else { DiskFault::in_output(&stderr) };
    let error = match fault {
        Some(DiskFault::ReadOnly) => {
            Error::failed(format!("the file system for {what} is read-only; the file was not changed"))
        }
        Some(DiskFault::Full) => Error::failed(format!("no space left for {what}; the file was not changed")),
        None if output.exit == ExitState::Code(NOT_WRITTEN) => {
            Error::failed(format!("failed to write all of {what}; the file was not changed"))
                .hint("read the messages of the host's kernel about its disk (`dmesg`), and run the same command again")
        }
        None => return None,
    };
    let error = error.command(FailedCommand::new("cat > FILE", output.exit.to_string(), &stderr));
    Some(match fault {
        Some(fault) => error.hint(fault.remedy()),
        None => error,
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use std::io::Write as _;
    use std::process::{Child, Command, Stdio};

    use super::*;

    /// Starts a writer of `content`, which waits for its input.
    fn writer(path: &str, content: &str) -> Child {
        let digest = Digest::of(content.as_bytes());
        let args = ["-c", WRITE_FILE, "sh", path, "0644", digest.hex()];
        Command::new("sh").args(args).stdin(Stdio::piped()).spawn().unwrap()
    }

    #[test]
    #[ignore = "needs root or packages: tests/run --cluster"]
    fn concurrent_writes_to_one_path_leave_one_complete_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config.yaml");
        let live = || std::fs::read_to_string(&path).unwrap();
        let (first, second) = ("first ".repeat(2000), "second ".repeat(3000));
        let mut slow = writer(path.to_str().unwrap(), &first);
        let mut input = slow.stdin.take().unwrap();
        input.write_all(&first.as_bytes()[..6000]).unwrap();
        // Wait until the first writer has created its temporary file.
        while std::fs::read_dir(&dir).unwrap().next().is_none() {
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
        let mut fast = writer(path.to_str().unwrap(), &second);
        fast.stdin.take().unwrap().write_all(second.as_bytes()).unwrap();
        assert!(fast.wait().unwrap().success());
        assert_eq!(live(), second);
        input.write_all(&first.as_bytes()[6000..]).unwrap();
        drop(input);
        assert!(slow.wait().unwrap().success());
        assert_eq!(live(), first);
        assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 1, "nothing else is left");
    }
    #[test]
    #[ignore = "needs root or packages: tests/run --cluster"]
    fn parent_directories_are_readable_despite_a_restrictive_umask() {
        use std::os::unix::fs::PermissionsExt as _;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("etc/config.yaml");
        let restricted = r#"umask 077; exec sh -c "$0" sh "$@""#;
        let mut shell = Command::new("sh");
        shell.args(["-c", restricted, WRITE_FILE, path.to_str().unwrap(), "0644", Digest::of(b"").hex()]);
        assert!(shell.stdin(Stdio::null()).status().unwrap().success());
        let mode = std::fs::metadata(dir.path().join("etc")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o755);
    }

    #[test]
    #[ignore = "needs root or packages: tests/run --cluster"]
    fn several_files_are_replaced_only_when_all_have_arrived() {
        use std::os::unix::fs::PermissionsExt as _;
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, content: &[u8], mode| FileSpec {
            path: dir.path().join(name).to_str().unwrap().into(),
            content: content.into(),
            mode,
        };
        let files = [file("a b", b"\0\xff\n", 0o600), file("new/.empty", b"", 0o644), file("c", b"no line end", 0o755)];
        let (args, whole) = input_of(&files);
        let run = |input: &[u8]| {
            let mut shell = Command::new("sh");
            let mut child = shell.args(["-c", WRITE_FILES, "sh"]).args(&args).stdin(Stdio::piped()).spawn().unwrap();
            child.stdin.take().unwrap().write_all(input).unwrap();
            child.wait().unwrap().success()
        };
        let count = |below: &str| std::fs::read_dir(dir.path().join(below)).unwrap().count();
        std::fs::write(&files[0].path, "old").unwrap();
        let changed = String::from_utf8(whole.clone()).unwrap().replace("bm8g", "bm9g");
        for input in [&whole[..whole.len() - 5], changed.as_bytes()] {
            assert!(!run(input));
            assert_eq!((std::fs::read(&files[0].path).unwrap(), count(""), count("new")), (b"old".into(), 2, 0));
        }
        assert!(run(&whole));
        assert_eq!((count(""), count("new")), (3, 1));
        for FileSpec { path, content, mode } in &files {
            let now = std::fs::metadata(path).unwrap().permissions().mode() & 0o7777;
            assert_eq!((&std::fs::read(path).unwrap(), now), (content, *mode));
        }
    }
}

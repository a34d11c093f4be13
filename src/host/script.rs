//! Renders all probes of a host as one shell script, and parses the answers from its output. Pure.
//!
//! The script needs only coreutils, sed and systemd. Each answer is one line: the number of the probe, a keyword, and
//! fields. Arbitrary text is encoded in base64.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::command::PROXY_VARIABLES;
use super::probe::{Answer, FileKind, FileState, Probe, UnitState};
use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::core::escape::{shell_quote, visible};
use crate::core::kubernetes::other_sysctl_form;
use crate::core::node_paths::NODE_BLOB_DIR;

/// The maximum number of bytes that a `Content` probe reads of a file. `probe.sh` contains the same number.
const MAX_CONTENT: usize = 1_048_576;

const PRELUDE: &str = concat!(include_str!("sha256.sh"), include_str!("probe.sh"));

/// Returns the shell script that answers `probes`.
#[must_use]
pub fn render(probes: &[Probe]) -> String {
    let mut script = format!("unset {}\n{PRELUDE}", PROXY_VARIABLES.join(" "));
    let files = probes.iter().filter_map(|probe| match probe {
        Probe::File(path) | Probe::Content(path) => Some(format!(" {}", shell_quote(path))),
        _ => None,
    });
    let paths: String = files.collect();
    if !paths.is_empty() {
        let _ = writeln!(script, "stats{paths}");
    }
    // One command answers all probes for blobs.
    let mut blobs = String::new();
    for (n, probe) in probes.iter().enumerate() {
        let _ = match probe {
            Probe::File(path) => writeln!(script, "file {n} {} 0", shell_quote(path)),
            Probe::Content(path) => writeln!(script, "file {n} {} 1", shell_quote(path)),
            Probe::Unit(name) => writeln!(script, "unit {n} {}", shell_quote(name)),
            Probe::Sysctl(key) => {
                writeln!(script, "sysctl_ {n} {}", shell_quote(&format!("/proc/sys/{}", other_sysctl_form(key))))
            }
            Probe::Dir(path) => writeln!(script, "dir {n} {}", shell_quote(path)),
            Probe::Blob(digest) if blobs.is_empty() => {
                write!(blobs, "store={NODE_BLOB_DIR}\nblobs {n} {}", digest.hex())
            }
            Probe::Blob(digest) => write!(blobs, " {}", digest.hex()),
            Probe::Images => writeln!(script, "images {n}"),
            Probe::Shell(query, args) if query.has_input() && !args.is_empty() => {
                let (input, text) = (shell_quote(&args[0]), shell_quote(&query.text_with(&args[1..])));
                writeln!(script, "export INPUT=\"$t/input\"\nprintf %s {input} >\"$INPUT\"\nshell {n} {text}")
            }
            Probe::Shell(query, args) => writeln!(script, "shell {n} {}", shell_quote(&query.text_with(args))),
        };
    }
    script + &blobs + "\necho end\n"
}

/// Parses the answers from the output of [`render`]'s script. Incomplete output is an error, never a shorter list.
pub fn parse(probes: &[Probe], stdout: &str) -> Result<Vec<Answer>> {
    let bad = |what: &str| Error::failed(format!("failed to read the answers of the host: {what}"));
    let mut answers: Vec<Option<Answer>> = vec![None; probes.len()];
    let mut ended = false;
    for line in stdout.lines() {
        if line == "end" {
            ended = true;
            break;
        }
        let mut words = line.split(' ');
        let slot = words.next().and_then(|n| n.parse::<usize>().ok()).filter(|n| *n < probes.len());
        let slot = slot.ok_or_else(|| bad("a line without its number"))?;
        let fields: Vec<&str> = words.collect();
        if let ["blobs", sizes] = fields[..] {
            let sizes = text(sizes).ok_or_else(|| bad("the sizes of the blobs"))?;
            let sizes: BTreeMap<&str, &str> = sizes.lines().filter_map(|line| line.split_once(' ')).collect();
            for (probe, answer) in probes.iter().zip(&mut answers) {
                let Probe::Blob(digest) = probe else { continue };
                let size = sizes.get(digest.hex()).map(|size| size.parse()).transpose();
                let size = size.map_err(|_| bad("the size of a blob"))?;
                *answer = Some(size.map_or(Answer::Absent, Answer::Blob));
            }
            continue;
        }
        if fields.last() == Some(&"unreadable") {
            return Err(unreadable(&probes[slot]));
        }
        let answer = answer(&fields).filter(|answer| fits(&probes[slot], answer));
        answers[slot] = Some(answer.ok_or_else(|| bad(&format!("the answer to {}", name_of(&probes[slot]))))?);
    }
    if !ended {
        return Err(bad("it ends too early"));
    }
    answers.into_iter().collect::<Option<Vec<_>>>().ok_or_else(|| bad("an answer is missing"))
}

/// The probe in an error, without its input.
fn name_of(probe: &Probe) -> String {
    match probe {
        Probe::Shell(query, _) if query.has_input() => query.name().to_owned(),
        _ => format!("{probe:?}"),
    }
}

/// The error for something that exists and that the host cannot read. No reader may take it for absent.
fn unreadable(probe: &Probe) -> Error {
    match probe {
        Probe::File(path) | Probe::Content(path) | Probe::Dir(path) => Error::failed(format!("failed to read {path}"))
            .hint("read `dmesg` on the host: it shows errors of the disk and denials of SELinux"),
        Probe::Unit(name) => Error::failed(format!("failed to read the state of {name}: systemd does not answer"))
            .hint("run `systemctl status` on the host, then run this command again"),
        _ => Error::failed("failed to read the answers of the host"),
    }
}

/// Whether the answer is of the kind of the probe. Readers take every other kind for absent.
fn fits(probe: &Probe, answer: &Answer) -> bool {
    match answer {
        Answer::Absent => true,
        Answer::File(_) => matches!(probe, Probe::File(_) | Probe::Content(_)),
        Answer::Unit(_) => matches!(probe, Probe::Unit(_)),
        Answer::Sysctl(_) => matches!(probe, Probe::Sysctl(_)),
        Answer::Dir(_) => matches!(probe, Probe::Dir(_)),
        Answer::Blob(_) => matches!(probe, Probe::Blob(_)),
        Answer::Images(_) => matches!(probe, Probe::Images),
        Answer::Shell { .. } => matches!(probe, Probe::Shell(..)),
    }
}

fn answer(fields: &[&str]) -> Option<Answer> {
    Some(match fields {
        ["absent"] => Answer::Absent,
        ["file", rest @ ..] => {
            let [mode, uid, gid, size, mtime, digest, content] = rest else { return None };
            let mut state = stat(FileKind::File, &[mode, uid, gid, size, mtime])?;
            state.content = content.strip_prefix('+').map(decode).transpose_option()?;
            state.digest = Some(match (*digest, &state.content) {
                ("-", Some(content)) => Digest::of(content),
                _ => digest.parse().ok()?,
            });
            if state.content.as_ref().is_some_and(|content| content.len() > MAX_CONTENT) {
                return None;
            }
            Answer::File(state)
        }
        ["link", rest @ ..] => {
            let [mode, uid, gid, size, mtime, target] = rest else { return None };
            let mut state = stat(FileKind::Link, &[mode, uid, gid, size, mtime])?;
            state.target = Some(text(target)?.trim_end_matches('\n').to_owned());
            Answer::File(state)
        }
        ["dir", rest @ ..] => Answer::File(stat(FileKind::Dir, rest)?),
        ["other", rest @ ..] => Answer::File(stat(FileKind::Other, rest)?),
        ["unit", active, enabled, reload, started] => Answer::Unit(UnitState {
            active: (*active).to_owned(),
            enabled: if *enabled == "-" { String::new() } else { (*enabled).to_owned() },
            needs_reload: *reload == "yes",
            started_us: started.parse().ok()?,
        }),
        ["sysctl", value] => Answer::Sysctl(
            String::from_utf8_lossy(&decode(value)?).split_whitespace().map(visible).collect::<Vec<_>>().join(" "),
        ),
        ["names", names] => {
            let mut all: Vec<String> = text(names)?.lines().map(str::to_owned).collect();
            all.sort();
            Answer::Dir(all)
        }
        ["images", table] => Answer::Images(images(&text(table)?)),
        ["shell", code, stdout, stderr] => Answer::Shell {
            code: code.parse().ok()?,
            stdout: text(stdout.strip_prefix('+')?)?,
            stderr: text(stderr.strip_prefix('+')?)?,
        },
        _ => return None,
    })
}

/// Swaps two nested options. A field that is present but cannot be decoded becomes `None`, on which `?` returns.
trait TransposeOption<T> {
    fn transpose_option(self) -> Option<Option<T>>;
}
impl<T> TransposeOption<T> for Option<Option<T>> {
    fn transpose_option(self) -> Option<Option<T>> {
        match self {
            None => Some(None),
            Some(None) => None,
            Some(some) => Some(some),
        }
    }
}

fn stat(kind: FileKind, fields: &[&str]) -> Option<FileState> {
    let [mode, uid, gid, size, mtime] = fields else { return None };
    let (seconds, fraction) = mtime.split_once('.').unwrap_or((mtime, "0"));
    let micros: String = fraction.chars().chain("000000".chars()).take(6).collect();
    Some(FileState {
        kind,
        mode: u32::from_str_radix(mode, 8).ok()?,
        uid: uid.parse().ok()?,
        gid: gid.parse().ok()?,
        size: size.parse().ok()?,
        mtime_us: seconds.parse::<u64>().ok()?.checked_mul(1_000_000)?.checked_add(micros.parse().ok()?)?,
        digest: None,
        content: None,
        target: None,
    })
}

fn decode(text: &str) -> Option<Vec<u8>> {
    BASE64.decode(text).ok()
}

fn text(base64: &str) -> Option<String> {
    decode(base64).map(|bytes| visible(&String::from_utf8_lossy(&bytes)).into_owned())
}

/// Parses the table of `ctr images ls`. The first column is the name; the digest is the column that begins with
/// `sha256:`.
fn images(table: &str) -> BTreeMap<String, String> {
    table
        .lines()
        .skip(1)
        .filter_map(|line| {
            let mut words = line.split_whitespace();
            let name = words.next()?;
            let digest = words.find(|w| w.starts_with("sha256:"))?;
            Some((name.to_owned(), digest.to_owned()))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use proptest::prelude::*;

    use super::*;
    use crate::host::Query;

    fn run_here(probes: &[Probe]) -> Result<Vec<Answer>> {
        run_text(probes, &render(probes))
    }

    fn run_text(probes: &[Probe], text: &str) -> Result<Vec<Answer>> {
        let mut child = std::process::Command::new("sh")
            .arg("-s")
            .stdin(std::process::Stdio::piped())
            .stdout(std::process::Stdio::piped())
            .spawn()
            .map_err(|e| Error::failed(e.to_string()))?;
        if let Some(mut stdin) = child.stdin.take() {
            stdin.write_all(text.as_bytes()).map_err(|e| Error::failed(e.to_string()))?;
        }
        let out = child.wait_with_output().map_err(|e| Error::failed(e.to_string()))?;
        parse(probes, &String::from_utf8_lossy(&out.stdout))
    }

    #[test]
    fn probe_script_returns_files_directories_command_output_and_sysctls() -> Result<()> {
        let dir = tempfile::tempdir().map_err(|e| Error::failed(e.to_string()))?;
        let path = dir.path().join("a b'c");
        let odd = b"line\n\x00\xff'end";
        std::fs::write(&path, odd).map_err(|e| Error::failed(e.to_string()))?;
        let path = path.to_string_lossy().into_owned();
        let probes = [
            Probe::Content(path.clone()),
            Probe::File("/nonexistent".into()),
            Probe::Dir(dir.path().to_string_lossy().into_owned()),
            Query::Module.probe(&["x"]),
            Probe::Sysctl("kernel.ostype".into()),
            Probe::Blob(Digest::of(b"not there")),
        ];
        let failing = shell_quote("echo \"it's $1\"; echo err >&2; exit 7");
        let text = render(&probes).replace(&shell_quote(&Query::Module.text_with(&["x"])), &failing);
        let answers = run_text(&probes, &text)?;
        let Answer::File(file) = &answers[0] else { return Err(Error::failed("no file")) };
        assert_eq!(file.content.as_deref(), Some(odd.as_slice()));
        assert_eq!(file.digest, Some(Digest::of(odd)));
        assert!(file.mtime_us > 1_700_000_000_000_000);
        assert_eq!(answers[1], Answer::Absent);
        assert_eq!(answers[2], Answer::Dir(vec!["a b'c".into()]));
        assert_eq!(answers[3], Answer::Shell { code: 7, stdout: "it's \n".into(), stderr: "err\n".into() });
        assert_eq!(answers[4], Answer::Sysctl("Linux".into()));
        assert_eq!(answers[5], Answer::Absent);
        Ok(())
    }

    /// The script caches the digest of a large file.
    #[test]
    fn changed_large_file_has_a_new_digest_despite_the_digest_cache()
    -> std::result::Result<(), Box<dyn std::error::Error>> {
        let dir = tempfile::tempdir()?;
        let path = dir.path().join("kubelet");
        let digest = || match run_here(&[Probe::File(path.to_string_lossy().into_owned())]) {
            Ok(answers) => match &answers[..] {
                [Answer::File(file)] => file.digest.clone(),
                other => panic!("{other:?}"),
            },
            Err(error) => panic!("{error}"),
        };
        let (old, new) = (vec![b'a'; 2_000_000], vec![b'b'; 2_000_000]);
        std::fs::write(&path, &old)?;
        let time = std::fs::metadata(&path)?.modified()?;
        // The digest of a file that changed just now is not kept.
        std::thread::sleep(std::time::Duration::from_secs(4));
        assert_eq!([digest(), digest()], [Some(Digest::of(&old)), Some(Digest::of(&old))]);
        std::fs::write(&path, &new)?;
        std::fs::File::options().write(true).open(&path)?.set_modified(time)?;
        assert_eq!(digest(), Some(Digest::of(&new)));
        Ok(())
    }

    #[test]
    fn blob_probes_share_one_line_of_output() -> Result<()> {
        let [one, two, three] = ["1", "2", "3"].map(|text| Digest::of(text.as_bytes()));
        let probes = [Probe::Blob(one.clone()), Probe::File("/a".into()), Probe::Blob(two), Probe::Blob(three.clone())];
        let sizes = BASE64.encode(format!("{} 5\n{} 7\n", three.hex(), one.hex()));
        let answers = parse(&probes, &format!("1 absent\n0 blobs {sizes}\nend\n"))?;
        assert_eq!(answers, [Answer::Blob(5 + 2), Answer::Absent, Answer::Absent, Answer::Blob(5)]);
        assert!(parse(&probes, "1 absent\nend\n").is_err());
        Ok(())
    }

    #[test]
    fn truncated_probe_output_is_an_error() {
        let probes = [Probe::File("/a".into())];
        assert!(parse(&probes, "0 absent\nend\n").is_ok());
        assert!(parse(&probes, "0 absent\n").is_err());
        assert!(parse(&probes, "end\n").is_err());
    }

    proptest! {
        #[test]
        fn arbitrary_probe_output_does_not_panic_the_parser(text in "(\\PC|\n){0,200}") {
            let _ = parse(&[Probe::Images, Probe::File("/a".into())], &text);
        }

        #[test]
        fn any_path_in_a_probe_is_quoted(path in "/[ -~]{0,20}") {
            let answers = run_here(&[Probe::File(format!("/nonexistent{path}"))]);
            prop_assert_eq!(answers.ok(), Some(vec![Answer::Absent]));
        }
    }
}

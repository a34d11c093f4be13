//! Passes the login shell of a host, which may be any shell and may print anything. It receives one constant line,
//! which starts `/bin/sh`. The command follows on standard input, and its output is between two marks. Pure.

use std::fmt::Write as _;

/// The only line that a login shell parses. sh, bash, zsh, csh, tcsh and fish read it alike, because it has no line
/// break, backslash or `!`. `read` takes no more than one line from the input, and fails on a truncated line.
pub(super) const LOGIN: &str = r##"exec /bin/sh -c 'while read -r m l; do [ "$m" = "#provision" ] && exec /bin/sh -c "$(printf %b "$l")"; done; exit 1'"##;

/// The mark on both streams after the output of the login, and before that of sudo.
const READY: &str = "provision: the shell is ready";
/// The marks around the standard output of a command.
const STDOUT: [&str; 2] = ["provision: stdout starts", "provision: stdout ends"];
/// The marks around its standard error. They differ from the others, because a login may join the two streams.
const STDERR: [&str; 2] = ["provision: stderr starts", "provision: stderr ends"];
/// How many bytes of a stream are kept until the command starts.
const MAX_BEFORE_START: usize = 64 * 1024;

/// Returns the line of input for which [`LOGIN`] runs `script`. For every other shell the line is a comment.
pub(super) fn request(script: &str) -> String {
    let mut line = format!("#provision echo {READY} >&2; echo {READY}; ");
    for byte in script.bytes() {
        if byte == b'\\' || !(b' '..=b'~').contains(&byte) {
            let _ = write!(line, "\\0{byte:03o}");
        } else {
            line.push(char::from(byte));
        }
    }
    line + "\n"
}

/// Returns a script that runs `script` between the marks, and has its exit status. It adds no single quote.
pub(super) fn marked(script: &str) -> String {
    let ([out, out_end], [err, err_end]) = (STDOUT, STDERR);
    format!("echo {err} >&2; echo {out}; {script}; c=$?; echo {out_end}; echo {err_end} >&2; exit $c")
}

/// How far a command has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// The output is that of the login.
    Login,
    /// `/bin/sh` has read the request. The output is that of sudo.
    Ready,
    /// The output is that of the command.
    Started,
}

/// The standard output or the standard error of a channel, without the output of earlier stages.
pub(super) struct Stream {
    pub(super) bytes: Vec<u8>,
    pub(super) stage: Stage,
    marks: [&'static str; 2],
    /// The number of bytes that were discarded while no mark came.
    discarded: usize,
}

impl Stream {
    pub(super) fn stdout() -> Self {
        Self { bytes: Vec::new(), stage: Stage::Login, marks: STDOUT, discarded: 0 }
    }

    pub(super) fn stderr() -> Self {
        Self { marks: STDERR, ..Self::stdout() }
    }

    /// Adds received data. A mark may begin in the middle of a line, because the login may not end its last line.
    pub(super) fn push(&mut self, data: &[u8]) {
        self.bytes.extend(data);
        for (stage, mark) in [(Stage::Ready, READY), (Stage::Started, self.marks[0])] {
            if self.stage >= stage {
                continue;
            }
            let mark = format!("{mark}\n").into_bytes();
            let Some(at) = self.bytes.windows(mark.len()).position(|w| w == mark) else { break };
            self.bytes.drain(..at + mark.len());
            (self.stage, self.discarded) = (stage, 0);
        }
        // Each message causes a new search through all of it, so its size is limited.
        if self.stage < Stage::Started {
            self.discarded += self.bytes.drain(..self.bytes.len().saturating_sub(MAX_BEFORE_START)).len();
        }
    }

    /// Whether the output of the current stage, without its last mark, has more than `limit` bytes.
    pub(super) fn exceeds(&self, limit: usize) -> bool {
        (self.discarded + self.bytes.len()).saturating_sub(self.marks[1].len() + 1) > limit
    }

    /// Returns the output up to the last mark. The command itself may have printed an earlier one.
    pub(super) fn finish(mut self) -> Vec<u8> {
        let mark = format!("{}\n", self.marks[1]).into_bytes();
        if let Some(at) = self.bytes.windows(mark.len()).rposition(|w| w == mark) {
            self.bytes.truncate(at);
        }
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::process::{Command, Stdio};

    use proptest::prelude::*;

    use super::*;
    use crate::core::escape::shell_line;

    fn run(input: &[u8]) -> std::io::Result<Vec<u8>> {
        let mut shell = Command::new("sh");
        shell.args(["-c", LOGIN]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut shell = shell.spawn()?;
        shell.stdin.take().map(|mut stdin| stdin.write_all(input)).transpose()?;
        Ok(shell.wait_with_output()?.stdout)
    }

    #[test]
    fn truncated_request_and_other_input_are_not_run() -> std::io::Result<()> {
        assert_eq!(run(request("echo a b").trim_end().as_bytes())?, b"");
        assert_eq!(run(b"echo echo password\n")?, b"");
        Ok(())
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 40, ..ProptestConfig::default() })]

        #[test]
        fn arguments_and_input_are_preserved_however_the_output_is_split(
            word in "([^\\x00]|\\\\[0cn]|[\n'%!$]){0,30}",
            size in 1..40_usize,
        ) {
            let input = format!("{READY}\n{}\n{}\n\0", STDOUT[0], STDOUT[1]);
            let script = marked(&format!("{}; cat", shell_line(&["printf", "%s", &word])));
            let printed = run((request(&script) + &input).as_bytes())?;
            let mut stream = Stream::stdout();
            [b"before", &printed[..], b"after"].concat().chunks(size).for_each(|data| stream.push(data));
            prop_assert_eq!(stream.finish(), (word + &input).into_bytes());
        }
    }
}

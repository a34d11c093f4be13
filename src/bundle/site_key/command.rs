//! Creates a signature in minisign's format from two plain Ed25519 signatures of a command. Blocks.

use std::io::{self, Read as _, Seek as _, Write as _};
use std::process::{Command, ExitStatus, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use blake2::{Blake2b512, Digest as _};

use crate::bundle::signing::trust::{parse_minisig, verify_minisig};
use crate::core::error::{Context as _, Error, FailedCommand, Result};
use crate::core::limits;
use crate::inventory::PublicKey;

/// The size of an Ed25519 signature, in bytes.
const SIGNATURE_SIZE: usize = 64;

/// Signs `data` (<https://jedisct1.github.io/minisign/#signature-format>). No error repeats the command or its standard
/// output, because they may contain a PIN.
///
/// Errors (`Failed`): the command fails, prints no signature, or signs with another key than `public`.
pub(in crate::bundle) fn sign_by_command(
    command: &str,
    public: &PublicKey,
    data: &[u8],
    trusted_comment: &str,
    comment: &str,
) -> Result<Vec<u8>> {
    let of_data = signature(command, &Blake2b512::digest(data))?;
    let of_comment = signature(command, &[&of_data, trusted_comment.as_bytes()].concat())?;

    let key_id = &public.as_bytes()[2..10];
    let [first, second] =
        [[b"ED".as_slice(), key_id, &of_data].concat(), of_comment].map(|bytes| STANDARD.encode(bytes));
    let file = format!("untrusted comment: {comment}\n{first}\ntrusted comment: {trusted_comment}\n{second}\n");

    if parse_minisig(file.as_bytes()).is_some_and(|(_, parsed)| verify_minisig(public, &parsed, data).is_ok()) {
        return Ok(file.into_bytes());
    }
    Err(Error::failed(format!("the signature of --sign-command is not one of key {}; nothing was written", public.id()))
        .hint("check that --key names the public key of the command, and that it signs its input with Ed25519, without a hash"))
}

fn signature(command: &str, message: &[u8]) -> Result<Vec<u8>> {
    let Ended { status, stdout, stderr } = run(command, message).context(|| "failed to run --sign-command".into())?;
    if !status.success() {
        return Err(Error::failed("--sign-command failed; nothing was written")
            .command(FailedCommand::new("the value of --sign-command", status.to_string(), &stderr))
            .hint("check that the command works in a shell, with a message on its standard input"));
    }
    if stdout.len() == SIGNATURE_SIZE {
        return Ok(stdout);
    }

    // Vault writes `vault:v1:` before the base64.
    let text: String = String::from_utf8_lossy(&stdout).split_whitespace().collect();
    let decoded = STANDARD.decode(text.rsplit(':').next().unwrap_or_default()).ok();
    decoded.filter(|bytes| bytes.len() == SIGNATURE_SIZE).ok_or_else(|| {
        Error::failed(format!(
            "--sign-command printed {} bytes that are no signature; nothing was written",
            stdout.len()
        ))
        .hint("let it print only the 64 bytes of an Ed25519 signature, raw or in base64")
    })
}

/// The result of a command.
struct Ended {
    status: ExitStatus,
    stdout: Vec<u8>,
    stderr: String,
}

/// There is no timeout, because a device may wait for a person.
fn run(command: &str, message: &[u8]) -> io::Result<Ended> {
    // The input is a file, because openssl needs its size before it signs.
    let (mut input, mut errors) = (tempfile::tempfile()?, tempfile::tempfile()?);
    input.write_all(message)?;
    input.rewind()?;

    let mut shell = Command::new("sh");
    let mut child =
        shell.args(["-c", command]).stdin(input).stdout(Stdio::piped()).stderr(errors.try_clone()?).spawn()?;
    let mut stdout = Vec::new();
    if let Some(pipe) = child.stdout.take() {
        // The pipe is closed here, which ends a command that prints without end.
        pipe.take(limits::SIGNATURE.most).read_to_end(&mut stdout)?;
    }
    let status = child.wait()?;

    let mut stderr = Vec::new();
    errors.rewind()?;
    errors.take(limits::TEXT_FILE.most).read_to_end(&mut stderr)?;
    Ok(Ended { status, stdout, stderr: String::from_utf8_lossy(&stderr).into_owned() })
}

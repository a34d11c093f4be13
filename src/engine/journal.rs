//! The record of an operation: one JSON line per event, each with the digest of the previous line. With the
//! key of an operator, each of these lines is signed.
//!
//! Journals are for audits and for estimates of time. They never decide which steps a plan has.

use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use chrono::Utc;
use serde::{Deserialize, Serialize};

use super::cancel::Cancel;
use super::signed_line;
use crate::bundle::SigningKey;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::event::{Event, Sink};
use crate::core::limits::{self, JOURNAL, JOURNAL_LINE};
use crate::core::state::{path_part, private_dir, state_dir, timestamp, user_and_host};
use crate::inventory::PublicKey;

/// The version of the journal's format that this program writes, and the newest one that it reads.
pub const JOURNAL_FORMAT: u32 = 1;

/// The first line of a journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// [`JOURNAL_FORMAT`] of the program that wrote the journal.
    pub journal_format: u32,
    /// The version of `provision`, with its commit after a `+`.
    pub tool: String,
    /// The id of the operation.
    pub operation: String,
    /// The cluster's name.
    pub cluster: String,
    /// The user who ran the command.
    pub user: String,
    /// The machine where the command ran.
    pub host: String,
    /// When the operation started, RFC 3339 in UTC.
    pub started: String,
    /// The command, like `apply`.
    pub command: String,
    /// The public key that signs all other lines, in minisign's format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// Every line after the first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// The time of the event, RFC 3339 in UTC.
    pub at: String,
    /// The digest of the previous line, without its newline.
    pub prev: Digest,
    /// The event.
    #[serde(flatten)]
    pub event: Event,
}

/// An entry in the file. Its signature must not reach an event that refuses unknown fields.
#[derive(Deserialize)]
struct Line {
    #[serde(rename = "signature")]
    _signature: Option<serde::de::IgnoredAny>,
    #[serde(flatten)]
    entry: Entry,
}

/// Writes a journal. Every event is written to the file at once, except those that are only for display.
/// The file is flushed to disk before and after each step.
pub struct Journal {
    path: PathBuf,
    state: Mutex<State>,
}

struct State {
    file: File,
    prev: Digest,
    key: Option<Arc<SigningKey>>,
    /// The first write error.
    failed: Option<Error>,
    /// The operation to stop after a write error. Its running steps end.
    cancel: Option<Cancel>,
}

impl Journal {
    /// Creates `<state dir>/journal/<cluster>/<operation>.jsonl` with mode 0600. `key` signs its entries.
    ///
    /// Errors: the file exists already or cannot be written.
    pub fn create_in(
        state_dir: &Path,
        cluster: &str,
        operation: &str,
        command: &str,
        key: Option<Arc<SigningKey>>,
    ) -> Result<Self> {
        let dir = state_dir.join("journal").join(path_part(cluster)?);
        private_dir(&dir)?;
        let path = dir.join(format!("{}.jsonl", path_part(operation)?));
        let (user, host) = user_and_host();
        let header = Header {
            journal_format: JOURNAL_FORMAT,
            tool: crate::core::version::PROGRAM_VERSION.to_owned(),
            operation: operation.to_owned(),
            cluster: cluster.to_owned(),
            user,
            host,
            started: timestamp(Utc::now()),
            command: command.to_owned(),
            key: key.as_ref().map(|key| key.public().to_string()),
        };
        let attempted = || format!("failed to create the journal {}", path.display());
        let line = serde_json::to_vec(&header).context(attempted)?;
        let file = OpenOptions::new().append(true).create_new(true).mode(0o600).open(&path).context(attempted)?;
        let mut state = State { file, prev: Digest::of(&line), key, failed: None, cancel: None };
        state.write(line).context(attempted)?;
        Ok(Self { path: path.clone(), state: Mutex::new(state) })
    }

    /// Requests a stop of the operation when the journal cannot be written any more: no change is made that the journal
    /// does not have.
    pub fn stops(&self, cancel: Cancel) {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).cancel = Some(cancel);
    }

    /// The path of the file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Flushes the journal to disk.
    ///
    /// Errors: an event could not be written, now or before.
    pub fn finish(&self) -> Result<()> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.sync();
        match state.failed.take() {
            None => Ok(()),
            Some(error) => Err(Error::failed(format!(
                "the journal {} could not be written, so no further step was started",
                self.path.display()
            ))
            .source(error)
            .hint("free some space on this machine and run the same command again: it continues")),
        }
    }
}

impl State {
    fn write(&mut self, mut line: Vec<u8>) -> std::io::Result<()> {
        let digest = Digest::of(&line);
        line.push(b'\n');
        self.file.write_all(&line)?;
        self.prev = digest;
        Ok(())
    }

    fn append(&mut self, event: &Event) {
        if self.failed.is_some() {
            return;
        }
        if let Err(error) = self.write_entry(event) {
            self.fail(error);
        }
    }

    fn write_entry(&mut self, event: &Event) -> Result<()> {
        let attempted = || "failed to write an event".to_owned();
        let entry = Entry { at: timestamp(Utc::now()), prev: self.prev.clone(), event: event.clone() };
        let mut line = serde_json::to_string(&entry).context(attempted)?;
        if let Some(key) = &self.key {
            line = signed_line::sign(&line, key)?;
        }
        self.write(line.into_bytes()).context(attempted)
    }

    fn fail(&mut self, error: Error) {
        self.failed.get_or_insert(error);
        if let Some(cancel) = self.cancel.take() {
            cancel.halt();
        }
    }

    fn sync(&mut self) {
        if let Err(error) = self.file.sync_data() {
            self.fail(Error::failed("failed to sync it to disk").source(error));
        }
    }
}

impl Sink for Journal {
    fn event(&self, event: &Event) {
        if event.is_for_display() {
            return;
        }
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.append(event);
        // Before and after each change.
        if matches!(event, Event::StepStarted { .. } | Event::StepEnded { .. } | Event::Ended { .. }) {
            state.sync();
        }
    }
}

/// The journals of `cluster`, the oldest first. The list is empty when there is none.
pub fn list(cluster: &str) -> Result<Vec<PathBuf>> {
    list_in(&state_dir()?, cluster)
}

/// Like [`list`], with another state directory.
pub fn list_in(state_dir: &Path, cluster: &str) -> Result<Vec<PathBuf>> {
    let dir = state_dir.join("journal").join(path_part(cluster)?);
    let attempted = || format!("failed to list the journals in {}", dir.display());
    let files = match std::fs::read_dir(&dir) {
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        other => other.context(attempted)?,
    };
    let mut paths = Vec::new();
    for file in files {
        let path = file.context(attempted)?.path();
        if path.extension().is_some_and(|e| e == "jsonl") {
            paths.push(path);
        }
    }
    // The id of an operation starts with its time, so the order of the names is the order of time.
    paths.sort_unstable();
    Ok(paths)
}

/// The newest journal of all clusters on this machine.
pub fn newest() -> Result<Option<PathBuf>> {
    let state_dir = state_dir()?;
    let dir = state_dir.join("journal");
    let attempted = || format!("failed to list the journals in {}", dir.display());
    let clusters = match std::fs::read_dir(&dir) {
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        other => other.context(attempted)?,
    };

    let mut newest_of_each = Vec::new();
    for cluster in clusters {
        let cluster = cluster.context(attempted)?;
        let name = cluster.file_name().to_string_lossy().into_owned();
        if cluster.path().is_dir() && path_part(&name).is_ok() {
            newest_of_each.extend(list_in(&state_dir, &name)?.pop());
        }
    }
    Ok(newest_of_each.into_iter().max_by(|a, b| a.file_name().cmp(&b.file_name())))
}

/// A journal with an intact chain of digests.
#[derive(Debug, Clone, PartialEq)]
pub struct Verified {
    /// The first line.
    pub header: Header,
    /// All other lines.
    pub entries: Vec<Entry>,
    /// The digest of the last line. A copy in another place proves that no line was removed from the end.
    pub head: Digest,
    /// Whether the journal records the end of the operation. After a crash, or when lines were
    /// removed from the end, it does not.
    pub ended: bool,
    /// Whether the file ends with the start of a line, as after a kill or on a full disk. It is not in `entries`.
    pub torn: bool,
    /// The key that signed every entry. It comes from the journal itself: the caller decides whether to trust it.
    pub signer: Option<PublicKey>,
}

/// Reads a journal and verifies that each line contains the digest of the previous line, and a signature when the
/// header has a key.
///
/// Errors: the file cannot be read, or (`Invalid`) its content is not valid.
pub fn verify(path: &Path) -> Result<Verified> {
    let reading = || format!("failed to read the journal {}", path.display());
    let file = File::open(path).context(reading)?;
    JOURNAL.check(file.metadata().context(reading)?.len()).context(reading)?;
    read(BufReader::new(file)).map_err(|e| match e.kind() {
        Kind::Invalid => Error::invalid(format!("the journal {} is not valid", path.display())).source(e),
        kind => Error::new(kind, reading()).source(e),
    })
}

fn read(mut input: impl BufRead) -> Result<Verified> {
    let mut size = 0;
    let mut next_line = |number: usize| -> Result<Vec<u8>> {
        let (mut line, reading) = (Vec::new(), || format!("failed to read line {number}"));
        size += input.by_ref().take(JOURNAL_LINE.most + 1).read_until(b'\n', &mut line).context(reading)? as u64;
        JOURNAL_LINE.check(line.len() as u64).context(reading)?;
        JOURNAL.check(size).and_then(|()| limits::check_json(&line)).context(reading)?;
        Ok(line)
    };
    let first = next_line(1)?;
    let mut journal =
        Verified::begin(first.strip_suffix(b"\n").ok_or_else(|| Error::invalid("it has no first line"))?)?;
    loop {
        let number = journal.entries.len() + 2;
        let line = next_line(number)?;
        let Some(line) = line.strip_suffix(b"\n") else { return journal.end(&line, number) };
        let entry = journal.entry(line, number)?;
        journal.ended = matches!(entry.event, Event::Ended { .. });
        journal.head = Digest::of(line);
        journal.entries.push(entry);
    }
}

impl Verified {
    fn begin(first: &[u8]) -> Result<Self> {
        let header: Header =
            serde_json::from_slice(first).map_err(|e| Error::invalid("line 1 is not a journal header").source(e))?;
        if header.journal_format > JOURNAL_FORMAT {
            return Err(Error::invalid(format!("its format {} is newer than this program", header.journal_format)));
        }
        let signer = header.key.as_deref().map(str::parse).transpose()?;
        Ok(Self { header, entries: Vec::new(), head: Digest::of(first), ended: false, torn: false, signer })
    }

    /// Verifies the line that follows the entries.
    fn entry(&self, line: &[u8], number: usize) -> Result<Entry> {
        let Line { entry, .. } = serde_json::from_slice(line)
            .map_err(|e| Error::invalid(format!("line {number} cannot be read")).source(e))?;
        if entry.prev != self.head {
            let before = number - 1;
            return Err(Error::invalid(format!(
                "line {number} does not follow line {before}: a line was changed, added, moved or removed"
            )));
        }
        if self.signer.is_some_and(|key| !signed_line::is_signed(line, &key)) {
            return Err(Error::invalid(format!("line {number} has no valid signature: the journal was changed")));
        }
        Ok(entry)
    }

    /// Verifies that `rest`, which follows the last line break, is what an interrupted write leaves.
    fn end(mut self, rest: &[u8], number: usize) -> Result<Self> {
        self.torn = !rest.is_empty();
        // After a loss of power, a file can end with zeros.
        let written = &rest[..rest.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)];
        let start = format!(r#"{{"at":"????-??-??T??:??:??.???Z","prev":"{}","event":""#, self.head);
        let fits = |(byte, wanted): (&u8, u8)| if wanted == b'?' { byte.is_ascii_digit() } else { *byte == wanted };
        if self.torn && (self.ended || !written.iter().zip(start.bytes()).all(fits)) {
            return Err(Error::invalid(format!(
                "line {number} has no line break, and is not the start of an interrupted entry: text was added"
            )));
        }
        if !serde_json::from_slice::<serde_json::Value>(written).is_err_and(|e| e.is_eof()) {
            self.entry(written, number)?;
        }
        // Only the signature of an entry covers the header.
        self.signer = self.signer.filter(|_| !self.entries.is_empty());
        Ok(self)
    }
}

#[cfg(test)]
#[path = "journal_tests.rs"]
mod tests;

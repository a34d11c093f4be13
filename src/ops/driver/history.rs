//! Reads the times of steps from the journals on this machine.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;

use super::env::Env;
use crate::core::limits;
use crate::engine::{Entry, list_journals_in};
use crate::plan::Durations;

/// How many bytes are read, from the newest journal backwards. Daily backups fill hundreds of small ones between upgrades.
const MOST_BYTES: u64 = 64 << 20;

/// The times of the cluster's earlier steps. A journal or a line that cannot be read leaves its steps at their defaults, and
/// the estimate says how many those are.
pub(super) fn durations(env: &Env, cluster: &str) -> Durations {
    let journals = env.state_dir().and_then(|dir| list_journals_in(&dir, cluster)).unwrap_or_default();

    let mut durations = Durations::default();
    let mut bytes_left = MOST_BYTES;
    for path in journals.iter().rev() {
        bytes_left = read(path, bytes_left, &mut durations);
        if bytes_left == 0 {
            break;
        }
    }
    durations
}

/// Reads at most this many bytes, and returns how many of them are left.
fn read(path: &Path, bytes: u64, durations: &mut Durations) -> u64 {
    let Ok(file) = File::open(path) else { return bytes };
    let mut input = BufReader::new(file.take(bytes));

    for line in input.by_ref().lines().map_while(Result::ok) {
        if line.contains(r#""event":"step-ended""#)
            && limits::check_json(line.as_bytes()).is_ok()
            && let Ok(entry) = serde_json::from_str::<Entry>(&line)
        {
            durations.record(&entry.event);
        }
    }
    input.into_inner().limit()
}

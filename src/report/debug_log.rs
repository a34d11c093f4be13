//! The debug log: the connections and commands of SSH, and the requests of HTTP.

use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Mutex;

use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt as _;

use crate::core::error::{Context as _, Result};

/// Appends the events of this process to a file. Those of libraries are omitted, because they have headers and data.
pub fn start_debug_log(path: &Path) -> Result<()> {
    let opening = || format!("failed to open the debug log {}", path.display());
    let file = std::fs::OpenOptions::new().append(true).create(true).mode(0o600).open(path).context(opening)?;

    let own = Targets::new().with_target(env!("CARGO_CRATE_NAME"), Level::DEBUG);
    let lines = tracing_subscriber::fmt::layer().with_target(false).with_writer(Mutex::new(file));
    tracing::subscriber::set_global_default(tracing_subscriber::registry().with(own).with(lines)).context(opening)
}

//! Compresses uploads while the link to the hosts is slower than this machine compresses.

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use flate2::Compression;
use flate2::read::GzEncoder;

use crate::core::Blob;

/// Smaller blobs measure the latency of the link, and compressing them saves no time.
pub(super) const LARGE: u64 = 1 << 20;
/// How long blobs must have been sent before their rate counts. The first megabytes only fill buffers.
const MEASURED_AFTER: Duration = Duration::from_secs(2);

/// The rate of all large uploads together.
#[derive(Debug, Default)]
pub(super) struct Link(Mutex<Meter>);

#[derive(Debug, Default)]
struct Meter {
    bytes: u64,
    /// The time in which at least one upload ran, until `counted`.
    busy: Duration,
    counted: Option<Instant>,
    uploads: usize,
}

/// An upload that runs.
pub(super) struct Upload<'a>(&'a Link);

impl Link {
    fn meter(&self) -> MutexGuard<'_, Meter> {
        let (mut meter, now) = (self.0.lock().unwrap_or_else(PoisonError::into_inner), Instant::now());
        if let Some(counted) = meter.counted.replace(now).filter(|_| meter.uploads > 0) {
            meter.busy += now - counted;
        }
        meter
    }

    pub(super) fn upload(&self) -> Upload<'_> {
        self.meter().uploads += 1;
        Upload(self)
    }

    /// Whether this blob arrives sooner with gzip.
    pub(super) async fn is_faster_with_gzip(&self, blob: &Blob) -> bool {
        let (bytes, busy) = {
            let meter = self.meter();
            (meter.bytes, meter.busy)
        };
        if blob.size() < LARGE || busy < MEASURED_AFTER {
            return false;
        }
        let sample = blob.slice(blob.size().saturating_sub(LARGE) / 2, LARGE);
        let trial = tokio::task::spawn_blocking(move || {
            let begun = Instant::now();
            io::copy(&mut gzip(&sample), &mut io::sink()).map(|size| (size, begun.elapsed()))
        });
        matches!(trial.await, Ok(Ok(trial)) if pays(trial, (bytes, busy)))
    }
}

/// Whether compression pays: it made `size` bytes of [`LARGE`] bytes in `took`, and the link sent `bytes` in `busy`. It must
/// save a fifth, and be twice as fast as the link, because the host has to decompress.
fn pays((size, took): (u64, Duration), (bytes, busy): (u64, Duration)) -> bool {
    size < LARGE / 5 * 4 && u128::from(LARGE) * busy.as_micros() > 2 * u128::from(bytes) * took.as_micros()
}

/// A blocking reader of a blob in the format of gzip.
pub(super) fn gzip(blob: &Blob) -> impl io::Read + Send + use<> {
    GzEncoder::new(blob.reader(), Compression::fast())
}

impl Upload<'_> {
    pub(super) fn sent(&self, bytes: u64) {
        self.0.meter().bytes += bytes;
    }
}

impl Drop for Upload<'_> {
    fn drop(&mut self) {
        self.0.meter().uploads -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_content_that_shrinks_is_compressed_and_only_for_a_slow_link() {
        let (took, second) = (Duration::from_millis(15), Duration::from_secs(1));
        assert!(pays((LARGE / 3, took), (12_500_000, second)));
        assert!(!pays((LARGE / 3, took), (125_000_000, second)));
        assert!(!pays((LARGE - 100, took), (12_500_000, second)));
    }
}

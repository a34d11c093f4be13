//! Compresses uploads while the link to the hosts is slower than this machine compresses.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use flate2::Compression;
use flate2::read::GzEncoder;

use crate::core::Blob;

/// Smaller blobs measure the latency of the link, and compressing them saves no time.
pub(super) const LARGE: u64 = 1 << 20;
/// How long blobs must have been sent before their rate counts. The first megabytes only fill buffers.
const MEASURED_AFTER: Duration = Duration::from_secs(2);
/// So many bytes fit into the buffers of a connection. A smaller upload crosses the link after its last bytes were sent.
const BUFFERED: u64 = 4 << 20;

/// The rate of all large uploads together.
#[derive(Debug, Default)]
pub(super) struct Link(Mutex<Meter>);

#[derive(Debug, Default)]
struct Meter {
    bytes: u64,
    /// The time in which at least one upload was between its first and its last bytes, until `counted`. Before them, the
    /// host starts the command, and after them it hashes the blob. Compression shortens neither.
    busy: Duration,
    counted: Option<Instant>,
}

/// An upload that runs.
pub(super) struct Upload<'a> {
    link: &'a Link,
    first_bytes: OnceLock<Instant>,
    bytes: AtomicU64,
}

impl Link {
    fn meter(&self) -> MutexGuard<'_, Meter> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn upload(&self) -> Upload<'_> {
        Upload { link: self, first_bytes: OnceLock::new(), bytes: AtomicU64::new(0) }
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
        self.sent_at(bytes, Instant::now());
    }

    fn sent_at(&self, bytes: u64, now: Instant) {
        let begun = *self.first_bytes.get_or_init(|| now);
        let mut meter = self.link.meter();
        let since = meter.counted.map_or(begun, |counted| counted.max(begun));

        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        meter.bytes += bytes;
        if now > since {
            meter.busy += now - since;
            meter.counted = Some(now);
        }
    }
}

impl Drop for Upload<'_> {
    fn drop(&mut self) {
        if *self.bytes.get_mut() <= BUFFERED {
            self.sent(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_is_busy_only_between_the_first_and_the_last_bytes_of_uploads() {
        let (link, start) = (Link::default(), Instant::now());
        let [first, beside, later] = [link.upload(), link.upload(), link.upload()];

        for (upload, second) in [(&first, 1), (&beside, 2), (&first, 3), (&beside, 4), (&later, 10), (&later, 11)] {
            upload.sent_at(100, start + Duration::from_secs(second));
        }

        let meter = link.meter();
        assert_eq!((meter.bytes, meter.busy), (600, Duration::from_secs(4)));
    }

    #[test]
    fn only_content_that_shrinks_is_compressed_and_only_for_a_slow_link() {
        let (took, second) = (Duration::from_millis(15), Duration::from_secs(1));
        assert!(pays((LARGE / 3, took), (12_500_000, second)));
        assert!(!pays((LARGE / 3, took), (125_000_000, second)));
        assert!(!pays((LARGE - 100, took), (12_500_000, second)));
    }
}

//! Limits the number of connections, and how slowly clients may read responses.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// The minimum speed at which a client must read a response: a number of bytes in each period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pace {
    /// The period.
    pub window: Duration,
    /// The minimum number of bytes in a period.
    pub bytes: u64,
}

impl Default for Pace {
    /// 4 KiB/s: a sixteenth of the speed of the slowest link that bundles are sent over.
    fn default() -> Self {
        Self { window: Duration::from_secs(60), bytes: 256 << 10 }
    }
}

/// The permits for connections. When all are in use, the connection that has been idle for the longest time is closed.
pub(super) struct Places {
    free: Arc<Semaphore>,
    idle: Mutex<Idle>,
    became_idle: Notify,
}

#[derive(Default)]
struct Idle {
    next: u64,
    /// The idle connections, in the order in which they became idle.
    connections: BTreeMap<u64, Arc<Notify>>,
}

impl Places {
    pub(super) fn new(count: usize) -> Arc<Self> {
        Arc::new(Self {
            free: Arc::new(Semaphore::new(count)),
            idle: Mutex::new(Idle::default()),
            became_idle: Notify::new(),
        })
    }

    /// Waits for a permit.
    pub(super) async fn take(&self) -> Option<OwnedSemaphorePermit> {
        loop {
            if let Ok(place) = Arc::clone(&self.free).try_acquire_owned() {
                return Some(place);
            }
            self.close_oldest();
            tokio::select! {
                place = Arc::clone(&self.free).acquire_owned() => return place.ok(),
                () = self.became_idle.notified() => {}
            }
        }
    }

    fn close_oldest(&self) {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, connection)) = idle.connections.pop_first() {
            connection.notify_one();
        }
    }
}

/// The state of one connection.
pub(super) struct Activity {
    places: Arc<Places>,
    /// The key of this connection in [`Idle`] while it is idle.
    idle: Mutex<Option<u64>>,
    close: Arc<Notify>,
    /// The number of bytes that were written to the connection.
    sent: Arc<AtomicU64>,
    /// Odd while a response is sent, and another number for each response.
    answer: AtomicU64,
}

impl Activity {
    /// The state of a connection that has not sent a request yet.
    pub(super) fn new(places: &Arc<Places>) -> Arc<Self> {
        let this = Self {
            places: Arc::clone(places),
            idle: Mutex::new(None),
            close: Arc::new(Notify::new()),
            sent: Arc::default(),
            answer: AtomicU64::new(0),
        };
        this.rests();
        Arc::new(this)
    }

    /// Wraps `stream` to count the bytes that are written.
    pub(super) fn count<S>(&self, stream: S) -> Counted<S> {
        Counted { inner: Box::pin(stream), sent: Arc::clone(&self.sent) }
    }

    /// Records that a request was received.
    pub(super) fn answers(&self) {
        self.forget();
    }

    /// Records that the response begins, so that the client must read it from now on. The time before that does not
    /// count, because a blob may be hashed before a part of it is sent.
    pub(super) fn sends(&self) {
        self.answer.fetch_add(1, Ordering::Relaxed);
    }

    /// Records that the response has ended.
    pub(super) fn answered(&self) {
        self.answer.fetch_add(1, Ordering::Relaxed);
        self.rests();
    }

    fn rests(&self) {
        let mut idle = self.places.idle.lock().unwrap_or_else(PoisonError::into_inner);
        let number = idle.next;
        idle.next += 1;
        idle.connections.insert(number, Arc::clone(&self.close));
        drop(idle);
        *self.idle.lock().unwrap_or_else(PoisonError::into_inner) = Some(number);
        self.places.became_idle.notify_one();
    }

    fn forget(&self) {
        let number = self.idle.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(number) = number {
            self.places.idle.lock().unwrap_or_else(PoisonError::into_inner).connections.remove(&number);
        }
    }

    /// Waits until the connection must be closed, and returns the reason: it is idle and its permit is needed, or its
    /// client reads a response too slowly.
    pub(super) async fn ends(&self, pace: Pace) -> &'static str {
        tokio::select! {
            () = self.close.notified() => "the limit of connections was reached",
            () = self.too_slow(pace) => "its client reads the response too slowly",
        }
    }

    async fn too_slow(&self, pace: Pace) {
        let progress = || (self.answer.load(Ordering::Relaxed), self.sent.load(Ordering::Relaxed));
        loop {
            let (answer, sent) = progress();
            tokio::time::sleep(pace.window).await;
            let (answer_now, sent_now) = progress();
            if answer % 2 == 1 && answer == answer_now && sent_now - sent < pace.bytes {
                return;
            }
        }
    }
}

impl Drop for Activity {
    fn drop(&mut self) {
        self.forget();
    }
}

/// A stream that counts the bytes that are written.
pub(super) struct Counted<S> {
    inner: Pin<Box<S>>,
    sent: Arc<AtomicU64>,
}

impl<S: AsyncRead> AsyncRead for Counted<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<std::io::Result<()>> {
        self.inner.as_mut().poll_read(cx, buf)
    }
}

impl<S: AsyncWrite> AsyncWrite for Counted<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<std::io::Result<usize>> {
        let written = self.inner.as_mut().poll_write(cx, bytes);
        if let Poll::Ready(Ok(count)) = &written {
            self.sent.fetch_add(*count as u64, Ordering::Relaxed);
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        self.inner.as_mut().poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        self.inner.as_mut().poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACE: Pace = Pace { window: Duration::from_secs(1), bytes: 5000 };

    #[tokio::test]
    async fn connection_that_was_idle_longest_is_closed_at_the_connection_limit() {
        let places = Places::new(2);
        let held = [places.take().await, places.take().await];
        let (first, second) = (Activity::new(&places), Activity::new(&places));
        // The first connection becomes active, so the second one has been idle for the longest time.
        first.answers();
        first.sends();
        let closed = async {
            let why = second.ends(PACE).await;
            drop(held);
            why
        };
        let (place, why) = tokio::join!(places.take(), closed);
        assert!(place.is_some() && why == "the limit of connections was reached", "{why}");
        first.answered();
    }

    #[tokio::test]
    async fn connection_that_becomes_idle_is_closed_when_another_client_waits() {
        let places = Places::new(1);
        let held = places.take().await;
        let only = Activity::new(&places);
        only.answers();
        only.sends();
        let rests = async {
            tokio::task::yield_now().await;
            only.answered();
            let why = only.ends(PACE).await;
            drop(held);
            why
        };
        let (place, why) = tokio::join!(places.take(), rests);
        assert!(place.is_some() && why == "the limit of connections was reached", "{why}");
    }

    #[tokio::test]
    async fn slow_reader_is_disconnected_and_fast_reader_is_not() {
        let places = Places::new(1);
        for (bytes, cut) in [(0, true), (10, true), (1000, false)] {
            let one = Activity::new(&places);
            one.answers();
            one.sends();
            let takes = async {
                for _ in 0..100 {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                    one.sent.fetch_add(bytes, Ordering::Relaxed);
                }
            };
            let ended = tokio::select! { _ = one.ends(PACE) => true, () = takes => false };
            assert_eq!(ended, cut, "{bytes}");
        }
    }

    #[tokio::test]
    async fn connection_stays_open_while_the_server_prepares_the_response() {
        let one = Activity::new(&Places::new(1));
        one.answers();
        let finds = tokio::time::sleep(PACE.window * 3);
        assert!(tokio::select! { _ = one.ends(PACE) => false, () = finds => true });
        one.sends();
        assert_eq!(one.ends(PACE).await, "its client reads the response too slowly");
    }

    /// Idle time does not count as slow reading, and each response is measured on its own.
    #[tokio::test]
    async fn idle_time_between_short_responses_does_not_count_as_slow_reading() {
        let one = Activity::new(&Places::new(1));
        let asks = async {
            for _ in 0..5 {
                tokio::time::sleep(PACE.window / 2).await;
                one.answers();
                one.sends();
                tokio::time::sleep(PACE.window / 4).await;
                one.answered();
            }
        };
        assert!(tokio::select! { _ = one.ends(PACE) => false, () = asks => true });
    }
}

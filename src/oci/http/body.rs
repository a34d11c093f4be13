//! Reads the body of a response, up to a limit of its size and of its time.

use std::time::Duration;

use bytes::Bytes;
use reqwest::Response;
use tokio::time::Instant;

use crate::core::error::{Error, Result};
use crate::core::limits::InputLimit;

/// A server must send [`LEAST_KIB`] in each such period. The timeout of the client only limits the pause between two bytes.
const PERIOD: Duration = Duration::from_secs(120);
const LEAST_KIB: usize = 64;

/// The pieces of a body.
pub(crate) struct Pieces {
    answer: Response,
    /// The time in this period that was spent waiting for the server, and not for a disk.
    waited: Duration,
    received: usize,
}

impl Pieces {
    pub(crate) fn of(answer: Response) -> Self {
        Self { answer, waited: Duration::ZERO, received: 0 }
    }

    /// `None` at the end.
    ///
    /// Errors: the connection broke (`Failed`), or the server is too slow (`Invalid`). They name no URL.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>> {
        let begun = Instant::now();
        let piece =
            self.answer.chunk().await.map_err(|e| Error::failed("the connection broke").source(e.without_url()))?;
        let Some(piece) = piece else { return Ok(None) };

        self.waited += begun.elapsed();
        self.received += piece.len();
        if self.received >= LEAST_KIB << 10 {
            (self.waited, self.received) = (Duration::ZERO, 0);
        } else if self.waited > PERIOD {
            let period_s = PERIOD.as_secs();
            return Err(Error::invalid(format!(
                "the server sent less than {LEAST_KIB} KiB in {period_s} s (limit `pace`)"
            ))
            .hint("use another mirror or proxy, or pass --concurrency 1 on a slow line"));
        }
        Ok(Some(piece))
    }
}

/// Reads a body up to `limit`. A larger one is an error (`Invalid`), whatever length the server declares.
pub(crate) async fn body(answer: Response, limit: &'static InputLimit, url: &str) -> Result<Vec<u8>> {
    let (mut bytes, mut pieces) = (Vec::new(), Pieces::of(answer));
    let broken = |cause: Error| Error::new(cause.kind(), format!("{url} was interrupted")).source(cause);
    while let Some(piece) = pieces.next().await.map_err(broken)? {
        limit.check((bytes.len() + piece.len()) as u64).map_err(|e| Error::beyond(url, e))?;
        bytes.extend_from_slice(&piece);
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use futures::StreamExt as _;

    use super::*;
    use crate::core::error::Kind;
    use crate::core::limits::METADATA;

    /// 100 pieces of this size, one in 20 s.
    fn slow(size: usize) -> Response {
        let pieces = futures::stream::iter(0..100).then(move |_| async move {
            tokio::time::sleep(Duration::from_secs(20)).await;
            Ok::<_, std::io::Error>(vec![0; size])
        });
        hyper::Response::new(reqwest::Body::wrap_stream(pieces)).into()
    }

    #[tokio::test(start_paused = true)]
    async fn reply_that_trickles_is_refused_and_a_slow_one_is_read() {
        let begun = Instant::now();
        let refused = body(slow(1), METADATA, "url").await;
        assert!(refused.is_err_and(|error| error.kind() == Kind::Invalid && error.report().contains("limit `pace`")));
        assert_eq!(begun.elapsed().as_secs(), 140);

        assert!(body(slow(12 << 10), METADATA, "url").await.is_ok_and(|bytes| bytes.len() == 1200 << 10));
    }
}

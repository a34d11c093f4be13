//! Retries of requests, and the pauses between them.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use reqwest::StatusCode;

use crate::core::error::{Error, Result};

/// The maximum number of attempts for one request or transfer.
pub(crate) const ATTEMPTS: u32 = 5;
/// The pause before the second attempt, in milliseconds.
pub(crate) const FIRST_PAUSE: u64 = 500;
/// The longest pause that a server can request with `Retry-After`.
pub(super) const MAX_PAUSE: Duration = Duration::from_secs(60);

/// A failed request. `passing` is set when a retry can succeed.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) error: Error,
    pub(crate) passing: bool,
    /// The pause that the server requests.
    pub(crate) after: Option<Duration>,
}

impl Failure {
    /// A failure after which a retry can succeed.
    pub(crate) fn passing(error: Error) -> Self {
        Self { error, passing: true, after: None }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { error, passing: false, after: None }
    }
}

/// The attempts for one request.
#[derive(Debug, Default)]
pub(crate) struct Attempts {
    begun: u32,
    last: Option<Failure>,
}

impl Attempts {
    /// Waits before each attempt except the first. Returns `false` when no attempt is left.
    pub(crate) async fn next(&mut self) -> bool {
        if self.begun == ATTEMPTS {
            return false;
        }
        self.begun += 1;
        if self.begun > 1 {
            pause(self.begun, FIRST_PAUSE, self.last.as_ref().and_then(|f| f.after)).await;
        }
        true
    }

    /// Records the failure of an attempt.
    ///
    /// Errors: the error of the failure, when a retry cannot succeed.
    pub(crate) fn failed(&mut self, failure: Failure) -> Result<()> {
        if !failure.passing {
            return Err(failure.error);
        }
        self.last = Some(failure);
        Ok(())
    }

    /// The error after the last attempt.
    pub(crate) fn over(self, url: &str) -> Error {
        self.last.map_or_else(|| Error::failed(format!("{url} did not answer")), |f| f.error)
    }
}

/// Waits before attempt `next` (from 2). The pause is `first` milliseconds, doubled for each attempt, plus a jitter of
/// up to 50 %, and at least `asked`, the pause that the server requests. [`super::Refused`] limits `asked`.
pub(crate) async fn pause(next: u32, first: u64, asked: Option<Duration>) {
    let base = first << next.saturating_sub(2).min(5);
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let jitter = now.map_or(0, |d| u64::from(d.subsec_nanos()) % (base / 2 + 1));
    tokio::time::sleep(Duration::from_millis(base + jitter).max(asked.unwrap_or_default())).await;
}

/// Whether a retry can succeed after this status.
pub(super) fn is_passing(status: StatusCode) -> bool {
    status.is_server_error() || matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT)
}

/// Parses `Retry-After`: seconds, or a date (RFC 9110, 10.2.3). `now` is in seconds since 1970. Pure.
pub(super) fn retry_after(text: &str, now: i64) -> Option<Duration> {
    let text = text.trim();
    if !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit()) {
        return Some(Duration::from_secs(text.parse().unwrap_or(u64::MAX)));
    }
    let date = chrono::DateTime::parse_from_rfc2822(&text.replace("GMT", "+0000")).ok()?;
    Some(Duration::from_secs(u64::try_from(date.timestamp().saturating_sub(now)).unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_header_is_parsed_as_seconds_or_date() {
        let seconds = |text| retry_after(text, 784_111_770).map(|d| d.as_secs());
        assert_eq!(seconds("120"), Some(120));
        assert_eq!(seconds("Sun, 06 Nov 1994 08:49:37 GMT"), Some(7));
        assert_eq!(seconds("Sun, 06 Nov 1994 08:00:00 GMT"), Some(0));
        assert_eq!(seconds("99999999999999999999999"), Some(u64::MAX));
        for bad in ["", "soon", "-1", "1.5"] {
            assert_eq!(seconds(bad), None, "{bad}");
        }
    }
}

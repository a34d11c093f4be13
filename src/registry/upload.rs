//! Pushes one blob or manifest into a registry.

use std::sync::atomic::Ordering;

use reqwest::header::RANGE;
use reqwest::{Method, Response, StatusCode, Url};

use crate::core::error::{Error, Result};
use crate::core::{Blob, Digest};
use crate::oci::http::{ATTEMPTS, Attempts, FIRST_PAUSE, Failure, pause};
use crate::oci::push::{Carried, Remote};

/// The maximum size of a request, in bytes: small enough to be sent again, and for the limits of proxies in front of
/// registries.
const CHUNK: u64 = 16 << 20;

/// The answers of registries that accept no pieces, only one, or only smaller ones. docker and containerd send none.
const NO_PIECES: [StatusCode; 4] = [
    StatusCode::BAD_REQUEST,
    StatusCode::METHOD_NOT_ALLOWED,
    StatusCode::RANGE_NOT_SATISFIABLE,
    StatusCode::NOT_IMPLEMENTED,
];

/// How a blob got into a repository.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Came {
    /// The repository already had it.
    Present,
    /// The registry mounted it from another one of its repositories.
    Mounted,
    /// It was sent.
    Sent,
}

pub(super) fn push_scope(repository: &str) -> String {
    format!("repository:{repository}:pull,push")
}

impl Remote {
    /// Checks that this is a registry and accepts the login.
    pub(super) async fn check(&self) -> Result<()> {
        self.send(&Method::GET, &self.url(""), &[], Carried::Nothing, &[StatusCode::OK]).await.map(drop)
    }

    /// Whether the registry refuses an upload because it does not have the repository.
    pub(super) async fn lacks_repository(&self, repository: &str) -> Result<bool> {
        let (start, scopes) = (self.url(&format!("{repository}/blobs/uploads/")), [push_scope(repository)]);
        let fine = [StatusCode::ACCEPTED, StatusCode::NOT_FOUND];
        let answer = self.send(&Method::POST, &start, &scopes, Carried::Nothing, &fine).await?;
        if let Ok(upload) = self.location(&answer) {
            // A registry removes an unused upload by itself too.
            let _ = self.once(&Method::DELETE, &upload, &scopes, Carried::Nothing, &[StatusCode::NO_CONTENT]).await;
        }
        Ok(answer.status() == StatusCode::NOT_FOUND)
    }

    /// Whether the repository has the blob.
    pub(super) async fn has_blob(&self, repository: &str, digest: &Digest) -> Result<bool> {
        let url = self.url(&format!("{repository}/blobs/{digest}"));
        self.is_there(&url, repository, Carried::Nothing).await.map(|a| a.is_some())
    }

    /// The digest that the registry reports for a tag or digest. `None` when the repository has no such manifest, and
    /// empty when the registry reports no digest.
    pub(super) async fn manifest_digest(&self, repository: &str, reference: &str) -> Result<Option<String>> {
        let url = self.url(&format!("{repository}/manifests/{reference}"));
        let answer = self.is_there(&url, repository, Carried::AcceptManifests).await?;
        Ok(answer.map(|a| {
            let digest = a.headers().get("docker-content-digest").and_then(|d| d.to_str().ok());
            digest.unwrap_or_default().to_owned()
        }))
    }

    async fn is_there(&self, url: &Url, repository: &str, carried: Carried<'_>) -> Result<Option<Response>> {
        let fine = [StatusCode::OK, StatusCode::NOT_FOUND];
        let answer = self.send(&Method::HEAD, url, &[push_scope(repository)], carried, &fine).await?;
        Ok((answer.status() == StatusCode::OK).then_some(answer))
    }

    /// Puts a manifest under a digest or a tag.
    pub(super) async fn put_manifest(
        &self,
        repository: &str,
        reference: &str,
        bytes: &[u8],
        media_type: &str,
    ) -> Result<()> {
        let url = self.url(&format!("{repository}/manifests/{reference}"));
        let carried = Carried::Manifest(bytes, media_type);
        let fine = [StatusCode::CREATED, StatusCode::OK, StatusCode::ACCEPTED];
        let answer = self.send(&Method::PUT, &url, &[push_scope(repository)], carried, &fine).await?;
        kept_as(&answer, repository, reference, bytes)
    }

    /// Puts an index under a digest or a tag. The inner error means that the registry rejects this index.
    pub(super) async fn put_index(
        &self,
        repository: &str,
        reference: &str,
        bytes: &[u8],
        media_type: &str,
    ) -> Result<Result<()>> {
        let url = self.url(&format!("{repository}/manifests/{reference}"));
        let carried = Carried::Manifest(bytes, media_type);
        let rejects =
            [StatusCode::BAD_REQUEST, StatusCode::NOT_FOUND, StatusCode::CONFLICT, StatusCode::UNPROCESSABLE_ENTITY];
        let mut fine = vec![StatusCode::CREATED, StatusCode::OK, StatusCode::ACCEPTED];
        fine.extend(rejects);
        let answer = self.send(&Method::PUT, &url, &[push_scope(repository)], carried, &fine).await?;
        if rejects.contains(&answer.status()) {
            return Ok(Err(self.refusal(url.as_str(), answer).await.error));
        }
        kept_as(&answer, repository, reference, bytes).map(Ok)
    }

    /// Puts a blob into a repository: mounted from the repository `from` when the registry supports it, otherwise sent.
    pub(super) async fn put_blob(
        &self,
        repository: &str,
        from: Option<&str>,
        digest: &Digest,
        blob: &Blob,
        progress: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<Came> {
        let (mut attempts, mut first) = (Attempts::default(), true);
        while attempts.next().await {
            // The registry may have stored the whole blob although its answer was lost.
            if !std::mem::take(&mut first) && self.has_blob(repository, digest).await? {
                return Ok(Came::Sent);
            }
            match self.put_blob_once(repository, from, digest, blob, progress).await {
                Ok(came) => return Ok(came),
                Err(failure) => attempts.failed(failure)?,
            }
        }
        Err(attempts.over(self.url(repository).as_str()))
    }

    async fn put_blob_once(
        &self,
        repository: &str,
        from: Option<&str>,
        digest: &Digest,
        blob: &Blob,
        progress: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<Came, Failure> {
        let size = blob.size();
        let mut scopes = vec![push_scope(repository)];
        let mut start = self.url(&format!("{repository}/blobs/uploads/"));
        if let Some(from) = from {
            start.query_pairs_mut().append_pair("mount", &digest.to_string()).append_pair("from", from);
            scopes.push(format!("repository:{from}:pull"));
        }
        let fine = [StatusCode::ACCEPTED, StatusCode::CREATED];
        let answer = self.send(&Method::POST, &start, &scopes, Carried::Nothing, &fine).await?;
        if answer.status() == StatusCode::CREATED {
            return Ok(Came::Mounted);
        }
        scopes.truncate(1);
        let least = answer.headers().get("oci-chunk-min-length").and_then(|l| l.to_str().ok()?.parse::<u64>().ok());
        let chunk = CHUNK.max(least.unwrap_or(0));
        let place = self.location(&answer)?;
        let (place, last) = if size <= chunk || self.takes_no_pieces.load(Ordering::Relaxed) {
            (place, Carried::Stretch(blob, 0, size, false))
        } else {
            (self.put_chunks(place, &scopes, blob, chunk, progress, FIRST_PAUSE).await?, Carried::Nothing)
        };
        let mut end = place;
        end.query_pairs_mut().append_pair("digest", &digest.to_string());
        let fine = [StatusCode::CREATED, StatusCode::NO_CONTENT];
        self.once(&Method::PUT, &end, &scopes, last, &fine).await?;
        progress(size);
        Ok(Came::Sent)
    }

    /// Sends a blob in chunks, and returns the URL that completes the upload. After a failure the upload continues
    /// where the registry reports, after pauses that begin with `first_pause` milliseconds.
    async fn put_chunks(
        &self,
        mut place: Url,
        scopes: &[String],
        blob: &Blob,
        chunk: u64,
        progress: &(dyn Fn(u64) + Send + Sync),
        first_pause: u64,
    ) -> Result<Url, Failure> {
        let (size, mut offset, mut furthest, mut failures) = (blob.size(), 0, 0, 0);
        while offset < size {
            let len = chunk.min(size - offset);
            let carried = Carried::Stretch(blob, offset, len, true);
            let fine = [&[StatusCode::ACCEPTED, StatusCode::NO_CONTENT, StatusCode::CREATED], &NO_PIECES[..]].concat();
            match self.once(&Method::PATCH, &place, scopes, carried, &fine).await {
                Ok(answer) if NO_PIECES.contains(&answer.status()) => {
                    self.takes_no_pieces.store(true, Ordering::Relaxed);
                    let refusal =
                        Error::failed(format!("the registry answered {} to a piece of a blob", answer.status()));
                    return Err(Failure::passing(refusal));
                }
                Ok(answer) => {
                    let end = upload_end(&answer).unwrap_or(offset + len);
                    if end <= offset {
                        return Err(
                            Error::failed("the registry accepted a piece of the blob and stored nothing").into()
                        );
                    }
                    // Count failures until there is progress. Otherwise a registry that loses chunks would receive the
                    // same ones forever.
                    if end > furthest {
                        (furthest, failures) = (end, 0);
                    }
                    offset = end;
                    place = self.location(&answer)?;
                }
                Err(failure) if failure.passing && failures < ATTEMPTS => {
                    failures += 1;
                    pause(failures + 1, first_pause, failure.after).await;
                    let fine = [StatusCode::NO_CONTENT, StatusCode::ACCEPTED, StatusCode::OK];
                    // When the registry has lost the upload, the caller starts a new one.
                    let answer = self
                        .once(&Method::GET, &place, scopes, Carried::Nothing, &fine)
                        .await
                        .map_err(|_| Failure::passing(failure.error))?;
                    offset = upload_end(&answer).unwrap_or(0);
                    place = self.location(&answer)?;
                }
                Err(failure) => return Err(failure),
            }
            if offset > size {
                return Err(Error::failed("the registry reports more bytes than the blob has").into());
            }
            progress(offset);
        }
        Ok(place)
    }
}

/// Returns an error when the registry reports another digest for a manifest than that of its bytes.
fn kept_as(answer: &Response, repository: &str, reference: &str, bytes: &[u8]) -> Result<()> {
    let digest = Digest::of(bytes).to_string();
    match answer.headers().get("docker-content-digest").and_then(|d| d.to_str().ok()) {
        Some(said) if said != digest => {
            Err(Error::failed(format!("the registry stored {repository}:{reference} as {said} instead of {digest}")))
        }
        _ => Ok(()),
    }
}

/// The number of bytes that the registry has, from its header `Range: 0-N`. Registries report `0-0` when they have
/// none.
fn upload_end(answer: &Response) -> Option<u64> {
    let range = answer.headers().get(RANGE)?.to_str().ok()?;
    let last: u64 = range.trim_start_matches("bytes=").split_once('-')?.1.parse().ok()?;
    Some(if last == 0 { 0 } else { last.saturating_add(1) })
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Read as _, Write as _};
    use std::time::Duration;

    use super::*;
    use crate::core::error::Context as _;

    /// Starts a registry that answers each request of an upload with this status and range, and returns its address.
    fn registry(answer: fn(method: &str, first_piece: bool) -> (u16, &'static str)) -> std::io::Result<String> {
        let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?.to_string();
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(std::result::Result::ok) {
                let (mut reader, mut line, mut length) = (BufReader::new(stream), String::new(), 0);
                let (mut method, mut first) = (String::new(), false);
                while reader.read_line(&mut line).is_ok_and(|_| !line.trim().is_empty()) {
                    if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
                        length = value.trim().parse().unwrap_or(0);
                    }
                    first |= line.to_ascii_lowercase().starts_with("content-range: 0-");
                    if method.is_empty() {
                        line.split(' ').next().unwrap_or_default().clone_into(&mut method);
                    }
                    line.clear();
                }
                let _ = std::io::copy(&mut reader.by_ref().take(length), &mut std::io::sink());
                let (status, range) = answer(&method, first);
                let head = format!("HTTP/1.1 {status} X\r\nLocation: /upload\r\nRange: {range}\r\n");
                let _ = write!(reader.get_mut(), "{head}Content-Length: 0\r\nConnection: close\r\n\r\n");
            }
        });
        Ok(address)
    }

    #[tokio::test]
    async fn upload_fails_when_the_registry_stores_none_of_the_chunks() -> Result<()> {
        let file = tempfile::NamedTempFile::new().context(|| "tempfile".into())?;
        file.as_file().set_len(CHUNK + 1).context(|| "tempfile".into())?;
        // The registry accepts every chunk, but reports that it has nothing.
        let address = registry(|_, _| (202, "0-0")).context(|| "listen".into())?;
        let remote = Remote::new(&address, true, None, None)?;
        let (blob, digest) = (Blob::of_file(file.path())?, Digest::of(b""));
        let progress = |_: u64| {};
        let upload = remote.put_blob("a", None, &digest, &blob, &progress);
        let ended = tokio::time::timeout(Duration::from_secs(60), upload).await.context(|| "it goes on".into())?;
        let said = ended.map_err(|e| e.to_string()).err().unwrap_or_default();
        assert!(said.contains("stored nothing"), "{said}");
        Ok(())
    }

    #[tokio::test]
    async fn upload_fails_when_the_registry_loses_stored_chunks() -> Result<()> {
        let file = tempfile::NamedTempFile::new().context(|| "tempfile".into())?;
        file.as_file().set_len(17).context(|| "tempfile".into())?;
        // The registry accepts the first chunk, fails at the second one, and then has nothing.
        let address = registry(|method, first| match (method, first) {
            ("PATCH", true) => (202, "0-15"),
            ("PATCH", false) => (503, "0-0"),
            _ => (204, "0-0"),
        });
        let remote = Remote::new(&address.context(|| "listen".into())?, true, None, None)?;
        let (blob, progress) = (Blob::of_file(file.path())?, |_: u64| {});
        let upload = remote.put_chunks(remote.url("a"), &[], &blob, 16, &progress, 1);
        let ended = tokio::time::timeout(Duration::from_secs(60), upload).await.context(|| "it goes on".into())?;
        assert!(ended.is_err_and(|failure| failure.error.to_string().contains("answered 503")));
        Ok(())
    }
}

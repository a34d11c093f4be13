//! Images from the files of `docker save` and from OCI layouts. Their blobs are copied into the cache, where a build
//! reads them like downloads.

mod compression;
mod files;
mod images;
mod import;
mod layers;
mod matching;

pub use import::keep_archives;
pub(super) use import::{import_archives, missing_archives};
pub(super) use matching::{near_match, served};

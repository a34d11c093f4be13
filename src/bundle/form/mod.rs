//! The forms of a bundle on disk: a directory, one tar, or a tar split into volumes. All are read without unpacking,
//! and written as a stream.

mod contents;
mod other_file;
mod output;
mod pour;
mod replaced;
mod size;
mod tar_index;
mod volume_list;
mod volumes;
mod work_dir;
mod write_dir;
mod write_tar;

pub(super) use contents::{BLOBS, Contents, Item, MANIFEST, blob_name, promised};
pub use output::{Form, Output, Written};
pub(super) use output::{staged, write, write_merged};
pub(super) use pour::Hashing;
pub use size::parse_size;
pub(super) use work_dir::{WorkDir, remove_with_retries};

//! Imports images from the content store into containerd.

use std::time::Duration;

use crate::action::execute::context::Context;
use crate::action::{ImportImage, blob_path};
use crate::core::error::Result;
use crate::host::Script;

/// The time to unpack the largest images on a slow disk.
const TIMEOUT: Duration = Duration::from_secs(900);

pub(crate) async fn import(ctx: &Context, host: &str, action: &ImportImage) -> Result<()> {
    let ImportImage { name, manifest, manifest_size, media_type, blobs } = action;
    let mut args = vec![name.clone(), manifest.hex().to_owned(), manifest_size.to_string(), media_type.clone()];
    args.extend(std::iter::once(manifest).chain(blobs).map(blob_path));
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    ctx.script(host, Script::Import, &args, TIMEOUT, &format!("import the image {name}"))
        .await
        .map(drop)
        .map_err(|e| e.hint("run apply again: it sends a damaged blob again; if /var/lib/containerd is full, free some space there first"))
}

//! The signature files of a bundle.

use crate::bundle::form::Contents;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;

/// The directory of a bundle for its signatures. Their names are `KEYID.minisig`.
pub const SIGNATURES: &str = "signatures";

/// The suffix of a signature's file name.
pub(crate) const SIGNATURE_SUFFIX: &str = ".minisig";

/// The largest signature that is read, in bytes. minisign writes at most 9 KiB of comments.
pub(crate) const MAX_SIGNATURE: u64 = limits::SIGNATURE.most;

/// The largest number of signatures of a bundle.
const MAX_FILES: usize = 100;

/// Reads the signatures of a bundle, by name.
pub(in crate::bundle) fn stored(contents: &Contents) -> Result<Vec<(String, Vec<u8>)>> {
    let mut all = Vec::new();
    for (name, item) in &contents.files {
        let own =
            name.strip_prefix(SIGNATURES).and_then(|n| n.strip_prefix('/')).filter(|n| n.ends_with(SIGNATURE_SUFFIX));
        let Some(own) = own else { continue };
        if all.len() == MAX_FILES {
            let place = contents.place.display();
            return Err(Error::invalid(format!("the bundle {place} contains more than {MAX_FILES} signatures")));
        }
        let bytes = limits::read_from(item.reader(), item.size(), limits::SIGNATURE)
            .context(|| format!("failed to read {name} of the bundle {}", contents.place.display()))?;
        all.push((own.to_owned(), bytes));
    }
    Ok(all)
}

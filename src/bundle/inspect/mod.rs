//! Lists the contents of a bundle with sizes, sources, licences and verification, as data, text or HTML. Pure.

mod contents;
mod delta;
mod html;
mod text;

pub(crate) use contents::human;
pub use contents::{Contents, Entry, Group, INSPECT_FORMAT, Totals, contents};
pub use delta::{DeltaBlob, DeltaContents, delta_contents};
pub use html::html;
pub use text::{delta_text, text};

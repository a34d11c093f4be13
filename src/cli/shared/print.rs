//! The output function of the macros in [`crate::cli`].

use std::io::Write as _;

use crate::core::escape::visible;

/// Prints to stdout or, with `error`, to stderr. A closed pipe is not an error.
pub(crate) fn print(error: bool, text: std::fmt::Arguments<'_>) {
    let text = text.to_string();
    let text = visible(&text);
    if error {
        let _ = write!(std::io::stderr(), "{text}");
    } else {
        let mut out = std::io::stdout();
        let _ = write!(out, "{text}").and_then(|()| out.flush());
    }
}

//! Checks JSON and TOML before their parsers build anything. Errors of syntax are left to the parsers.

use toml_parser::lexer::TokenKind;

use super::{Exceeded, NESTING, TOKENS, TOML_NESTING};

/// Errors: the JSON is beyond [`NESTING`].
pub fn check_json(bytes: &[u8]) -> Result<(), Exceeded> {
    let (mut depth, mut quoted, mut escaped) = (0_u64, false, false);
    for byte in bytes {
        match byte {
            _ if escaped => escaped = false,
            b'"' => quoted = !quoted,
            b'\\' => escaped = quoted,
            b'[' | b'{' if !quoted => {
                depth += 1;
                NESTING.check(depth)?;
            }
            b']' | b'}' if !quoted => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    Ok(())
}

/// Errors: the TOML is beyond [`TOML_NESTING`] or [`TOKENS`].
pub fn check_toml(text: &str) -> Result<(), Exceeded> {
    // The depth inside each open bracket, and the dots of the current key.
    let (mut open, mut dots) = (Vec::<u64>::new(), 0);
    let (mut tokens, mut in_value) = (0, false);
    for token in toml_parser::Source::new(text).lex() {
        let depth = open.last().copied().unwrap_or(0) + dots;
        match token.kind() {
            TokenKind::Whitespace => continue,
            TokenKind::Dot => dots += 1,
            TokenKind::Equals => in_value = true,
            TokenKind::LeftSquareBracket | TokenKind::LeftCurlyBracket => {
                open.push(depth + 1);
                dots = 0;
            }
            TokenKind::RightSquareBracket | TokenKind::RightCurlyBracket => {
                open.pop();
                dots = 0;
            }
            TokenKind::Comma => dots = 0,
            TokenKind::Newline => {
                // The name of a table ends with its line, also when a bracket is missing.
                in_value &= !open.is_empty();
                open.truncate(if in_value { open.len() } else { 0 });
                dots = 0;
            }
            _ => {}
        }
        tokens += 1;
        let checked = TOML_NESTING.check(depth).and_then(|()| TOKENS.check(tokens));
        checked.map_err(|exceeded| Exceeded { offset: Some(token.span().start()), ..exceeded })?;
    }
    Ok(())
}

//! Counts the tokens and the levels of YAML in one pass, without storing anything of it.
//!
//! The parser cannot do this: it stores a whole document before it returns the first value, and its time grows with
//! the square of the number of open brackets. Tokens end where they end in libyaml, so that a bracket in a string or a
//! comment is no level.

use super::{Exceeded, NESTING, TOKENS};

/// The result of [`count`].
#[derive(Debug, Default)]
pub(super) struct Counted {
    pub tokens: u64,
    /// At least half of the real depth without aliases: a list that is not indented and a pair in brackets are missing.
    pub depth: u64,
    pub has_alias: bool,
}

/// Errors: the text is beyond [`NESTING`] or [`TOKENS`].
pub(super) fn count(text: &str) -> Result<Counted, Exceeded> {
    let mut scanner = Scanner { rest: text.as_bytes(), column: 0, brackets: 0, indents: Vec::new(), key: None };
    let mut counted = Counted::default();
    while let Some(first) = scanner.next_token() {
        scanner.token(first);
        counted.tokens += 1;
        counted.has_alias |= first == b'*';
        counted.depth = counted.depth.max(scanner.brackets + scanner.indents.len() as u64);
        NESTING.check(counted.depth)?;
        TOKENS.check(counted.tokens)?;
    }
    Ok(counted)
}

struct Scanner<'a> {
    rest: &'a [u8],
    /// In characters, from 0.
    column: usize,
    /// The number of open brackets.
    brackets: u64,
    /// The columns of the open maps and lists without brackets.
    indents: Vec<usize>,
    /// The column of the value on this line that a colon would make a key.
    key: Option<usize>,
}

/// The length of the line break at the start of `bytes`, or 0.
fn line_break(bytes: &[u8]) -> usize {
    match bytes {
        [b'\n' | b'\r', ..] => 1,
        [0xc2, 0x85, ..] => 2,
        [0xe2, 0x80, 0xa8 | 0xa9, ..] => 3,
        _ => 0,
    }
}

impl Scanner<'_> {
    /// Skips a byte or a line break.
    fn skip(&mut self) {
        match (line_break(self.rest), self.rest) {
            (_, []) => {}
            (0, [byte, rest @ ..]) => {
                self.column += usize::from(byte & 0xc0 != 0x80);
                self.rest = rest;
            }
            (length, _) => (self.rest, self.column, self.key) = (&self.rest[length..], 0, None),
        }
    }

    fn skip_while(&mut self, wanted: impl Fn(&Self, u8) -> bool) {
        while self.rest.first().is_some_and(|byte| wanted(self, *byte)) {
            self.skip();
        }
    }

    /// Skips to the line break.
    fn skip_line(&mut self) {
        self.skip_while(|this, _| line_break(this.rest) == 0);
    }

    /// Whether white space or the end of the text follows after `offset` bytes.
    fn is_blank(&self, offset: usize) -> bool {
        let rest = self.rest.get(offset..).unwrap_or_default();
        matches!(rest, [] | [b' ' | b'\t', ..]) || line_break(rest) > 0
    }

    fn is_document_mark(&self) -> bool {
        self.column == 0 && (self.rest.starts_with(b"---") || self.rest.starts_with(b"...")) && self.is_blank(3)
    }

    /// The first column that is inside the innermost map or list.
    fn inside(&self) -> usize {
        self.indents.last().map_or(0, |column| column + 1)
    }

    /// Skips white space and comments, and returns the first byte of the next token.
    fn next_token(&mut self) -> Option<u8> {
        loop {
            match self.rest {
                [0xef, 0xbb, 0xbf, ..] if self.column == 0 => (0..3).for_each(|_| self.skip()),
                [b'#', ..] => self.skip_line(),
                [_, ..] if self.is_blank(0) => self.skip(),
                rest => return rest.first().copied(),
            }
        }
    }

    fn token(&mut self, first: u8) {
        let (block, column) = (self.brackets == 0, self.column);
        while block && self.inside() > column + 1 {
            self.indents.pop();
        }
        if self.is_document_mark() {
            self.indents.clear();
            (0..3).for_each(|_| self.skip());
            return;
        }
        if (first == b'-' && self.is_blank(1)) || (matches!(first, b'?' | b':') && (!block || self.is_blank(1))) {
            if block {
                let column = self.key.take().filter(|_| first == b':').unwrap_or(column);
                self.indents.extend((column >= self.inside()).then_some(column));
            }
            self.skip();
            return;
        }
        if block {
            self.key.get_or_insert(column);
        }
        self.skip();
        match first {
            b'%' if column == 0 => self.skip_line(),
            b'[' | b'{' => self.brackets += 1,
            b']' | b'}' => self.brackets = self.brackets.saturating_sub(1),
            b',' => {}
            b'*' | b'&' => self.skip_while(|_, byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_')),
            b'!' if self.rest.starts_with(b"<") => {
                self.skip_while(|_, byte| byte != b'>');
                self.skip();
            }
            b'!' => self.skip_while(|this, byte| !this.is_blank(0) && byte != b','),
            b'|' | b'>' if block => self.block_text(),
            b'\'' | b'"' => self.quoted_text(first),
            _ => self.plain_text(),
        }
    }

    /// Two single quotes inside a text count as the end of one text and the start of another.
    fn quoted_text(&mut self, quote: u8) {
        while let Some(&byte) = self.rest.first() {
            self.skip();
            if byte == quote {
                return;
            }
            if (quote, byte) == (b'"', b'\\') {
                self.skip();
            }
        }
    }

    /// The text continues on the next line when that line is indented, or inside brackets.
    fn plain_text(&mut self) {
        let block = self.brackets == 0;
        loop {
            self.skip_while(|this, byte| match byte {
                b':' => !this.is_blank(1),
                b',' | b'[' | b']' | b'{' | b'}' => block,
                _ => !this.is_blank(0),
            });
            if !self.is_blank(0) {
                return;
            }
            self.skip_while(|this, _| this.is_blank(0));
            if matches!(self.rest, [] | [b'#', ..]) || self.is_document_mark() || (block && self.column < self.inside())
            {
                return;
            }
        }
    }

    /// The text after `|` or `>`. Its indentation is a digit of the header, or that of its first line.
    fn block_text(&mut self) {
        let header = self.rest.iter().take(2).take_while(|byte| matches!(**byte, b'+' | b'-' | b'1'..=b'9'));
        let digit = header.copied().find(u8::is_ascii_digit);
        let mut indent = digit.map(|digit| self.inside().saturating_sub(1) + usize::from(digit - b'0'));
        loop {
            self.skip_line();
            self.skip_while(|this, byte| byte == b' ' || line_break(this.rest) > 0);
            let least = *indent.get_or_insert(self.column.max(self.inside()).max(1));
            if self.rest.is_empty() || self.column < least {
                return;
            }
        }
    }
}

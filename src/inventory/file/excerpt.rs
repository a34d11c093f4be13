//! The lines around a problem. The renderer would search the whole file for each problem.

use miette::{MietteError, MietteSpanContents, SourceCode, SourceSpan, SpanContents};

/// The longest line that is printed, in bytes.
const LONGEST_LINE: usize = 4096;

/// Some lines of a file, which keep their offsets and numbers.
pub(in crate::inventory) struct Excerpt {
    file: String,
    text: String,
    /// The bytes and the lines of the file before `text`.
    offset: usize,
    lines: usize,
}

impl Excerpt {
    /// The line with the byte `at`, whose number is `line`, and two lines on each side. `None` when one is too long.
    pub fn around(file: &str, text: &str, at: usize, line: usize) -> Option<Self> {
        let (before, after) = text.split_at_checked(at)?;
        let offset = before.rmatch_indices('\n').nth(2).map_or(0, |(index, _)| index + 1);
        let end = after.match_indices('\n').nth(2).map_or(text.len(), |(index, _)| at + index + 1);
        let text = text.get(offset..end).filter(|text| text.lines().all(|line| line.len() <= LONGEST_LINE))?;
        Some(Self { file: file.to_owned(), text: text.to_owned(), offset, lines: line.saturating_sub(3) })
    }
}

impl SourceCode for Excerpt {
    fn read_span<'a>(
        &'a self,
        span: &SourceSpan,
        before: usize,
        after: usize,
    ) -> Result<Box<dyn SpanContents<'a> + 'a>, MietteError> {
        let start = span.offset().checked_sub(self.offset).ok_or(MietteError::OutOfBounds)?;
        let found = self.text.read_span(&(start, span.len()).into(), before, after)?;
        Ok(Box::new(MietteSpanContents::new_named(
            self.file.clone(),
            found.data(),
            (found.span().offset() + self.offset, found.span().len()).into(),
            found.line() + self.lines,
            found.column(),
            found.line_count() + self.lines,
        )))
    }
}

//! Splits a file of hosts into rows and cells, and finds its header.

use std::collections::BTreeSet;

use super::{ip_address, role};

/// The separators of tables. The first one wins when several give an equally good header.
const SEPARATORS: [u8; 3] = *b",;\t";
/// How many rows are searched for the header.
const HEADER_ROWS: usize = 50;

/// What a title says about its column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Title {
    Address,
    Name,
    /// The name of the host, unless another column has that. In an export of virtual machines, it is the hypervisor.
    Host,
    Role,
}

impl Title {
    pub(super) fn of(cell: &str) -> Option<Self> {
        let word = cell.to_lowercase().replace([' ', '_', '-'], "");
        match word.trim_start_matches("primary").trim_end_matches(':') {
            "address" | "addresses" | "ip" | "ips" | "ipaddress" | "ipaddresses" | "ipv4" | "ipv4address" | "ipv6"
            | "ipv6address" => Some(Self::Address),
            "name" | "names" | "hostname" | "hostnames" | "node" | "nodes" | "nodename" | "vm" | "vmname"
            | "virtualmachine" => Some(Self::Name),
            "host" | "hosts" | "server" | "servers" => Some(Self::Host),
            "role" | "roles" | "noderole" => Some(Self::Role),
            _ => None,
        }
    }
}

/// A row with at least one cell that is not empty.
pub(super) struct Row {
    /// Where it begins, from 1.
    pub line: u64,
    /// Without blanks around them.
    pub cells: Vec<String>,
}

impl Row {
    pub(super) fn filled(&self) -> usize {
        self.cells.iter().filter(|cell| !cell.is_empty()).count()
    }

    /// Whether it begins with `#`. That character alone is the title of a column of numbers.
    pub(super) fn is_comment(&self) -> bool {
        self.cells[0].starts_with('#') && (self.cells[0] != "#" || self.filled() == 1)
    }

    /// How many kinds of columns it has a title for.
    fn titles(&self) -> usize {
        let is_data = self.is_comment() || self.cells.iter().any(|cell| role(cell).is_some());
        let titles: BTreeSet<Title> = self.cells.iter().filter_map(|cell| Title::of(cell)).collect();
        if is_data { 0 } else { titles.len() }
    }

    fn has_address(&self) -> bool {
        let mut words = self.cells.iter().flat_map(|cell| cell.split([' ', '\t', ',', ';']));
        !self.is_comment() && words.any(|word| ip_address(word).is_some())
    }
}

/// The rows of a file.
pub(super) struct Sheet {
    /// `None` for a list, whose rows have no comments.
    pub header: Option<Row>,
    /// Whether there is text above the header, other than comments.
    pub has_preamble: bool,
    pub rows: Vec<Row>,
}

impl Sheet {
    pub(super) fn of(text: &str) -> Result<Self, String> {
        // Each reader then counts the same lines.
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        // Excel reads its separator from such a line.
        let text = if text.starts_with("sep=") { text.find('\n').map_or("", |end| &text[end..]) } else { &text };

        // `None` stands for columns that are aligned with spaces.
        let splits = SEPARATORS.map(Some).into_iter().chain([None]).rev();
        let headers = splits.filter_map(|separator| Some((separator, header_of(rows(text, separator))?)));
        let Some((separator, header)) = headers.max_by_key(|(_, header)| (header.titles(), header.filled() > 1)) else {
            return Ok(Self::list(text, 0));
        };

        // A single title is the heading of a list.
        if header.filled() == 1 || separator.is_none() && header.titles() == 1 {
            return Ok(Self::list(text, header.line));
        }
        let (above, rows): (Vec<Row>, Vec<Row>) =
            rows(text, separator).filter(|row| row.line != header.line).partition(|row| row.line < header.line);

        let spanning = rows.iter().rfind(|row| row.cells.iter().any(|cell| cell.contains('\n')));
        if let Some(row) = spanning.filter(|_| text.matches('"').count() % 2 == 1) {
            return Err(format!("line {}: a quote is not closed", row.line));
        }
        Ok(Self { header: Some(header), has_preamble: above.iter().any(|row| !row.is_comment()), rows })
    }

    /// The rows below the line `heading`. The first separator outside of comments is that of the whole file.
    fn list(text: &str, heading: u64) -> Self {
        let lines =
            text.lines().zip(1..).map(|(line, number)| if number > heading { without_comment(line) } else { "" });
        let text = lines.collect::<Vec<_>>().join("\n");

        let separator = text.bytes().find(|byte| SEPARATORS[..2].contains(byte)).unwrap_or(b'\t');
        Self { header: None, has_preamble: false, rows: rows(&text, Some(separator)).collect() }
    }
}

/// The row with the most titles above the first address. One title is enough only in the first row, or beside other cells:
/// a host may have the name `node`.
fn header_of(rows: impl Iterator<Item = Row>) -> Option<Row> {
    let rows = rows.filter(|row| !row.is_comment()).take(HEADER_ROWS).take_while(|row| !row.has_address());
    let headers = rows.enumerate().filter(|(index, row)| row.titles() > 0 && (*index == 0 || row.filled() > 1));
    headers.map(|(_, row)| row).reduce(|best, row| if row.titles() > best.titles() { row } else { best })
}

fn rows(text: &str, separator: Option<u8>) -> impl Iterator<Item = Row> {
    let all: Box<dyn Iterator<Item = Row>> = match separator {
        Some(separator) => {
            let mut format = csv::ReaderBuilder::new();
            let reader = format.has_headers(false).flexible(true).delimiter(separator).from_reader(text.as_bytes());
            // Text in memory has no errors of I/O or of its encoding.
            Box::new(reader.into_records().flatten().map(move |record| {
                let cells = record.iter().map(|cell| cell.trim().trim_matches('"').trim().to_owned()).collect();
                // The position is that before the empty lines, which the reader skips.
                let (line, byte) = record.position().map_or((1, 0), |at| (at.line(), at.byte() as usize));
                Row { line: line + text[byte..].bytes().take_while(|byte| *byte == b'\n').count() as u64, cells }
            }))
        }
        None => Box::new(text.lines().zip(1..).map(|(text, line)| Row {
            line,
            cells: without_comment(text).split_whitespace().map(str::to_owned).collect(),
        })),
    };
    all.filter(|row| row.filled() > 0)
}

/// In a line with a separator, `#` begins a comment only before a blank, so that a cell like `Rack #2` stays.
fn without_comment(line: &str) -> &str {
    let Some((before, after)) = line.split_once('#') else { return line };
    let is_cell = before.contains([',', ';']) && !after.starts_with(char::is_whitespace);
    if is_cell { line } else { before }
}

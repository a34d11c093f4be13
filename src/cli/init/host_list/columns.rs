//! Selects the columns of a table that have the address, the name and the role of a host.

use super::rows::{Row, Title};
use super::{Listed, ip_address, quoted};

/// The indexes of the columns that are used.
pub(super) struct Columns<'a> {
    header: &'a Row,
    address: Option<usize>,
    name: Option<usize>,
    role: Option<usize>,
}

impl<'a> Columns<'a> {
    /// Errors: no column or several could be the address, or several could be the name or the role.
    pub(super) fn of(header: &'a Row, rows: &[Row]) -> Result<Self, String> {
        let columns_with = |has: &dyn Fn(usize, &str) -> bool| -> Vec<usize> {
            let cells =
                |at: usize| rows.iter().filter(|row| !row.is_comment()).filter_map(move |row| row.cells.get(at));
            (0..header.cells.len()).filter(|at| cells(*at).any(|cell| has(*at, cell))).collect()
        };
        let titled =
            |title: Title| columns_with(&|at, cell| !cell.is_empty() && Title::of(&header.cells[at]) == Some(title));
        let only = |columns: &[usize], what: &str| match columns {
            [first, second, ..] => {
                let [first, second] = [first, second].map(|at| quoted(&header.cells[*at]));
                Err(format!("the columns {first} and {second} could both be the {what}"))
            }
            _ => Ok(columns.first().copied()),
        };

        let (address, role) = (only(&titled(Title::Address), "address")?, only(&titled(Title::Role), "role")?);
        let (names, hosts) = (titled(Title::Name), titled(Title::Host));
        let with_addresses = columns_with(&|_, cell| ip_address(cell).is_some());

        let name = if address.is_some() {
            only(if names.is_empty() { &hosts } else { &names }, "name")?
        } else {
            let mut candidates = [names.as_slice(), &hosts, &with_addresses].concat();
            candidates.sort_unstable();
            candidates.dedup();
            only(&candidates, "address")?
        };
        Ok(Self { header, address, name, role })
    }

    /// `None` for a comment.
    pub(super) fn host(&self, row: &Row) -> Result<Option<Listed>, String> {
        if row.is_comment() {
            let is_clear = row.filled() == 1 || self.is_used(0);
            let unclear = || format!("{} may be a cell or a comment; remove the line or the #", quoted(&row.cells[0]));
            return if is_clear { Ok(None) } else { Err(unclear()) };
        }
        if row.cells.iter().skip(self.header.cells.len()).any(|cell| !cell.is_empty()) {
            return Err("it has more cells than the header; put a cell with a separator in quotes".into());
        }

        // No address, name or role has a `#`.
        let cell = |column: Option<usize>| {
            let cell = row.cells.get(column?)?.split(" #").next()?.trim_end();
            Some(cell).filter(|cell| !cell.is_empty())
        };
        Listed::new(row.line, cell(self.name), cell(self.address), cell(self.role)).map(Some)
    }

    fn is_used(&self, column: usize) -> bool {
        [self.address, self.name, self.role].contains(&Some(column))
    }

    /// The titles of the other columns.
    pub(super) fn unused(&self) -> Vec<String> {
        let titles = self.header.cells.iter().enumerate();
        titles.filter(|(at, title)| !title.is_empty() && !self.is_used(*at)).map(|(_, title)| title.clone()).collect()
    }
}

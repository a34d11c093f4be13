//! Reads hosts from a list or a CSV file, as editors and spreadsheets save them.

use std::net::IpAddr;
use std::path::Path;

use crate::core::error::{Error, Result};
use crate::core::escape::visible;
use crate::core::{limits, text};

const FORM: &str =
    "write one host on each line: its address, and optionally its name and its role (control-plane, worker or both)";

/// A line of the file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Listed {
    pub name: Option<String>,
    pub address: String,
    pub role: Option<&'static str>,
}

/// The hosts of a file, and the titles of the columns that are not used.
#[derive(Debug, Default)]
pub(super) struct HostList {
    pub hosts: Vec<Listed>,
    pub unused: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Column {
    Name,
    Address,
    Role,
    Other,
}

impl Column {
    fn titled(title: &str) -> Self {
        match title.to_lowercase().replace([' ', '_', '-'], "").as_str() {
            "name" | "host" | "hostname" | "node" | "nodename" | "server" => Self::Name,
            "address" | "ip" | "ipaddress" | "ipv4" | "ipv6" => Self::Address,
            "role" => Self::Role,
            _ => Self::Other,
        }
    }

    /// The column of a field in a file without titles.
    fn guessed(field: &str) -> Self {
        match role(field) {
            _ if field.parse::<IpAddr>().is_ok() || field.contains('[') => Self::Address,
            Some(_) => Self::Role,
            None => Self::Name,
        }
    }
}

fn role(word: &str) -> Option<&'static str> {
    match word.to_lowercase().replace([' ', '_'], "-").as_str() {
        "control-plane" | "controlplane" | "master" => Some("control-plane"),
        "worker" => Some("worker"),
        "both" => Some("both"),
        _ => None,
    }
}

/// Whether an argument names a file, and no host.
pub(super) fn is_file(word: &str) -> bool {
    let has_ending = [".txt", ".csv", ".tsv"].iter().any(|ending| word.to_lowercase().ends_with(ending));
    word.parse::<IpAddr>().is_err() && (has_ending || word.contains('/') || Path::new(word).is_file())
}

pub(super) fn read(path: &str) -> Result<HostList> {
    let failed = || Error::invalid(format!("failed to read the hosts in {path}; no file was written"));
    let bytes = limits::read(Path::new(path), limits::INVENTORY).map_err(|error| failed().source(error))?;
    let text = text::decode(bytes).map_err(|error| failed().source(error).hint("save it as CSV in UTF-8"))?;

    parse(&text).map_err(|why| failed().source(Error::invalid(why)).hint(FORM))
}

fn parse(text: &str) -> Result<HostList, String> {
    let lines = text.lines().enumerate().filter(|(_, line)| !line.starts_with("sep="));
    let mut rows = lines
        .map(|(at, line)| (at + 1, fields(line)))
        .filter(|(_, row)| row.iter().any(|field| !field.is_empty()))
        .peekable();

    let is_title = |row: &[String]| {
        row.iter().any(|field| Column::titled(field) != Column::Other)
            && row.iter().all(|field| Column::guessed(field) == Column::Name)
    };
    let titles = rows.next_if(|(_, row)| is_title(row)).map(|(_, row)| row).unwrap_or_default();
    let columns: Vec<Column> = titles.iter().map(|title| Column::titled(title)).collect();

    let hosts = rows.map(|(number, row)| host(&row, &columns).map_err(|why| format!("line {number}: {why}")));
    let hosts: Vec<Listed> = hosts.collect::<Result<_, _>>()?;
    if hosts.is_empty() {
        return Err("the file has no host".into());
    }

    let unused = titles.into_iter().filter(|title| !title.is_empty() && Column::titled(title) == Column::Other);
    Ok(HostList { hosts, unused: unused.collect() })
}

/// Splits a line at commas, semicolons and tabs outside of quotes, or else at spaces. `#` begins a comment.
fn fields(line: &str) -> Vec<String> {
    let (mut all, mut field, mut is_quoted) = (Vec::new(), String::new(), false);
    for character in line.chars() {
        match character {
            '"' => is_quoted = !is_quoted,
            '#' if !is_quoted => break,
            ',' | ';' | '\t' if !is_quoted => all.push(std::mem::take(&mut field).trim().to_owned()),
            _ => field.push(character),
        }
    }

    if all.is_empty() && Column::titled(field.trim()) == Column::Other {
        return field.split_whitespace().map(str::to_owned).collect();
    }
    all.push(field.trim().to_owned());
    all
}

fn host(row: &[String], columns: &[Column]) -> Result<Listed, String> {
    let (mut name, mut address, mut role_name) = (None, None, None);
    for (at, field) in row.iter().enumerate().filter(|(_, field)| !field.is_empty()) {
        let place = match columns.get(at).copied().unwrap_or_else(|| Column::guessed(field)) {
            Column::Name => &mut name,
            Column::Address => &mut address,
            Column::Role => &mut role_name,
            Column::Other => continue,
        };
        if let Some(first) = place.replace(field) {
            return Err(format!("\"{}\" and \"{}\" cannot both belong to one host", visible(first), visible(field)));
        }
    }

    let unknown = |word: &String| format!("\"{}\" is not a role", visible(word));
    let role = role_name.map(|word| role(word).ok_or_else(|| unknown(word))).transpose()?;
    // A name without an address is resolved in DNS, like one on the command line.
    let has_address = address.is_some();
    let address = address.or(name).ok_or("the host has no address")?.to_lowercase();
    Ok(Listed { name: name.filter(|_| has_address).map(|name| name.to_lowercase()), address, role })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts(text: &str) -> Result<Vec<String>, String> {
        let words =
            |host: Listed| format!("{} {} {}", host.name.unwrap_or_default(), host.address, host.role.unwrap_or("-"));
        Ok(parse(text)?.hosts.into_iter().map(words).collect())
    }

    #[test]
    fn lists_and_spreadsheets_give_the_same_hosts() {
        for text in [
            "# rack 1\n192.0.2.1   a control-plane\n\n192.0.2.2 b # new\n",
            "sep=;\r\nHostname;Location;IP Address;Role\r\nA;\"Row 1; left\";192.0.2.1;Control Plane\r\nB;;192.0.2.2;\r\n;;;\r\n",
            "\"a\",\"192.0.2.1\",\"master\"\nb, 192.0.2.2",
            "role\tname\tip\ncontrol-plane\ta\t192.0.2.1\n\tb\t192.0.2.2\n",
        ] {
            assert_eq!(hosts(text), Ok(vec!["a 192.0.2.1 control-plane".into(), "b 192.0.2.2 -".into()]), "{text}");
        }
        assert_eq!(hosts("IP Address\nnode1.example\n"), Ok(vec![" node1.example -".into()]));
    }

    #[test]
    fn unclear_line_is_an_error_with_its_number() {
        for (text, error) in [
            (
                "192.0.2.1\n192.0.2.2,192.0.2.3",
                "line 2: \"192.0.2.2\" and \"192.0.2.3\" cannot both belong to one host",
            ),
            ("ip,role\n192.0.2.1,storage", "line 2: \"storage\" is not a role"),
            ("worker", "line 1: the host has no address"),
            ("name,ip\n", "the file has no host"),
        ] {
            assert_eq!(hosts(text), Err(error.into()));
        }
    }
}

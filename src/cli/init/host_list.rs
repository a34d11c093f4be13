//! Reads hosts from a list or a table, as editors and spreadsheets save them.

mod columns;
mod rows;
#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::path::Path;

use ipnet::IpNet;

use self::columns::Columns;
use self::rows::{Row, Sheet};
use crate::core::error::{Error, Result};
use crate::core::escape::comment;
use crate::core::{limits, ranges, text};

const FORM: &str = "write one host on each line: its address, and optionally its name and its role (control-plane, worker \
                    or both); in a table, title these columns address, name and role";

/// A host of the file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Listed {
    pub line: u64,
    pub name: Option<String>,
    pub address: String,
    pub role: Option<&'static str>,
}

/// The hosts of a file, and what else it has.
#[derive(Debug, Default)]
pub(super) struct HostList {
    pub hosts: Vec<Listed>,
    /// The titles of the columns that are not used.
    pub unused: Vec<String>,
    /// The line of the header, when text above it is not used.
    pub late_header: Option<u64>,
}

/// Whether an argument names a file, and no host.
pub(super) fn is_file(word: &str) -> bool {
    let has_ending = [".txt", ".csv", ".tsv"].iter().any(|ending| word.to_lowercase().ends_with(ending));
    ip_address(word).is_none() && (has_ending || word.contains('/') || Path::new(word).is_file())
}

/// Reads a file whose hosts without a role get `default_role`.
pub(super) fn read(path: &str, default_role: &str) -> Result<HostList> {
    let failed = || Error::invalid(format!("failed to read the hosts in {path}; no file was written"));
    let bytes = limits::read(Path::new(path), limits::INVENTORY).map_err(|error| failed().source(error))?;
    let text = text::decode(bytes).map_err(|error| failed().source(error).hint("save it as CSV in UTF-8"))?;

    parse(&text, default_role).map_err(|why| failed().source(Error::invalid(why)).hint(FORM))
}

fn parse(text: &str, default_role: &str) -> Result<HostList, String> {
    let Sheet { header, has_preamble, rows } = Sheet::of(text)?;
    let columns = header.as_ref().map(|header| Columns::of(header, &rows)).transpose()?;

    let mut hosts = Vec::new();
    for row in &rows {
        let host = columns.as_ref().map_or_else(|| of_list(row).map(Some), |columns| columns.host(row));
        hosts.extend(host.map_err(|why| format!("line {}: {why}", row.line))?);
    }
    refuse_unclear(&hosts, default_role)?;

    let unused = columns.map(|columns| columns.unused()).unwrap_or_default();
    Ok(HostList { hosts, unused, late_header: header.filter(|_| has_preamble).map(|header| header.line) })
}

/// Refuses the rows that may be a heading or a sum, and those that would become a control plane by an empty cell.
fn refuse_unclear(hosts: &[Listed], default_role: &str) -> Result<(), String> {
    if hosts.is_empty() {
        return Err("the file has no host".into());
    }

    let is_word = |host: &&Listed| !host.address.contains(['.', ':']);
    if let Some(Listed { line, address, .. }) =
        hosts.iter().find(is_word).filter(|_| !hosts.iter().all(|one| is_word(&one)))
    {
        return Err(format!("line {line}: {} has no address or domain, unlike other lines", quoted(address)));
    }

    let has_workers = hosts.iter().any(|host| host.role == Some("worker"));
    match hosts.iter().find(|host| host.role.is_none()) {
        Some(Listed { line, address, .. }) if has_workers && default_role != "worker" => Err(format!(
            "line {line}: {} has no role, unlike other lines, and would be a control plane",
            quoted(address)
        )),
        _ => Ok(()),
    }
}

/// A line of a file without titles, whose words show what they are.
fn of_list(row: &Row) -> Result<Listed, String> {
    let (mut name, mut address, mut role_name) = (None, None, None);
    let words = row.cells.iter().flat_map(|cell| match role(cell) {
        Some(_) => vec![cell.as_str()],
        None => cell.split_whitespace().collect(),
    });

    for word in words {
        let place = match role(word) {
            _ if is_address(word) => &mut address,
            Some(_) => &mut role_name,
            None => &mut name,
        };
        if let Some(first) = place.replace(word) {
            return Err(format!("{} and {} cannot both belong to one host", quoted(first), quoted(word)));
        }
    }
    Listed::new(row.line, name, address, role_name)
}

impl Listed {
    /// A name without an address is resolved in DNS, like one on the command line.
    fn new(line: u64, name: Option<&str>, address: Option<&str>, role_name: Option<&str>) -> Result<Self, String> {
        let role =
            role_name.map(|word| role(word).ok_or_else(|| format!("{} is not a role", quoted(word)))).transpose()?;
        let name_beside_address = name.filter(|_| address.is_some()).map(str::to_lowercase);

        let written = address.or(name).ok_or("the host has no address")?;
        let is_dns_name = written.contains(|c: char| c.is_ascii_alphabetic())
            && written.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        if !is_address(written) && !is_dns_name {
            return Err(format!("{} is not the address of a host", quoted(written)));
        }
        Ok(Self { line, name: name_beside_address, address: without_prefix(written).to_lowercase(), role })
    }
}

fn role(word: &str) -> Option<&'static str> {
    match word.to_lowercase().replace([' ', '_', '-'], "").trim_end_matches('s') {
        "controlplane" | "master" => Some("control-plane"),
        "worker" => Some("worker"),
        "both" => Some("both"),
        _ => None,
    }
}

/// Whether it is an IP address or a range of hosts.
fn is_address(word: &str) -> bool {
    ip_address(word).is_some() || ranges::expand(word).is_ok_and(|range| range.is_some())
}

/// Also with the length of its prefix, as NetBox and `ip address` write it. The address of a network is none.
fn ip_address(word: &str) -> Option<IpAddr> {
    let is_of_host = |net: &IpNet| net.addr() != net.network() || net.prefix_len() + 1 >= net.max_prefix_len();
    word.parse().ok().or_else(|| word.parse().ok().filter(is_of_host).map(|net| net.addr()))
}

/// An address without the length of its prefix. Other words stay as they are.
pub(super) fn without_prefix(word: &str) -> &str {
    word.split_once('/').filter(|_| ip_address(word).is_some()).map_or(word, |(address, _)| address)
}

fn quoted(cell: &str) -> String {
    format!("\"{:.80}\"", comment(cell))
}

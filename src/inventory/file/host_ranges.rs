//! Converts `[[hosts]]` as written to one table for each host, with its IP address.

use std::collections::{BTreeSet, HashMap};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::diagnostic::{Diagnostic, Severity};
use super::include::merge;
use super::outside::Outside;
use super::redact::shown;
use crate::core::limits::{Exceeded, INHERITED_VALUES, RANGE_HOSTS, RANGE_VALUES, Sum};
use crate::core::ranges::expand;
use crate::inventory::validate::syntax::is_dns_name;

/// The keys that have one value for each host of a range.
const OF_EACH: [&str; 3] = ["address", "second_address", "ssh_address"];

/// The keys of `[defaults]` and of pools of which each resolved host has a copy.
const INHERITED: [&str; 8] = ["labels", "taints", "zone", "rack", "jump", "user", "key_file", "sudo"];
/// The number of wrong ranges after which no further one is expanded.
const MOST_WRONG: usize = 200;

type Value<'i> = Spanned<DeValue<'i>>;

fn text_of<'v>(host: &'v Value<'_>, key: &str) -> Option<Spanned<&'v str>> {
    let value = host.get_ref().as_table()?.get(key)?;
    Some(Spanned::new(value.span(), value.get_ref().as_str()?))
}

/// Sets a string. A new key gets the place `at`.
fn set(host: &mut Value<'_>, key: &'static str, text: String, at: std::ops::Range<usize>) {
    let DeValue::Table(table) = host.get_mut() else { return };
    match table.get_mut(key) {
        Some(value) => *value.get_mut() = DeValue::String(text.into()),
        None => _ = table.insert(Spanned::new(at.clone(), key.into()), Spanned::new(at, DeValue::String(text.into()))),
    }
}

/// Expands the ranges. A table without `address` and `role` amends the earlier hosts of its names.
///
/// Errors: the ranges that are wrong.
pub(super) fn expand_hosts(root: &mut DeTable<'_>, text: &str) -> Result<(), Vec<Diagnostic>> {
    let Some(DeValue::Array(written)) = root.get_mut("hosts").map(Spanned::get_mut) else { return Ok(()) };
    let (mut all, mut places, mut wrong) = (Vec::<Value<'_>>::new(), HashMap::<String, usize>::new(), Vec::new());
    let values = Sum::new(RANGE_VALUES);
    for entry in written.iter() {
        if values.check().is_err() || wrong.len() >= MOST_WRONG {
            break;
        }
        let hosts = of_entry(entry, text, &values).map_err(|problem| wrong.extend(problem)).unwrap_or_default();
        let (before, is_range) = (all.len(), hosts.len() > 1);
        for host in hosts {
            let name = text_of(&host, "name").map(|name| (*name.get_ref()).to_owned()).unwrap_or_default();
            let earlier = places.get(&name).and_then(|at| all.get_mut(*at)).map(Spanned::get_mut);
            match (earlier, host.get_ref()) {
                (Some(DeValue::Table(old)), DeValue::Table(new))
                    if !new.contains_key("address") && !new.contains_key("role") =>
                {
                    merge(old, new.clone(), text);
                }
                _ => {
                    places.entry(name).or_insert(all.len());
                    all.push(host);
                }
            }
        }
        if let Some(exceeded) = RANGE_HOSTS.check(all.len() as u64).err().filter(|_| is_range && all.len() > before) {
            wrong.push(too_large(entry, text, "with this range", exceeded));
            break;
        }
    }
    *written = all.into_iter().collect();
    if wrong.is_empty() { check_inherited(root, text) } else { Err(wrong) }
}

fn too_large(host: &Value<'_>, text: &str, cause: &str, exceeded: Exceeded) -> Diagnostic {
    let span = text_of(host, "name").map_or_else(|| host.span(), |name| name.span());
    let message = format!("{cause}, the inventory is too large: {exceeded}");
    Diagnostic::unnumbered(Severity::Error, text, span, message, Exceeded::HINT)
}

/// The number of values, where every 64 bytes of a key or a string count as one more.
fn weight(value: &Value<'_>) -> usize {
    1 + match value.get_ref() {
        DeValue::Table(table) => table.iter().map(|(key, value)| key.get_ref().len() / 64 + weight(value)).sum(),
        DeValue::Array(all) => all.iter().map(weight).sum(),
        DeValue::String(text) => text.len() / 64,
        _ => 0,
    }
}

/// Errors: the hosts together get too much from `[defaults]` and from their pools.
fn check_inherited(root: &DeTable<'_>, text: &str) -> Result<(), Vec<Diagnostic>> {
    let inherited = |level: &Value<'_>| -> usize {
        INHERITED.into_iter().filter_map(|key| level.get_ref().as_table()?.get(key)).map(weight).sum()
    };
    let defaults = root.get("defaults").map_or(0, inherited);
    let pools = root.get("pools").and_then(|pools| pools.get_ref().as_table()).into_iter().flatten();
    let pools: HashMap<&str, usize> = pools.map(|(name, pool)| (name.get_ref().as_ref(), inherited(pool))).collect();
    let sum = Sum::new(INHERITED_VALUES);
    for host in root.get("hosts").and_then(|hosts| hosts.get_ref().as_array()).into_iter().flatten() {
        let of_pool = text_of(host, "pool").and_then(|pool| pools.get(*pool.get_ref()).copied()).unwrap_or(0);
        sum.add(defaults + of_pool)
            .map_err(|exceeded| vec![too_large(host, text, "with what this host inherits", exceeded)])?;
    }
    Ok(())
}

/// The hosts of one table. Those of a range are added to `values` before they are created.
fn of_entry<'i>(entry: &Value<'i>, text: &str, values: &Sum) -> Result<Vec<Value<'i>>, Vec<Diagnostic>> {
    let wrong =
        |span, message: &str, help: &str| vec![Diagnostic::unnumbered(Severity::Error, text, span, message, help)];
    let items = |value: &Spanned<&str>| {
        let help = "write it like \"w[01-40]\", \"192.0.2.[11-50]\" or \"192.0.2.11-192.0.2.50\"";
        expand(value.get_ref()).map_err(|why| wrong(value.span(), why, help))
    };
    let Some(name) = text_of(entry, "name") else { return Ok(vec![entry.clone()]) };
    let names = items(&name)?.unwrap_or_else(|| vec![(*name.get_ref()).to_owned()]);
    if names.len() > 1 {
        let added = values.add(weight(entry).saturating_mul(names.len()));
        added.map_err(|exceeded| vec![too_large(entry, text, "with this range", exceeded)])?;
    }
    let mut hosts = vec![entry.clone(); names.len()];
    for (key, value) in OF_EACH.into_iter().filter_map(|key| Some((key, text_of(entry, key)?))) {
        let values = match items(&value)? {
            Some(values) if values.len() == names.len() => values,
            // Hosts behind one gateway may differ by their login.
            None if names.len() == 1 || key == "ssh_address" => continue,
            other => {
                let has = other.map_or(1, |values| values.len());
                let message = format!("`name` has {} items, and `{key}` has {has}", names.len());
                return Err(wrong(value.span(), &message, "give both ranges the same length"));
            }
        };
        hosts.iter_mut().zip(values).for_each(|(host, own)| set(host, key, own, value.span()));
    }
    hosts.iter_mut().zip(names).for_each(|(host, own)| set(host, "name", own, name.span()));
    Ok(hosts)
}

/// Replaces the DNS names in `address` by their addresses. SSH keeps the name, which known_hosts probably has.
///
/// Returns the first name that this machine does not resolve, and the problems. That name and the later ones get
/// placeholders: a machine that only builds bundles needs no addresses, and would wait for each name.
pub(super) fn resolve_names(
    root: &mut DeTable<'_>,
    text: &str,
    outside: &dyn Outside,
) -> (Option<String>, Vec<Diagnostic>) {
    let pods = root.get("network").and_then(|network| network.get_ref().as_table()?.get("pods")?.get_ref().as_array());
    let is_v6 = pods.and_then(|all| all.first()?.get_ref().as_str()).is_some_and(|first| first.contains(':'));
    let (mut unresolved, mut found) = (None, Vec::new());
    let Some(DeValue::Array(hosts)) = root.get_mut("hosts").map(Spanned::get_mut) else { return (None, found) };
    for (number, host) in (1_u32..).zip(hosts.iter_mut()) {
        let Some(written) = text_of(host, "address").filter(|address| is_name(address.get_ref())) else { continue };
        let (span, name) = (written.span(), (*written.get_ref()).to_owned());
        let mut say = |severity, message: String, help: &str| {
            found.push(Diagnostic::unnumbered(severity, text, span.clone(), message, help));
        };
        let all = if unresolved.is_none() { outside.resolve(&name).unwrap_or_default() } else { Vec::new() };
        let all: BTreeSet<IpAddr> = all.into_iter().filter(|address| address.is_ipv6() == is_v6).collect();
        let family = if is_v6 { "IPv6" } else { "IPv4" };
        if all.len() > 1 {
            say(Severity::Error, format!("{} has several {family} addresses", shown(&name)), "write the address");
        } else if all.is_empty() && unresolved.is_none() {
            let message = format!("this machine finds no {family} address of {}", shown(&name));
            say(Severity::Warning, message, "only bundles can be built here; correct the name, or write the address");
            unresolved = Some(name.clone());
        }
        let address = all.first().copied().unwrap_or_else(|| placeholder(number, is_v6));
        set(host, "address", address.to_string(), span.clone());
        if host.get_ref().as_table().is_some_and(|table| !table.contains_key("ssh_address")) {
            set(host, "ssh_address", name, span);
        }
    }
    (unresolved, found)
}

/// A mistyped address, like `192.0.2.300`, is not a name.
fn is_name(text: &str) -> bool {
    is_dns_name(text) && text.rsplit('.').next().is_some_and(|last| last.starts_with(|c: char| c.is_ascii_lowercase()))
}

/// An address of the networks for benchmarks (RFC 2544, RFC 5180).
fn placeholder(number: u32, is_v6: bool) -> IpAddr {
    if is_v6 {
        Ipv6Addr::from_bits(0x2001_0002 << 96 | u128::from(number)).into()
    } else {
        Ipv4Addr::from_bits(Ipv4Addr::new(198, 18, 0, 0).to_bits().wrapping_add(number)).into()
    }
}

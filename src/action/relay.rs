//! Selects the source of each blob for each host. Pure.
//!
//! One copy of a blob at a time is on its way into the site, and one into each rack. The other hosts wait for it.

pub(crate) mod execute;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::core::Digest;

/// The least number of hosts for relays.
pub(crate) const FEWEST_HOSTS: usize = 3;
/// How many hosts of a rack serve a blob.
const SERVERS: usize = 8;
/// How many servers a host tries for one blob.
const TRIES: usize = 3;
/// A server is not used any more when it has failed for this many hosts in a row. One host may be at fault itself.
const WITNESSES: usize = 2;
/// A host gets all further blobs over SSH when this many of its transfers have failed in a row.
const FAILURES: usize = 6;

/// Where a blob comes from.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Source {
    /// The relay of this host.
    Host(String),
    /// The registry of the site at this index of its URLs.
    Registry(usize),
    /// The operator, over SSH.
    Operator,
}

/// A request of a host for a blob.
struct Want<'a> {
    host: &'a str,
    rack: &'a str,
    digest: &'a Digest,
    /// The number of registries that may have the blob.
    registries: usize,
    /// The sources that failed.
    tried: Vec<Source>,
}

#[derive(Default)]
struct Spread {
    /// The hosts that serve the blob, by rack.
    servers: BTreeMap<String, Vec<String>>,
    /// The host of each rack that gets the blob from outside of it now.
    coming: BTreeMap<String, String>,
}

#[derive(Default)]
struct Record {
    transfers: usize,
    /// The hosts for which the source has failed since its last success.
    failed_for: BTreeSet<String>,
}

/// Which hosts have which blobs, and which sources work.
#[derive(Default)]
struct Sources {
    blobs: HashMap<Digest, Spread>,
    records: HashMap<Source, Record>,
    failures: HashMap<String, usize>,
}

impl Sources {
    /// The source for the next attempt, which [`Self::end`] must follow. `None`: wait for the end of another attempt.
    fn begin(&mut self, want: &Want<'_>) -> Option<Source> {
        let source = self.select(want)?;
        self.records.entry(source.clone()).or_default().transfers += 1;
        Some(source)
    }

    fn select(&mut self, want: &Want<'_>) -> Option<Source> {
        let (spread, records) = (self.blobs.entry(want.digest.clone()).or_default(), &self.records);
        if want.tried.len() >= TRIES || self.failures.get(want.host).is_some_and(|n| *n >= FAILURES) {
            spread.coming.entry(want.rack.into()).or_insert_with(|| want.host.into());
            return Some(Source::Operator);
        }
        let best = |all: &mut dyn Iterator<Item = Source>| {
            let usable = all.filter(|source| !want.tried.contains(source) && works(records, source));
            usable.min_by_key(|source| records.get(source).map_or((0, 0), |r| (r.failed_for.len(), r.transfers)))
        };
        let near = best(&mut spread.servers.get(want.rack).into_iter().flatten().cloned().map(Source::Host));
        if near.is_some() || spread.coming.contains_key(want.rack) {
            return near;
        }
        let far = best(&mut (0..want.registries).map(Source::Registry))
            .or_else(|| best(&mut spread.servers.values().flatten().cloned().map(Source::Host)));
        let source = far.or(spread.coming.is_empty().then_some(Source::Operator))?;
        spread.coming.insert(want.rack.into(), want.host.into());
        Some(source)
    }

    /// Records the end of an attempt. `has_blob` is `None` when the host itself failed.
    fn end(&mut self, want: &Want<'_>, source: &Source, has_blob: Option<bool>) {
        let record = self.records.entry(source.clone()).or_default();
        record.transfers = record.transfers.saturating_sub(1);
        let failures = self.failures.entry(want.host.into()).or_default();
        match has_blob.filter(|_| *source != Source::Operator) {
            Some(true) => (record.failed_for, *failures) = Default::default(),
            Some(false) => {
                record.failed_for.insert(want.host.into());
                *failures += 1;
            }
            None => {}
        }
        let spread = self.blobs.entry(want.digest.clone()).or_default();
        spread.coming.retain(|_, host| host != want.host);
        if has_blob == Some(true) {
            let servers = spread.servers.entry(want.rack.into()).or_default();
            servers.retain(|host| works(&self.records, &Source::Host(host.clone())));
            if servers.len() < SERVERS {
                servers.push(want.host.into());
            }
        }
    }
}

fn works(records: &HashMap<Source, Record>, source: &Source) -> bool {
    records.get(source).is_none_or(|record| record.failed_for.len() < WITNESSES)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn want<'a>(host: &'a str, digest: &'a Digest) -> Want<'a> {
        Want { host, rack: &host[..1], digest, registries: 0, tried: Vec::new() }
    }

    fn host(name: &str) -> Option<Source> {
        Some(Source::Host(name.into()))
    }

    #[test]
    fn one_copy_enters_the_site_and_one_each_rack() {
        let (mut sources, blob) = (Sources::default(), Digest::of(b"blob"));
        assert_eq!(sources.begin(&want("a1", &blob)), Some(Source::Operator));
        assert_eq!((sources.begin(&want("a2", &blob)), sources.begin(&want("b1", &blob))), (None, None));
        sources.end(&want("a1", &blob), &Source::Operator, Some(true));
        assert_eq!((sources.begin(&want("b1", &blob)), sources.begin(&want("b2", &blob))), (host("a1"), None));
        assert_eq!(sources.begin(&want("a2", &blob)), host("a1"));
        sources.end(&want("b1", &blob), &Source::Host("a1".into()), Some(true));
        assert_eq!(sources.begin(&want("b2", &blob)), host("b1"));
    }

    #[test]
    fn next_host_gets_the_blob_when_the_first_one_fails() {
        let (mut sources, blob) = (Sources::default(), Digest::of(b"blob"));
        sources.begin(&want("a1", &blob));
        sources.end(&want("a1", &blob), &Source::Operator, None);
        assert_eq!(sources.begin(&want("b1", &blob)), Some(Source::Operator));
    }

    #[test]
    fn server_is_dropped_when_it_fails_for_two_hosts_but_not_for_one() {
        let (mut sources, blob, a1) = (Sources::default(), Digest::of(b"blob"), Source::Host("a1".into()));
        sources.end(&want("a1", &blob), &Source::Operator, Some(true));
        (0..5).for_each(|_| sources.end(&want("a2", &blob), &a1, Some(false)));
        assert_eq!(sources.begin(&want("a3", &blob)), host("a1"));
        sources.end(&want("a3", &blob), &a1, Some(false));
        assert_eq!(sources.begin(&want("a4", &blob)), Some(Source::Operator));
    }

    #[test]
    fn registry_comes_before_the_operator_and_after_the_rack() {
        let (mut sources, blob) = (Sources::default(), Digest::of(b"blob"));
        let of_site = |host, tried| Want { registries: 1, tried, ..want(host, &blob) };
        assert_eq!(sources.begin(&of_site("a1", vec![])), Some(Source::Registry(0)));
        sources.end(&of_site("a1", vec![]), &Source::Registry(0), Some(false));
        assert_eq!(sources.begin(&of_site("a1", vec![Source::Registry(0)])), Some(Source::Operator));
        sources.end(&of_site("a1", vec![]), &Source::Operator, Some(true));
        assert_eq!(sources.begin(&of_site("a2", vec![])), host("a1"));
    }
}

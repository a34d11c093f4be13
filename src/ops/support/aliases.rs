//! Replaces addresses and names, each always by the same alias. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::Range;

use aho_corasick::AhoCorasick;
use regex::Regex;

use crate::core::error::{Context as _, Error, Result};

/// Names that say nothing about a site, and domains of software that every cluster has.
const COMMON: [&str; 5] = ["root", "admin", "localhost", "kubernetes", "default"];
const PUBLIC: [&str; 13] = [
    "cluster.local",
    "k8s.io",
    "x-k8s.io",
    "kubernetes.io",
    "containerd.io",
    "etcd.io",
    "docker.io",
    "ghcr.io",
    "quay.io",
    "github.com",
    "golang.org",
    "uber.org",
    "debian.org",
];
/// A name that ends in one of these is replaced in any domain. Other ends are also those of files and of API groups.
const ENDS: [&str; 12] =
    ["com", "net", "org", "edu", "gov", "mil", "local", "internal", "intra", "corp", "lan", "example"];

const IPV4: &str = r"[0-9]{1,3}(?:\.[0-9]{1,3}){3}";
const COLONS: &str = r"(?i-u)[0-9a-f:]*::[0-9a-f:]*|(?:[0-9a-f]{1,4}:){5,}[0-9a-f]{1,4}";
const DOTTED: &str = r"(?i-u)(?:[a-z0-9._+-]+@)?(?:[a-z0-9-]+\.)+[a-z]{2,}";

/// The map from real addresses and names to their aliases.
#[derive(Default)]
pub struct Aliases {
    map: BTreeMap<String, String>,
    /// The number of aliases of each kind.
    counts: BTreeMap<String, usize>,
    names: BTreeSet<String>,
    /// The last two labels of the names of the site.
    domains: BTreeSet<String>,
}

impl Aliases {
    /// Continues a map that [`Self::to_json`] has written.
    ///
    /// Errors (`Invalid`): the text is not such a map.
    pub fn from_json(text: &[u8]) -> Result<Self> {
        let stored: Stored =
            serde_json::from_slice(text).map_err(|e| Error::invalid("it is not a map of aliases").source(e))?;
        Ok(Self { map: stored.aliases, counts: stored.counts, names: stored.names, domains: stored.domains })
    }

    #[must_use]
    pub fn to_json(&self) -> String {
        let Self { map, counts, names, domains } = self;
        format!("{:#}\n", serde_json::json!({ "aliases": map, "counts": counts, "names": names, "domains": domains }))
    }

    /// Adds a name that is replaced wherever it is a whole word. Its alias is `KIND-NUMBER`.
    pub fn add(&mut self, kind: &str, name: &str) {
        let name = name.trim().trim_start_matches("*.").trim_end_matches('.').to_ascii_lowercase();
        let is_of_site = !COMMON.contains(&name.as_str()) && !PUBLIC.contains(&domain(&name));
        if name.is_empty() || !is_of_site || name.parse::<IpAddr>().is_ok() {
            return;
        }
        if kind != "user" && name.contains('.') {
            self.domains.insert(domain(&name).into());
        }
        self.alias(kind, &name, |n| format!("{kind}-{n}"));
        self.names.insert(name);
    }

    /// Adds the host at the start of a URL without its scheme.
    pub(super) fn add_host_of(&mut self, rest: &str) {
        let authority = rest.split(['/', ' ', '"', '?']).next().and_then(|all| all.rsplit('@').next());
        let host = authority.and_then(|all| all.split(':').next()).filter(|host| !host.contains(['[', '{']));
        self.add("name", host.unwrap_or_default());
    }

    fn alias(&mut self, kind: &str, real: &str, new: impl FnOnce(usize) -> String) -> String {
        let count = self.counts.entry(kind.into()).or_default();
        let next = || {
            *count = count.saturating_add(1);
            new(*count)
        };
        self.map.entry(real.into()).or_insert_with(next).clone()
    }

    /// The search for all that is replaced. Names that are added later are not part of it.
    pub(super) fn finder(&self) -> Result<Finder> {
        let failed = || "failed to prepare the search for names".to_owned();
        let names = AhoCorasick::builder().ascii_case_insensitive(true).build(&self.names).context(failed)?;
        let rule = |text| Regex::new(text).context(failed);
        Ok(Finder { names, ipv4: rule(IPV4)?, colons: rule(COLONS)?, dotted: rule(DOTTED)? })
    }

    /// Returns the text with aliases. Each part is replaced once, so an alias that equals a real name is not replaced again.
    pub(super) fn replace(&mut self, finder: &Finder, text: &str) -> String {
        let mut found: Vec<(Range<usize>, String)> = Vec::new();
        for word in finder.ipv4.find_iter(text) {
            found.extend(self.ipv4(word.as_str()).map(|alias| (word.range(), alias)));
        }
        for word in finder.colons.find_iter(text) {
            found.extend(self.colons(text, word.range()));
        }
        for word in finder.dotted.find_iter(text) {
            found.extend(self.dotted(word.as_str()).map(|alias| (word.range(), alias)));
        }
        for name in finder.names.find_overlapping_iter(text).map(|name| name.range()) {
            if starts_word(text, name.start) && !text.as_bytes().get(name.end).is_some_and(u8::is_ascii_alphanumeric) {
                let alias = text.get(name.clone()).and_then(|real| self.map.get(&real.to_ascii_lowercase()));
                found.push((name, alias.map_or("name", String::as_str).into()));
            }
        }
        found.sort_by_key(|(range, _)| (range.start, std::cmp::Reverse(range.end)));
        let (mut out, mut at) = (String::with_capacity(text.len()), 0);
        for (range, alias) in found {
            if range.end > at {
                out += text.get(at..range.start).unwrap_or_default();
                out += &alias;
                at = range.end;
            }
        }
        out + text.get(at..).unwrap_or_default()
    }

    /// Hosts of one /24 stay in one, which is in the reserved network 240.0.0.0/4, and keep their last number.
    fn ipv4(&mut self, word: &str) -> Option<String> {
        let numbers: Vec<u8> = word.split('.').map(|number| number.parse().ok()).collect::<Option<_>>()?;
        let [a, b, c, d] = numbers[..] else { return None };
        let address = Ipv4Addr::new(a, b, c, d);
        if a == 0 || a == 255 || address.is_loopback() || address.is_multicast() {
            return None;
        }
        let new = |n: usize| format!("{}.{}.{}.0/24", 240 + (n >> 16), (n >> 8) & 255, n & 255);
        let network = self.alias("ipv4", &format!("{a}.{b}.{c}.0/24"), new);
        Some(format!("{}{d}", network.trim_end_matches("0/24")))
    }

    /// A hardware address or one of IPv6. The range may have a part of a word before it, and a port after it.
    fn colons(&mut self, text: &str, mut range: Range<usize>) -> Option<(Range<usize>, String)> {
        let mut word = text.get(range.clone())?;
        if !starts_word(text, range.start) || word.starts_with(':') && !word.starts_with("::") {
            word = word.split_once(':')?.1;
            range.start = range.end - word.len();
        }
        let real = word.to_ascii_lowercase();
        if word.len() == 17 && word.split(':').all(|byte| byte.len() == 2) {
            let new = |n: usize| format!("02:00:00:{:02x}:{:02x}:{:02x}", n >> 16, (n >> 8) & 255, n & 255);
            let is_common = ["00:00:00:00:00:00", "ff:ff:ff:ff:ff:ff"].contains(&real.as_str());
            return (!is_common).then(|| (range, self.alias("mac", &real, new)));
        }
        let parsed = |word: &str| Some((word.len(), word.parse::<Ipv6Addr>().ok()?));
        let (length, address) = parsed(word).or_else(|| parsed(word.rsplit_once(':')?.0))?;
        range.end = range.start + length;
        let is_code = text.as_bytes().get(range.end).is_some_and(u8::is_ascii_alphabetic);
        if is_code || address.segments()[0] == 0 || address.is_multicast() {
            return None;
        }
        // The second half may be a hardware address, so it is replaced too.
        let prefix = format!("{}/64", Ipv6Addr::from_bits(address.to_bits() >> 64 << 64));
        let network = self.alias("ipv6-network", &prefix, |n| format!("2001:db8:{:x}:{:x}::/64", n >> 16, n & 0xffff));
        let new = |n: usize| format!("{}{:x}:{:x}", network.trim_end_matches("/64"), n >> 16, n & 0xffff);
        Some((range, self.alias("ipv6", &address.to_string(), new)))
    }

    /// A name in a domain, or an address of mail.
    fn dotted(&mut self, word: &str) -> Option<String> {
        let real = word.to_ascii_lowercase();
        let host = real.rsplit('@').next()?;
        let has_end = ENDS.contains(&host.rsplit('.').next()?) && !PUBLIC.contains(&domain(host));
        // A domain may also be in the middle, as in the name of a file.
        let mut starts = host.match_indices('.').filter_map(|(at, _)| host.get(..at)).chain([host]);
        let is_of_site = has_end || starts.any(|start| self.domains.contains(domain(start)));
        is_of_site.then(|| self.alias("name", &real, |n| format!("name-{n}")))
    }
}

#[derive(serde::Deserialize)]
struct Stored {
    aliases: BTreeMap<String, String>,
    counts: BTreeMap<String, usize>,
    names: BTreeSet<String>,
    domains: BTreeSet<String>,
}

/// The patterns of [`Aliases::replace`].
pub(super) struct Finder {
    names: AhoCorasick,
    ipv4: Regex,
    colons: Regex,
    dotted: Regex,
}

/// The last two labels of a name.
fn domain(name: &str) -> &str {
    name.rmatch_indices('.').nth(1).and_then(|(at, _)| name.get(at + 1..)).unwrap_or(name)
}

/// Whether a word starts here, also after an escape like `%2F`, `\n` or `\u0009`.
fn starts_word(text: &str, at: usize) -> bool {
    match text.as_bytes().get(..at).unwrap_or_default() {
        [.., b'%', _, _] | [.., b'\\', _] | [.., b'\\', b'u', _, _, _, _] | [] => true,
        [.., last] => !last.is_ascii_alphanumeric(),
    }
}

//! Finds secrets in text: by their form, by the key or the name before them, and by their value once that is known. Pure.

use std::collections::BTreeSet;
use std::ops::Range;

use aho_corasick::AhoCorasick;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use regex::Regex;
use secrecy::zeroize::Zeroize as _;

use super::pairs::{Pair, Pairs};
use super::values::{is_path, value_of};
use crate::core::error::{Context as _, Result};
use crate::core::secret::REDACTED;

/// The end of a key whose value is a secret. The first alternative that matches is used, so a word comes before its start.
const KEY: &str = r"(?i-u)((api|access|private|secret|certificate|encryption|account|client|user|admin|master|signing|licen[cs]e)[_-]?key|[_-]?pass(word|wd|phrase)|([_-]|\b)pass|[_-]pwd|\b(?-i:[Pp]wd)|secret|token|credentials?|authorization|auth|cookie)([_-]?(data|base|value|string|[0-9]{1,2}))?";
/// In each of these, the first group is a secret.
const FORMS: [&str; 11] = [
    // Any scheme of a login in a header.
    r#"(?i-u:authorization)[\\"']*[:=][ \[\\"']*[A-Za-z0-9-]+ +([^\s"'\\]+)"#,
    // In the log of sudo, this is a directory.
    r#"(?-u:\b)PWD=([^\s/;"'][^\s;"']*)"#,
    // The addresses of Go's driver for MySQL, and the options of its clients and of curl.
    r#"[A-Za-z0-9_]:([^\s"']+)@(?:tcp|unix)[46]?\("#,
    r#"(?:mysql|mariadb)[^\n]*?[ "']-p([^\s"'\\]+)"#,
    r#"curl[^\n]*? (?:-u|--user)[ =\\"']*[^\s:]+:([^\s"'\\]+)"#,
    // A variable of a pod that Go prints without the names of its fields.
    r"\{[A-Z_][A-Z0-9_]* ([^\n{]+?) <?nil>?\}",
    r"(?i-u:bearer|basic) +([A-Za-z0-9+/=._~-]{8,})",
    r#"://([^\s/"']+)@"#,
    // A password with a slash, which a port does not have.
    r#"://[^\s/:"'\[]*:([0-9]*[^\s0-9/"'@][^\s"'@]*)@"#,
    // JSON web tokens, keys of age, tokens of some services, and hashes of passwords.
    r"(eyJ[A-Za-z0-9_-]{6,}\.[A-Za-z0-9_-]{6,}\.[A-Za-z0-9_-]*|(?:AGE-SECRET-KEY-1|AKIA|gh[pousr]_|glpat-|xox[abp]-|hvs\.)[A-Za-z0-9_-]{16,}|\$(?:1|2[aby]|5|6|y)\$[A-Za-z0-9$./=]{16,})",
    // The bootstrap token and the certificate key of kubeadm.
    r"(?-u)(\b[a-z0-9]{6}\.[a-z0-9]{16}\b|certificate key:\s+[0-9a-f]{64})",
];
const ENCODED: &str = "[A-Za-z0-9+/_-]{32,}={0,2}";
const PEM: &str = "-----(BEGIN|END) [A-Z0-9 ]{0,20}PRIVATE KEY( BLOCK)?-----";
/// The most bytes between the marks of a private key, with the prefixes of a log.
const PEM_BYTES: usize = 16 << 10;
/// The lengths of the values that are searched for. A shorter one would match ordinary words.
const LENGTHS: Range<usize> = 6..1024;
/// The most bytes of such values.
const ALL_VALUES: usize = 4 << 20;
const IN_URL: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// The rules, and the values that are known to be secret.
pub(super) struct Secrets {
    key: Regex,
    forms: Vec<Regex>,
    encoded: Regex,
    pem: Regex,
    pairs: Pairs,
    values: BTreeSet<String>,
    bytes: usize,
    /// Whether there were more values than are searched for.
    pub(super) is_full: bool,
}

impl Drop for Secrets {
    fn drop(&mut self) {
        std::mem::take(&mut self.values).into_iter().for_each(|mut value| value.zeroize());
    }
}

impl Secrets {
    pub(super) fn new() -> Result<Self> {
        let rule = |text: &str| Regex::new(text).context(|| "failed to prepare the search for secrets".into());
        let forms = FORMS.into_iter().map(rule).collect::<Result<_>>()?;
        let (key, encoded, pem) = (rule(KEY)?, rule(ENCODED)?, rule(PEM)?);
        Ok(Self { key, forms, encoded, pem, pairs: Pairs::new()?, values: BTreeSet::new(), bytes: 0, is_full: false })
    }

    /// Whether the value of a variable or flag of this name is a secret.
    pub(super) fn is_key(&self, name: &str) -> bool {
        self.key.find_iter(name).any(|key| key.end() == name.len())
    }

    /// The number of known values.
    pub(super) fn count(&self) -> usize {
        self.values.len()
    }

    /// Adds a value that is a secret.
    pub(super) fn add(&mut self, value: &str) {
        let value = value.trim();
        if !LENGTHS.contains(&value.len()) || value.contains(REDACTED) || self.values.contains(value) {
            return;
        }
        self.is_full |= self.bytes + value.len() > ALL_VALUES;
        if !self.is_full {
            self.bytes += value.len();
            self.values.insert(value.into());
        }
    }

    /// Adds a value that a rule has found, unless it is a word or a reference, as in "failed to get token: timeout".
    pub(super) fn add_likely(&mut self, value: &str) {
        let is_word = value.trim_end_matches([':', '.', ',']).chars().all(char::is_alphabetic) && value.len() < 16;
        if value.len() >= 8 && !is_word && !value.starts_with(['$', '<', '%', '{']) && !is_path(value) {
            self.add(value);
        }
    }

    /// Returns the secrets that the rules find in `text`, and adds their values.
    pub(super) fn learn(&mut self, text: &str) -> Vec<Range<usize>> {
        let mut found: Vec<Range<usize>> = Vec::new();
        for key in self.key.find_iter(text) {
            if found.last().is_none_or(|before| before.end <= key.start()) {
                found.extend(value_of(text, key.range()));
            }
        }
        found.extend(
            self.forms.iter().flat_map(|form| form.captures_iter(text)).filter_map(|all| Some(all.get(1)?.range())),
        );
        for value in found.iter().filter_map(|range| text.get(range.clone())) {
            self.add_likely(value);
            self.add_likely(value.split(['"', '\\', '&', ',', ';']).next().unwrap_or_default());
            let login = STANDARD.decode(value).ok().and_then(|bytes| String::from_utf8(bytes).ok());
            let pair = login.as_deref().unwrap_or(value).split_once(':').filter(|(user, _)| !user.contains([' ', '"']));
            pair.into_iter().for_each(|(_, password)| self.add_likely(password));
        }
        for Pair { name, value } in self.pairs.find(text) {
            // The value of another name may be an address or a namespace, which other items need.
            if self.key.is_match(name) {
                self.add_likely(text.get(value.clone()).unwrap_or_default().trim_matches(['"', '\\']));
            }
            found.push(value);
        }
        found.extend(self.encoded.find_iter(text).filter(|word| is_random(word.as_str())).map(|word| word.range()));
        found.extend(self.private_keys(text));
        found
    }

    /// Also the keys of which a cut has left only the start or the end.
    fn private_keys(&self, text: &str) -> Vec<Range<usize>> {
        let (mut all, mut marks) = (Vec::new(), self.pem.find_iter(text).peekable());
        while let Some(mark) = marks.next() {
            let is_end = |mark: &regex::Match<'_>| mark.as_str().starts_with("-----END");
            let (mut start, mut end) = (mark.start(), mark.end());
            match marks.next_if(|next| !is_end(&mark) && is_end(next) && next.start() - end <= PEM_BYTES) {
                Some(last) => end = last.end(),
                None if is_end(&mark) => start = start.saturating_sub(PEM_BYTES),
                None => end = text.len().min(end + PEM_BYTES),
            }
            let start = (0..=start).rfind(|at| text.is_char_boundary(*at)).unwrap_or(0);
            all.push(start..(end..text.len()).find(|at| text.is_char_boundary(*at)).unwrap_or(text.len()));
        }
        all
    }

    /// The search for the known values: as they are, in base64, in a URL, and in a string of JSON.
    pub(super) fn search(&self) -> Result<Search> {
        let forms = self.values.iter().flat_map(|value| {
            let quoted = serde_json::Value::from(value.as_str()).to_string();
            let quoted = quoted.get(1..quoted.len() - 1).unwrap_or(value).to_owned();
            [value.clone(), STANDARD_NO_PAD.encode(value), utf8_percent_encode(value, IN_URL).to_string(), quoted]
        });
        let forms: BTreeSet<String> = forms.collect();
        AhoCorasick::new(forms).map(Search).context(|| "failed to prepare the search for secrets".into())
    }
}

/// Finds known values.
pub(super) struct Search(AhoCorasick);

impl Search {
    /// Returns the text without the known values and the ranges of [`Secrets::learn`], and the number of places.
    pub(super) fn remove(&self, text: &str, mut found: Vec<Range<usize>>) -> (String, usize) {
        for known in self.0.find_overlapping_iter(text) {
            match found.last_mut().filter(|last| last.contains(&known.start())) {
                Some(last) => last.end = last.end.max(known.end()),
                None => found.push(known.range()),
            }
        }
        without(text, found)
    }
}

/// Returns the text without these ranges, which may overlap, and the number of places.
pub(super) fn without(text: &str, mut found: Vec<Range<usize>>) -> (String, usize) {
    found.sort_by_key(|range| range.start);
    let (mut out, mut at, mut places) = (String::with_capacity(text.len()), 0, 0);
    for range in found {
        if range.start > at || places == 0 {
            out += text.get(at..range.start).unwrap_or_default();
            out += REDACTED;
            places += 1;
        }
        at = at.max(range.end);
    }
    (out + text.get(at..).unwrap_or_default(), places)
}

/// Whether a word is base64. Names and paths have few capital letters, and digests have none.
fn is_random(word: &str) -> bool {
    let many = |is: fn(&u8) -> bool| word.bytes().filter(is).count() * 5 >= word.len();
    many(u8::is_ascii_uppercase) && many(u8::is_ascii_lowercase)
}

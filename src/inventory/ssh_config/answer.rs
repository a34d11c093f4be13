//! Looks up a name in a configuration. As in ssh, the first value of a setting is used.

use super::pattern::{in_list, matches, with_tokens};
use super::text::{Config, Item, Place};

/// The lookup of one name.
#[derive(Debug, Clone, Default)]
pub struct Query {
    /// The name as on the command line of ssh.
    pub name: String,
    /// The login name, if it is already decided.
    pub user: Option<String>,
    /// The local user, who runs ssh.
    pub local_user: String,
    /// Other settings that are already decided, as by an option of ssh. They are not looked up, and unsupported
    /// keywords for them do not matter.
    pub decided: Decided,
}

/// The settings of a connection that are decided outside of the configuration.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Decided {
    /// The address.
    pub address: bool,
    /// The port.
    pub port: bool,
    /// The private key.
    pub key: bool,
    /// The jump hosts.
    pub jumps: bool,
}

/// The settings of one name in the configuration.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct HostSettings {
    /// The address or name to connect to.
    pub host_name: Option<String>,
    /// The login name.
    pub user: Option<String>,
    /// The port.
    pub port: Option<u16>,
    /// Private keys as written, in the order of the configuration.
    pub identity_files: Vec<String>,
    /// Jump hosts as written, in the order of the connection. Empty for `ProxyJump none`.
    pub proxy_jump: Option<Vec<String>>,
    /// The command for the connection, as written.
    pub proxy_command: Option<String>,
    /// The user's certificates as written.
    pub certificate_files: Vec<String>,
    /// The user's files with host keys, as written.
    pub known_hosts_files: Option<Vec<String>>,
    /// The name of the host in those files.
    pub host_key_alias: Option<String>,
    /// Unsupported settings that the connection depends on, with the reason.
    pub unsupported: Vec<(Place, String)>,
    /// Other settings of the connection that have no effect on `provision`.
    pub without_effect: Vec<(Place, String)>,
}

/// Keywords for connections that have no effect on `provision`: in lower case, and as ssh_config(5) writes them.
const WITHOUT_EFFECT: [(&str, &str); 8] = [
    ("addressfamily", "AddressFamily"),
    ("bindaddress", "BindAddress"),
    ("bindinterface", "BindInterface"),
    ("canonicalizehostname", "CanonicalizeHostname"),
    ("globalknownhostsfile", "GlobalKnownHostsFile"),
    ("identityagent", "IdentityAgent"),
    ("knownhostscommand", "KnownHostsCommand"),
    ("pkcs11provider", "PKCS11Provider"),
];

/// Whether the lines of the current block apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Active<'c> {
    Yes,
    No,
    /// This depends on an unsupported criterion of `Match`.
    Unknown(&'c str),
}

/// Looks up a name in the configuration.
#[must_use]
pub fn find(config: &Config, query: &Query) -> HostSettings {
    let mut search = Search {
        query,
        found: HostSettings { user: query.user.clone(), ..HostSettings::default() },
        has_command: false,
        passes_descriptor: None,
    };
    search.items(&config.items, Active::Yes);
    if let (Some((place, true)), Some(_)) = (search.passes_descriptor, &search.found.proxy_command) {
        search.found.unsupported.push((place, "ProxyUseFdpass is not supported".into()));
    }
    search.found
}

struct Search<'q> {
    query: &'q Query,
    found: HostSettings,
    /// Whether a ProxyCommand applies, including `ProxyCommand none`.
    has_command: bool,
    /// The line and the value of ProxyUseFdpass.
    passes_descriptor: Option<(Place, bool)>,
}

impl Search<'_> {
    fn items<'c>(&mut self, items: &'c [Item], around: Active<'c>) {
        let mut active = around;
        for item in items {
            match item {
                Item::Host(patterns) => active = if self.is_host(patterns) { around } else { Active::No },
                Item::Match(_, words) => {
                    active = match (around, self.is_match(words)) {
                        (Active::No, _) | (_, Active::No) => Active::No,
                        (Active::Unknown(why), _) => Active::Unknown(why),
                        (Active::Yes, inner) => inner,
                    };
                }
                // A `Host` or `Match` block of an included file ends with that file.
                Item::Include(files) => files.iter().for_each(|file| self.items(file, active)),
                Item::Set { place, key, words, rest } => self.set(place, key, words, rest, active),
            }
        }
    }

    fn is_host(&self, patterns: &[String]) -> bool {
        let mut found = false;
        for pattern in patterns {
            match pattern.strip_prefix('!') {
                Some(not) if matches(not, &self.query.name) => return false,
                Some(_) => {}
                None => found |= matches(pattern, &self.query.name),
            }
        }
        found
    }

    fn is_match<'c>(&self, words: &'c [String]) -> Active<'c> {
        let mut words = words.iter();
        let mut unknown = None;
        while let Some(word) = words.next() {
            let (negated, criterion) = word.strip_prefix('!').map_or((false, word.as_str()), |rest| (true, rest));
            let (criterion, inline) =
                criterion.split_once('=').map_or((criterion, None), |(key, value)| (key, Some(value)));
            let lower = criterion.to_ascii_lowercase();
            let mut value = || inline.map(str::to_owned).or_else(|| words.next().cloned()).unwrap_or_default();
            let holds = match lower.as_str() {
                "all" => true,
                "host" => in_list(&value().to_lowercase(), &self.host_name().to_lowercase()),
                "originalhost" => in_list(&value().to_lowercase(), &self.query.name.to_lowercase()),
                "user" => in_list(&value(), self.found.user.as_deref().unwrap_or(&self.query.local_user)),
                "localuser" => in_list(&value(), &self.query.local_user),
                // Host names are not canonicalized here, and by default ssh does not do so either.
                "canonical" => false,
                "final" => {
                    unknown = Some(criterion);
                    continue;
                }
                _ => {
                    let _ = value();
                    unknown = Some(criterion);
                    continue;
                }
            };
            if holds == negated {
                return Active::No;
            }
        }
        unknown.map_or(Active::Yes, Active::Unknown)
    }

    fn host_name(&self) -> String {
        self.found.host_name.clone().unwrap_or_else(|| self.query.name.clone())
    }

    /// Whether a line with this keyword can still decide something.
    fn is_open(&self, key: &str) -> bool {
        let decided = self.query.decided;
        match key {
            "hostname" => !decided.address && self.found.host_name.is_none(),
            "user" => self.found.user.is_none(),
            "port" => !decided.port && self.found.port.is_none(),
            "identityfile" => !decided.key,
            "proxyjump" | "proxycommand" if decided.jumps => false,
            "proxyjump" => !self.has_command && self.found.proxy_jump.is_none(),
            // A later ProxyCommand applies in spite of `ProxyJump none`, as `ssh -G` shows.
            "proxycommand" => !self.has_command && self.found.proxy_jump.as_ref().is_none_or(Vec::is_empty),
            "proxyusefdpass" => !decided.jumps && self.passes_descriptor.is_none(),
            "certificatefile" => true,
            "hostkeyalias" => self.found.host_key_alias.is_none(),
            "userknownhostsfile" => self.found.known_hosts_files.is_none(),
            _ => WITHOUT_EFFECT.iter().any(|(known, _)| *known == key),
        }
    }

    fn set(&mut self, place: &Place, key: &str, words: &[String], rest: &str, active: Active<'_>) {
        match active {
            Active::No => return,
            _ if !self.is_open(key) => return,
            Active::Unknown(criterion) => {
                let why = format!("`Match {criterion}` is not supported, and {key} below it depends on it");
                self.found.unsupported.push((place.clone(), why));
                return;
            }
            Active::Yes => {}
        }
        let first = words.first().cloned().unwrap_or_default();
        match key {
            "hostname" => self.found.host_name = Some(expanded(&first, &self.query.name)),
            "user" => self.found.user = Some(first),
            "port" => match first.parse::<u16>() {
                Ok(port) if port != 0 => self.found.port = Some(port),
                _ => self.found.unsupported.push((place.clone(), "the port is not a number from 1 to 65535".into())),
            },
            "identityfile" if first.eq_ignore_ascii_case("none") => {}
            "identityfile" if self.found.identity_files.contains(&first) => {}
            "identityfile" => self.found.identity_files.push(first),
            "certificatefile" if self.found.certificate_files.contains(&first) => {}
            "certificatefile" => self.found.certificate_files.push(first),
            "hostkeyalias" => self.found.host_key_alias = Some(first),
            "userknownhostsfile" => {
                self.found.known_hosts_files = Some(words.iter().filter(|word| *word != "none").cloned().collect());
            }
            "proxyusefdpass" => {
                self.passes_descriptor = Some((place.clone(), matches!(first.to_lowercase().as_str(), "yes" | "true")));
            }
            "proxyjump" => {
                let list = rest.split('#').next().unwrap_or_default().trim();
                let none = list.eq_ignore_ascii_case("none");
                let hops = list.split(',').map(|hop| hop.trim().to_owned());
                self.found.proxy_jump = Some(if none { Vec::new() } else { hops.collect() });
            }
            "proxycommand" => {
                self.has_command = true;
                self.found.proxy_command = (!first.eq_ignore_ascii_case("none")).then(|| rest.to_owned());
                if with_tokens(rest, |token| "hknpr".contains(token).then(String::new)).is_none() {
                    let why = "ProxyCommand has another token than %h, %k, %n, %p, %r and %%";
                    self.found.unsupported.push((place.clone(), why.into()));
                }
            }
            _ => {
                let named = WITHOUT_EFFECT.iter().find(|(known, _)| *known == key).map_or(key, |(_, named)| named);
                let off = first.eq_ignore_ascii_case("none") || first.eq_ignore_ascii_case("no");
                if !off && !self.found.without_effect.iter().any(|(_, other)| other == named) {
                    self.found.without_effect.push((place.clone(), named.to_owned()));
                }
            }
        }
    }
}

/// Replaces `%h` with the name and `%%` with a percent sign.
fn expanded(text: &str, name: &str) -> String {
    text.split("%%").map(|part| part.replace("%h", name)).collect::<Vec<_>>().join("%")
}

#[cfg(test)]
mod tests {
    use super::super::text::parse;
    use super::*;

    fn found(text: &str, name: &str) -> HostSettings {
        let query = Query { name: name.into(), local_user: "me".into(), ..Query::default() };
        find(&parse("config", text, &|_| Vec::new()), &query)
    }

    #[test]
    fn unsupported_ssh_option_is_reported_only_when_it_affects_the_host() {
        let text = "Host a\n ProxyJump b\nHost b\n ProxyCommand nc %h %x\nHost c\n ProxyCommand none\n\
                    Match originalhost d exec \"true\"\n ForwardAgent yes\nMatch exec x\n User u\n";
        assert_eq!(found(text, "a").proxy_jump, Some(vec!["b".to_owned()]));
        let said = |name: &str| -> Vec<String> {
            found(text, name).unsupported.iter().map(|(place, why)| format!("{place}: {why}")).collect()
        };
        let exec = "config:10: `Match exec` is not supported, and user below it depends on it";
        assert_eq!(said("b"), ["config:4: ProxyCommand has another token than %h, %k, %n, %p, %r and %%", exec]);
        assert_eq!(said("c"), [exec]);
        assert_eq!(found("User u\nMatch exec x\nUser v\n", "a").unsupported, []);
        assert_eq!(found("BindAddress x\nIdentityAgent none\n", "a").without_effect.len(), 1);
    }

    #[test]
    fn percent_h_in_hostname_expands_to_the_host_name() {
        assert_eq!(found("HostName %h.example%%\n", "w1").host_name.as_deref(), Some("w1.example%"));
        assert_eq!(found("Host w*\n HostName %h.example\nHost *\n HostName x\n", "a").host_name.as_deref(), Some("x"));
    }

    #[test]
    fn incomplete_ssh_config_does_not_panic_the_parser() {
        for text in
            ["Host", "Match", "Match host", "HostName", "Port", "ProxyJump", "=", "\"", "Include", "Host !", "%\\"]
        {
            let _ = found(text, "w1");
        }
    }
}

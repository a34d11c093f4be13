//! Renders the embedded templates of `templates/` to files for nodes. Every value is escaped for the type of its file,
//! unless a filter escapes it in another way, so no template can omit the escape.

use std::sync::LazyLock;

use serde_json::Value;
use tera::{Context, EscapeFn, Kwargs, State, Tera};

use crate::core::error::{Context as _, Error, Result};
use crate::core::escape;

/// The type of a file, which decides how values without a filter are escaped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// YAML: a scalar, quoted if necessary.
    Yaml,
    /// TOML: a quoted string or key.
    Toml,
    /// systemd unit: a word of a command line.
    Unit,
    /// haproxy's configuration: a word.
    Haproxy,
    /// A file without an escape syntax. Only plain words are accepted.
    Words,
    /// A file without an escape syntax. A value may be the rest of a line.
    Lines,
}

const KINDS: [Kind; 6] = [Kind::Yaml, Kind::Toml, Kind::Unit, Kind::Haproxy, Kind::Words, Kind::Lines];

macro_rules! template {
    ($name:literal, $kind:ident) => {
        ($name, Kind::$kind, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/templates/", $name, ".tera")))
    };
}

const TEMPLATES: &[(&str, Kind, &str)] = &[
    template!("containerd-v2.toml", Toml),
    template!("containerd-v3.toml", Toml),
    template!("hosts.toml", Toml),
    template!("containerd.service", Unit),
    template!("kubelet.service", Unit),
    template!("00-provision.conf", Unit),
    template!("10-kubeadm.conf", Unit),
    template!("20-provision.conf", Unit),
    template!("haproxy.cfg", Haproxy),
    template!("haproxy.yaml", Yaml),
    template!("keepalived.conf", Words),
    template!("keepalived.yaml", Yaml),
    template!("kube-vip.yaml", Yaml),
    template!("pod-routes.service", Unit),
    template!("provision-registry.service", Unit),
    template!("provision-etcd.service", Unit),
    template!("provision-etcd-snapshot.service", Unit),
    template!("provision-etcd-snapshot.timer", Unit),
    template!("provision-node-metrics.service", Unit),
    template!("provision-node-metrics.timer", Unit),
    template!("provision-firewall.service", Unit),
    template!("provision-renew-certificates.service", Unit),
    template!("provision-renew-certificates.timer", Unit),
    template!("firewall.nft", Lines),
    template!("sysctl.conf", Lines),
    template!("modules.conf", Words),
];

impl Kind {
    fn escape(self) -> EscapeFn {
        match self {
            Self::Yaml => |text, out| out.write_all(escape::yaml_scalar(text).as_bytes()),
            Self::Toml => |text, out| out.write_all(escape::toml_string(text).as_bytes()),
            Self::Unit => |text, out| out.write_all(escape::unit_word(text).as_bytes()),
            Self::Haproxy => |text, out| out.write_all(escape::haproxy_word(text).as_bytes()),
            // `check` refuses values that would need an escape.
            Self::Words | Self::Lines => |text, out| out.write_all(text.as_bytes()),
        }
    }

    /// Refuses values that the file cannot hold.
    fn check(self, value: &Value) -> Result<()> {
        match value {
            Value::String(text) if text.contains('\0') => Err(Error::invalid(format!(
                "\"{}\" contains a NUL character, which the file cannot contain",
                escape::comment(text)
            ))),
            Value::String(text) => match self {
                Self::Words => escape::plain_word(text).map(drop),
                Self::Lines => escape::plain_line(text).map(drop),
                Self::Yaml | Self::Toml | Self::Unit | Self::Haproxy => Ok(()),
            },
            Value::Array(items) => items.iter().try_for_each(|item| self.check(item)),
            Value::Object(map) => map.values().try_for_each(|value| self.check(value)),
            Value::Null | Value::Bool(_) | Value::Number(_) => Ok(()),
        }
    }

    // This cannot fail for a user: the templates are constants, and a test renders each of them.
    fn templates(self) -> Result<Tera, tera::Error> {
        let mut tera = Tera::default();
        // Every name ends with the empty suffix, so all templates are escaped.
        tera.autoescape_on([""]);
        tera.set_escape_fn(self.escape());
        let filters: [(&str, Escape); 5] = [
            ("quoted", |text| Ok(escape::yaml_quoted(text))),
            ("comment", |text| Ok(escape::comment(text))),
            ("shell", |text| Ok(escape::unit_shell_word(text))),
            ("setting", escape::unit_setting),
            ("word", |text| escape::plain_word(text).map(str::to_owned)),
        ];
        for (name, filter) in filters {
            // Tera does not escape a safe string again.
            tera.register_filter(name, move |value: tera::Value, _: Kwargs, _: &State| {
                let escaped = filter(&value.to_string()).map_err(tera::Error::message)?;
                tera::TeraResult::Ok(tera::Value::safe_string(&escaped))
            });
        }
        let own = TEMPLATES.iter().filter(|(_, kind, _)| *kind == self);
        tera.add_raw_templates(own.map(|(name, _, text)| (*name, *text)))?;
        Ok(tera)
    }
}

type Escape = fn(&str) -> Result<String>;

static TERA: LazyLock<Result<Vec<(Kind, Tera)>, tera::Error>> =
    LazyLock::new(|| KINDS.into_iter().map(|kind| Ok((kind, kind.templates()?))).collect());

/// The text of the template `name` with `values`, which must be an object.
///
/// # Errors
/// A value cannot be represented in a file of this type.
pub(in crate::cluster::state) fn render(name: &str, values: Value) -> Result<String> {
    let all = TERA.as_ref().map_err(|e| Error::failed(format!("failed to read the templates: {e}")))?;
    let kind = TEMPLATES.iter().find(|(n, _, _)| *n == name).map(|(_, kind, _)| *kind);
    let (kind, tera) = all
        .iter()
        .find(|(k, _)| Some(*k) == kind)
        .ok_or_else(|| Error::failed(format!("failed to render {name}: there is no such template")))?;
    let failed = || format!("failed to render {name}");
    kind.check(&values).context(failed)?;
    let context = Context::from_serialize(&values).context(failed)?;
    tera.render(name, &context).context(failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A value that the template puts in quotes would be quoted twice, and the filter `safe` would disable the escape.
    #[test]
    fn every_template_escapes_its_values() {
        for (name, kind, text) in TEMPLATES {
            assert!(!text.contains("safe"), "{name}");
            for line in text.lines() {
                for (at, _) in line.match_indices("{{") {
                    let before = &line[..at];
                    let value = &line[at..at + line[at..].find("}}").unwrap_or_default()];
                    let quoted = before.matches('"').count() % 2 == 1 || before.matches('\'').count() % 2 == 1;
                    // The port of keepalived is a number.
                    let filtered = value.contains("| shell") || value == "{{ port ";
                    assert!(!quoted || filtered, "{name}: {line}");
                    let commented = before.trim_start().starts_with('#');
                    assert!(!commented || value.contains("| comment"), "{name}: {line}");
                    assert!(!value.contains("| quoted") || *kind == Kind::Yaml, "{name}: {line}");
                }
            }
        }
    }

    #[test]
    fn value_that_would_break_the_file_format_is_refused() {
        let sysctl =
            |value: &str| render("sysctl.conf", serde_json::json!({ "settings": [{ "key": "a.b", "value": value }] }));
        assert_eq!(sysctl("1024 65535").unwrap_or_default(), "# Written by provision\na.b = 1024 65535\n");
        assert!(sysctl("1\nkernel.core_pattern = |/bin/sh").is_err());
        assert!(render("modules.conf", serde_json::json!({ "modules": ["a b"] })).is_err());
        assert!(render("haproxy.cfg", serde_json::json!({ "bind": "\0", "backends": [] })).is_err());
        assert!(render("no-such-template", serde_json::json!({})).is_err());
    }
}

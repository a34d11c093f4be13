//! Refuses secrets in an inventory, because inventories are committed, copied and printed.

use serde_json::Value;

use crate::inventory::file::redact::{is_secret_key, shown, userinfo};
use crate::inventory::file::tree::{Finding, Path, each};

pub(super) fn check(json: &Value, found: &mut Vec<Finding>) {
    each(json, &mut |path, value| {
        let Some((key, above)) = path.split_last() else { return true };
        // Users choose the keys of labels, and labels are public anyway.
        if above.last().is_some_and(|p| p == "labels") {
            return false;
        }
        let holds_secret = is_secret_key(key) && !names_a_secret(above, key) || is_registry_login(above, key);
        if holds_secret && (value.is_string() || value.is_number()) {
            found.push(secret(path.clone()));
            return false;
        }
        match value {
            Value::String(text) if text.contains("PRIVATE KEY-----") => found.push(secret(path.clone())),
            Value::String(text) if !userinfo(text).is_empty() => {
                let mut finding = secret(path.clone());
                finding.message = "the URL contains a password, and an inventory must not contain one".into();
                found.push(finding);
            }
            _ => {}
        }
        true
    });
}

/// Whether the value is only a name: charts expect the names of Secret objects under keys like `existingSecret`, and
/// two arguments of etcd name a type of tokens and a cluster.
fn names_a_secret(path: &[String], key: &str) -> bool {
    let values = match path {
        [first, _, third, ..] if first == "charts" => third == "values",
        [first, _, _, fourth, ..] if first == "platform" => ["values", "part_values"].contains(&fourth.as_str()),
        _ => false,
    };
    let etcd = matches!(path, [first, second] if first == "etcd" && second == "extra_args");
    (values && key.to_ascii_lowercase().ends_with("secret"))
        || (etcd && matches!(key, "auth-token" | "initial-cluster-token"))
}

/// Whether the value is the login to a registry in containerd's settings: in base64, under `auth`.
fn is_registry_login(path: &[String], key: &str) -> bool {
    key == "auth" && matches!(path, [first, second, ..] if first == "runtime" && second == "containerd_config")
}

/// The finding for a secret at `path`.
pub(crate) fn secret(path: Path) -> Finding {
    let key = path.last().map(|k| shown(k)).unwrap_or_default();
    let values = path.first().is_some_and(|p| p == "charts" || p == "platform");
    let mut finding = Finding::error(
        path,
        format!("`{key}` looks like a secret, and an inventory must not contain one"),
        if values {
            "put it into a file of its own that is kept out of git, and name that in `values_files`"
        } else {
            "name an environment variable or a file that contains it (`password_env`, `password_file`, `sudo = { \
         method = \"env\", env = \"NAME\" }`), and change the secret if this file was ever shared"
        },
    );
    finding.secret = true;
    finding.on_key = true;
    finding
}

#[cfg(test)]
mod tests {
    use super::userinfo;
    use crate::inventory::{parse, render};

    #[test]
    fn password_with_special_characters_in_a_url_is_detected() {
        for (text, held) in [
            ("https://me:hunter2@mirror.example/a", Some("me:hunter2")),
            ("a = \"https://me:hun/ter2@mirror.example\" # b@c", Some("me:hun/ter2")),
            ("https://me:/hun?t#er2@mirror.example/a", Some("me:/hun?t#er2")),
            ("https://me:it's@mirror.example", Some("me:it's")),
            ("https://me:x/://y:z@mirror.example", Some("me:x/://y:z")),
            ("https://mirror.example:5000/a@b", None),
            ("https://[fd00::1]:5000/a@b", None),
            ("https://[fd00::1]/a@b", None),
            ("https://mirror.example/a:b@c", None),
            ("curl https://$host:$port/ | mail me@mirror.example", None),
        ] {
            let found: Vec<&str> = userinfo(text).into_iter().filter_map(|range| text.get(range)).collect();
            assert_eq!(found, held.into_iter().collect::<Vec<&str>>(), "{text}");
        }
    }

    #[test]
    fn url_password_with_a_slash_is_not_printed_in_the_diagnostic() {
        let text = "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[endpoint]\nmode = \"first-node\"\n[sources]\n\
                    runc = \"https://me:hun/ter2@mirror.example\"\n[[hosts]]\nname = \"a\"\naddress = \"192.0.2.1\"\nrole = \"both\"\n";
        let found = parse(text).err().unwrap_or_default();
        let shown = render("x.toml", text, &found);
        assert!(shown.contains("the URL contains a password") && !shown.contains("ter2"), "{shown}");
    }

    #[test]
    fn registry_login_in_containerd_settings_is_refused_and_not_printed() {
        let text = "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[endpoint]\nmode = \"first-node\"\n\
                    [runtime.containerd_config.plugins.cri.registry.configs.r.auth]\nauth = \"bWU6aHVudGVyMg==\"\n\
                    [[hosts]]\nname = \"a\"\naddress = \"192.0.2.1\"\nrole = \"both\"\n";
        let shown = render("x.toml", text, &parse(text).err().unwrap_or_default());
        assert!(shown.contains("`auth` looks like a secret") && !shown.contains("bWU6"), "{shown}");
    }

    #[test]
    fn etcd_arguments_with_token_in_their_name_are_not_secrets() {
        let text = "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[endpoint]\nmode = \"first-node\"\n[etcd.extra_args]\n\
                    auth-token = \"simple\"\ninitial-cluster-token = \"t\"\n[[hosts]]\nname = \"a\"\naddress = \"192.0.2.1\"\nrole = \"both\"\n";
        assert_eq!(parse(text).err(), None);
        let other = text.replace("auth-token", "discovery-password");
        assert!(parse(&other).is_err());
    }
}

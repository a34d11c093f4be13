//! Unified diffs of files, with secrets masked. Pure.

use similar::TextDiff;

/// A unified diff with three lines of context, from the content on the host (`None`: no such file) to the new content.
/// Values that look like secrets are masked.
#[must_use]
pub fn file_diff(path: &str, old: Option<&str>, new: &str) -> String {
    let (old, from) = old.map_or((String::new(), "/dev/null"), |o| (mask(o), path));
    let new = mask(new);
    TextDiff::from_lines(old.as_str(), new.as_str()).unified_diff().context_radius(3).header(from, path).to_string()
}

/// A unified diff without context of two texts that are already masked.
pub(super) fn plain_diff(old: &str, new: &str) -> String {
    TextDiff::from_lines(old, new).unified_diff().context_radius(0).to_string()
}

/// Masks the value of each key that names a secret: the rest of its line, or a complete multi-line string of TOML.
/// The key may also be the `name` on the line before a `value`, as in the arguments of kubeadm's configuration.
#[must_use]
pub fn mask(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    // The quotes that end the current multi-line string.
    let mut open: Option<&str> = None;
    let mut follows_secret_name = false;
    for line in text.split_inclusive('\n') {
        if let Some(quotes) = open {
            open = open.filter(|_| !line.contains(quotes));
            continue;
        }
        let body = line.trim_end_matches('\n');
        let as_pair = body.find(':').filter(|at| follows_secret_name && body[..*at].trim_start() == "value");
        let name = body.trim_start_matches([' ', '-']).strip_prefix("name:");
        follows_secret_name = name.is_some_and(|name| names_secret(&name.to_ascii_lowercase()));
        if let Some(at) = as_pair.filter(|at| may_be_secret(&body[at + 1..])).or_else(|| secret_at(body)) {
            open = ["\"\"\"", "'''"].into_iter().find(|quotes| body[at..].matches(*quotes).count() == 1);
            out.push_str(&body[..=at]);
            out.push_str(" (masked)");
            if line.ends_with('\n') {
                out.push('\n');
            }
        } else {
            out.push_str(line);
        }
    }
    out
}

/// The position of the separator after the first key that names a secret. In TOML, other separators may come before it:
/// those of a registry's port or of an inline table.
fn secret_at(line: &str) -> Option<usize> {
    let mut from = 0;
    line.match_indices([':', '=']).map(|(at, _)| at).find(|at| {
        let key = line[from..*at].to_ascii_lowercase();
        from = at + 1;
        names_secret(&key) && may_be_secret(&line[from..])
    })
}

/// A path or a boolean is not a secret, as in `token-auth-file=/etc/x` or `serviceAccountToken: true`.
fn may_be_secret(value: &str) -> bool {
    let value = value.trim().trim_matches(['"', '\'']);
    !value.is_empty() && !value.starts_with('/') && value != "true" && value != "false"
}

fn names_secret(key: &str) -> bool {
    // `auth` in containerd's configuration is a login in base64. `client-cert-auth` and `authorization-mode` are not
    // secrets.
    let last = key.trim_matches(|c: char| !c.is_ascii_alphanumeric()).rsplit(['.', ' ', '"', '\'']).next();
    last == Some("auth")
        || ["password", "passwd", "token", "secret", "certificatekey", "private-key", "client-key-data", "auth_pass"]
            .iter()
            .any(|word| key.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_in_diff_are_masked_and_paths_are_shown() {
        let text = "token: abcdef.0123456789abcdef\ntlsPrivateKeyFile: /etc/k.key\npassword = \"hunter2\"\nplain: 1\n";
        let masked = mask(text);
        assert!(!masked.contains("hunter2") && !masked.contains("0123456789abcdef"));
        assert!(masked.contains("plain: 1") && masked.contains("/etc/k.key"));
    }

    #[test]
    fn registry_credentials_in_containerd_settings_are_masked() {
        let table = "[plugins.cri.registry.configs.\"r:5000\".auth]\n  username = \"u\"\n  SECRET\n  after = 1\n";
        for secret in [
            "password = \"hunter2\"",
            "auth = \"hunter2\"",
            "identitytoken = \"hunter2\"",
            "auth = { username = \"u\", password = \"hunter2\" }",
            "configs.\"r:5000\".auth.password = 'hunter2'",
            "configs = { \"r:5000\" = { auth = { auth = \"hunter2\" } } }",
            "password = '''{\n\"private_key\": \"hunter2\"\n}'''",
        ] {
            let masked = mask(&table.replace("SECRET", secret));
            assert!(!masked.contains("hunter2") && masked.ends_with("(masked)\n  after = 1\n"), "{masked}");
            assert!(masked.contains("username = \"u\"\n"), "{masked}");
        }
        let plain = "--client-cert-auth=true --authorization-mode=Node,RBAC\n";
        assert_eq!(mask(plain), plain);
    }

    #[test]
    fn diff_of_new_file_shows_all_lines_as_added() {
        assert_eq!(file_diff("/a", None, "x\n"), "--- /dev/null\n+++ /a\n@@ -0,0 +1 @@\n+x\n");
    }
}

//! The commented inventory that `provision init` writes.

/// A sample inventory that validates; the same as `inventories/sample.toml`.
pub const SAMPLE: &str = include_str!("../../../inventories/sample.toml");

/// The value of `pools` in the production profile, which is only an example.
pub const EXAMPLE_POOLS: &str = r#"["192.0.2.64/27"]"#;

/// What the production profile needs of a site, and no command can check before the hosts are reached.
pub const PRODUCTION_NOTES: [&str; 2] = [
    "for the 200Gi of Prometheus, each of three workers needs 286 GiB free in /var/lib/longhorn; for smaller disks, \
     lower `storage` of `monitoring` in [platform]",
    "a backup of etcd contains no volumes; to back them up, add `backup` to [platform]",
];

/// What the storage of the platform needs.
const FOR_STORAGE: &str = r#"
# Volumes have a copy on each of three workers. For that of Prometheus, each needs 286 GiB free in /var/lib/longhorn.
[[hosts]]
name = "worker-3"
address = "192.0.2.23"
role = "worker"
pool = "general"

# Longhorn needs open-iscsi on the workers. If they lack it, remove the `#` of these lines and name the site's mirror of
# their distribution. With dnf, the type is "rpm" and the package is iscsi-initiator-utils.
# [[packages.repository]]
# name = "debian"
# type = "deb"
# url = "https://mirror.example.internal/debian"
# suite = "bookworm"
# components = ["main"]
# keyring = "/usr/share/keyrings/debian-archive-keyring.gpg"
# names = ["open-iscsi"]
"#;

/// The sample with the platform of a production cluster: the lines of its `[platform]` without the `#`, up to the first
/// one that is a sentence.
#[must_use]
pub fn production_sample() -> String {
    let mut inside = false;
    let mut all = String::new();
    for line in SAMPLE.lines() {
        let setting = line.strip_prefix("# ").filter(|text| text.contains(" = "));
        inside = line == "# [platform]" || (inside && setting.is_some());
        all += if inside { line.trim_start_matches("# ") } else { line };
        all.push('\n');
    }
    all + FOR_STORAGE
}

/// The table `[platform]` of [`production_sample`].
#[must_use]
pub fn production_platform() -> String {
    let sample = production_sample();
    let table = sample
        .lines()
        .skip_while(|line| *line != "[platform]")
        .take_while(|line| !line.is_empty() && !line.starts_with('#'));
    table.map(|line| format!("{line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn production_sample_installs_a_platform() {
        let inv = crate::inventory::parse(&production_sample()).unwrap_or_else(|d| panic!("{d:?}")).inventory;
        let releases: Vec<&str> = inv.charts.iter().map(|chart| chart.name.as_str()).collect();
        let wanted = ["cilium", "cert-manager", "longhorn", "metallb", "metallb-objects", "traefik", "metrics-server"];
        assert_eq!(releases[..wanted.len()], wanted);
        assert!(crate::inventory::parse(SAMPLE).is_ok_and(|loaded| loaded.inventory.charts.is_empty()));
    }
}

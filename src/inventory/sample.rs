//! The commented inventory that `provision init` writes.

/// A sample inventory that validates; the same as `inventories/sample.toml`.
pub const SAMPLE: &str = include_str!("../../inventories/sample.toml");

const THIRD_WORKER: &str = "\n# Volumes have a copy on each of three workers. `provision preflight` names the packages that they need.\n\
    [[hosts]]\nname = \"worker-3\"\naddress = \"192.0.2.23\"\nrole = \"worker\"\npool = \"general\"\n";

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
    all + THIRD_WORKER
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

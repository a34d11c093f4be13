//! The release binaries of conda-forge as a source of Kubernetes.

use std::path::PathBuf;

use super::part::run_local;
use super::process::run;
use crate::bundle::cache_dir;
use crate::core::Sink;
use crate::core::error::{Error, Kind, Result};
use crate::core::version::{KubeVersion, OLDEST_MINOR};

const SCRIPT: &str = include_str!("conda.sh");
/// The last minor version for etcd 3.5, which the script installs, and for containerd 1.7, to which it can fall back.
const NEWEST_MINOR: u32 = 35;

/// The directory with the binaries, in a subdirectory for each version.
pub(super) fn dir() -> PathBuf {
    cache_dir().join("lab/conda-forge")
}

/// The versions that conda-forge has.
///
/// Errors: micromamba is not installed, or the channel does not answer.
pub(super) async fn offered() -> Result<Vec<KubeVersion>> {
    let search = ["micromamba", "search", "--json", "--override-channels", "-c", "conda-forge", "kubernetes-server"];
    let text = run(&search, "", "list the versions of Kubernetes in conda-forge").await?;
    let found: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
    let packages = found.pointer("/result/pkgs").and_then(|p| p.as_array()).into_iter().flatten();
    Ok(packages.filter_map(|package| package["version"].as_str()?.parse().ok()).collect())
}

/// The version that a lab starts with: the newest one, or with `also` the one from which that upgrade is longest.
pub(super) fn first(offered: &[KubeVersion], also: Option<KubeVersion>) -> Result<KubeVersion> {
    let usable = || offered.iter().copied().filter(|v| (OLDEST_MINOR..=NEWEST_MINOR).contains(&v.minor));
    let newest = usable().max().ok_or_else(|| {
        Error::failed("conda-forge has no version of Kubernetes that the lab can use").hint("add `--source debian`")
    })?;
    let Some(to) = also else { return Ok(newest) };
    let older = || usable().filter(|v| *v < to && v.minor + 1 >= to.minor);
    let from = older().filter(|v| v.minor < to.minor).max().or_else(|| older().max());
    from.filter(|_| usable().any(|v| v == to)).ok_or_else(|| {
        Error::new(Kind::Usage, format!("conda-forge does not have Kubernetes {to} and a version before it"))
            .hint(format!("use `--also {newest}`"))
    })
}

/// Installs the binaries of a version, unless an earlier lab has, and returns their directory.
pub(super) async fn install(version: &str, sink: &dyn Sink) -> Result<PathBuf> {
    let version = version.parse::<KubeVersion>()?.to_string();
    let dir = dir();
    let argv = ["sh", "-c", SCRIPT, "conda.sh", &dir.to_string_lossy(), &version];
    run_local(sink, &argv, "conda.sh", &format!("install Kubernetes {version} from conda-forge"))
        .await
        .map_err(|e| e.hint("run the command again, or add `--source debian`"))?;
    Ok(dir.join(format!("v{version}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lab_starts_with_the_newest_version_or_with_the_minor_version_before_an_upgrade() {
        let offered: Vec<KubeVersion> =
            ["1.17.5", "1.30.1", "1.30.3", "1.33.2", "1.33.10", "1.34.0", "1.34.3", "1.99.0"]
                .iter()
                .filter_map(|v| v.parse().ok())
                .collect();
        let start = |also: &str| first(&offered, also.parse().ok()).map_or_else(|e| e.report(), |v| v.to_string());
        assert_eq!(start(""), "1.34.3");
        assert_eq!(start("1.34.3"), "1.33.10");
        assert_eq!(start("1.30.3"), "1.30.1");
        for missing in ["1.34.1", "1.35.0", "1.30.1"] {
            assert!(start(missing).contains("use `--also 1.34.3`"), "{missing}");
        }
        assert!(first(&[], None).is_err());
    }
}

//! The sources of Kubernetes for a lab.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::conda;
use super::part::run_local;
use super::process::run;
use crate::bundle::cache_dir;
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::version::KubeVersion;
use crate::core::{Digest, Sink};

const SCRIPT: &str = include_str!("debian.sh");
/// The version of Kubernetes in Debian's source package.
const DEBIAN_VERSION: &str = "1.20.2";
/// The version of Kubernetes that a lab with internet access installs.
const UPSTREAM_VERSION: &str = "1.36.7";

/// A source of Kubernetes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// The download sites on the internet, as for every bundle, with the version that the lab starts with.
    Upstream(KubeVersion),
    /// The packages of conda-forge, with the version that the lab starts with.
    Conda(KubeVersion),
    /// Debian's source package, which is built on this machine.
    Debian,
    /// A directory with the release binaries under their upstream names, or with one such directory for each version,
    /// such as `v1.36.2`.
    Dir(PathBuf),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Upstream(_) => f.write_str("the upstream sites"),
            Self::Conda(_) => f.write_str("conda-forge"),
            Self::Debian => f.write_str(
                "Debian's source package: a release of 2021, without DNS, that takes 6 to 15 minutes to compile once. \
                 `--source conda-forge` has a current release with DNS, and needs micromamba",
            ),
            Self::Dir(dir) => write!(f, "{}", dir.display()),
        }
    }
}

/// The parts that a local source provides.
#[derive(Debug, Clone)]
pub(super) struct Parts {
    values: BTreeMap<String, String>,
}

impl Parts {
    /// Reads the last output of the script: lines with `key=value`.
    pub(super) fn read(text: &str) -> Self {
        let pairs = text.lines().filter_map(|l| l.split_once('='));
        Self { values: pairs.map(|(k, v)| (k.to_owned(), v.to_owned())).collect() }
    }
    pub(super) fn get(&self, key: &str) -> &str {
        self.values.get(key).map_or("", String::as_str)
    }
    /// The directory with the files of the download sites.
    pub(super) fn www(&self) -> &Path {
        Path::new(self.get("www"))
    }
    /// The OCI image layout with the images.
    pub(super) fn images(&self) -> &Path {
        Path::new(self.get("images"))
    }
}

impl Source {
    /// The source that the user selected, or else `PROVISION_LAB_DIST`, or the first that answers of the download sites,
    /// conda-forge and Debian.
    pub async fn choose(asked: Option<&str>) -> Result<Self> {
        Self::select(asked, None).await
    }

    /// The value of `--source` for a lab that is upgraded to `also`. With conda-forge it names the version before.
    pub async fn before(asked: Option<&str>, also: &str) -> Result<Option<String>> {
        Ok(match Self::select(asked, Some(also.parse()?)).await? {
            Self::Conda(version) => Some(format!("conda-forge:{version}")),
            _ => asked.map(str::to_owned),
        })
    }

    async fn select(asked: Option<&str>, also: Option<KubeVersion>) -> Result<Self> {
        match asked.map(|text| text.split_once(':').map_or((text, None), |(kind, rest)| (kind, Some(rest)))) {
            Some(("upstream", version)) => version.unwrap_or(UPSTREAM_VERSION).parse().map(Self::Upstream),
            Some(("debian", None)) => Ok(Self::Debian),
            Some(("conda-forge", None)) => conda::first(&conda_versions().await?, also).map(Self::Conda),
            Some(("conda-forge", Some(version))) => version.parse().map(Self::Conda),
            Some(("dir", Some(path))) => Ok(Self::Dir(PathBuf::from(path))),
            Some(_) => Err(Error::new(Kind::Usage, format!("`{}` is not a source", asked.unwrap_or_default()))
                .hint("use upstream, upstream:VERSION, conda-forge, conda-forge:VERSION, debian, or dir:PATH")),
            None => {
                if let Some(dir) = std::env::var_os("PROVISION_LAB_DIST") {
                    return Ok(Self::Dir(PathBuf::from(dir)));
                }
                if upstream_answers().await {
                    return UPSTREAM_VERSION.parse().map(Self::Upstream);
                }
                match conda_versions().await {
                    Ok(versions) => conda::first(&versions, also).map(Self::Conda),
                    Err(_) => Ok(Self::Debian),
                }
            }
        }
    }

    /// The version of Kubernetes that a lab from this source gets. Of several versions in a directory, this is the
    /// oldest.
    pub(super) async fn version(&self) -> Result<String> {
        match self {
            Self::Upstream(version) | Self::Conda(version) => Ok(version.to_string()),
            Self::Debian => Ok(DEBIAN_VERSION.into()),
            Self::Dir(dir) if !dir.join("kubeadm").exists() => {
                let oldest = versions_in(dir)?.into_iter().min();
                let oldest = oldest.ok_or_else(|| {
                    Error::new(Kind::Usage, format!("{} has no kubeadm, and no directory with one", dir.display()))
                        .hint("put the release binaries of one version there, or a directory for each, like v1.36.2")
                })?;
                Ok(oldest.to_string())
            }
            Self::Dir(dir) => {
                let kubeadm = dir.join("kubeadm").to_string_lossy().into_owned();
                let out =
                    run(&[&kubeadm, "version", "-o", "short"], "", "read the version of the source's kubeadm").await?;
                Ok(out.trim().trim_start_matches('v').to_owned())
            }
        }
    }

    /// Whether an earlier lab has built the parts of this version.
    pub(super) fn is_made(&self, version: &str) -> bool {
        let cache = cache_dir().join("lab/debian");
        let ready = format!("images-{version}-{}/.ready", recipe());
        match self {
            Self::Upstream(_) => false,
            Self::Debian => cache.join(ready).exists(),
            // The script puts the parts into a directory whose name depends on the content of the source, so all are
            // searched.
            Self::Conda(_) | Self::Dir(_) => {
                std::fs::read_dir(cache).is_ok_and(|all| all.flatten().any(|e| e.path().join(&ready).exists()))
            }
        }
    }

    /// Builds the parts, unless an earlier lab has. `None` for the download sites on the internet.
    pub(super) async fn parts(&self, version: &str, sink: &dyn Sink) -> Result<Option<Parts>> {
        let dist = match self {
            Self::Upstream(_) => return Ok(None),
            Self::Conda(_) => {
                let (installed, shared) = tokio::join!(conda::install(version, sink), build_parts(&[], sink));
                shared?;
                installed?.to_string_lossy().into_owned()
            }
            Self::Debian => String::new(),
            Self::Dir(dir) => {
                let dir = dir_of(dir, version);
                std::fs::canonicalize(&dir)
                    .context(|| format!("failed to open {}", dir.display()))?
                    .to_string_lossy()
                    .into_owned()
            }
        };
        Ok(Some(Parts::read(&build_parts(&[version, &dist], sink).await?)))
    }
}

/// Runs the script, and returns its output. Without `arguments`, it builds only the part that all versions share.
async fn build_parts(arguments: &[&str], sink: &dyn Sink) -> Result<String> {
    let (cache, recipe) = (cache_dir().join("lab/debian").to_string_lossy().into_owned(), recipe());
    let argv = [&["sh", "-c", SCRIPT, "debian.sh", &cache, &recipe], arguments].concat();

    let built = run_local(sink, &argv, "debian.sh", "build the lab's parts from Debian's packages").await;
    built.map_err(|e| e.hint(format!("run the command again: finished parts are kept in {cache}")))
}

/// The digest of the script. Parts that another version of the script built are not used again.
fn recipe() -> String {
    Digest::of(SCRIPT.as_bytes()).short().to_owned()
}

/// The directory with the binaries of this version.
fn dir_of(dir: &Path, version: &str) -> PathBuf {
    if dir.join("kubeadm").exists() { dir.to_owned() } else { dir.join(format!("v{version}")) }
}

/// The versions in a directory that has one directory for each.
pub(super) fn versions_in(dir: &Path) -> Result<Vec<KubeVersion>> {
    let attempted = || format!("failed to list {}", dir.display());
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).context(attempted)? {
        let path = entry.context(attempted)?.path();
        let version = path.file_name().and_then(|n| n.to_str()?.strip_prefix('v')?.parse::<KubeVersion>().ok());
        found.extend(version.filter(|_| path.join("kubeadm").exists()));
    }
    Ok(found)
}

/// The versions in conda-forge. When it does not answer, they are those that an earlier lab has installed.
async fn conda_versions() -> Result<Vec<KubeVersion>> {
    let error = match conda::offered().await {
        Ok(versions) if !versions.is_empty() => return Ok(versions),
        Ok(_) => Error::failed("conda-forge lists no version of Kubernetes"),
        Err(error) => error,
    };
    let kept = versions_in(&conda::dir()).ok().filter(|kept| !kept.is_empty());
    kept.ok_or_else(|| error.hint("install micromamba and check that it reaches conda-forge, or use `--source debian`"))
}

async fn upstream_answers() -> bool {
    crate::oci::tls_init();
    let client = reqwest::Client::builder().timeout(Duration::from_secs(5)).build();
    match client {
        Ok(client) => {
            client.get("https://dl.k8s.io/release/stable.txt").send().await.is_ok_and(|r| r.status().is_success())
        }
        Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_directory_has_one_version_or_one_version_per_subdirectory() {
        let dir = tempfile::tempdir().unwrap_or_else(|e| panic!("{e}"));
        let make = |path: &str| {
            let path = dir.path().join(path);
            std::fs::create_dir_all(&path).unwrap_or_else(|e| panic!("{e}"));
            std::fs::write(path.join("kubeadm"), "").unwrap_or_else(|e| panic!("{e}"));
        };
        make("v1.21.14");
        make("v1.9.0");
        make("notes");
        std::fs::create_dir_all(dir.path().join("v1.22.3")).unwrap_or_else(|e| panic!("{e}"));
        let mut found = versions_in(dir.path()).unwrap_or_default();
        found.sort();
        assert_eq!(found.iter().map(ToString::to_string).collect::<Vec<_>>(), ["1.9.0", "1.21.14"]);
        assert_eq!(dir_of(dir.path(), "1.21.14"), dir.path().join("v1.21.14"));
        make("");
        assert_eq!(dir_of(dir.path(), "1.21.14"), dir.path());
    }
}

//! Runs grype without a network and without the user's settings, and reads its output.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::report::Finding;
use crate::bundle::build::write_error::Writing as _;
use crate::core::error::{Context as _, Error, FailedCommand, Result};
use crate::core::limits;

/// The time for one run.
const TIMEOUT: Duration = Duration::from_secs(3600);
/// `[trust.scan]` limits the age of the database, and provision has just hashed it.
const SETTINGS: &str = "check-for-app-update: false\nexternal-sources: {enable: false}\n\
                        db: {cache-dir: db, auto-update: false, validate-age: false, validate-by-hash-on-start: false}\n";

/// grype with a database in the directory `home`.
pub(super) struct Grype {
    program: PathBuf,
    home: PathBuf,
    /// Its name and version.
    pub(super) name: String,
    /// When its database was built.
    pub(super) built: DateTime<Utc>,
}

/// What grype has found, each with the path of its file in the source.
pub(super) struct Found {
    pub(super) findings: Vec<(String, Finding)>,
    pub(super) packages: Vec<String>,
    /// The number of layers that it has read of an image.
    pub(super) layers: usize,
}

impl Grype {
    /// Imports the database, which is a file in `home`.
    pub(super) async fn with_database(program: &Path, home: &Path, database: &Path) -> Result<Self> {
        #[derive(Deserialize)]
        struct Version {
            application: String,
            version: String,
        }
        #[derive(Deserialize)]
        struct Status {
            built: DateTime<Utc>,
        }
        // It runs in another directory.
        let is_name = program.parent() == Some(Path::new(""));
        let program = std::path::absolute(program).ok().filter(|_| !is_name).unwrap_or_else(|| program.to_owned());
        let mut this = Self { program, home: home.to_owned(), name: String::new(), built: DateTime::UNIX_EPOCH };
        let settings = home.join("grype.yaml");
        std::fs::write(&settings, SETTINGS).writing(&settings, None)?;
        let Version { application, version } = parse(&this.run(&["version", "-o", "json"]).await?)?;
        this.name = format!("{application} {version}");
        this.run(&[OsStr::new("db"), OsStr::new("import"), database.as_os_str()]).await.map_err(|e| {
            Error::invalid(format!("{} failed to import the database", this.name))
                .source(e)
                .hint("download the archive that `grype db list` names, with this version of grype")
        })?;
        this.built = parse::<Status>(&this.run(&["db", "status", "-o", "json"]).await?)?.built;
        Ok(this)
    }

    /// Scans a directory in `home`. `scheme` is `dir` for files, and `oci-dir` for the layout of one image.
    pub(super) async fn scan(&self, scheme: &str, dir: &str) -> Result<Found> {
        let (matches, bill) = (format!("{dir}.json"), format!("{dir}.cdx.json"));
        let outputs = [format!("--output=json={matches}"), format!("--output=cyclonedx-json={bill}")];
        self.run(&[&format!("{scheme}:{dir}"), &outputs[0], &outputs[1]]).await?;
        let read = |name: &str| {
            limits::read(self.home.join(name), limits::BUNDLE_DOCUMENT)
                .context(|| "failed to read the output of grype".into())
        };
        let (matches, bill): (Matches, Bill) = (parse(&read(&matches)?)?, parse(&read(&bill)?)?);
        let place = |part: Component| part.properties.into_iter().find(|p| p.name == "syft:location:0:path");
        let packages = bill.components.into_iter().filter_map(place).map(|property| property.value).collect();
        let layers = matches.source["target"]["layers"].as_array().map_or(0, Vec::len);
        Ok(Found { findings: matches.matches.iter().flat_map(Match::findings).collect(), packages, layers })
    }

    /// The environment is empty, because a variable or a file of the user could hide findings.
    async fn run(&self, args: &[impl AsRef<OsStr>]) -> Result<Vec<u8>> {
        let mut command = tokio::process::Command::new(&self.program);
        command.args(args).arg("--config=grype.yaml").current_dir(&self.home).stdin(Stdio::null()).kill_on_drop(true);
        command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.env("HOME", &self.home).env("TMPDIR", &self.home).env("NO_COLOR", "1");
        let words: Vec<_> = args.iter().map(|arg| arg.as_ref().to_string_lossy()).collect();
        let failed = |ended: String, stderr: &[u8]| {
            let line = format!("{} {}", self.program.display(), words.join(" "));
            Error::failed("grype failed").command(FailedCommand::new(line, ended, &String::from_utf8_lossy(stderr)))
        };
        let out = tokio::time::timeout(TIMEOUT, command.output()).await.map_err(|_| failed("timed out".into(), &[]))?;
        let out = out.map_err(|e| {
            Error::failed(format!("failed to run {}", self.program.display()))
                .source(e)
                .hint("install grype, or name the program with --grype PATH")
        })?;
        if out.status.success() { Ok(out.stdout) } else { Err(failed(out.status.to_string(), &out.stderr)) }
    }
}

fn parse<T: DeserializeOwned>(output: &[u8]) -> Result<T> {
    serde_json::from_slice(output).map_err(|e| {
        Error::failed("failed to read the output of grype").source(e).hint("use a version that the manual names")
    })
}

#[derive(Deserialize)]
struct Matches {
    matches: Vec<Match>,
    source: serde_json::Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Match {
    vulnerability: Vulnerability,
    related_vulnerabilities: Option<Vec<Vulnerability>>,
    artifact: Package,
}

#[derive(Deserialize)]
struct Vulnerability {
    id: String,
    severity: Option<String>,
    fix: Option<Fix>,
}

#[derive(Deserialize)]
struct Fix {
    versions: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    version: String,
    locations: Option<Vec<Location>>,
}

#[derive(Deserialize)]
struct Location {
    path: String,
}

#[derive(Deserialize)]
struct Bill {
    #[serde(default)]
    components: Vec<Component>,
}

#[derive(Deserialize)]
struct Component {
    #[serde(default)]
    properties: Vec<Property>,
}

#[derive(Deserialize)]
struct Property {
    name: String,
    value: String,
}

impl Match {
    /// The finding for each file of the package. A package without a file has the empty path.
    fn findings(&self) -> Vec<(String, Finding)> {
        let Vulnerability { id, fix, .. } = &self.vulnerability;
        let others = || self.related_vulnerabilities.iter().flatten();
        let rating = |of: &Vulnerability| serde_json::from_value(of.severity.as_ref()?.to_lowercase().into()).ok();
        let mut related: Vec<String> = others().map(|other| other.id.clone()).filter(|other| other != id).collect();
        related.sort();
        related.dedup();
        let finding = Finding {
            id: id.clone(),
            related,
            // Distributions rate many vulnerabilities later than the NVD.
            severity: rating(&self.vulnerability).or_else(|| others().filter_map(rating).max()),
            package: self.artifact.name.clone(),
            version: self.artifact.version.clone(),
            fixed_in: fix.iter().flat_map(|fix| fix.versions.iter().flatten()).cloned().collect(),
        };
        let mut paths: Vec<String> = self.artifact.locations.iter().flatten().map(|at| at.path.clone()).collect();
        paths.resize(paths.len().max(1), String::new());
        paths.into_iter().map(|path| (path, finding.clone())).collect()
    }
}

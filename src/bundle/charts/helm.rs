//! Runs the helm of the bundle on this machine, to render charts.

use std::io::Read;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use flate2::read::MultiGzDecoder;

use super::images::{Scan, images_in};
use crate::bundle::build::write_error::Writing as _;
use crate::bundle::store::verified_copy::{Proven, create, not_started, private_dir};
use crate::core::error::{Context as _, Error, FailedCommand, Result};
use crate::core::limits;
use crate::inventory::{Chart, IgnoredImage};

/// The time limit for rendering a chart. No known chart needs this long.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A proxy that does not exist: nothing listens on the discard port.
const NO_PROXY_THERE: &str = "http://127.0.0.1:9";

/// A release to render.
pub(super) struct HelmRelease<'a> {
    pub(super) name: &'a str,
    pub(super) namespace: &'a str,
    pub(super) chart: &'a Path,
    pub(super) values: &'a [String],
    /// Where the user wrote each of `values`.
    pub(super) origins: Vec<String>,
    /// Images that the inventory dismisses.
    pub(super) ignored: &'a [IgnoredImage],
    /// The version without a leading `v`.
    pub(super) kubernetes: &'a str,
    /// API versions of the cluster in addition to those of Kubernetes.
    pub(super) apis: &'a [String],
    /// Whether to skip the validation of the values with the chart's schema.
    pub(super) skip_schema: bool,
}

impl<'a> HelmRelease<'a> {
    /// The release of a chart of the inventory. `packed` is the path of the packaged chart, `apis` are the API versions
    /// of the cluster.
    pub(super) fn of(
        chart: &'a Chart,
        packed: &'a Path,
        values: &'a [String],
        kubernetes: &'a str,
        apis: &'a [String],
    ) -> Self {
        Self {
            name: &chart.name,
            namespace: &chart.namespace,
            chart: packed,
            values,
            origins: chart.values_origins(),
            ignored: &chart.ignore_images,
            kubernetes: kubernetes.trim_start_matches('v'),
            apis,
            skip_schema: chart.skip_schema_validation,
        }
    }
}

/// The helm program in a private directory, which is also its home. So settings, plugins and kubeconfigs of the user
/// have no effect.
pub(super) struct Helm {
    dir: tempfile::TempDir,
}

impl Helm {
    /// Extracts helm from its release archive. Blocks.
    pub(super) fn unpack(archive: impl Read) -> Result<Self> {
        let unpacking = || "failed to unpack helm".to_owned();
        let dir = private_dir()?;
        let mut tar = tar::Archive::new(MultiGzDecoder::new(std::io::BufReader::new(archive)));
        for entry in tar.entries().context(unpacking)? {
            let mut entry = entry.context(unpacking)?;
            let is_helm = entry.header().entry_type().is_file() && entry.path_bytes().ends_with(b"/helm");
            if is_helm {
                let path = dir.path().join("helm");
                let size = Some(entry.size());
                std::io::copy(&mut entry, &mut create(&path, 0o700)?).writing(&path, size)?;
                return Ok(Self { dir });
            }
        }
        Err(Error::invalid("the archive of helm does not contain helm"))
    }

    /// Copies a packaged chart into helm's directory and returns its path. Blocks.
    pub(super) fn keep(&self, chart: &Proven) -> Result<PathBuf> {
        let path = self.dir.path().join("chart.tgz");
        let mut file = std::fs::File::create(&path).writing(&path, None)?;
        std::io::copy(&mut chart.reader(), &mut file).writing(&path, None)?;
        Ok(path)
    }

    /// The images and API versions in the objects of a release, rendered for an installation and for an upgrade.
    /// A chart may refuse to render an upgrade without a cluster, for example when it reads a password that it has
    /// generated. Blocks.
    pub(super) fn scan(&self, release: &HelmRelease<'_>) -> Result<Scan> {
        let (installation, upgrade) = (self.template(release, false)?, self.upgrade(release)?);

        let mut all = Scan::default();
        all.lacks_upgrade = upgrade.is_none();
        for rendered in upgrade.iter().chain([&installation]) {
            all.extend(images_in(rendered, release.ignored).context(|| {
                format!("failed to list the images of the release {} in {}", release.name, release.namespace)
            })?);
        }
        Ok(all)
    }

    /// The objects of an upgrade; `None` when helm refuses to render it. Blocks.
    pub(super) fn upgrade(&self, release: &HelmRelease<'_>) -> Result<Option<String>> {
        match self.template(release, true) {
            Err(error) if error.failed_command().is_some() => Ok(None),
            other => other.map(Some),
        }
    }

    /// The objects of a release as YAML. Blocks.
    pub(super) fn template(&self, release: &HelmRelease<'_>, upgrade: bool) -> Result<String> {
        let attempted = || format!("failed to render the release {} in {}", release.name, release.namespace);
        let args = self.arguments(release, upgrade, attempted)?;
        let (out, err) = (self.dir.path().join("stdout"), self.dir.path().join("stderr"));
        let status = self.run(&args, &out, &err).context(attempted)?;
        let status = status.map_err(|why| Error::invalid(format!("{}: {why}", attempted())))?;
        if !status.success() {
            let stderr = limits::read(&err, limits::TEXT_FILE).unwrap_or_default();
            let mut stderr = String::from_utf8_lossy(&stderr).into_owned();
            for (number, origin) in release.origins.iter().enumerate() {
                stderr = stderr.replace(&self.values_file(number).display().to_string(), origin);
            }
            return Err(refusal(release, &status.to_string(), &stderr, attempted()));
        }
        // helm may have written more after the last check of the size. An output beyond the limit is refused,
        // because a truncated one would lack images.
        let text = limits::read(&out, limits::MANIFEST).and_then(crate::core::text::decode);
        text.map_err(|e| Error::invalid(attempted()).source(e))
    }

    fn values_file(&self, number: usize) -> PathBuf {
        self.dir.path().join(format!("values-{number}.yaml"))
    }

    fn arguments(
        &self,
        release: &HelmRelease<'_>,
        upgrade: bool,
        attempted: impl Fn() -> String,
    ) -> Result<Vec<String>> {
        // The working directory of helm is its private directory, so the path must be absolute.
        let chart = std::path::absolute(release.chart).context(attempted)?.to_string_lossy().into_owned();
        let version = format!("v{}", release.kubernetes);
        let mut args: Vec<String> = ["template", release.name, &chart, "--namespace", release.namespace]
            .into_iter()
            .chain(["--kube-version", &version, "--include-crds"])
            .map(str::to_owned)
            .collect();
        if upgrade {
            args.push("--is-upgrade".into());
        }
        if release.skip_schema {
            args.push("--skip-schema-validation".into());
        }
        for api in release.apis {
            args.extend(["--api-versions".into(), api.clone()]);
        }
        for (number, text) in release.values.iter().enumerate() {
            let path = self.values_file(number);
            write_private(&path, &values_for_helm(text)).writing(&path, Some(text.len() as u64))?;
            args.extend(["-f".into(), path.display().to_string()]);
        }
        Ok(args)
    }

    /// Runs helm. Returns its exit status, or the reason why it was killed.
    fn run(&self, args: &[String], out: &Path, err: &Path) -> Result<std::result::Result<ExitStatus, &'static str>> {
        let running = || "failed to run helm".to_owned();
        let file = |path: &Path| std::fs::File::create(path).writing(path, None);
        let mut child = Command::new(self.dir.path().join("helm"))
            .args(args)
            .current_dir(self.dir.path())
            .env_clear()
            .env("HOME", self.dir.path())
            .env("KUBECONFIG", "/dev/null")
            // Rendering must not depend on the network. A chart's schema may refer to a URL.
            .env("HTTP_PROXY", NO_PROXY_THERE)
            .env("HTTPS_PROXY", NO_PROXY_THERE)
            .stdin(Stdio::null())
            .stdout(file(out)?)
            .stderr(file(err)?)
            .spawn()
            .map_err(|e| not_started("helm", e))?;
        let begun = Instant::now();
        loop {
            if let Some(status) = child.try_wait().context(running)? {
                return Ok(Ok(status));
            }
            let size = std::fs::metadata(out).map_or(0, |m| m.len());
            let fits = limits::MANIFEST.check(size);
            if begun.elapsed() > TIMEOUT || fits.is_err() {
                let _ = child.kill();
                let _ = child.wait();
                fits.context(|| "its output is too large".into())?;
                return Ok(Err("it takes too long"));
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

/// The error for a chart that helm refuses to render.
fn refusal(release: &HelmRelease<'_>, status: &str, stderr: &str, attempted: String) -> Error {
    let command = format!("helm template {} CHART --namespace {} ...", release.name, release.namespace);
    // helm's own message would name the proxy that this program sets, which would confuse the user.
    if let Some(url) = requested_url(stderr) {
        return Error::invalid(format!(
            "{attempted}: its values.schema.json refers to {url}, and a chart has no network while it is rendered"
        ))
        .hint(
            "set `skip_schema_validation = true` for this chart: its values are then checked neither here nor on the node, \
             which cannot reach that address either; or put a chart without the reference beside the inventory",
        );
    }
    // A program in Go that crashes prints the cause, and then the stacks of all its threads.
    let is_crash = |line: &&str| line.starts_with("fatal error: ") || line.starts_with("panic: ");
    if let Some(cause) = stderr.lines().find(is_crash).filter(|_| stderr.contains("\ngoroutine ")) {
        return Error::invalid(format!("{attempted}: helm crashed"))
            .command(FailedCommand::new(command, status.to_owned(), cause))
            .hint("check the values and the templates of the chart for very large or recursive data");
    }
    let error = Error::invalid(attempted).command(FailedCommand::new(command, status.to_owned(), stderr));
    if stderr.contains("missing in charts/ directory") {
        return error.hint("run `helm dependency build CHART` to add the charts it depends on");
    }
    if ["don't meet the specifications of the schema", "values.schema.json"].iter().any(|text| stderr.contains(text)) {
        return error.hint(
            "correct the values; or, where the schema itself is wrong, set `skip_schema_validation = true` for this chart",
        );
    }
    error.hint(
        "the chart does not render with these values, which `helm template` shows too; if the chart needs an API that the \
         cluster will have, add `api_versions = [\"group/version/Kind\"]` to it",
    )
}

/// The URL that helm tried to read.
fn requested_url(stderr: &str) -> Option<String> {
    let at = stderr.find(NO_PROXY_THERE.trim_start_matches("http://"))?;
    let before = stderr.get(..at)?;
    let start = before.rfind("http://").max(before.rfind("https://"))?;
    let address = before.get(start..)?;
    address
        .split(|c: char| c.is_whitespace() || "\"'<>".contains(c))
        .next()
        .map(|url| url.trim_end_matches(':').chars().take(200).collect())
}

fn write_private(path: &Path, text: &str) -> std::io::Result<()> {
    use std::io::Write as _;
    let mut file = std::fs::OpenOptions::new().create(true).write(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes())
}

/// helm 4 drops a last line that has no line feed and fills its buffer exactly: <https://github.com/helm/helm/issues/32506>.
/// Other texts stay as they are, because a line feed would become a part of a block scalar.
#[must_use]
pub fn values_for_helm(text: &str) -> String {
    let last = text.rsplit('\n').next().unwrap_or_default();
    let is_dropped = !last.is_empty() && last.len().is_multiple_of(4096);
    format!("{text}{}", if is_dropped { "\n" } else { "" })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    /// A release archive with this script as helm.
    fn archive(script: &str) -> Vec<u8> {
        let mut tar = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        let mut header = tar::Header::new_gnu();
        header.set_size(script.len() as u64);
        header.set_mode(0o755);
        tar.append_data(&mut header, "linux-amd64/helm", script.as_bytes()).unwrap();
        tar.into_inner().unwrap().finish().unwrap()
    }

    /// The error for a chart that cannot be rendered.
    fn refused(helm: &Helm) -> String {
        let release = HelmRelease {
            origins: Vec::new(),
            name: "web",
            namespace: "shop",
            chart: Path::new("web.tgz"),
            values: &[],
            ignored: &[],
            kubernetes: "1.36.2",
            apis: &[],
            skip_schema: false,
        };
        helm.scan(&release).map(drop).map_err(|e| e.report()).unwrap_err()
    }

    #[test]
    fn noexec_temporary_directory_gives_hint_to_set_tmpdir() {
        let helm = Helm::unpack(archive("#!/bin/sh\n").as_slice()).unwrap();
        // The kernel returns the same error as for a program on a file system that is mounted noexec.
        std::fs::set_permissions(helm.dir.path().join("helm"), std::fs::Permissions::from_mode(0o600)).unwrap();
        let said = refused(&helm);
        assert!(said.contains("Hint: set TMPDIR to a directory that allows programs to run"), "{said}");
    }

    #[test]
    fn chart_with_rendered_output_over_64_mib_is_refused() {
        let helm =
            Helm::unpack(archive("#!/bin/sh\ntruncate -s 65M large\nexec mv large stdout\n").as_slice()).unwrap();
        let said = refused(&helm);
        assert!(said.contains("is larger than 64 MiB") || said.contains("its output is too large"), "{said}");
    }
}

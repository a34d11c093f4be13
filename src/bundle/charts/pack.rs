//! Reads the metadata of packaged charts, and packages directories reproducibly.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use flate2::read::MultiGzDecoder;
use ignore::gitignore::{Gitignore, GitignoreBuilder};
use serde::Deserialize;

use crate::bundle::build::tar_members::archive_members;
use crate::bundle::store::verified_copy::Proven;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;

/// The metadata of a chart from its Chart.yaml.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Meta {
    pub(super) name: String,
    pub(super) version: String,
    /// The complete Chart.yaml as JSON, which is the config of Helm's OCI artifact.
    pub(super) json: Vec<u8>,
}

impl Meta {
    fn parse(yaml: &str, shown: &str) -> Result<Self> {
        #[derive(Deserialize)]
        struct Named {
            name: String,
            version: String,
        }
        let broken = |e| Error::invalid(format!("{shown} has no Chart.yaml that names a chart")).source(e);
        let yaml = yaml.trim_start_matches('\u{feff}');
        let named: Named = limits::yaml::from_str(yaml).map_err(broken)?;
        let all: serde_json::Value = limits::yaml::from_str(yaml).map_err(broken)?;
        let plain = |t: &str| {
            t.starts_with(|c: char| c.is_ascii_alphanumeric())
                && t.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'_' | b'+'))
        };
        if !(plain(&named.name) && plain(&named.version)) {
            return Err(Error::invalid(format!("the Chart.yaml of {shown} has an invalid name or version")));
        }
        Ok(Self { name: named.name, version: named.version, json: all.to_string().into_bytes() })
    }
}

/// Reads the Chart.yaml of a packaged chart. All members of the archive are checked as by [`archive_members`]. Blocks.
pub(super) fn meta_of(packed: &Proven, shown: &str) -> Result<Meta> {
    let members = archive_members(std::io::BufReader::new(packed.reader()), shown)?;
    let chart = members.iter().find(|m| m.path.split('/').count() == 2 && m.path.ends_with("/Chart.yaml"));
    let wanted = &chart.ok_or_else(|| Error::invalid(format!("{shown} is not a chart: it has no Chart.yaml")))?.path;
    let reading = || format!("failed to read {shown}");
    let mut archive = tar::Archive::new(MultiGzDecoder::new(std::io::BufReader::new(packed.reader())));
    let mut meta = None;
    for entry in archive.entries().context(reading)? {
        let entry = entry.context(reading)?;
        let (path, size) = (String::from_utf8_lossy(&entry.path_bytes()).into_owned(), entry.size());
        let is_meta = meta.is_none() && path == *wanted;
        if !is_meta && !is_values(&path) {
            continue;
        }
        let reading = || format!("failed to read {path:?} of {shown}");
        let bytes = limits::read_from(entry, size, limits::TEXT_FILE).context(reading)?;
        if is_meta {
            meta = Some(Meta::parse(&String::from_utf8(bytes).context(reading)?, shown)?);
        } else {
            limits::yaml::check(&String::from_utf8_lossy(&crate::core::text::as_utf8(bytes))).context(reading)?;
        }
    }
    meta.ok_or_else(|| Error::invalid(format!("{shown} is not a chart: it has no Chart.yaml")))
}

/// Whether helm reads this member of a chart as the default values of the chart or of a subchart.
fn is_values(path: &str) -> bool {
    let Some(dir) = path.strip_suffix("/values.yaml") else { return false };
    dir.split('/').skip(1).step_by(2).all(|part| part == "charts")
}

/// Packages the directory of a chart. The same files give the same bytes on every machine: members are sorted and have
/// no times or owners. `.helmignore` has the same effect as for `helm package`. The files with the canonical
/// paths `omitted` are no members, unless they are default values. Blocks.
///
/// Errors (`Invalid`), among others: a link to a file outside the chart. Otherwise a chart of unknown origin could
/// include any file of the operator, such as a key next to the inventory.
pub(super) fn pack(dir: &Path, omitted: &[PathBuf]) -> Result<Vec<u8>> {
    let shown = dir.display().to_string();
    let reading = || format!("failed to read the chart {shown}");
    let yaml = crate::core::text::read(dir.join("Chart.yaml")).map_err(|e| {
        Error::invalid(format!("{shown} is not a chart: it has no Chart.yaml that can be read"))
            .source(e)
            .hint("name the directory that contains Chart.yaml, or a packed chart")
    })?;
    let meta = Meta::parse(&yaml, &shown)?;
    let ignored = ignored(dir)?;
    let root = dir.canonicalize().context(reading)?;
    let (mut files, mut open, mut total) = (Vec::new(), vec![PathBuf::new()], 0);
    while let Some(at) = open.pop() {
        for entry in std::fs::read_dir(dir.join(&at)).context(reading)? {
            let entry = entry.context(reading)?;
            let path = at.join(entry.file_name());
            // Links are followed, as by helm: their targets are packaged as regular files.
            let data = std::fs::metadata(dir.join(&path)).context(reading)?;
            if ignored.matched(&path, data.is_dir()).is_ignore() {
                continue;
            }
            let is_omitted = dir.join(&path).canonicalize().is_ok_and(|real| omitted.contains(&real));
            if is_omitted && !is_values(&format!("{}/{}", meta.name, path.display())) {
                continue;
            }
            if entry.file_type().context(reading)?.is_symlink() {
                let target = dir.join(&path).canonicalize().context(reading)?;
                if !target.starts_with(&root) {
                    let (link, target) = (path.display(), target.display());
                    let what = format!("the chart {shown} has the link {link} to {target}, outside the chart");
                    let hint = "copy the target into the chart, or name the link in .helmignore";
                    return Err(Error::invalid(what).hint(hint));
                }
            }
            if path.components().count() > 32 {
                return Err(Error::invalid(format!("the chart {shown} is nested too deeply: a link may form a loop")));
            }
            if data.is_dir() {
                open.push(path);
            } else {
                total += data.len();
                let text = path.to_str().map(str::to_owned);
                files.push(text.ok_or_else(|| Error::invalid(format!("{} is not UTF-8", path.display())))?);
            }
        }
    }
    limits::CHART.check(total).context(reading)?;
    files.sort();
    // helm expects Chart.yaml as the first member.
    files.sort_by_key(|f| f != "Chart.yaml");
    let packing = || format!("failed to pack the chart {shown}");
    // Charts are not compressed: the output of a compressor differs between its versions, and the lock pins these
    // bytes. Charts are small.
    let gzip = flate2::GzBuilder::new().mtime(0).write(Vec::new(), flate2::Compression::none());
    let mut tar = tar::Builder::new(gzip);
    for file in files {
        let content = limits::read(dir.join(&file), limits::CHART).context(reading)?;
        let mut header = tar::Header::new_ustar();
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        header.set_mtime(0);
        header.set_uid(0);
        header.set_gid(0);
        tar.append_data(&mut header, format!("{}/{file}", meta.name), content.as_slice()).context(packing)?;
    }
    let mut gzip = tar.into_inner().context(packing)?;
    gzip.flush().context(packing)?;
    gzip.finish().context(packing)
}

fn ignored(dir: &Path) -> Result<Gitignore> {
    // The patterns of .helmignore are those of .gitignore, except for `!`, which works differently in helm.
    let reading = || format!("failed to read the .helmignore of {}", dir.display());
    let mut builder = GitignoreBuilder::new("");
    // The default pattern of helm.
    builder.add_line(None, "templates/.?*").context(reading)?;
    let file = dir.join(".helmignore");
    if file.exists() {
        let text = crate::core::text::read_with_mark(&file).context(reading)?;
        for line in text.lines() {
            builder.add_line(None, line.trim()).context(reading)?;
        }
    }
    builder.build().context(reading)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(dir: &Path, files: &[(&str, &str)]) {
        for (name, text) in files {
            let path = dir.join(name);
            std::fs::create_dir_all(path.parent().unwrap_or(dir)).unwrap_or_else(|e| panic!("{e}"));
            std::fs::write(path, text).unwrap_or_else(|e| panic!("{e}"));
        }
    }

    #[test]
    fn chart_archive_is_reproducible_and_excludes_helmignore_files() {
        let files = [
            ("Chart.yaml", "apiVersion: v2\nname: x\nversion: 0.1.0\n"),
            (".helmignore", "*.md\n/secret/\n# note\n"),
            ("README.md", "no"),
            ("secret/key", "no"),
            ("templates/.hidden.yaml", "no"),
            ("templates/a.yaml", "a: b"),
            ("charts/sub/Chart.yaml", "name: sub\nversion: 1.0.0\n"),
        ];
        let (one, two) = (tempfile::tempdir(), tempfile::tempdir());
        let (one, two) = (one.unwrap_or_else(|e| panic!("{e}")), two.unwrap_or_else(|e| panic!("{e}")));
        write(one.path(), &files);
        let mut turned = files;
        turned.reverse();
        write(two.path(), &turned);
        let packed = [one.path(), two.path()].map(|d| pack(d, &[]).unwrap_or_else(|e| panic!("{}", e.report())));
        assert_eq!(packed[0], packed[1]);
        let names: Vec<String> =
            archive_members(packed[0].as_slice(), "x").unwrap_or_default().into_iter().map(|m| m.path).collect();
        assert_eq!(names, ["x/Chart.yaml", "x/.helmignore", "x/charts/sub/Chart.yaml", "x/templates/a.yaml"]);
        let digest = crate::core::Digest::of(&packed[0]);
        let proven = Proven::read(packed[0].as_slice(), &digest, |_| Error::invalid("damaged"));
        let meta = proven.and_then(|p| meta_of(&p, "x")).unwrap_or_else(|e| panic!("{}", e.report()));
        assert_eq!((meta.name.as_str(), meta.version.as_str()), ("x", "0.1.0"));
    }

    #[test]
    fn chart_with_symlink_that_points_outside_is_refused() {
        let dir = tempfile::tempdir().unwrap_or_else(|e| panic!("{e}"));
        write(dir.path(), &[("secret", "no"), ("x/Chart.yaml", "name: x\nversion: 1.0.0\n"), ("x/values.yaml", "{}")]);
        let chart = dir.path().join("x");
        let link = |target: &str, name: &str| {
            std::os::unix::fs::symlink(target, chart.join(name)).unwrap_or_else(|e| panic!("{e}"));
        };
        link("values.yaml", "inside.yaml");
        assert!(pack(&chart, &[]).is_ok());
        link("../secret", "outside.yaml");
        let said = pack(&chart, &[]).map_err(|e| e.report()).err().unwrap_or_default();
        assert!(said.contains("has the link outside.yaml to ") && said.contains("Hint:"), "{said}");
        write(&chart, &[(".helmignore", "outside.yaml\n")]);
        assert!(pack(&chart, &[]).is_ok());
    }

    #[test]
    fn directory_without_valid_chart_yaml_is_refused() {
        let dir = tempfile::tempdir().unwrap_or_else(|e| panic!("{e}"));
        assert!(pack(dir.path(), &[]).is_err());
        let long = format!("name: x\nversion: 1.0.0\na: &a {}\nb: [{}]\n", "x".repeat(500 << 10), "*a,".repeat(200));
        for yaml in ["", "name: [", "name: ../x\nversion: 1\n", "name: x\n", "name: x\nversion: '1 0'\n", &long] {
            write(dir.path(), &[("Chart.yaml", yaml)]);
            assert!(pack(dir.path(), &[]).is_err(), "{yaml:.100}");
        }
    }
}

//! Parses the metadata of an rpm repository: `repomd.xml` and `primary.xml`. Pure. The parser quick-xml expands only
//! the five predefined entities of XML, so a document cannot grow when it is parsed.

use std::collections::BTreeMap;
use std::io::BufRead;

use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};

use super::catalog::{Candidate, PackageIndex, Preference, inside};
use super::modules::Modules;
use super::pool_file::{Checksum, PoolFile};
use super::relation::Op;
use super::rpm_local::RELATIONS;
use super::rpm_relation::parse_rpm;
use super::stanza::render;
use crate::core::error::{Error, Result};

/// An index in a repository.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Index {
    /// Its path, relative to the base URL of the repository.
    pub path: String,
    pub checksum: Checksum,
    /// Its decompressed size in bytes.
    pub unpacked: Option<u64>,
}

/// The indices that a `repomd.xml` lists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Repomd {
    /// The index of the packages.
    pub primary: Index,
    /// The list of modules; `None` for a repository without modules.
    pub modules: Option<Index>,
}

/// An element with its attributes. The text is complete when the element has ended.
#[derive(Debug, Default)]
struct Element {
    name: String,
    attributes: BTreeMap<String, String>,
    text: String,
}

impl Element {
    fn get(&self, attribute: &str) -> &str {
        self.attributes.get(attribute).map(String::as_str).unwrap_or_default()
    }
}

/// Calls `each` at the end of every element, with its ancestors from the root on.
fn each_element(
    what: &str,
    reader: &mut dyn BufRead,
    each: &mut dyn FnMut(&[Element], Element) -> Result<()>,
) -> Result<()> {
    /// The maximum depth of a document. No real one is as deep.
    const MAX_DEPTH: usize = 32;
    let broken = |e: &dyn std::fmt::Display| Error::invalid(format!("{what} is broken XML")).source(e.to_string());
    let mut reader = Reader::from_reader(reader);
    let (mut open, mut buffer): (Vec<Element>, Vec<u8>) = (Vec::new(), Vec::new());
    loop {
        buffer.clear();
        match reader.read_event_into(&mut buffer).map_err(|e| broken(&e))? {
            Event::Eof if open.is_empty() => return Ok(()),
            Event::Eof => return Err(broken(&"it ends too early")),
            Event::Start(start) => {
                open.push(element(&start).map_err(|e| broken(&e))?);
                if open.len() > MAX_DEPTH {
                    return Err(broken(&format!("its elements are more than {MAX_DEPTH} deep")));
                }
            }
            Event::Empty(start) => each(&open, element(&start).map_err(|e| broken(&e))?)?,
            Event::End(_) => {
                let ended = open.pop().ok_or_else(|| broken(&"an element ends that has no start"))?;
                each(&open, ended)?;
            }
            Event::Text(text) => {
                if let Some(last) = open.last_mut() {
                    last.text.push_str(&text);
                }
            }
            Event::GeneralRef(name) => {
                let text = quick_xml::escape::unescape(&format!("&{};", &*name)).map_err(|e| broken(&e))?.into_owned();
                if let Some(last) = open.last_mut() {
                    last.text.push_str(&text);
                }
            }
            _ => {}
        }
    }
}

fn element(start: &BytesStart<'_>) -> quick_xml::Result<Element> {
    let mut attributes = BTreeMap::new();
    // The check for duplicate names compares each attribute with all earlier ones. For an element with many attributes
    // it would take hours.
    for attribute in start.attributes().with_checks(false) {
        let attribute = attribute?;
        let value = attribute.normalized_value(XmlVersion::Implicit1_0)?.into_owned();
        attributes.insert(attribute.key.as_ref().to_owned(), value);
    }
    Ok(Element { name: start.name().as_ref().to_owned(), attributes, text: String::new() })
}

/// Parses a `repomd.xml`.
///
/// Errors (`Invalid`): invalid XML; no primary index; an index without a secure digest.
pub fn parse_repomd(what: &str, bytes: &[u8]) -> Result<Repomd> {
    let mut found = [("primary", Named::default()), ("modules", Named::default())];
    each_element(what, &mut &bytes[..], &mut |around, ended| {
        let kind = around.last().filter(|data| data.name == "data").map(|data| data.get("type")).unwrap_or_default();
        let Some((_, index)) = found.iter_mut().find(|(name, _)| *name == kind) else { return Ok(()) };
        match ended.name.as_str() {
            "location" => index.path = Some(inside(what, ended.get("href"))?),
            "checksum" => index.checksum = Checksum::read(ended.get("type"), &ended.text)?,
            "open-size" => index.unpacked = ended.text.trim().parse().ok(),
            _ => {}
        }
        Ok(())
    })?;
    let [(_, primary), (_, modules)] = found;
    let primary = primary.index(what, "primary index")?;
    let primary = primary.ok_or_else(|| Error::invalid(format!("{what} names no primary index")))?;
    Ok(Repomd { primary, modules: modules.index(what, "list of modules")? })
}

/// The properties of an index that were read so far.
#[derive(Default)]
struct Named {
    path: Option<String>,
    checksum: Option<Checksum>,
    unpacked: Option<u64>,
}

impl Named {
    fn index(self, what: &str, kind: &str) -> Result<Option<Index>> {
        match (self.path, self.checksum) {
            (Some(path), Some(checksum)) => Ok(Some(Index { path, checksum, unpacked: self.unpacked })),
            (None, _) => Ok(None),
            (Some(_), None) => Err(Error::invalid(format!("{what} has no SHA-256 or SHA-512 digest of the {kind}"))
                .hint("ask the repository's owner to publish one of these: MD5 and SHA-1 are not secure")),
        }
    }
}

/// Adds the packages of a `primary.xml` to the catalog. Packages in `modules` are added with [`PackageIndex::set_aside`], so
/// that they are never chosen. `arch` is the architecture with rpm's name.
pub fn read_primary(
    what: &str,
    reader: &mut dyn BufRead,
    repository: usize,
    arch: &str,
    modules: &Modules,
    catalog: &mut PackageIndex,
) -> Result<()> {
    let mut package = Gathered::default();
    each_element(what, reader, &mut |around, ended| {
        if ended.name == "package" {
            let gathered = std::mem::take(&mut package);
            let own = gathered.fields.get("Arch").cloned().unwrap_or_default();
            if own != arch && own != "noarch" {
                return Ok(());
            }
            let candidate = gathered.candidate(what, repository);
            return match modules.of(&candidate.name, &candidate.version, &own) {
                Some(module) => catalog.set_aside(candidate, module),
                None => catalog.add(candidate),
            };
        }
        if around.iter().any(|e| e.name == "package") {
            package.take(around.last().map(|e| e.name.as_str()).unwrap_or_default(), &ended);
        }
        Ok(())
    })
}

/// The data of one package that was read so far.
#[derive(Default)]
struct Gathered {
    version: String,
    path: String,
    size: Option<u64>,
    checksum: Option<Checksum>,
    fields: BTreeMap<String, String>,
}

impl Gathered {
    fn take(&mut self, parent: &str, ended: &Element) {
        let mut line = |field: &str, text: &str| {
            let value = self.fields.entry(field.to_owned()).or_default();
            if !value.is_empty() {
                value.push('\n');
            }
            value.push_str(text);
        };
        // White space is normalized, because each line of a field is a separate value.
        let clean = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        match (parent, ended.name.as_str()) {
            ("package", "name") => line("Name", &clean(&ended.text)),
            ("package", "arch") => line("Arch", &clean(&ended.text)),
            ("package", "version") => {
                let epoch = Some(ended.get("epoch")).filter(|e| !e.is_empty() && *e != "0");
                self.version = clean(&format!(
                    "{}{}-{}",
                    epoch.map(|e| format!("{e}:")).unwrap_or_default(),
                    ended.get("ver"),
                    ended.get("rel")
                ));
            }
            ("package", "checksum") => self.checksum = Checksum::read(ended.get("type"), &ended.text).ok().flatten(),
            ("package", "size") => self.size = ended.get("package").parse().ok(),
            ("package", "location") => {
                // As in dnf, a path is below its base also when it begins with a slash. `media:` marks the index of a DVD.
                let href = ended.get("href").trim_start_matches('/').trim_start_matches("./");
                let base = Some(ended.get("xml:base")).filter(|base| !base.is_empty() && !base.starts_with("media:"));
                self.path =
                    base.map_or_else(|| href.to_owned(), |base| format!("{}/{href}", base.trim_end_matches('/')));
            }
            ("format", "file") => line("Files", &clean(&ended.text)),
            (_, "rpm:entry") => {
                if let Some((_, field)) = RELATIONS.iter().find(|(element, _)| *element == parent) {
                    line(field, &clean(&entry(ended)));
                }
            }
            _ => {}
        }
    }

    fn file(&self, what: &str) -> Result<PoolFile> {
        let lacks = |thing: &str| Error::invalid(format!("{what} has no {thing} for it"));
        Ok(PoolFile {
            path: Some(self.path.clone()).filter(|path| !path.is_empty()).ok_or_else(|| lacks("location"))?,
            size: self.size.ok_or_else(|| lacks("size"))?,
            checksum: self.checksum.clone().ok_or_else(|| lacks("SHA-256 or SHA-512 digest"))?,
        })
    }

    fn candidate(self, what: &str, repository: usize) -> Candidate {
        let (mut provides, mut file) = (Vec::new(), self.file(what));
        for text in self.fields.get("Provides").into_iter().flat_map(|p| p.lines()) {
            let relations = parse_rpm(text).map_err(|error| file = Err(error)).unwrap_or_default();
            for relation in relations.into_iter().flat_map(|r| r.any) {
                let version = relation.constraint.filter(|(op, _)| *op == Op::Equal).map(|(_, version)| version);
                provides.push((relation.name, version));
            }
        }
        provides.extend(self.fields.get("Files").into_iter().flat_map(|f| f.lines()).map(|f| (f.to_owned(), None)));
        Candidate {
            name: self.fields.get("Name").cloned().unwrap_or_default(),
            repository,
            base: false,
            rank: 0,
            preference: Preference::Automatic,
            is_phased: false,
            file: file.map_err(|error| error.to_string()),
            provides,
            fields: render(&self.fields, &["Name", "Arch"]),
            version: self.version,
        }
    }
}

fn entry(element: &Element) -> String {
    let op = match element.get("flags") {
        "LT" => "<",
        "LE" => "<=",
        "EQ" => "=",
        "GE" => ">=",
        "GT" => ">",
        _ => return element.get("name").to_owned(),
    };
    let part = |name: &str, before: &str, after: &str| match element.get(name) {
        "" => String::new(),
        value => format!("{before}{value}{after}"),
    };
    let epoch = if element.get("epoch") == "0" { String::new() } else { part("epoch", "", ":") };
    format!("{} {op} {epoch}{}{}", element.get("name"), element.get("ver"), part("rel", "-", ""))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::local::{local_index, local_release};
    use super::super::pool::{LocalPackage, pool_path};
    use super::super::resolve::{Request, resolve};
    use super::*;
    use crate::core::Digest;
    use crate::inventory::{Arch, PackageKind};

    const PRIMARY: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<metadata xmlns="http://linux.duke.edu/metadata/common" xmlns:rpm="http://linux.duke.edu/metadata/rpm" packages="3">
<package type="rpm"><name>app</name><arch>x86_64</arch><version epoch="0" ver="1.0" rel="2"/>
<checksum type="sha256" pkgid="YES">SUM</checksum><size package="7"/><location href="Packages/app.rpm"/>
<format><rpm:provides><rpm:entry name="app" flags="EQ" epoch="0" ver="1.0" rel="2"/></rpm:provides>
<rpm:requires><rpm:entry name="/bin/tool"/><rpm:entry name="(none or lib &gt;= 2)"/><rpm:entry name="rpmlib(X)" flags="LE" ver="1"/><rpm:entry name="(extra if lib)"/></rpm:requires></format></package>
<package type="rpm"><name>lib</name><arch>noarch</arch><version epoch="1" ver="2" rel="1"/>
<checksum type="sha256" pkgid="YES">SUM</checksum><size package="7"/><location href="lib.rpm"/>
<format><file>/bin/tool</file><rpm:provides><rpm:entry name="lib" flags="EQ" epoch="1" ver="2" rel="1"/></rpm:provides></format></package>
<package type="rpm"><name>extra</name><arch>x86_64</arch><version epoch="0" ver="1" rel="1"/>
<checksum type="sha256" pkgid="YES">SUM</checksum><size package="7"/><location href="extra.rpm"/><format/></package>
</metadata>"#;

    fn catalog(xml: &str) -> Result<PackageIndex> {
        let mut catalog = PackageIndex::new(PackageKind::Rpm, "amd64");
        let xml = xml.replace("SUM", &"0".repeat(64));
        read_primary("the test", &mut xml.as_bytes(), 0, "x86_64", &Modules::default(), &mut catalog)?;
        Ok(catalog)
    }

    #[test]
    fn resolved_rpm_packages_survive_round_trip_through_local_metadata() -> Result<()> {
        let read = catalog(PRIMARY)?;
        let set = resolve(&read, &[Request::parse("app")], true)?;
        let shown: Vec<String> =
            set.iter().map(|i| format!("{} {}", read.get(*i).name, read.get(*i).version)).collect();
        assert_eq!(shown, ["app 1.0-2", "extra 1-1", "lib 1:2-1"]);
        let controls: Vec<_> = set.iter().map(|i| read.get(*i).control()).collect();
        let sha256 = Digest::of(b"");
        let local: Vec<LocalPackage<'_>> = set
            .iter()
            .zip(&controls)
            .map(|(i, control)| {
                let own = read.get(*i);
                LocalPackage { name: &own.name, version: &own.version, sha256: &sha256, size: 7, control }
            })
            .collect();
        let xml = local_index(PackageKind::Rpm, Arch::Amd64, &local);
        let again = catalog(&xml)?;
        for index in again.places() {
            let (new, old) = (again.get(index), read.get(set[index]));
            assert_eq!((&new.name, &new.version, new.control()), (&old.name, &old.version, old.control()));
            let path = pool_path(PackageKind::Rpm, &old.name, &old.version, Arch::Amd64);
            assert_eq!(new.file.clone().map(|file| file.path), Ok(path));
        }
        let digest = Digest::of(xml.as_bytes());
        let (_, repomd) = local_release(PackageKind::Rpm, Arch::Amd64, &digest, xml.len() as u64);
        assert_eq!(parse_repomd("the test", repomd.as_bytes())?.primary.checksum, Checksum::Sha256(digest));
        Ok(())
    }

    #[test]
    fn unsupported_rpm_relation_is_reported_with_its_package() {
        let odd = PRIMARY.replace("(none or lib &gt;= 2)", "(a nor b)");
        let said = catalog(&odd)
            .and_then(|c| resolve(&c, &[Request::parse("app")], true))
            .err()
            .map(|e| e.report())
            .unwrap_or_default();
        assert!(said.contains("(a nor b)") && said.contains("app 1.0-2"), "{said}");
    }

    proptest! {
        #[test]
        fn rpm_metadata_parsers_do_not_panic_on_arbitrary_input(
            bytes in prop::collection::vec(any::<u8>(), 0..300), at in 0usize..1500, put in "\\PC{0,6}",
        ) {
            let mut empty = PackageIndex::new(PackageKind::Rpm, "amd64");
            let _ = read_primary("the test", &mut &bytes[..], 0, "x86_64", &Modules::default(), &mut empty);
            let _ = parse_repomd("the test", &bytes);
            let mut edited = PRIMARY.to_owned();
            edited.insert_str(at % PRIMARY.len(), &put);
            if let Ok(read) = catalog(&edited) {
                let _ = resolve(&read, &[Request::parse("app")], true);
            }
            let _ = parse_repomd("the test", edited.as_bytes());
        }
    }
}

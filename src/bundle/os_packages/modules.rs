//! Determines which packages of a repository belong to modules, from its `modules.yaml`
//! (<https://github.com/fedora-modularity/libmodulemd>). Pure.
//!
//! dnf installs such packages only when a stream of their module is enabled. That needs metadata which the local
//! repository of a bundle does not have.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::core::error::{Error, Result};
use crate::core::limits;

/// The modules of a repository, by package.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Modules {
    /// `NAME:STREAM` for each `name-epoch:version-release.arch`.
    streams: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Document {
    #[serde(default)]
    document: String,
    #[serde(default)]
    data: Option<yaml_serde::Value>,
}

#[derive(Deserialize)]
struct Module {
    name: String,
    stream: Stream,
    #[serde(default)]
    artifacts: Artifacts,
}

#[derive(Deserialize, Default)]
struct Artifacts {
    #[serde(default)]
    rpms: Vec<String>,
}

/// Some repositories write a stream like 18 without quotes.
#[derive(Deserialize)]
#[serde(untagged)]
enum Stream {
    Text(String),
    Whole(u64),
    Part(f64),
}

impl Modules {
    /// The largest `modules.yaml` that is read, in bytes. Those of the largest distributions have about 10 MB.
    pub const MOST: u64 = limits::PACKAGE_MODULES.most;

    /// Parses a `modules.yaml`. Documents of other types (defaults, translations) are skipped.
    ///
    /// Errors (`Invalid`): invalid YAML, more than 64 MiB (also after its aliases are expanded), a module without a
    /// name or stream.
    pub fn parse(what: &str, text: &str) -> Result<Self> {
        let broken = |e: yaml_serde::Error| Error::invalid(format!("{what} is not a list of modules")).source(e);
        limits::PACKAGE_MODULES.check(text.len() as u64).map_err(|e| Error::beyond(what, e))?;
        let mut streams = BTreeMap::new();
        for document in limits::yaml::documents(text).map_err(|e| Error::beyond(what, e))? {
            let Some(document) = Option::<Document>::deserialize(document).map_err(broken)? else { continue };
            let Some(data) = document.data.filter(|_| document.document == "modulemd") else { continue };
            let module: Module = yaml_serde::from_value(data).map_err(broken)?;
            let stream = match module.stream {
                Stream::Text(text) => text,
                Stream::Whole(number) => number.to_string(),
                Stream::Part(number) => number.to_string(),
            };
            let named = format!("{}:{stream}", module.name);
            streams.extend(module.artifacts.rpms.into_iter().map(|rpm| (rpm, named.clone())));
        }
        Ok(Self { streams })
    }

    /// The module and stream of a package; `None` when it belongs to no module. `version` has an epoch unless that is
    /// 0. A package whose release contains the mark of a module belongs to one, even when the repository does not list
    /// it.
    #[must_use]
    pub fn of(&self, name: &str, version: &str, arch: &str) -> Option<String> {
        let full = if version.contains(':') { version.to_owned() } else { format!("0:{version}") };
        let listed = self.streams.get(&format!("{name}-{full}.{arch}")).cloned();
        let release = version.rsplit('-').next().unwrap_or_default();
        let marked = [".module+", ".module_"].iter().any(|mark| release.contains(mark));
        listed.or_else(|| marked.then(|| "a module that the repository does not list".to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const TEXT: &str = "---
document: modulemd
version: 2
data:
  name: nodejs
  stream: 18
  artifacts: {rpms: ['nodejs-1:18.1.0-1.el9.x86_64', 'npm-0:9-1.el9.noarch']}
...
---
document: modulemd-defaults
version: 1
data: {module: nodejs, stream: '18'}
---
document: modulemd
version: 2
data: {name: ruby, stream: '3.1'}
...
";

    #[test]
    fn rpm_module_is_found_by_artifact_list_or_package_release() -> Result<()> {
        let modules = Modules::parse("the test", TEXT)?;
        assert_eq!(modules.of("nodejs", "1:18.1.0-1.el9", "x86_64").as_deref(), Some("nodejs:18"));
        assert_eq!(modules.of("npm", "9-1.el9", "noarch").as_deref(), Some("nodejs:18"));
        assert_eq!(modules.of("npm", "9-2.el9", "noarch"), None);
        assert!(Modules::default().of("perl", "4:5.26-1.module+el8+1+2", "x86_64").is_some());
        let long = format!("a: &a {}\nb: [{}]\n", "x".repeat(500 << 10), "*a,".repeat(200));
        for broken in ["a: [", "document: modulemd\ndata: {stream: 1}", &long] {
            assert!(Modules::parse("the test", broken).is_err(), "{broken:.100}");
        }
        Ok(())
    }

    proptest! {
        #[test]
        fn module_metadata_parser_does_not_panic_on_arbitrary_text(text in "(\\PC|\n){0,200}", cut in 0usize..400) {
            let _ = Modules::parse("the test", &text);
            let _ = Modules::parse("the test", TEXT.get(..cut).unwrap_or(TEXT));
        }
    }
}

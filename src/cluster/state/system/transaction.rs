//! What the package manager of a host would do to install and update packages from a bundle.

use std::collections::BTreeSet;
use std::io::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;

use crate::bundle::os_packages::local_release;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::escape::visible;
use crate::core::refusal::listed;
use crate::host::{Answer, Probe, Query};
use crate::inventory::{Arch, PackageKind};

/// The metadata of a bundle's repository, as a probe sends them.
#[derive(Debug, Clone)]
pub struct Metadata {
    kind: PackageKind,
    release: String,
    packed_index: String,
}

impl Metadata {
    /// Prepares the index of the packages of this type and architecture.
    pub fn new(kind: PackageKind, arch: Arch, index: &[u8]) -> Result<Self> {
        let mut packed = GzEncoder::new(Vec::new(), Compression::default());
        let packed =
            packed.write_all(index).and_then(|()| packed.finish()).context(|| "failed to pack an index".into())?;
        let (_, release) = local_release(kind, arch, &Digest::of(index), index.len() as u64);
        Ok(Self { kind, release, packed_index: STANDARD.encode(packed) })
    }
}

/// The packages that a host must get.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Transaction {
    pub install: BTreeSet<String>,
    pub update: BTreeSet<String>,
}

impl Transaction {
    /// The probe with which apt or dnf simulates it.
    #[must_use]
    pub fn probe(&self, metadata: &Metadata) -> Probe {
        let mut arguments = vec![metadata.packed_index.clone(), metadata.release.clone()];
        let lists = [&self.install, &self.update];
        match metadata.kind {
            PackageKind::Deb => {
                arguments.extend(lists.into_iter().flatten().cloned());
                Probe::Shell(Query::SimulateDeb, arguments)
            }
            PackageKind::Rpm => {
                arguments.extend(lists.map(|names| names.iter().map(String::as_str).collect::<Vec<_>>().join(" ")));
                Probe::Shell(Query::SimulateRpm, arguments)
            }
        }
    }

    /// Reads the answer to [`probe`](Self::probe). `None` when the host would get every package, and lose none.
    ///
    /// Errors: the simulation did not run to its end.
    pub fn obstacle(&self, answer: &Answer) -> Result<Option<Obstacle>> {
        let lines: Vec<&str> = answer.output()?.lines().collect();
        if lines.last() != Some(&"end") {
            return Err(Error::failed("the answer is incomplete"));
        }
        let after = |word: &str| lines.iter().filter_map(|line| line.strip_prefix(word)).collect::<Vec<_>>();
        let (refusals, removed, gets) = (after("refuses "), after("removes "), after("gets "));
        let wanted = self.install.iter().chain(&self.update).map(String::as_str);
        let lacks: Vec<&str> = wanted.filter(|name| !gets.contains(name)).collect();
        Ok(if !refusals.is_empty() {
            let causes: String = refusals.join("; ").chars().take(1000).collect();
            Some(Obstacle::Refuses(visible(&causes).to_string()))
        } else if !removed.is_empty() {
            Some(Obstacle::Removes(visible(&listed(removed)).to_string()))
        } else {
            (!lacks.is_empty()).then(|| Obstacle::HoldsBack(listed(lacks)))
        })
    }
}

/// Why a transaction would not do what the plan says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// The package manager refuses it with these words.
    Refuses(String),
    /// It removes these packages.
    Removes(String),
    /// It leaves these packages as they are.
    HoldsBack(String),
}

//! The licence of an artifact, from the label of an image or from `bundles/licences.toml`. Pure.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};
use spdx::Expression;

use crate::bundle::store::manifest::{Artifact, ArtifactKind};
use crate::core::Digest;

/// The licences that images state in their labels (`org.opencontainers.image.licenses`), by the digest of their
/// manifest.
pub type Labels = BTreeMap<Digest, String>;

/// The value of SPDX for an unknown licence.
pub const NO_ASSERTION: &str = "NOASSERTION";

/// The source of a licence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum LicenceBasis {
    /// The image states it in its label or annotation.
    ImageLabel,
    /// The program is listed in `bundles/licences.toml`.
    KnownProgram,
    /// Nothing is known.
    Unknown,
}

/// The licence of an artifact.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Licence {
    /// A valid SPDX expression; `None` when the licence is unknown.
    pub expression: Option<String>,
    /// The text of an image's label when it is not an SPDX expression.
    pub said: Option<String>,
    /// The source of the licence.
    pub basis: LicenceBasis,
}

impl Licence {
    /// The expression, or [`NO_ASSERTION`].
    #[must_use]
    pub fn or_no_assertion(&self) -> &str {
        self.expression.as_deref().unwrap_or(NO_ASSERTION)
    }
}

/// An entry of `bundles/licences.toml`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Program {
    name: String,
    licence: String,
    /// `vendor:product`, as in the CPE dictionary.
    cpe: Option<String>,
    /// The page that states the licence. It is for people; a test checks that every entry has one.
    #[cfg_attr(not(test), expect(dead_code, reason = "for the table's readers"))]
    source: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    program: Vec<Program>,
}

// The table is embedded at compile time, and a test parses it. So the error case does not occur in a release.
static TABLE: LazyLock<std::result::Result<Vec<Program>, toml::de::Error>> = LazyLock::new(|| {
    toml::from_str::<Table>(include_str!("../../../bundles/licences.toml")).map(|table| table.program)
});

fn program(artifact: &Artifact) -> Option<&'static Program> {
    let name = match artifact.kind {
        ArtifactKind::Image => repository(&artifact.name).rsplit('/').next()?,
        ArtifactKind::Binary | ArtifactKind::Archive => crate::bundle::lock::upgrade_path::program(&artifact.name),
        _ => return None,
    };
    TABLE.as_ref().ok()?.iter().find(|p| p.name == name)
}

/// The name of an image without its tag. Before a digest it ends with `@sha256`, which the SBOMs of stored bundles have, and
/// `bundle verify` compares.
pub(in crate::bundle) fn repository(image: &str) -> &str {
    match image.rsplit_once(':') {
        // The colon is before a port of the registry and not before a tag.
        Some((repository, tag)) if !tag.contains('/') => repository,
        _ => image,
    }
}

/// The licence of an artifact. The label of an image takes precedence over the table.
#[must_use]
pub fn licence(artifact: &Artifact, labels: &Labels) -> Licence {
    if artifact.kind == ArtifactKind::Image
        && let Some(said) = labels.get(&artifact.digest)
    {
        let expression = expression(said);
        let said = expression.is_none().then(|| said.clone());
        return Licence { expression, said, basis: LicenceBasis::ImageLabel };
    }
    match program(artifact) {
        Some(known) => {
            Licence { expression: Some(known.licence.clone()), said: None, basis: LicenceBasis::KnownProgram }
        }
        None => Licence { expression: None, said: None, basis: LicenceBasis::Unknown },
    }
}

/// Converts a text to a valid SPDX expression of listed licences. Deprecated and imprecise names are corrected.
/// Anything else is `None`, also a `LicenseRef-`, which is defined only in the document that it comes from.
fn expression(text: &str) -> Option<String> {
    let text = text.trim();
    let listed = |text: &str| {
        Expression::parse(text).is_ok_and(|parsed| {
            parsed
                .requirements()
                .all(|r| r.req.license.id().is_some() && r.req.addition.as_ref().is_none_or(|a| a.id().is_some()))
        })
    };
    if listed(text) {
        return Some(text.to_owned());
    }
    Expression::canonicalize(text).ok().flatten().filter(|canonical| listed(canonical))
}

/// The CPE 2.3 name of this version of the program; `None` for programs without an entry in the CPE dictionary.
#[must_use]
pub(in crate::bundle) fn cpe(artifact: &Artifact) -> Option<String> {
    let product = program(artifact)?.cpe.as_deref()?;
    let version = artifact.version.strip_prefix('v').unwrap_or(&artifact.version);
    // The numeric suffix of an image's tag (etcd:3.6.8-0) is the revision of the image. Any other suffix is part of the
    // program's version.
    let version = match version.split_once('-') {
        Some((program, revision)) if revision.bytes().all(|b| b.is_ascii_digit()) => program,
        _ => version,
    };
    let plain = !version.is_empty() && version.bytes().all(|b| b.is_ascii_digit() || b == b'.');
    plain.then(|| format!("cpe:2.3:a:{product}:{version}:*:*:*:*:*:*:*"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::bundle::sample::artifact;

    #[test]
    fn licence_table_is_valid_and_sorted_by_name() {
        let table = TABLE.as_ref().unwrap_or_else(|e| panic!("{e}"));
        assert!(table.windows(2).all(|w| w[0].name < w[1].name), "sorted by name, none twice");
        for program in table {
            assert_eq!(expression(&program.licence).as_ref(), Some(&program.licence), "{}", program.name);
            assert!(program.source.starts_with("https://"), "{}", program.name);
            let cpe = program.cpe.as_deref().unwrap_or("vendor:product");
            assert!(cpe.split(':').count() == 2 && cpe.bytes().all(|b| b.is_ascii_lowercase() || b":._-".contains(&b)));
        }
    }

    #[test]
    fn licence_is_read_from_image_label_before_licence_table() {
        let labels = Labels::new();
        for (kind, name, want) in [
            (ArtifactKind::Image, "registry.k8s.io/coredns/coredns:v1.14.2", Some("Apache-2.0")),
            (ArtifactKind::Image, "localhost:5000/kube-proxy", Some("Apache-2.0")),
            (ArtifactKind::Image, "docker.io/library/busybox:1.36", Some("GPL-2.0-only")),
            (ArtifactKind::Image, "registry.example/app:1", None),
            (ArtifactKind::Archive, "cni-plugins", Some("Apache-2.0")),
            (ArtifactKind::Chart, "etcd", None),
        ] {
            let found = licence(&artifact(kind, name, "1"), &labels);
            assert_eq!(found.expression.as_deref(), want, "{name}");
        }
        let image = artifact(ArtifactKind::Image, "docker.io/library/busybox:1.36", "1.36");
        for (said, want) in [
            ("MIT", Some("MIT")),
            (" Apache-2.0 OR MIT ", Some("Apache-2.0 OR MIT")),
            ("GPL-2.0", Some("GPL-2.0-only")),
            ("Apache-2.0 WITH LLVM-exception", Some("Apache-2.0 WITH LLVM-exception")),
            ("LicenseRef-ours", None),
            ("ask the vendor", None),
            ("", None),
        ] {
            let found = licence(&image, &Labels::from([(image.digest.clone(), said.to_owned())]));
            assert_eq!(found.expression.as_deref(), want, "{said}");
            assert_eq!(found.said.is_some(), want.is_none());
            assert_eq!(found.basis, LicenceBasis::ImageLabel);
        }
    }

    #[test]
    fn cpe_has_release_version_and_is_omitted_for_prerelease() {
        let of = |name: &str, version: &str| cpe(&artifact(ArtifactKind::Image, name, version));
        assert_eq!(of("r.io/etcd:3.6.8-0", "3.6.8-0").as_deref(), Some("cpe:2.3:a:etcd:etcd:3.6.8:*:*:*:*:*:*:*"));
        assert_eq!(of("r.io/kube-proxy:v1.36.2", "v1.36.2").map(|c| c.contains(":1.36.2:")), Some(true));
        assert_eq!(of("r.io/etcd:3.6.0-rc.1", "3.6.0-rc.1"), None);
        assert_eq!(of("r.io/etcd:a:*", "a:*"), None);
        assert_eq!(of("r.io/pause:3.10", "3.10"), None);
    }

    proptest! {
        #[test]
        fn licence_label_gives_valid_spdx_expression_or_none(text in "\\PC{0,60}|([A-Z-]{1,12}|AND|OR|WITH|[()+ /])*") {
            if let Some(found) = expression(&text) {
                prop_assert!(Expression::parse(&found).is_ok());
            }
        }
    }
}

//! Selects the parts of a lock that `provision bundle lock --update NAME` updates, from the lock and the inventory.
//! Pure.

use std::collections::BTreeSet;

use super::file::Lock;
use super::requirements::FileWant;
use crate::bundle::documents::diff::tagged;
use crate::core::error::{Error, Result};
use crate::core::image::full_name;
use crate::core::nearest::nearest;
use crate::inventory::{Inventory, PackageKind};

/// The names that select all parts of a kind.
const KINDS: [&str; 6] = ["files", "images", "charts", "manifests", "git", "packages"];

/// Parts of a lock by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::bundle) struct Parts {
    /// Names of files, like `containerd`.
    pub(in crate::bundle) files: BTreeSet<String>,
    /// Full names of images.
    pub(in crate::bundle) images: BTreeSet<String>,
    /// Namespace and name of each release.
    pub(in crate::bundle) charts: BTreeSet<(String, String)>,
    /// Names of raw manifests.
    pub(in crate::bundle) manifests: BTreeSet<String>,
    /// Names of git repositories.
    pub(in crate::bundle) git: BTreeSet<String>,
    /// Types of packages.
    pub(in crate::bundle) packages: BTreeSet<PackageKind>,
}

impl Parts {
    /// The parts that the lock contains.
    pub(in crate::bundle) fn of_lock(lock: &Lock) -> Self {
        Self {
            files: lock.files.iter().map(|f| f.name.clone()).collect(),
            images: lock.images.iter().map(|i| i.name.clone()).collect(),
            charts: lock.charts.iter().map(|c| (c.namespace.clone(), c.name.clone())).collect(),
            manifests: lock.manifests.iter().map(|m| m.name.clone()).collect(),
            git: lock.git.iter().map(|g| g.name.clone()).collect(),
            packages: lock.packages.iter().map(|p| p.kind).collect(),
        }
    }

    /// The parts that the inventory lists: `files` and `images` as [`wanted`](super::requirements::wanted) returns them,
    /// charts, manifests, packages, and the `images` of its charts and manifests. The images that kubeadm lists are not
    /// among them.
    pub(in crate::bundle) fn of_inventory(inv: &Inventory, files: &[FileWant], images: &[String]) -> Self {
        let added = inv.charts.iter().flat_map(|c| &c.images).chain(inv.manifests.iter().flat_map(|m| &m.images));
        Self {
            files: files.iter().map(|f| f.name.to_owned()).collect(),
            images: images.iter().cloned().chain(added.filter_map(|i| full_name(i))).collect(),
            charts: inv.charts.iter().map(|c| (c.namespace.clone(), c.name.clone())).collect(),
            manifests: inv.manifests.iter().map(|m| m.name.clone()).collect(),
            git: inv.git.iter().map(|g| g.name.clone()).collect(),
            packages: inv.packages.repository.iter().map(|r| r.kind).collect(),
        }
    }

    /// The union of both.
    pub(in crate::bundle) fn with(mut self, other: Self) -> Self {
        self.files.extend(other.files);
        self.images.extend(other.images);
        self.charts.extend(other.charts);
        self.manifests.extend(other.manifests);
        self.git.extend(other.git);
        self.packages.extend(other.packages);
        self
    }

    fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The parts with this name. When there is none, all parts of the kind with this name.
    fn named(&self, name: &str) -> Self {
        let is_image = |image: &str| image == name || tagged(image).is_some_and(|(untagged, _)| untagged == name);
        let is_chart =
            |c: &(String, String)| c.1 == *name || name.split_once('/') == Some((c.0.as_str(), c.1.as_str()));
        let found = Self {
            files: self.files.iter().filter(|f| *f == name).cloned().collect(),
            images: self.images.iter().filter(|i| is_image(i)).cloned().collect(),
            charts: self.charts.iter().filter(|c| is_chart(c)).cloned().collect(),
            manifests: self.manifests.iter().filter(|m| *m == name).cloned().collect(),
            git: self.git.iter().filter(|g| *g == name).cloned().collect(),
            packages: self.packages.iter().copied().filter(|k| k.as_str() == name).collect(),
        };
        if found.is_empty() { self.of_kind(name) } else { found }
    }

    fn of_kind(&self, kind: &str) -> Self {
        let all = self.clone();
        match kind {
            "files" => Self { files: all.files, ..Self::default() },
            "images" => Self { images: all.images, ..Self::default() },
            "charts" => Self { charts: all.charts, ..Self::default() },
            "manifests" => Self { manifests: all.manifests, ..Self::default() },
            "git" => Self { git: all.git, ..Self::default() },
            "packages" => Self { packages: all.packages, ..Self::default() },
            _ => Self::default(),
        }
    }
}

/// Whether one of the names may select an image that kubeadm lists: it is `images`, or it looks like an image and is
/// not in `known`.
pub(in crate::bundle) fn may_be_of_kubeadm(known: &Parts, names: &[String]) -> bool {
    names.iter().any(|n| n == "images" || (n.contains('/') && known.named(n).is_empty()))
}

/// Returns the parts with these names. `known` has all parts of the lock and the inventory.
///
/// Errors (`Invalid`): a name that is in neither.
pub(in crate::bundle) fn choose(known: &Parts, lock: &Lock, inv: &Inventory, names: &[String]) -> Result<Parts> {
    let mut chosen = Parts::default();
    for name in names {
        let found = known.named(name);
        if found.is_empty() {
            return Err(unknown(known, lock, inv, name));
        }
        chosen = chosen.with(found);
    }
    Ok(chosen)
}

fn unknown(known: &Parts, lock: &Lock, inv: &Inventory, name: &str) -> Error {
    if KINDS.contains(&name) {
        return Error::invalid(format!("there are no {name} in the lock or the inventory"))
            .hint(format!("remove `--update {name}`, or add {name} to the inventory first"));
    }
    let mut all: BTreeSet<&str> = known.files.iter().chain(&known.images).map(String::as_str).collect();
    all.extend(known.charts.iter().map(|(_, name)| name.as_str()));
    all.extend(known.manifests.iter().chain(&known.git).map(String::as_str));
    all.extend(known.packages.iter().map(|k| k.as_str()));
    let all: Vec<&str> = all.into_iter().collect();
    let error = Error::invalid(format!(
        "there is no `{name}` in the lock or the inventory; there are:\n  {}",
        all.join("\n  ")
    ));
    let locked = lock.packages.iter().find(|p| p.name == name || p.repository == name).map(|p| p.kind);
    let has = |n: &String| n == name;
    let asked = inv.packages.repository.iter().find(|r| r.name == name || r.names.iter().any(has)).map(|r| r.kind);
    if let Some(kind) = locked.or(asked) {
        return error.hint(format!("packages of one type are updated together: --update {}", kind.as_str()));
    }
    match nearest(name, &all) {
        Some(near) => error.hint(format!("did you mean `{near}`?")),
        None => error.hint("use a name of the inventory or the lock; name an image by its full name"),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;
    use crate::bundle::lock::requirements::wanted;

    const LOCK: &str = r#"
format_version = 1
kubernetes = "1.36.2"
[[file]]
kind = "archive"
name = "containerd"
version = "2.0.0"
arch = "amd64"
sha256 = "sha256:0000000000000000000000000000000000000000000000000000000000000000"
url = "https://mirror.example/containerd.tar.gz"
[[image]]
name = "registry.example:5000/team/web:v1"
digest = "sha256:0000000000000000000000000000000000000000000000000000000000000000"
manifests = {}
[[image]]
name = "registry.example:5000/team/web:v2"
digest = "sha256:0000000000000000000000000000000000000000000000000000000000000000"
manifests = {}
[[package]]
type = "deb"
name = "curl"
version = "1"
arch = "amd64"
sha256 = "sha256:0000000000000000000000000000000000000000000000000000000000000000"
size = 1
url = "https://mirror.example/curl.deb"
repository = "main"
release = "https://mirror.example/InRelease"
key = "00"
control = {}
"#;
    const MORE: &str = "\n[[charts]]\nname = \"shop\"\nnamespace = \"prod\"\nsource = { path = \"c\" }\n\
                        images = [\"busybox:1.36\"]\n[[manifests]]\nname = \"limits\"\npath = \"l.yaml\"\n";

    fn inventory(more: &str) -> Inventory {
        crate::inventory::parse(&format!("{}{more}", crate::inventory::SAMPLE)).unwrap().inventory
    }

    fn chosen_with(more: &str, names: &[&str]) -> Result<Parts> {
        let (lock, inv) = (Lock::from_toml(LOCK, "x").unwrap(), inventory(more));
        let wanted = wanted(&inv).unwrap();
        let known = Parts::of_lock(&lock).with(Parts::of_inventory(&inv, &wanted.files, &wanted.images));
        let names: Vec<String> = names.iter().map(|n| (*n).to_owned()).collect();
        choose(&known, &lock, &inv, &names)
    }

    fn chosen(name: &str) -> Result<Parts> {
        chosen_with("", &[name])
    }

    #[test]
    fn update_by_name_selects_matching_entries_of_lock() {
        assert_eq!(chosen("containerd").unwrap().files.len(), 1);
        assert_eq!(chosen("registry.example:5000/team/web").unwrap().images.len(), 2);
        assert_eq!(chosen("registry.example:5000/team/web:v2").unwrap().images.len(), 1);
        assert!(chosen("deb").unwrap().packages.contains(&PackageKind::Deb));
    }

    #[test]
    fn update_by_name_selects_entries_that_only_the_inventory_has() {
        for name in ["shop", "prod/shop", "charts"] {
            assert_eq!(chosen_with(MORE, &[name]).unwrap().charts.len(), 1, "{name}");
        }
        assert_eq!(chosen_with(MORE, &["limits"]).unwrap().manifests.len(), 1);
        // A file that is not in the lock, and an image that a chart adds.
        assert_eq!(chosen_with(MORE, &["helm"]).unwrap().files.len(), 1);
        assert!(chosen("helm").is_err());
        let image = chosen_with(MORE, &["docker.io/library/busybox"]).unwrap();
        assert!(image.images.contains("docker.io/library/busybox:1.36"), "{image:?}");
        // kubeadm has to run only when a name may be one of its images.
        let known = Parts::of_lock(&Lock::from_toml(LOCK, "x").unwrap());
        for (name, may) in [("registry.k8s.io/etcd", true), ("images", true), ("contanerd", false), ("web", false)] {
            assert_eq!(may_be_of_kubeadm(&known, &[name.to_owned()]), may, "{name}");
        }
        assert!(!may_be_of_kubeadm(&known, &["registry.example:5000/team/web".to_owned()]));
    }

    #[test]
    fn update_by_kind_selects_all_entries_of_that_kind() {
        let files = chosen("files").unwrap().files;
        assert!(files.contains("containerd") && files.contains("kubeadm"), "{files:?}");
        assert_eq!(chosen("packages").unwrap().packages.len(), 1);
        let error = chosen("charts").err().unwrap().report();
        assert!(error.contains("there are no charts") && error.contains("Hint: "), "{error}");
        let both = chosen_with("", &["containerd", "images", "images"]).unwrap();
        assert!(both.files.len() == 1 && both.images.len() >= 2 && both.packages.is_empty(), "{both:?}");
        // A kind without any part is an error, also when another name selects something.
        assert!(chosen_with("", &["images", "charts"]).is_err());
    }

    #[test]
    fn update_with_unknown_name_fails_and_lists_valid_names() {
        for (name, hint) in [
            ("contanerd", "did you mean `containerd`?"),
            ("curl", "--update deb"),
            ("main", "--update deb"),
            ("postgres", "by its full name"),
            ("", "by its full name"),
        ] {
            let error = chosen(name).err().unwrap().report();
            assert!(
                error.contains(hint) && error.contains("\n  containerd\n") && error.contains("\n  deb\n"),
                "{error}"
            );
            assert!(error.contains("\n  registry.example:5000/team/web:v1"), "{name}: {error}");
        }
    }
}

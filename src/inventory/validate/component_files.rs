//! Validates the files and directories of the control plane's components.

use std::collections::BTreeSet;
use std::path::Path as FilePath;

use super::syntax::is_node_path;
use crate::inventory::Inventory;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};

/// Directories that kubeadm mounts into the components read-only, so that nothing can be mounted inside them.
const MOUNTED: [&str; 6] = [
    "/etc/kubernetes/pki",
    "/etc/ssl/certs",
    "/etc/pki",
    "/etc/ca-certificates",
    "/usr/share/ca-certificates",
    "/usr/local/share/ca-certificates",
];
/// Directories on a control plane that other programs own or that the component's image needs.
const OWNED: [&str; 14] = [
    "/bin",
    "/dev",
    "/etc",
    "/lib",
    "/lib64",
    "/proc",
    "/root",
    "/sbin",
    "/sys",
    "/usr",
    "/var/lib/containerd",
    "/var/lib/etcd",
    "/var/lib/kubelet",
    "/var/lib/provision",
];

/// Whether `path` is `dir` or is inside it.
pub(super) fn is_in(path: &str, dir: &str) -> bool {
    path.strip_prefix(dir).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// An absolute path in its shortest form.
pub(super) fn is_plain(path: &str) -> bool {
    is_node_path(path) && path.len() <= 256 && path.split('/').skip(1).all(|part| !part.is_empty() && part != ".")
}

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    for (name, _, component) in inventory.components() {
        let mut paths = BTreeSet::new();
        for (index, file) in component.files.iter().enumerate() {
            let place = under(&under(&at([name, "files"]), index), "path");
            one(place, &file.path, &MOUNTED, &mut paths, "like \"/etc/kubernetes/audit-policy.yaml\"", found);
        }
        for (index, dir) in component.directories.iter().enumerate() {
            let place = under(&at([name, "directories"]), index);
            one(place, dir, &OWNED, &mut paths, "like \"/var/log/kubernetes\"", found);
        }
    }
}

fn one<'a>(
    place: Path,
    path: &'a str,
    forbidden: &[&str],
    paths: &mut BTreeSet<&'a str>,
    example: &str,
    found: &mut Vec<Finding>,
) {
    let written = shown(path);
    // `/` and a directory above one of these would hide it.
    let taken = forbidden.iter().find(|dir| is_in(path, dir) || is_in(dir, path) || path == "/");
    let (message, help) = if !is_plain(path) {
        (format!("\"{written}\" is not an absolute path of a node"), format!("write it {example}"))
    } else if let Some(dir) = taken {
        (
            format!("nothing can be mounted at {written}, because the component or the node uses {dir}"),
            format!("use another path, {example}"),
        )
    } else if !paths.insert(path) {
        (format!("{written} is listed twice"), "remove one of them".to_owned())
    } else {
        return;
    };
    found.push(Finding::error(place, message, help));
}

/// Returns a warning for each source of a file that `there` does not find.
pub(crate) fn missing_component_files(inventory: &Inventory, there: &dyn Fn(&FilePath) -> bool) -> Vec<Finding> {
    let mut found = Vec::new();
    for (name, _, component) in inventory.components() {
        for (index, file) in component.files.iter().enumerate().filter(|(_, f)| !there(&f.source)) {
            found.push(Finding::warning(
                under(&under(&at([name, "files"]), index), "source"),
                format!("there is no {} beside the inventory", shown(&file.source.display().to_string())),
                "`plan` and `apply` need it; a host that only builds bundles does not",
            ));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use crate::inventory::parse;

    #[test]
    fn invalid_file_and_directory_paths_of_a_component_are_refused() {
        let problems = |table: &str| {
            let text = format!(
                "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[endpoint]\nmode = \"first-node\"\n[apiserver]\n{table}\n\
                 [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n"
            );
            parse(&text).err().map(|all| all.into_iter().map(|d| d.message).collect::<Vec<_>>())
        };
        let file = |path: &str| problems(&format!("files = [{{ path = \"{path}\", source = \"a.yaml\" }}]"));
        let dir = |path: &str| problems(&format!("directories = [\"{path}\"]"));
        assert_eq!(file("/etc/kubernetes/audit-policy.yaml"), None);
        assert_eq!(dir("/var/log/kubernetes"), None);
        assert_eq!(dir("/run/kms"), None);
        for path in ["a.yaml", "/etc//a", "/etc/../a", "/a/", "/etc/kubernetes/pki/a.yaml", "/etc/kubernetes", "/"] {
            assert_eq!(file(path).map(|all| all.len()), Some(1), "{path}");
        }
        for path in ["/", "/var", "/var/lib/etcd", "/var/lib/etcd/member", "/etc/kubernetes", "/usr/local/bin", "logs"]
        {
            assert_eq!(dir(path).map(|all| all.len()), Some(1), "{path}");
        }
        assert_eq!(dir("/var/log/a\", \"/var/log/a").map(|all| all.len()), Some(1));
    }
}

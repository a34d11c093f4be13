//! Refuses local charts and manifests that contain a private file of the inventory.

use std::path::{Path, PathBuf};

use crate::bundle::build::tar_members::archive_members;
use crate::core::error::{Error, Result};
use crate::core::{Digest, limits};
use crate::inventory::Inventory;

/// The private files that this machine has, each with its digest. An empty file has no secret.
fn private_files(inv: &Inventory) -> impl Iterator<Item = (PathBuf, Digest)> {
    inv.private_files().into_iter().filter_map(|path| {
        let content = limits::read(&path, limits::TEXT_FILE).ok().filter(|content| !content.trim_ascii().is_empty())?;
        Some((path, Digest::of(&content)))
    })
}

/// Checks the chart that was packed from `path`.
///
/// Errors (`Invalid`): a member has the content of a private file.
pub(super) fn refuse_private_members(inv: &Inventory, path: &Path, packed: &[u8]) -> Result<()> {
    let members = archive_members(packed, &path.display().to_string())?;
    let values_files = inv.values_files();
    for (private, digest) in private_files(inv) {
        // A file of values often begins as a copy of the chart's defaults, which are no secret.
        let may_copy_defaults = values_files.contains(&private) && !is_inside(&private, &inv.locate(path));
        let mut copies = members.iter().filter(|member| member.digest == digest);
        if let Some(member) = copies.find(|member| !(may_copy_defaults && member.path.ends_with("/values.yaml"))) {
            return Err(leak(&format!("{} of the chart {}", member.path, path.display()), &private));
        }
    }
    Ok(())
}

/// Whether a file of default values is that of the chart in `dir`, or of one of its subcharts.
fn is_inside(file: &Path, dir: &Path) -> bool {
    let (Ok(file), Ok(dir)) = (file.canonicalize(), dir.canonicalize()) else { return false };
    file.starts_with(dir) && file.ends_with("values.yaml")
}

/// Errors (`Invalid`): the manifest from `path` is a private file.
pub(super) fn refuse_private_manifest(inv: &Inventory, path: &Path, digest: &Digest) -> Result<()> {
    let same = private_files(inv).find(|(_, private)| private == digest);
    same.map_or(Ok(()), |(private, _)| Err(leak(&format!("the manifest {}", path.display()), &private)))
}

fn leak(what: &str, private: &Path) -> Error {
    Error::invalid(format!("{what} has the content of {}, which must stay out of the bundle", private.display()))
        .hint("move the private content to a file outside the chart, then run `provision bundle lock --keep`")
        .hint("remove the chart's own values.yaml from `values_files`, if it is there: helm reads it anyway")
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::super::local::read_chart;
    use super::*;

    const INVENTORY: &str = "[cluster]\nname = 't'\nversion = '1.36.2'\n[endpoint]\nmode = 'first-node'\n\
        [[hosts]]\nname = 'a'\naddress = '192.0.2.1'\nrole = 'both'\nkey_file = 'id'\n\
        [[charts]]\nname = 'shop'\nsource = { path = 'shop' }\nvalues_files = ['shop/prod.yaml']\n";

    #[test]
    fn values_files_stay_out_of_a_chart_and_copies_of_private_files_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
        std::fs::create_dir(dir.path().join("shop")).unwrap();
        write("shop/Chart.yaml", "name: shop\nversion: 1.0.0\n");
        write("shop/values.yaml", "replicas: 1\n");
        write("shop/prod.yaml", "password: planted\n");
        write("id", "a key\n");
        write("inventory.toml", INVENTORY);
        let mut inv = crate::inventory::load(&dir.path().join("inventory.toml")).unwrap().inventory;
        let shop = Path::new("shop");

        // Charts are not compressed.
        let packed = String::from_utf8_lossy(&read_chart(&inv, shop).unwrap()).into_owned();
        assert!(packed.contains("replicas") && !packed.contains("planted"));

        for secret in ["password: planted\n", "a key\n"] {
            write("shop/copy", secret);
            assert!(read_chart(&inv, shop).unwrap_err().report().contains("shop/copy of the chart"));
            assert!(refuse_private_manifest(&inv, shop, &Digest::of(secret.as_bytes())).is_err());
        }

        write("shop/copy", "");
        inv.charts[0].values_files = vec!["shop/values.yaml".into()];
        assert!(read_chart(&inv, shop).unwrap_err().report().contains("shop/values.yaml of the chart"));
    }
}

//! `provision bundle push` into registries with the limits of hosted ones, and the check of `plan` for their images.

use std::process::Command;

use provision::bundle::Bundle;
use provision::registry::missing_images;

use super::faulty::{Fault, Faulty};
use super::made::Made;
use super::running::docker_registry;
use crate::support::site::text;
use crate::support::world::{INVENTORY, read};

fn push(made: &Made, registry: &str, more: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_provision"));
    command
        .args(["bundle", "push", &format!("{registry}/site"), "--plain-http", "--allow-unsigned", "-b"])
        .arg(made.path())
        .args(more);
    let out = command.output().unwrap();
    (out.status.code(), text(&out))
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn blob_is_sent_in_one_request_when_a_piece_is_refused() {
    let (made, dir) = (Made::new(), tempfile::tempdir().unwrap());
    let registry = docker_registry(dir.path(), "", "");
    let hosted = Faulty::start(&registry.address);
    (0..50).for_each(|_| hosted.fail("PATCH", "/blobs/uploads/", Fault::Status(405)));
    let (code, printed) = push(&made, &hosted.address, &[]);
    assert_eq!(code, Some(0), "{printed}");
    assert!(hosted.log().iter().any(|line| line.starts_with("PATCH")), "no blob is large enough for pieces");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn all_missing_repositories_are_listed_at_once() {
    let (made, dir) = (Made::new(), tempfile::tempdir().unwrap());
    let registry = docker_registry(dir.path(), "", "");
    let hosted = Faulty::start(&registry.address);
    (0..500).for_each(|_| hosted.fail("POST", "/blobs/uploads/", Fault::Status(404)));
    let (code, printed) = push(&made, &hosted.address, &[]);
    let all = provision::registry::repositories(Bundle::open(&made.path()).unwrap().manifest());
    let all: std::collections::BTreeSet<String> = all.into_values().collect();
    assert!(code == Some(1) && all.len() > 2, "{printed}");
    assert!(all.iter().all(|name| printed.contains(&format!("\n  site/{name}\n"))), "{all:?}: {printed}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn registry_that_refuses_artifacts_gets_all_images_by_the_option_of_the_hint() {
    let (made, dir) = (Made::new(), tempfile::tempdir().unwrap());
    let registry = docker_registry(dir.path(), "", "");
    let hosted = Faulty::start(&registry.address);
    (0..50).for_each(|_| hosted.fail("PUT", "/kubeadm/manifests/", Fault::Status(400)));
    let inv = read(&format!(
        "{INVENTORY}[registry]\nmode = \"external\"\nurls = [\"http://{}\"]\nprefix = \"site\"\n",
        registry.address
    ));
    let bundle = Bundle::open(&made.path()).unwrap();
    let (code, printed) = push(&made, &hosted.address, &[]);
    assert!(code == Some(1) && printed.contains("add --images-only"), "{printed}");
    assert!(!missing_images(&inv, bundle.manifest()).await.unwrap().missing.is_empty());
    assert_eq!(push(&made, &hosted.address, &["--images-only"]).0, Some(0));
    assert_eq!(missing_images(&inv, bundle.manifest()).await.unwrap().missing, [].into());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn registry_that_takes_only_tokens_is_named_beside_its_missing_images() {
    let (made, dir) = (Made::new(), tempfile::tempdir().unwrap());
    let registry = docker_registry(dir.path(), "", "");
    let hosted = Faulty::start(&registry.address);
    hosted.want_token("YTpi");

    let password = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&password, "b").unwrap();
    let url = format!("http://{}", hosted.address);
    let auth = format!("{{ user = 'a', password_file = '{}' }}", password.path().display());
    let inv = read(&format!("{INVENTORY}[registry]\nmode = 'external'\nurls = ['{url}']\nauth = {auth}\n"));

    let presence = missing_images(&inv, Bundle::open(&made.path()).unwrap().manifest()).await.unwrap();
    assert_eq!(presence.need_tokens, [url]);
    assert!(!presence.missing.is_empty());
}

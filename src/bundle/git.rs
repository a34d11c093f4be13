//! git repositories in a bundle. Each is one file in the format of `git bundle` (gitformat-bundle(5)), which `git clone`
//! reads too. The program git of this machine fetches and pushes them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read as _, Seek as _, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};

use super::build::placement::place_cached;
use super::download::transfer::{cached, into_cache};
use super::progress::reported;
use super::store::layout::artifact_manifest;
use super::store::manifest::{Artifact, ArtifactKind, BlobRef, BundleManifest, LockedGit, Verified};
use super::store::reader::Bundle;
use super::store::verified_copy::{create, hash_copy, private_dir};
use crate::core::error::{Context as _, Error, FailedCommand, Result};
use crate::core::{Digest, Outcome, Sink};
use crate::inventory::{GitRepository, Inventory, is_git_ref, is_git_url};

/// The settings that determine the bytes of a pack. With them, one version of git always writes the same one.
const PACK: [&str; 9] = [
    "pack-objects",
    "--revs",
    "--stdout",
    "--threads=1",
    "--no-reuse-object",
    "--delta-base-offset",
    "--window=10",
    "--depth=50",
    "--compression=6",
];

/// An empty repository that is deleted on drop. All its functions block.
struct Scratch(tempfile::TempDir);

impl Scratch {
    fn new() -> Result<Self> {
        let this = Self(private_dir()?);
        this.text(&["init", "--bare", "--quiet", "--template=", "--object-format=sha1"])?;
        Ok(this)
    }

    fn run(&self, args: &[&str], input: Stdio, output: Stdio) -> Result<Vec<u8>> {
        let mut git = Command::new("git");
        // In a hook of git, these name the repository of the hook.
        for name in ["GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_OBJECT_DIRECTORY", "GIT_ALTERNATE_OBJECT_DIRECTORIES"] {
            git.env_remove(name);
        }
        git.env("GIT_DIR", self.0.path()).args(["-c", "transfer.fsckObjects=true", "-c", "gc.auto=0"]).args(args);
        let out = git.stdin(input).stdout(output).output();
        let out = out.map_err(|e| Error::failed("failed to run git").source(e).hint("install git 2.29 or later"))?;
        if out.status.success() {
            return Ok(out.stdout);
        }
        let line = format!("git {}", args.join(" "));
        let command = FailedCommand::new(line, out.status.to_string(), &String::from_utf8_lossy(&out.stderr));
        Err(Error::failed("git failed").command(command))
    }

    fn text(&self, args: &[&str]) -> Result<String> {
        Ok(String::from_utf8_lossy(&self.run(args, Stdio::null(), Stdio::piped())?).trim().to_owned())
    }

    /// Fetches these refs under their own names.
    fn fetch<'a>(&self, from: &str, refs: impl IntoIterator<Item = &'a String>) -> Result<()> {
        let specs = refspecs(refs)?;
        let args = ["fetch", "--quiet", "--no-tags", "--", from].into_iter().chain(specs.iter().map(String::as_str));
        self.text(&args.collect::<Vec<_>>()).map(drop)
    }

    /// Writes the file with the history of `refs` to the cache, and returns its digest.
    fn pack(&self, refs: &BTreeMap<String, String>) -> Result<Digest> {
        let writing = || "failed to write the pack of the repository".into();
        let (mut ids, mut pack) = (tempfile::tempfile().context(writing)?, tempfile::tempfile().context(writing)?);
        refs.values().try_for_each(|id| writeln!(ids, "{id}")).and_then(|()| ids.rewind()).context(writing)?;
        self.run(&PACK, ids.into(), pack.try_clone().context(writing)?.into())?;
        pack.rewind().context(writing)?;
        let header: String = refs.iter().map(|(name, id)| format!("{id} {name}\n")).collect();
        into_cache(&mut format!("# v2 git bundle\n{header}\n").as_bytes().chain(pack))
    }
}

/// Each ref to the ref of the same name. The names come from a lock or a bundle, which anyone may have written.
fn refspecs<'a>(refs: impl IntoIterator<Item = &'a String>) -> Result<Vec<String>> {
    let spec = |name: &String| {
        let short = name.strip_prefix("refs/heads/").or_else(|| name.strip_prefix("refs/tags/"));
        let wrong = || Error::invalid(format!("{name:?} is not the name of a branch or tag"));
        short.filter(|short| is_git_ref(short)).map(|_| format!("{name}:{name}")).ok_or_else(wrong)
    };
    refs.into_iter().map(spec).collect()
}

fn checked(url: &str) -> Result<&str> {
    let hint = "start it with https://, http://, ssh:// or file://, omit a query, and store the login of HTTP with a credential helper of git";
    is_git_url(url).then_some(url).ok_or_else(|| Error::invalid("the URL of the repository cannot be used").hint(hint))
}

async fn blocking<T: Send + 'static>(what: String, work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work).await.context(|| what.clone())?.context(|| what)
}

/// Pins the current commits of these repositories.
pub(super) async fn lock_git(all: &[GitRepository], sink: &dyn Sink) -> Result<Vec<LockedGit>> {
    let mut locked = Vec::new();
    for repository in all {
        let (name, url, names) = (repository.name.clone(), repository.url.clone(), repository.refs());
        let (step, title) = (format!("lock/-/git-{name}"), format!("git repository {name}"));
        let work = blocking(format!("failed to lock {title}"), move || {
            let scratch = Scratch::new()?;
            scratch.fetch(checked(&url)?, &names)?;
            let id = |name: String| scratch.text(&["rev-parse", "--verify", &name]).map(|id| (name, id));
            let refs = names.into_iter().map(id).collect::<Result<_>>()?;
            Ok((LockedGit { sha256: scratch.pack(&refs)?, name, url, refs }, Outcome::Changed))
        });
        locked.push(reported(sink, &step, title, work).await?);
    }
    Ok(locked)
}

/// Creates the file of a repository again, on a machine that did not lock it. Blocks.
fn recreate(locked: &LockedGit) -> Result<()> {
    let hint = format!("build on the machine that locked it, or run `provision bundle lock --update {}`", locked.name);
    let scratch = Scratch::new()?;
    scratch.fetch(checked(&locked.url)?, locked.refs.keys())?;
    if scratch.pack(&locked.refs).map_err(|e| e.hint(hint.clone()))? == locked.sha256 {
        return Ok(());
    }
    Err(Error::invalid("this git does not pack the locked commits into the locked bytes").hint(hint))
}

/// Adds the locked repositories to the bundle at `dir`.
pub(super) async fn add_git(dir: &Path, all: &[LockedGit], sink: &dyn Sink) -> Result<Vec<Artifact>> {
    let mut artifacts = Vec::new();
    for locked in all {
        let LockedGit { name, url, sha256, .. } = locked;
        let work = async {
            checked(url)?;
            if !cached(sha256).exists() {
                let locked = locked.clone();
                blocking(format!("failed to fetch git repository {name}"), move || recreate(&locked)).await?;
            }
            let (_, size) = place_cached(dir, &cached(sha256), sha256).await?;
            let blob = BlobRef { digest: sha256.clone(), size, media_type: "application/x-git-bundle".into() };
            let artifact = Artifact {
                kind: ArtifactKind::Git,
                name: name.clone(),
                version: sha256.short().to_owned(),
                arch: None,
                digest: sha256.clone(),
                size,
                source: url.clone(),
                verified: Verified::LockOnly,
                manifest: artifact_manifest(dir, &format!("{name}.bundle"), &blob).await?,
                blobs: vec![blob],
                members: Vec::new(),
            };
            Ok((artifact, Outcome::Changed))
        };
        artifacts.push(reported(sink, &format!("build/-/git-{name}"), format!("git repository {name}"), work).await?);
    }
    Ok(artifacts)
}

/// The branches and tags of the inventory that the bundle does not have from the same URL. Pure.
pub(super) fn missing_git(inv: &Inventory, manifest: &BundleManifest) -> Vec<String> {
    let missing = |wanted: &GitRepository| {
        let found = manifest.git.iter().find(|git| (&git.name, &git.url) == (&wanted.name, &wanted.url));
        let has: BTreeSet<String> = found.into_iter().flat_map(|git| git.refs.keys().cloned()).collect();
        let named = |name: &String| format!("{name} of git repository {} ({})", wanted.name, wanted.url);
        wanted.refs().difference(&has).map(named).collect::<Vec<_>>()
    };
    inv.git.iter().flat_map(missing).collect()
}

/// Pushes all branches and tags of a repository of the bundle, or none of them. Only with `force` does it replace a tag,
/// or a branch that has other commits. Returns the id of each ref.
///
/// Errors: the bundle has no such repository, or it is damaged (`Invalid`); the server refuses a ref.
pub async fn push_git(bundle: &Bundle, name: &str, url: &str, force: bool) -> Result<BTreeMap<String, String>> {
    let all = &bundle.manifest().git;
    let locked = all.iter().find(|git| git.name == name).cloned().ok_or_else(|| {
        let names: Vec<&str> = all.iter().map(|git| git.name.as_str()).collect();
        Error::invalid(format!("the bundle has no git repository {name}; it has [{}]", names.join(", ")))
            .hint("add it to [[git]] of the inventory, then run `provision bundle lock` and `provision bundle build`")
    })?;
    let (blob, url) = (bundle.blob(&locked.sha256)?, checked(url)?.to_owned());
    blocking(format!("failed to push git repository {name}"), move || {
        let scratch = Scratch::new()?;
        let file = scratch.0.path().join("repository.bundle");
        let found = hash_copy(&mut blob.reader(), &mut create(&file, 0o600)?).context(|| "failed to copy it".into())?;
        if found != locked.sha256 {
            return Err(Error::invalid(format!("its file hashes to {found}, not to {}", locked.sha256))
                .hint("the bundle is damaged: copy it again"));
        }
        scratch.fetch(&file.to_string_lossy(), locked.refs.keys())?;
        let specs = refspecs(locked.refs.keys())?;
        let options = ["push", "--atomic", "--quiet"].into_iter().chain(force.then_some("--force"));
        let args: Vec<&str> = options.chain(["--", &url]).chain(specs.iter().map(String::as_str)).collect();
        let hint = "create the repository on the server first; if it has other commits, `--force` removes them";
        scratch.text(&args).map_err(|e| e.hint(hint))?;
        Ok(locked.refs)
    })
    .await
}

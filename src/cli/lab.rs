//! `provision lab`

pub(super) mod args;
mod rehearsal;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use chrono::Utc;

use self::args::{LabCommand, LabUp};
use super::shared::{Global, Terminal, load, open_bundle, sink};
use crate::bundle;
use crate::bundle::{Bundle, Form, Maker, Output};
use crate::core::error::{Context as _, Result};
use crate::core::escape::shell_quote;
use crate::engine::list_journals;
use crate::inventory::Inventory;
use crate::lab;
use crate::lab::{LabFiles, LabOptions, LabState};
use crate::ops::{self, Apply, Given, Request};
use crate::report::streams::{field, path_field};

pub(super) async fn lab(command: LabCommand, global: &Global) -> Result<ExitCode> {
    match command {
        LabCommand::Up(up) => {
            let global = Global { by_phase: true, ..global.clone() };
            match &up.inventory {
                Some(inventory) => rehearsal::lab_up(&up, inventory, &global).await,
                None => lab_up(&up, &global).await,
            }
        }
        LabCommand::Down { name } => {
            // This comes first because it refuses names that no lab can have.
            let dir = lab::lab_dir(&name)?;
            lab::remove(&name).await?;
            if let Some(fingerprint) = (LabState { dir: dir.clone() }).key_fingerprint().await {
                lab::remove_journals(&list_journals(&name)?, &fingerprint)?;
            }
            if dir.exists() {
                std::fs::remove_dir_all(&dir).context(|| format!("failed to remove {}", dir.display()))?;
            }
            println!("lab {name} is removed");
            Ok(ExitCode::SUCCESS)
        }
        LabCommand::List => {
            let nodes = lab::list().await?;
            let described = nodes
                .iter()
                .map(|(lab, node, status)| serde_json::json!({ "lab": lab, "node": node, "status": status }));
            field("nodes", described.collect::<Vec<_>>());
            for (name, node, status) in nodes {
                println!("{name}\t{node}\t{status}");
            }
            Ok(ExitCode::SUCCESS)
        }
    }
}

async fn make_bundle(inv: &Inventory, to: &LabState, signer: &LabState, global: &Global) -> Result<()> {
    let title = format!("lock, build, verify and sign the bundle of {}", inv.cluster.version);
    lab::part(sink(global).as_ref(), "-", &title, write_bundle(inv, to, signer, global)).await
}

/// Locks, builds, verifies and signs a bundle in `to`, with the key of `signer`.
async fn write_bundle(inv: &Inventory, to: &LabState, signer: &LabState, global: &Global) -> Result<()> {
    let mut lock = bundle::lock(inv, sink(global)).await?;
    lock.packages = bundle::os_packages::lock_packages(inv, false, sink(global)).await?;
    lock.number(None, Utc::now().date_naive());
    std::fs::write(to.lock(), lock.to_toml()?).context(|| "failed to write the lab's lock".into())?;
    let maker = Maker { sources: &inv.sources, builder: "lab" };
    let out = Output { place: to.bundle(), form: Form::Directory };
    bundle::build(&lock, &[], &maker, &out, global.transfers_at_once(), sink(global), |_| Ok(())).await?;
    Bundle::open(&to.bundle())?.verify(sink(global).as_ref()).await?;
    lab::sign(signer, &to.bundle())
}

/// Makes the bundle of a new lab and those of the versions `also`. Returns the inventory of the first one.
async fn make_bundles(files: LabFiles, options: &LabOptions, also: &[String], global: &Global) -> Result<Inventory> {
    let LabFiles { made, state, upstream } = files;
    let inv = load(&state.inventory())?;
    make_bundle(&inv, &state, &state, global).await?;
    let ports = upstream.as_ref().map(|u| u.ports);
    // Nothing is downloaded after this point. The upstream stops before the first node changes.
    if let Some(upstream) = upstream {
        upstream.stop().await?;
    }
    for (at, version) in also.iter().enumerate() {
        let versions = (version.as_str(), &also[..at]);
        let (other, upstream) = lab::another(options, &state, &made, versions, ports, sink(global).as_ref()).await?;
        make_bundle(&load(&other.inventory())?, &other, &state, global).await?;
        if let Some(upstream) = upstream {
            upstream.stop().await?;
        }
    }
    Ok(inv)
}

/// Creates a lab. The bundle and the cluster are created by the same code as for every user.
async fn lab_up(up: &LabUp, global: &Global) -> Result<ExitCode> {
    let options = LabOptions {
        name: up.name.clone(),
        control_planes: up.control_planes.unwrap_or(LabOptions::default_control_planes(up.vm)),
        workers: up.workers.unwrap_or(LabOptions::default_workers(up.vm)),
        source: match up.also.first() {
            Some(also) => lab::Source::before(up.source.as_deref(), also).await?,
            None => up.source.clone(),
        },
        endpoint: up.endpoint.clone(),
        with: up.with.clone(),
        images: up.images.clone(),
        os: up.os,
        node_image: up.node_image.clone(),
        vm: up.vm,
    };
    let begun = Instant::now();
    let files = lab::prepare(&options, sink(global).as_ref()).await?;
    let state = files.state.clone();
    let inv = lab::or_remove_nodes(&up.name, make_bundles(files, &options, &up.also, global).await).await?;

    let bundle = if up.no_apply { Bundle::open(&state.bundle())? } else { open_bundle(&state.bundle(), &inv)? };
    let lab = Prepared { name: &up.name, state, inv, bundle: Arc::new(bundle) };
    lab.finish(!up.no_apply, begun, global).await?;
    for version in &up.also {
        println!("The inventory and the bundle of {version} are in {}", lab.state.of_version(version)?.dir.display());
    }
    Ok(ExitCode::SUCCESS)
}

/// A lab with its nodes, its inventory and its bundle.
struct Prepared<'a> {
    name: &'a str,
    state: LabState,
    inv: Inventory,
    bundle: Arc<Bundle>,
}

impl Prepared<'_> {
    /// Installs the cluster of a new lab if `applies` is set, and prints the next commands.
    async fn finish(&self, applies: bool, begun: Instant, global: &Global) -> Result<()> {
        self.provide_files()?;
        if applies {
            self.install(global).await?;
        }

        println!("lab {} is up after {:.0} s. Next:", self.name, begun.elapsed().as_secs_f64());
        self.print_next(applies);
        Ok(())
    }

    /// Extracts kubectl, and adds the paths to the result in JSON.
    fn provide_files(&self) -> Result<()> {
        bundle::extract(&self.bundle, "kubectl", &self.state.kubectl())?;
        path_field("kubectl", &self.state.kubectl());
        path_field("inventory", &self.state.inventory());
        path_field("bundle", self.bundle.place());
        Ok(())
    }

    async fn install(&self, global: &Global) -> Result<()> {
        let Self { name, state, inv, bundle } = self;
        let env = Terminal { global: global.clone(), shows_plans: global.verbose }.env(inv);
        let request = Request { given: Given { yes: true, name: None }, ..Request::default() };
        ops::run(&env, inv, &request, Apply(Arc::<Bundle>::clone(bundle))).await.map_err(|error| {
            let program = this_program();
            let [inventory, bundle] =
                [&state.inventory(), bundle.place()].map(|path| shell_quote(&path.display().to_string()));
            error.hint(format!(
                "the nodes are kept: continue with `{program} apply -i {inventory} -b {bundle}`, or remove them with \
                 `{program} lab down --name {name}`"
            ))
        })?;

        let text = ops::kubeconfig::of_lab(&env, inv).await?;
        crate::core::write_private(&state.kubeconfig(), text.as_bytes())?;
        path_field("kubeconfig", &state.kubeconfig());
        Ok(())
    }

    fn print_next(&self, applied: bool) {
        let first = self.inv.nodes().first().map(|n| n.address.to_string()).unwrap_or_default();
        // The files of the lab belong to root.
        let sudo = if std::env::var_os("SUDO_USER").is_some() { "sudo " } else { "" };
        for command in next(&self.state, self.bundle.place(), self.name, &first, applied) {
            let words: Vec<String> = command.iter().map(|word| shell_quote(word)).collect();
            println!("  {sudo}{}", words.join(" "));
        }
    }
}

/// The next commands for the user, each as a list of words.
fn next(state: &LabState, bundle: &Path, name: &str, first: &str, applied: bool) -> Vec<Vec<String>> {
    let path = |path: PathBuf| path.display().to_string();
    let program = this_program();
    let own = |words: &[&str]| -> Vec<String> {
        std::iter::once(program.as_str()).chain(words.iter().copied()).map(str::to_owned).collect()
    };
    let (inventory, bundle) = (path(state.inventory()), path(bundle.to_owned()));
    let both = ["-i", &inventory, "-b", &bundle];
    let mut all = vec![own(&["status", "-i", &inventory]), own(&[&["plan"][..], &both].concat())];
    if applied {
        let [kubectl, kubeconfig] = [state.kubectl(), state.kubeconfig()].map(path);
        all.push([&kubectl, "--kubeconfig", &kubeconfig, "get", "nodes"].map(str::to_owned).into());
    } else {
        all = vec![own(&[&["plan"][..], &both].concat()), own(&[&["apply"][..], &both].concat())];
    }
    let known = format!("UserKnownHostsFile={}", path(state.known_hosts()));
    let (key, user) = (path(state.key()), format!("admin@{first}"));
    all.push(["ssh", "-i", &key, "-o", &known, &user].map(str::to_owned).into());
    all.push(own(&["lab", "down", "--name", name]));
    all
}

/// The command that runs this program: its name if PATH leads to it, or else its path.
fn this_program() -> String {
    let own = std::env::current_exe().unwrap_or_else(|_| PathBuf::from("provision"));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).map(|dir| dir.join("provision")).find(|file| file.is_file());
    let same = found.and_then(|f| f.canonicalize().ok()).is_some_and(|f| own.canonicalize().is_ok_and(|own| own == f));
    if same { "provision".into() } else { own.display().to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggested_next_commands_have_quoted_paths_of_the_lab_files() {
        let state = LabState { dir: PathBuf::from("/labs/my lab") };
        let typed = |applied| -> Vec<String> {
            let quoted = |c: Vec<String>| c.iter().map(|w| shell_quote(w)).collect::<Vec<_>>().join(" ");
            next(&state, &state.bundle(), "lab", "10.89.77.11", applied).into_iter().map(quoted).collect()
        };
        let applied = typed(true);
        assert!(applied.contains(&"'/labs/my lab/kubectl' --kubeconfig '/labs/my lab/kubeconfig' get nodes".into()));
        // PATH has no `provision` that is this test program, so the path of the test program is printed.
        assert!(applied.iter().any(|l| l.starts_with('/') && l.ends_with(" lab down --name lab")), "{applied:?}");
        assert!(!applied.iter().any(|l| l.starts_with("provision ")), "{applied:?}");
        let bare = typed(false);
        assert!(bare.iter().any(|l| l.contains(" apply -i '/labs/my lab/inventory.toml'")), "{bare:?}");
        assert!(!bare.iter().any(|l| l.contains("kubeconfig")), "{bare:?}");
    }
}

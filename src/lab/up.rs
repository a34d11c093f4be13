//! Creates the hosts, the upstream and the inventory of a lab. From there on the lab uses the same commands as every
//! user.

use std::path::Path;

use futures::{StreamExt as _, TryStreamExt as _};

use super::inventory::{helm_for, inventory};
use super::kernel::{Kernel, load_modules};
use super::model::{LabOptions, Made, MadeNode};
use super::needs::ensure;
use super::node::{NewNode, Os, check_image, image, list, network, reach, remove, start};
use super::overlay::overlay;
use super::part::part;
use super::process::run;
use super::resources::{Wanted, check};
use super::source::{Parts, Source, versions_in};
use super::state::{LabState, lab_dir};
use super::upstream::Upstream;
use super::vm;
use crate::bundle::{Bundle, SigningKey};
use crate::core::error::{Context as _, Error, Result};
use crate::core::{Sink, write_private};
use crate::ops::encryption_configuration;
use crate::report::streams::{Stream, print};

/// A lab that is ready for `bundle lock`.
pub struct LabFiles {
    /// The nodes and keys that the inventories name.
    pub made: Made,
    /// The paths of its files.
    pub state: LabState,
    /// The local upstream. It stops when this value is dropped.
    pub upstream: Option<Upstream>,
}

/// The password of the lab's signing key. It does not have to be secret, because the permissions of the directory
/// protect the key.
const SIGNER_PASSWORD: &str = "lab";

/// The public key of the lab's signer. The key pair is created if it does not exist.
fn signer(state: &LabState) -> Result<String> {
    let public = state.signer().with_extension("pub");
    if !public.exists() {
        crate::bundle::keygen(&state.signer(), &SIGNER_PASSWORD.into())?;
    }
    let text = std::fs::read_to_string(&public).context(|| format!("failed to read {}", public.display()))?;
    Ok(text.lines().last().unwrap_or_default().to_owned())
}

/// Signs a bundle of a lab with the lab's key.
pub fn sign(state: &LabState, path: &Path) -> Result<()> {
    let bundle = Bundle::open(path)?;
    let key = SigningKey::open(&state.signer().with_extension("key"), &SIGNER_PASSWORD.into())?;
    key.sign(&bundle, path, None).map(drop)
}

/// Creates the hosts, the upstream and the inventory of a lab.
///
/// Errors: a lab with this name already exists, or this machine lacks something that the lab needs (`Refused`).
pub async fn prepare(options: &LabOptions, sink: &dyn Sink) -> Result<LabFiles> {
    check_options(options)?;
    let source = Source::choose(options.source.as_deref()).await?;
    if matches!(source, Source::Upstream(_)) && options.images.is_some() {
        let error = Error::new(crate::core::error::Kind::Usage, "a lab with the source `upstream` has no registry");
        return Err(error.hint("remove `--images`, or choose another `--source`"));
    }
    let version = source.version().await?;
    prepare_machine(options, Some(&source), source.is_made(&version), sink).await?;
    print(
        Stream::Error,
        format_args!(
            "lab: {} of Kubernetes {version} from {source}. The first lab of a version takes minutes longer; its parts are \
         kept in {} for later labs\n",
            count(options),
            crate::bundle::cache_dir().display()
        ),
    );
    let state = LabState::create(&options.name)?;
    let signer = signer(&state)?;

    let served = async {
        let parts = source.parts(&version, sink).await?;
        let upstream = serve(options, parts.as_ref(), &[], None, sink).await?;
        Ok::<_, Error>((parts, upstream))
    };
    // Both run to their end, so that no node starts after the removal of the others.
    let (served, nodes) = tokio::join!(served, create_nodes(options, &state, sink));
    let (parts, upstream) = or_remove_nodes(&options.name, served).await?;
    let nodes = or_remove_nodes(&options.name, nodes).await?;
    let made = Made { nodes, key_file: state.key().to_string_lossy().into_owned(), signer };

    let local = parts.as_ref().zip(upstream.as_ref());
    or_remove_nodes(&options.name, write_inventory(&state, options, (&version, &[]), &made, local)).await?;
    Ok(LabFiles { made, state, upstream })
}

/// Removes the nodes of a new lab if `result` is an error, so that `lab up` can be repeated. They have no cluster yet.
pub async fn or_remove_nodes<T>(name: &str, result: Result<T>) -> Result<T> {
    let Err(error) = result else { return result };

    Err(error.hint(match remove(name).await {
        Ok(()) => "the lab has no nodes now: remove the cause, and run the same command again".to_owned(),
        Err(_) => format!("remove the nodes with `provision lab down --name {name}`"),
    }))
}

/// Errors (`Usage`): no lab can have these options.
pub(super) fn check_options(options: &LabOptions) -> Result<()> {
    lab_dir(&options.name)?;
    if options.control_planes == 0 {
        return Err(Error::new(crate::core::error::Kind::Usage, "a lab needs a control plane"));
    }
    if options.vm && options.os == Os::Site {
        let error = Error::new(crate::core::error::Kind::Usage, "the hosts of `--os site` are containers");
        return Err(error.hint("remove `--vm`, or choose another `--os`"));
    }
    Ok(())
}

/// Whether a lab of this name has nodes.
pub(super) async fn has_nodes(name: &str) -> Result<bool> {
    Ok(list().await?.iter().any(|(lab, ..)| lab == name))
}

/// Checks the resources of this machine and installs its packages, for a new lab. `parts_made` is whether no parts of
/// Kubernetes have to be built.
pub(super) async fn prepare_machine(
    options: &LabOptions,
    source: Option<&Source>,
    parts_made: bool,
    sink: &dyn Sink,
) -> Result<()> {
    let &LabOptions { control_planes, workers, vm, .. } = options;
    check(Wanted { control_planes, workers, vm, parts_made }).await?;
    ensure(source, options.vm, sink).await?;
    if has_nodes(&options.name).await? {
        return Err(Error::refused(format!("the lab `{}` already exists", options.name)).hint(format!(
            "remove it with `provision lab down --name {}`, or use its inventory with `provision apply`",
            options.name
        )));
    }

    // An earlier lab may have left a network, a volume or its record.
    remove(&options.name).await?;
    let record = LabState { dir: lab_dir(&options.name)? }.rehearsal();
    if record.exists() {
        std::fs::remove_file(&record).context(|| format!("failed to remove {}", record.display()))?;
    }
    Ok(())
}

/// Creates the SSH key, the network and the nodes of a lab, and records their host keys.
pub(super) async fn create_nodes(options: &LabOptions, state: &LabState, sink: &dyn Sink) -> Result<Vec<MadeNode>> {
    let key = state.key().to_string_lossy().into_owned();
    if !state.key().exists() {
        // FIPS does not allow Ed25519.
        let kind = if options.os == Os::Site { "ecdsa" } else { "ed25519" };
        run(
            &["ssh-keygen", "-q", "-t", kind, "-N", "", "-C", "provision-lab", "-f", &key],
            "",
            "create the lab's SSH key",
        )
        .await?;
    }
    let public_key =
        std::fs::read_to_string(format!("{key}.pub")).context(|| "failed to read the lab's SSH key".into())?;

    let hosts = Hosts::prepare(options, sink).await?;
    let nodes: Vec<MadeNode> = futures::stream::iter(options.nodes(hosts.prefix()).into_iter().map(|node| {
        let (public_key, lab, hosts) = (public_key.as_str(), options.name.as_str(), &hosts);
        async move {
            let (os, image) = (options.os, options.node_image.as_deref());
            let new = NewNode { lab, name: &node.name, address: &node.address, public_key, os, image };
            let host_key = hosts.start(&new, sink).await?;
            Ok::<_, Error>(MadeNode { host_key, ..node })
        }
    }))
    .buffered(3)
    .try_collect()
    .await?;
    hosts.reach(&options.name).await?;

    let known: String = nodes.iter().map(|n| format!("{} {}\n", n.address, n.host_key)).collect();
    let path = state.known_hosts();
    std::fs::write(&path, known).context(|| format!("failed to write {}", path.display()))?;
    Ok(nodes)
}

/// The type of the hosts of a lab.
enum Hosts {
    /// Containers. The text is the first three octets of their network.
    Containers(String),
    /// Virtual machines with what they share.
    Machines(vm::Shared),
}

impl Hosts {
    async fn prepare(options: &LabOptions, sink: &dyn Sink) -> Result<Self> {
        if options.vm {
            return vm::Shared::prepare(&options.name, options.os, sink).await.map(Self::Machines);
        }
        match &options.node_image {
            Some(own) => check_image(own).await?,
            None => image(options.os, sink).await?,
        }
        load_modules().await;
        network(&options.name).await.map(Self::Containers)
    }

    fn prefix(&self) -> &str {
        match self {
            Self::Containers(prefix) => prefix,
            Self::Machines(shared) => shared.prefix(),
        }
    }

    async fn start(&self, new: &NewNode<'_>, sink: &dyn Sink) -> Result<String> {
        match self {
            Self::Containers(_) => part(sink, new.name, "start the nodes", start(new)).await,
            Self::Machines(shared) => vm::start(new, shared, sink).await,
        }
    }

    async fn reach(&self, lab: &str) -> Result<()> {
        match self {
            Self::Containers(prefix) => reach(lab, prefix).await,
            // This machine got its address when the bridge was created.
            Self::Machines(..) => Ok(()),
        }
    }
}

/// Starts the local upstream if the source needs one.
async fn serve(
    options: &LabOptions,
    parts: Option<&Parts>,
    earlier: &[Parts],
    ports: Option<(u16, u16)>,
    sink: &dyn Sink,
) -> Result<Option<Upstream>> {
    let Some(parts) = parts else { return Ok(None) };
    let title = "start a download site and a registry on this machine, and fill them";
    part(sink, "-", title, Upstream::start(parts, earlier, options.images.as_deref(), ports)).await.map(Some)
}

/// Text such as "3 control planes and 2 workers".
pub(super) fn count(options: &LabOptions) -> String {
    let some = |n: u8, what: &str| format!("{n} {what}{}", if n == 1 { "" } else { "s" });
    match (options.control_planes, options.workers) {
        (planes, 0) => some(planes, "control plane"),
        (planes, workers) => format!("{} and {}", some(planes, "control plane"), some(workers, "worker")),
    }
}

fn write_inventory(
    state: &LabState,
    options: &LabOptions,
    (version, through): (&str, &[String]),
    made: &Made,
    local: Option<(&Parts, &Upstream)>,
) -> Result<()> {
    let mut text = inventory(options, version, made, local, Kernel::read());
    if !through.is_empty() {
        text += &format!("\n[upgrade]\nthrough = {}\n", toml::Value::from(through.to_vec()));
    }
    let key = made.encryption_file();
    if !key.exists() {
        write_private(&key, encryption_configuration()?.expose().as_bytes())?;
    }

    let to = state.inventory();
    let write = |text: &str| {
        std::fs::write(&to, text).context(|| format!("failed to write the lab's inventory {}", to.display()))
    };
    let Some(with) = &options.with else { return write(&text) };
    let text = overlay(&text, &crate::inventory::read(with)?, with)?;
    write(&text)?;

    // Only the loaded inventory has the charts of components and includes. The caller loads it again, and reports errors.
    let loaded = crate::inventory::load(&to).ok().zip(local);
    match loaded.and_then(|(loaded, (parts, upstream))| helm_for(&loaded.inventory, parts, upstream)) {
        Some(helm) => write(&overlay(&text, &helm, with)?),
        None => Ok(()),
    }
}

/// Starts the upstream for another version of Kubernetes and those on the way to it, and writes an inventory.
/// `ports` must be free again if
/// they are those of the first upstream. The upstream is `None` when the source is on the internet.
pub async fn another(
    options: &LabOptions,
    state: &LabState,
    made: &Made,
    (version, through): (&str, &[String]),
    ports: Option<(u16, u16)>,
    sink: &dyn Sink,
) -> Result<(LabState, Option<Upstream>)> {
    let source = Source::choose(options.source.as_deref()).await?;
    let own = source.version().await?;
    if let Source::Dir(dir) = &source
        && !versions_in(dir)?.iter().any(|v| v.to_string() == version)
    {
        return Err(Error::new(crate::core::error::Kind::Usage, format!("the source has {own} and not {version}"))
            .hint(format!("put the release binaries of {version} into {}", dir.join(format!("v{version}")).display()))
            .hint("put the binaries that the lab starts with into a directory next to it, named v and their version"));
    }
    let parts = source.parts(version, sink).await?;
    let mut earlier = Vec::new();
    for step in through {
        earlier.extend(source.parts(step, sink).await?);
    }
    let upstream = serve(options, parts.as_ref(), &earlier, ports, sink).await?;
    let other = state.of_version(version)?;
    write_inventory(&other, options, (version, through), made, parts.as_ref().zip(upstream.as_ref()))?;
    Ok((other, upstream))
}

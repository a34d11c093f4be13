//! The network of a lab's virtual machines, without a route to other networks: a bridge, and a tap device for each
//! machine.

use std::path::Path;

use crate::core::error::{Context as _, Error, Result};
use crate::lab::process::run;
use crate::lab::state::machines;

/// A bridge on this machine.
pub(super) struct Network {
    bridge: String,
    /// The first three octets of the network.
    pub(super) prefix: String,
}

/// Creates a bridge with a network that this machine does not use yet.
pub(super) async fn network(lab: &str) -> Result<Network> {
    let taken = run(&["ip", "-o", "address"], "", "list this machine's addresses").await?;
    let dir = machines(lab)?;
    std::fs::create_dir_all(&dir).context(|| format!("failed to create {}", dir.display()))?;
    let making = "create the lab's network";
    let add = |bridge: String| async move {
        run(&["ip", "link", "add", &bridge, "type", "bridge"], "", making).await.map(drop)
    };
    let (bridge, prefix) = claim(&dir.join("bridge"), &taken, add).await?;
    run(&["ip", "address", "add", &format!("{prefix}.1/24"), "dev", &bridge], "", making).await?;
    run(&["ip", "link", "set", &bridge, "up"], "", making).await?;
    Ok(Network { bridge, prefix })
}

/// Creates a bridge with `add`. Returns its name and the first three octets of its network. `taken` lists the addresses
/// of this machine, and `note` is the file with the name of the bridge for `lab down`.
async fn claim<F: Future<Output = Result<()>>>(
    note: &Path,
    taken: &str,
    add: impl Fn(String) -> F,
) -> Result<(String, String)> {
    for third in 117..157 {
        let prefix = format!("10.89.{third}");
        if taken.contains(&format!(" {prefix}.")) {
            continue;
        }
        let bridge = format!("prov-lab{third}");
        // The file is written before the bridge exists, so that `lab down` also finds the bridge of a killed run.
        std::fs::write(note, &bridge).context(|| format!("failed to write {}", note.display()))?;
        let Err(error) = add(bridge.clone()).await else { return Ok((bridge, prefix)) };
        if !error.failed_command().is_some_and(|c| c.stderr_tail.contains("File exists")) {
            return Err(error);
        }
        // The bridge belongs to another lab that starts at the same time, and `lab down` of this lab must not delete
        // it.
        std::fs::remove_file(note).context(|| format!("failed to remove {}", note.display()))?;
    }
    Err(Error::failed("no free network between 10.89.117.0 and 10.89.156.0"))
}

impl Network {
    /// Creates a tap device for the machine with this last octet. Returns its name.
    pub(super) async fn tap(&self, last: u8) -> Result<String> {
        // The kernel allows names of at most 15 bytes, such as `prov-lab156-255`.
        let tap = format!("{}-{last}", self.bridge);
        let making = "connect a machine to the lab's network";
        run(&["ip", "tuntap", "add", &tap, "mode", "tap"], "", making).await?;
        run(&["ip", "link", "set", &tap, "master", &self.bridge, "up"], "", making).await?;
        Ok(tap)
    }
}

/// Removes the network of a lab, if it has one.
pub(super) async fn remove(lab: &str) -> Result<()> {
    let note = machines(lab)?.join("bridge");
    let Ok(bridge) = std::fs::read_to_string(&note) else { return Ok(()) };
    let links = run(&["ip", "-o", "link"], "", "list this machine's networks").await?;
    for link in links_of(&bridge, &links) {
        run(&["ip", "link", "delete", link], "", "remove the lab's network").await?;
    }
    std::fs::remove_file(&note).context(|| format!("failed to remove {}", note.display()))
}

/// The bridge and its taps in the output of `ip -o link`.
fn links_of<'a>(bridge: &str, links: &'a str) -> Vec<&'a str> {
    let names = links.lines().filter_map(|l| l.split(": ").nth(1)).map(|n| n.split('@').next().unwrap_or(n));
    names.filter(|n| n.strip_prefix(bridge).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::error::FailedCommand;

    #[tokio::test]
    async fn lab_skips_a_bridge_that_another_lab_creates_at_the_same_time() -> Result<()> {
        let dir = tempfile::tempdir().context(|| "temp".into())?;
        let note = dir.path().join("bridge");
        let stderr = |bridge: &str| match bridge {
            "prov-lab118" => Some("RTNETLINK answers: File exists"),
            "prov-lab120" => Some("RTNETLINK answers: Operation not permitted"),
            _ => None,
        };
        let add = |bridge: String| async move {
            let failed = |text| Error::failed("add").command(FailedCommand::new("ip", "exit 2", text));
            stderr(&bridge).map_or(Ok(()), |text| Err(failed(text)))
        };
        let made = claim(&note, "2: eth0 inet 10.89.117.1/24 scope global", add).await?;
        assert_eq!(made, ("prov-lab119".to_owned(), "10.89.119".to_owned()));
        assert_eq!(std::fs::read_to_string(&note).ok().as_deref(), Some("prov-lab119"));
        let taken: String = (117..120).map(|third| format!(" 10.89.{third}.1/24")).collect();
        assert!(claim(&note, &taken, add).await.is_err(), "another failure is no reason to go on");
        Ok(())
    }

    #[test]
    fn only_network_links_of_the_labs_own_bridge_are_removed() {
        let links = "1: lo: <LOOPBACK,UP> mtu 65536\n2: eth0@if5: <UP> mtu 1500\n\
            7: prov-lab117: <UP> mtu 1500\n8: prov-lab117-11: <UP> mtu 1500 master prov-lab117\n\
            9: prov-lab118: <UP> mtu 1500\n10: prov-lab118-11: <UP> mtu 1500\n11: prov-lab1170: <UP> mtu 1500\n";
        assert_eq!(links_of("prov-lab117", links), ["prov-lab117", "prov-lab117-11"]);
    }
}

//! A virtual machine: its disk and its process.

use std::path::Path;
use std::time::Duration;

use super::accelerator::Accelerator;
use super::shared::Shared;
use crate::core::Sink;
use crate::core::error::{Context as _, Error, FailedCommand, Result};
use crate::lab::node::NewNode;
use crate::lab::part::part;
use crate::lab::process::run;
use crate::lab::state::{lab_dir, labs_dir, machines};

const DISK: &str = include_str!("disk.sh");
const CPUS: &str = "2";
/// The memory of a machine in MiB.
pub(in super::super) const MEMORY_MIB: u64 = 3072;
/// The disk space that a machine may need, in MiB.
pub(in super::super) const DISK_MIB: u64 = 8 * 1024;

/// Creates and starts a machine. Returns its SSH host key when its sshd answers.
pub(in super::super) async fn start(node: &NewNode<'_>, shared: &Shared, sink: &dyn Sink) -> Result<String> {
    let dir = machines(node.lab)?.join(node.name);
    std::fs::create_dir_all(&dir).context(|| format!("failed to create {}", dir.display()))?;
    let (base, place, address) = (shared.base.to_string_lossy(), dir.to_string_lossy(), format!("{}/24", node.address));
    let make = ["sh", "-c", DISK, "sh", &base, &place, node.name, &address];
    let key = part(sink, node.name, "create the disk", run(&make, node.public_key, "create the disk")).await?;
    let accelerator = shared.accelerator(&dir.join("kernel"), sink).await?;
    let last = node.address.rsplit('.').next().and_then(|octet| octet.parse().ok());
    let last = last.ok_or_else(|| Error::failed(format!("{} is not an IPv4 address", node.address)))?;
    let tap = shared.network.tap(last).await?;
    part(sink, node.name, "start the machine", async {
        let words = qemu(&machine(node.lab, node.name), &dir, &tap, last, accelerator);
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        run(&words, "", &format!("start machine {}", node.name)).await?;
        wait_for_sshd(node, &dir.join("console.log"), accelerator.boot()).await
    })
    .await?;
    Ok(key.trim().to_owned())
}

/// The qemu command for a machine whose files are in `dir`.
fn qemu(name: &str, dir: &Path, tap: &str, last: u8, accelerator: Accelerator) -> Vec<String> {
    let path = |file: &str| dir.join(file).to_string_lossy().into_owned();
    let mut words = vec!["qemu-system-x86_64".to_owned()];
    let pairs = [
        ("-cpu", accelerator.processor().to_owned()),
        ("-accel", accelerator.name().to_owned()),
        ("-name", name.to_owned()),
        ("-smp", CPUS.to_owned()),
        ("-m", MEMORY_MIB.to_string()),
        ("-drive", drive(&path("disk"))),
        ("-drive", drive(&path("swap"))),
        ("-netdev", format!("tap,id=lab,ifname={tap},script=no,downscript=no")),
        ("-device", format!("virtio-net-pci,netdev=lab,mac=52:54:00:59:00:{last:02x}")),
        ("-kernel", path("kernel")),
        ("-initrd", path("initrd")),
        ("-append", accelerator.kernel_arguments().to_owned()),
        ("-display", "none".to_owned()),
        ("-serial", format!("file:{}", path("console.log"))),
        ("-pidfile", path("pid")),
    ];
    words.extend(pairs.into_iter().flat_map(|(option, value)| [option.to_owned(), value]));
    words.push("-daemonize".to_owned());
    words
}

/// The value of qemu's option for a disk. Commas in the path are doubled.
fn drive(path: &str) -> String {
    format!("file={},format=raw,if=virtio,cache=unsafe", path.replace(',', ",,"))
}

async fn wait_for_sshd(node: &NewNode<'_>, console: &Path, limit: Duration) -> Result<()> {
    let until = tokio::time::Instant::now() + limit;
    loop {
        let connecting = tokio::net::TcpStream::connect((node.address, 22));
        if tokio::time::timeout(Duration::from_secs(2), connecting).await.is_ok_and(|c| c.is_ok()) {
            return Ok(());
        }
        if tokio::time::Instant::now() >= until {
            let printed = std::fs::read(console).unwrap_or_default();
            let printed = String::from_utf8_lossy(&printed).replace(|c: char| c.is_control() && c != '\n', "");
            let tail = FailedCommand::new("qemu-system-x86_64".to_owned(), "still runs", &printed);
            let error = Error::failed(format!("sshd does not answer after {} s", limit.as_secs())).on(node.name);
            return Err(error.command(tail).hint(format!("read the machine's console: {}", console.display())));
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

/// The name of a machine, which also identifies its process.
fn machine(lab: &str, node: &str) -> String {
    format!("provision-{lab}-{node}")
}

/// The machines of all labs: the lab, the machine and its state.
pub(in super::super) fn all() -> Result<Vec<(String, String, String)>> {
    let Ok(entries) = std::fs::read_dir(labs_dir()?) else { return Ok(Vec::new()) };
    let mut found = Vec::new();
    for lab in entries.flatten().filter_map(|e| e.file_name().into_string().ok()).filter(|name| lab_dir(name).is_ok()) {
        let state = |pid: Option<u32>| pid.map_or_else(|| "ended".into(), |pid| format!("runs, process {pid}"));
        found.extend(list(&lab)?.into_iter().map(|(node, pid)| (lab.clone(), machine(&lab, &node), state(pid))));
    }
    Ok(found)
}

/// The machines of a lab, each with the ID of its process if it runs.
fn list(lab: &str) -> Result<Vec<(String, Option<u32>)>> {
    let dir = machines(lab)?;
    let Ok(entries) = std::fs::read_dir(&dir) else { return Ok(Vec::new()) };
    let names = entries.flatten().filter(|e| e.path().is_dir()).map(|e| e.file_name().to_string_lossy().into_owned());
    let mut all: Vec<_> =
        names.map(|name| (process(lab, &name, &dir.join(&name)), name)).map(|(p, n)| (n, p)).collect();
    all.sort();
    Ok(all)
}

/// The ID of the machine's process. The command line is checked too, because after the end of the machine another
/// process may have the ID.
fn process(lab: &str, node: &str, dir: &Path) -> Option<u32> {
    let pid: u32 = std::fs::read_to_string(dir.join("pid")).ok()?.trim().parse().ok()?;
    let line = std::fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    let name = machine(lab, node);
    let mut words = line.split(|b| *b == 0);
    let qemu = words.next().is_some_and(|w| w.starts_with(b"qemu-system-"));
    (qemu && words.any(|w| w == name.as_bytes())).then_some(pid)
}

fn kill(pid: u32) {
    if let Some(pid) = i32::try_from(pid).ok().and_then(rustix::process::Pid::from_raw) {
        // The process may have ended in the meantime. The caller checks whether it has.
        let _ = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
    }
}

/// Stops the machines of a lab and removes their network. Their files are removed with the directory of the lab.
pub(in super::super) async fn remove(lab: &str) -> Result<()> {
    let all = list(lab)?;
    for (node, pid) in &all {
        let Some(pid) = pid else { continue };
        kill(*pid);
        let dir = machines(lab)?.join(node);
        for _ in 0..100 {
            if process(lab, node, &dir).is_none() {
                break;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        if process(lab, node, &dir).is_some() {
            return Err(Error::failed(format!("failed to stop machine {node}: process {pid} still runs")));
        }
    }
    super::network::remove(lab).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn qemu_command_has_the_chosen_accelerator_and_escaped_commas_in_paths() {
        let words =
            |accelerator| qemu("provision-l-cp1", Path::new("/a,b"), "prov-lab117-11", 11, accelerator).join(" ");
        let software = words(Accelerator::Software);
        assert!(software.contains(" -accel tcg ") && !software.contains("kvm"), "{software}");
        assert!(words(Accelerator::Kvm).contains(" -accel kvm "));
        assert!(software.contains("file=/a,,b/disk,") && software.contains("mac=52:54:00:59:00:0b"), "{software}");
    }

    #[test]
    fn process_of_another_program_is_not_treated_as_the_virtual_machine() {
        let dir = tempfile::tempdir().unwrap_or_else(|e| panic!("{e}"));
        assert_eq!(process("l", "cp1", dir.path()), None);
        std::fs::write(dir.path().join("pid"), std::process::id().to_string()).unwrap_or_else(|e| panic!("{e}"));
        assert_eq!(process("l", "cp1", dir.path()), None);
    }
}

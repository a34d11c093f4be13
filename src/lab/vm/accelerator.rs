//! Selects how qemu runs the machines of a lab. The existence of `/dev/kvm` is not sufficient: in a virtual machine
//! with poor support for nested virtualisation, a guest is created but never executes an instruction.

use std::path::Path;
use std::time::Duration;

use crate::core::Sink;
use crate::core::error::{Error, Result};
use crate::lab::part::part;
use crate::lab::process::run;
use crate::report::streams::{Stream, print};

/// With KVM on an idle machine, a kernel without a disk boots and restarts within two seconds.
const PROBE: Duration = Duration::from_secs(30);
/// The first line that every Linux kernel prints on its console.
const FIRST_LINE: &str = "Linux version ";
const TITLE: &str = "check whether KVM runs a kernel";

/// An accelerator of qemu.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Accelerator {
    /// KVM: the processor executes the guest.
    Kvm,
    /// qemu translates the instructions of the guest, which is about ten times slower.
    Software,
}

impl Accelerator {
    /// The name in qemu's options.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Kvm => "kvm",
            Self::Software => "tcg",
        }
    }

    /// The processor of a machine, as a value of qemu's `-cpu`.
    pub(super) fn processor(self) -> &'static str {
        match self {
            // The hypervisor of this machine may refuse the list of the processor's vulnerabilities.
            Self::Kvm => "max,arch-capabilities=off",
            // x86-64-v2. Programs use newer vector instructions where they exist, and qemu emulates those slowly.
            Self::Software => "Nehalem",
        }
    }

    /// The command line of a machine's kernel.
    pub(super) fn kernel_arguments(self) -> &'static str {
        match self {
            Self::Kvm => "root=/dev/vda rw console=ttyS0 net.ifnames=0",
            // Page table isolation would make qemu discard its cache of addresses at every system call.
            Self::Software => "root=/dev/vda rw console=ttyS0 net.ifnames=0 mitigations=off",
        }
    }

    /// How long a machine may take until its sshd answers. Without KVM, an idle machine boots in 34 s.
    pub(super) fn boot(self) -> Duration {
        match self {
            Self::Kvm => Duration::from_secs(300),
            Self::Software => Duration::from_secs(1200),
        }
    }

    /// Boots `kernel` with KVM. Returns `Software`, and prints the reason, when the kernel does not run to its end.
    pub(super) async fn choose(kernel: &Path, sink: &dyn Sink) -> Result<Self> {
        part(sink, "-", TITLE, async {
            let kernel = kernel.to_string_lossy();
            let found = if Path::new("/dev/kvm").exists() {
                boots(&probe(&kernel), PROBE).await
            } else {
                Err(Error::failed("there is no /dev/kvm"))
            };
            let Err(error) = found else { return Ok(Self::Kvm) };
            print(
                Stream::Error,
                format_args!(
                    "lab: KVM does not run a kernel: {error}; the machines run in software, about ten times slower\n"
                ),
            );
            Ok(Self::Software)
        })
        .await
    }
}

/// A command that runs qemu with KVM and a kernel. The kernel finds no disk and restarts, and that ends qemu.
fn probe(kernel: &str) -> Vec<&str> {
    let mut words = vec!["qemu-system-x86_64", "-accel", "kvm", "-m", "256", "-nodefaults", "-no-reboot"];
    words.extend(["-cpu", Accelerator::Kvm.processor()]);
    words.extend(["-display", "none", "-serial", "stdio", "-kernel", kernel, "-append", "console=ttyS0 panic=-1"]);
    words
}

/// Runs a program that prints a console. It must print the first line of a kernel and end within `limit`, or it is
/// killed.
async fn boots(argv: &[&str], limit: Duration) -> Result<()> {
    let console = tokio::time::timeout(limit, run(argv, "", "boot a kernel"))
        .await
        .map_err(|_| Error::failed(format!("a kernel does not boot within {} s", limit.as_secs())))??;
    if console.contains(FIRST_LINE) { Ok(()) } else { Err(Error::failed("a kernel ends before its console begins")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn boot_result(script: &str, limit: Duration) -> String {
        boots(&["sh", "-c", script], limit).await.map_or_else(|error| error.to_string(), |()| "it boots".into())
    }

    #[tokio::test]
    async fn kvm_is_usable_only_when_a_test_kernel_prints_output_and_exits() {
        let limit = Duration::from_secs(20);
        assert_eq!(boot_result("echo '[0.0] Linux version 6.1.0'", limit).await, "it boots");
        assert_eq!(boot_result("exit 0", limit).await, "a kernel ends before its console begins");
        assert!(
            boot_result("echo Could not access KVM >&2; exit 1", limit).await.starts_with("failed to boot a kernel")
        );
        let silent = boot_result("exec sleep 60", Duration::from_millis(50)).await;
        assert!(silent.starts_with("a kernel does not boot within"), "{silent}");
    }

    #[tokio::test]
    async fn test_kernel_that_does_not_boot_is_killed_at_the_time_limit() {
        let dir = tempfile::tempdir().unwrap_or_else(|e| panic!("{e}"));
        let file = dir.path().join("pid");
        let script = format!("echo $$ >{}; exec sleep 60", file.display());
        assert!(boots(&["sh", "-c", &script], Duration::from_secs(2)).await.is_err());
        let pid = std::fs::read_to_string(&file).unwrap_or_else(|e| panic!("{e}"));
        let stat = format!("/proc/{}/cmdline", pid.trim());
        for _ in 0..100 {
            if std::fs::read(&stat).unwrap_or_default().is_empty() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        panic!("process {} goes on", pid.trim());
    }
}

//! The static pods of the API endpoint.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::effect::{broken, done};
use super::world::World;
use crate::core::node_paths::MANIFEST_DIR;
use crate::host::Output;

impl World {
    /// Imitates the script that releases the virtual address, which the machines themselves do not have.
    pub(super) fn release_address(&mut self, name: &str, args: &[&str]) -> Output {
        if let ([_, _node], Some(machine)) = (args, self.machines.get_mut(name)) {
            for pod in ["keepalived", "kube-vip"] {
                machine.files.remove(&format!("{MANIFEST_DIR}/{pod}.yaml"));
            }
        }
        done("")
    }

    /// Imitates the script that replaces a pod. With `half`, it ends while the second pod runs.
    pub(super) fn replace_endpoint_pod(
        &mut self,
        name: &str,
        args: &[&str],
        stdin: &[u8],
        now: u64,
        half: bool,
    ) -> Output {
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        let texts: Vec<Vec<u8>> = stdin.split(|b| *b == b'\n').filter_map(|line| STANDARD.decode(line).ok()).collect();
        let ([pod, _, _, _, path, mode, replaces @ ..], [manifest, config, standby, ..]) = (args, texts.as_slice())
        else {
            return broken(2, "wrong arguments");
        };
        if m.read_only {
            return broken(1, "Read-only file system");
        }
        if !path.is_empty() {
            m.write(path, config, u32::from_str_radix(mode, 8).unwrap_or(0), now);
        }
        m.files.retain(|path, _| half || !replaces.contains(&path.as_str()));
        m.write(&format!("{MANIFEST_DIR}/{pod}.yaml"), manifest, 0o600, now);
        let next = format!("{MANIFEST_DIR}/{pod}-next.yaml");
        if half && !standby.is_empty() {
            self.call.interrupted = true;
            m.write(&next, standby, 0o600, now);
        } else {
            m.files.remove(&next);
        }
        done("")
    }
}

//! What a failed test leaves in `lab-evidence/`.

use std::path::Path;

use super::{Lab, stdout};

impl Lab {
    pub(super) fn keep_evidence(&self) {
        self.keep_evidence_in(&Path::new("lab-evidence").join(self.name));
    }

    pub fn keep_evidence_in(&self, to: &Path) {
        let _ = std::fs::remove_dir_all(to);
        std::fs::create_dir_all(to).unwrap();
        let keep = |name: String, text: String| std::fs::write(to.join(name), text).unwrap();
        for node in self.nodes() {
            for (what, line) in [
                ("journal", "journalctl --no-pager -n 400"),
                ("units", "systemctl --failed --no-pager; systemctl status --no-pager kubelet containerd"),
                (
                    "pods",
                    "tail -n 30 /var/log/pods/*/*/*.log; ls -la /etc/kubernetes /etc/kubernetes/manifests /etc/provision /run/provision",
                ),
            ] {
                keep(format!("{node}.{what}"), self.exec(&node, line).1);
            }
        }
        keep("status".into(), stdout(&self.provision(&["status", "-i", &self.inventory()])));
        keep("transcript".into(), std::fs::read_to_string(self.transcript()).unwrap_or_default());
        for path in std::fs::read_dir(self.home.join("state/journal").join(self.name)).into_iter().flatten().flatten() {
            let _ = std::fs::copy(path.path(), to.join(path.file_name()));
        }
        println!("evidence: {}", to.display());
    }
}

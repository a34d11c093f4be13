//! The answers of machines to probes.

use super::machine::Machine;
use super::print;
use super::world::World;
use crate::cluster::state::NodeState;
use crate::cluster::state::network::NetworkPrograms;
use crate::core::node_paths::{BUNDLE_FILE, NODE_BLOB_DIR, RENEWING, ROTATIONS, SELINUX_BEFORE, STOPPED};
use crate::host::{Answer, FileKind, FileState, Probe, Query, UnitState};

impl World {
    /// Returns the answer of machine `name`.
    pub(super) fn answer(&self, name: &str, probe: &Probe) -> Answer {
        let Some(m) = self.machines.get(name) else { return Answer::Absent };
        match probe {
            Probe::File(path) | Probe::Content(path) => m.files.get(path).map_or(Answer::Absent, |f| {
                Answer::File(FileState {
                    kind: FileKind::File,
                    mode: f.mode,
                    uid: 0,
                    gid: 0,
                    size: f.content.len() as u64,
                    mtime_us: f.mtime,
                    digest: Some(f.digest.clone()),
                    content: matches!(probe, Probe::Content(_)).then(|| f.content.clone()),
                    target: None,
                })
            }),
            Probe::Unit(unit) => {
                if !m.has_unit(unit) {
                    return Answer::Absent;
                }
                let state = m.units.get(unit).cloned().unwrap_or_default();
                let (file, dropins) = (format!("/etc/systemd/system/{unit}"), format!("/etc/systemd/system/{unit}.d/"));
                let newer = m
                    .files
                    .iter()
                    .any(|(path, f)| (*path == file || path.starts_with(&dropins)) && f.mtime > m.reloaded);
                Answer::Unit(UnitState {
                    active: if state.active { "active" } else { "inactive" }.into(),
                    enabled: if state.enabled { "enabled" } else { "disabled" }.into(),
                    needs_reload: newer,
                    started_us: state.started,
                })
            }
            Probe::Sysctl(key) => m.sysctls.get(key).cloned().map_or(Answer::Absent, Answer::Sysctl),
            Probe::Dir(path) if path == NODE_BLOB_DIR => self.store(name),
            Probe::Dir(path) => {
                let prefix = format!("{path}/");
                let mut names: Vec<String> = m
                    .files
                    .keys()
                    .filter_map(|p| p.strip_prefix(&prefix))
                    .filter_map(|rest| rest.split('/').next().map(str::to_owned))
                    .collect();
                names.dedup();
                if names.is_empty() { Answer::Absent } else { Answer::Dir(names) }
            }
            Probe::Blob(digest) => m.blobs.get(digest).map_or(Answer::Absent, |size| Answer::Blob(*size)),
            Probe::Images if m.runs("containerd.service") => Answer::Images(m.images.clone()),
            Probe::Images => Answer::Absent,
            Probe::Shell(query, args) => self.shell(name, *query, args),
        }
    }

    fn shell(&self, name: &str, query: Query, args: &[String]) -> Answer {
        let mut words = args.iter().map(String::as_str);
        let arg = words.next().unwrap_or_default();
        let result = match query {
            Query::LeaseObject => return self.read_lease_object(name),
            Query::Facts => Ok(self.facts(name, arg, words.next().unwrap_or_default())),
            Query::Runtimes => Ok(self.machines.get(name).map_or_else(String::new, |m| {
                m.other_runtimes() + if m.saved_runtime.is_some() { "saved\nend\n" } else { "end\n" }
            })),
            Query::NodeState => Ok(self.node_state(name, arg)),
            Query::Module => Ok(self.module(name, arg)),
            Query::Selinux => {
                let is_set = |m: &&Machine| m.selinux.as_deref() == Some(arg) && m.has(SELINUX_BEFORE);
                Ok(if self.machines.get(name).filter(is_set).is_some() { "" } else { "it differs\n" }.into())
            }
            Query::Swap if self.machines.get(name).is_some_and(|m| m.swap) => Ok("/dev/sda2 partition 1 0 -2\n".into()),
            Query::Swap => Ok(String::new()),
            Query::PackagesDeb => {
                let names: Vec<&str> = std::iter::once(arg).chain(words).filter(|name| !name.is_empty()).collect();
                Ok(self.machines.get(name).map(|m| super::packages::list(m, &names)).unwrap_or_default())
            }
            Query::SimulateDeb | Query::SimulateRpm => {
                Ok(self.machines.get(name).map(|m| super::packages::simulate(m, &args[2..])).unwrap_or_default())
            }
            Query::Names => self.names(name, arg),
            Query::DryRun => self.dry_run(name, args),
            Query::RemovedApis => {
                self.through_admin(name).map(|()| self.applications.deprecated_apis.clone() + "end\n")
            }
            Query::Upgrade => Ok(self.upgrade_text(name)),
            Query::ClusterSettings => self.through_admin(name).map(|()| self.settings_text()),
            Query::Api => self.api_get(name, arg),
            Query::Snapshot if self.machines.get(name).is_some_and(|m| m.has(arg)) => Ok(String::new()),
            Query::Snapshot => Err("no snapshot".into()),
            Query::Kubelet => match self.ready(arg) {
                true => self.through_admin(name).map(|()| "ok".into()),
                false => Err("dial tcp: no route to host".into()),
            },
            Query::Encrypted => {
                self.through_admin(name).map(|()| if self.values.is_recorded { "encrypted" } else { "unknown" }.into())
            }
            Query::KubeadmStatus => self.through_admin(name).map(|()| self.cluster_status.clone()),
            Query::Corefile => self.through_admin(name).map(|()| self.corefile_json()),
            Query::Resolver => Ok(self.resolver(name, arg)),
            Query::Dns => self.through_admin(name).map(|()| self.dns_json()),
            Query::Serving => self.serving(name, &std::iter::once(arg).chain(words).collect::<Vec<_>>()),
            Query::Nodes => self.through_admin(name).map(|()| self.nodes_json(arg)),
            Query::StaticPods => Ok(self.static_pods(name)),
            Query::ControlPlane => Ok(self.control_plane(name)),
            Query::Etcd => self.etcd_json(name),
            Query::EtcdSpace | Query::Containers | Query::Stored | Query::Remains => Ok(self.care(name, query, args)),
            Query::EtcdQuorum => Ok(self.etcd_quorum(name)),
            Query::RunningPods => Ok(self.running_pods(name)),
            Query::Identity => Ok(self.identity(name, arg, &words.collect::<Vec<_>>())),
            Query::Vitals => Ok(self.vitals(name)),
            Query::Survivor => Ok(self.survivor(name)),
            Query::EtcdCluster => Ok(self.etcd_cluster(name)),
            Query::KubeletVersion => Ok(format!("Kubernetes {}\n", self.kubelet_version(name))),
            Query::EtcdHost => Ok(self.etcd_host(name)),
            Query::ClusterStatus => Ok(self.cluster_status(name)),
            Query::AdoptCluster | Query::AdoptManifests | Query::AdoptNode => Err("the fake has no kubeadm".into()),
            Query::Unmanaged => Ok(self.unmanaged(name)),
            Query::Certs => Ok(self.certificates(name) + &self.client_certificates(name)),
            Query::Rotation => Ok(self.rotation(name, arg, words.next().unwrap_or_default())),
            Query::PlaceCertificates => {
                let (dir, words) = (words.next().unwrap_or_default(), words.collect::<Vec<_>>());
                Ok(self.not_placed(name, dir, &words))
            }
            Query::NetworkPrograms => Ok(self.network_programs(name)),
            Query::Effects => Ok(self.effects(name, args)),
            Query::FirewallTable => Ok(self.firewall_table(name, arg)),
            Query::OldPods => {
                let pods = if self.has_old_proxies { "old kube-proxy-1 w1\nend\n" } else { "end\n" };
                self.through_admin(name).map(|()| pods.into())
            }
            Query::Release | Query::Releases | Query::ReleaseObjects | Query::Checked => self.addon(name, query, args),
            Query::Manifest | Query::ManifestObjects | Query::Workloads => self.addon(name, query, args),
            Query::KubeadmAddons => self.through_admin(name).map(|()| self.addon_objects()),
            Query::NodeKeys => Ok(self.node_keys(name, arg)),
            Query::Reach => Ok(args.iter().map(|target| self.reach(target)).collect()),
            // The machines have no firewall of the site, no rpm, no client for an unmanaged etcd, and no logs of pods.
            Query::SiteFirewall if arg.is_empty() => Ok("end\n".into()),
            Query::Firewall | Query::PackagesRpm | Query::ExternalEtcd | Query::Starts => Ok(String::new()),
            Query::Bounded => Err("the machines in memory have no logs".into()),
            Query::SiteFirewall | Query::Audit | Query::Configz => Err("the machines in memory lack this".into()),
        };
        result.map_or_else(|stderr| Answer::exited(1, stderr), Answer::printed)
    }

    /// Returns an error unless kubectl works with admin.conf on this machine.
    pub(super) fn through_admin(&self, name: &str) -> Result<(), String> {
        let m = self.machines.get(name).ok_or("no machine")?;
        if !m.has("/usr/local/bin/kubectl") || !m.has("/etc/kubernetes/admin.conf") {
            return Err("kubectl: no admin.conf".into());
        }
        if self.ended(name, &["/etc/kubernetes/admin.conf"]) {
            return Err("x509: certificate has expired or is not yet valid".into());
        }
        if self.api_answers(name) { Ok(()) } else { Err("connection refused".into()) }
    }

    /// The effects that hold. Packets are not simulated.
    fn effects(&self, name: &str, effects: &[String]) -> String {
        let Some(m) = self.machines.get(name) else { return String::new() };
        let holds = |effect: &&String| match effect.split_once(' ') {
            Some(("sysctl", key)) => m.sysctls.get(&key.replace('/', ".")).is_some_and(|value| value == "1"),
            Some(("writable", _)) => !m.read_only,
            _ => *effect != "containerd" || m.runs("containerd.service"),
        };
        effects.iter().filter(holds).map(|effect| format!("{effect}\n")).collect()
    }

    /// Every port is open, except that of the kubelet on a machine without power.
    fn reach(&self, target: &str) -> String {
        let machines: Vec<_> = self
            .machines
            .iter()
            .filter(|(_, machine)| target.strip_suffix(" 10250") == Some(&machine.address))
            .collect();
        let is_silent =
            !machines.is_empty() && machines.iter().all(|(name, machine)| machine.dead || self.dead.contains(*name));
        format!("{} {target}\n", if is_silent { "silent" } else { "open" })
    }

    fn module(&self, name: &str, module: &str) -> String {
        let loaded = self.machines.get(name).is_some_and(|m| m.modules.contains(module));
        if loaded { "present\n" } else { "loadable\n" }.into()
    }

    fn facts(&self, name: &str, commands: &str, modules: &str) -> String {
        let Some(m) = self.machines.get(name) else { return String::new() };
        let interface = m.interface.as_deref().unwrap_or("eth0");
        let os_version = m.os_version.as_deref().unwrap_or("13");
        let bridge = if m.modules.contains("br_netfilter") { "yes" } else { "no" };
        let modules: String = modules.split(' ').map(|k| format!("module.{k}={}", self.module(name, k))).collect();
        let missing: String =
            commands.split(' ').filter(|c| self.lacking.contains(*c)).flat_map(|c| [c, ","]).collect();
        let inotify: String = m
            .sysctls
            .iter()
            .filter_map(|(key, value)| Some(format!("inotify.{}={value}\n", key.strip_prefix("fs.inotify.")?)))
            .collect();
        format!(
            "hostname={name}\nmachine=x86_64\nkernel=6.1.0\nos_id=debian\nos_version={os_version}\nboot_id=b-{name}\n\
             machine_id=m-{name}\nproduct_uuid=u-{name}\nmacs=mac-{name},\naddresses={},\nmemory_mib=8192\n\
             disk_free_mib=100000\ncpus=4\ncgroup=v2\nswap={}\nsystemd=running\nmissing_commands={missing}\nports=22,\n\
             filesystems=overlay,\nbridge_nf={bridge}\nmissing_for_kubeadm=\nmissing_files=\nkernel_config=\n\
             kernel_options=\ncontrollers=\netcd_dir=\n{modules}{inotify}",
            m.address,
            u8::from(m.swap),
        ) + &format!("interfaces=lo,{interface},\ninterface_of.{}={interface}\n", m.address)
            + if m.read_only { "read_only=/etc,/usr/local/bin,/var/lib,\n" } else { "read_only=\n" }
            + &m.other_runtimes()
            + &m.site
            + &m.selinux.as_ref().map(|mode| format!("selinux={mode}\n")).unwrap_or_default()
            + &format!("now_ms={}\n", if self.now_s == 0 { 0 } else { (self.now_s + m.clock_ahead_s) * 1000 })
    }

    fn unmanaged(&self, name: &str) -> String {
        let files = self.machines.get(name).into_iter().flat_map(|m| m.files.keys());
        files
            .filter_map(|path| {
                let unit = path.strip_prefix("/etc/systemd/system/").and_then(|rest| rest.split_once(".d/"));
                match unit {
                    Some(("kubelet.service" | "containerd.service", _)) => Some(format!("dropin {path}\n")),
                    // The content of this file is the list of its backends.
                    _ if path.ends_with("/manifests/nginx-proxy.yml") => {
                        Some(format!("balancer={path} {}\npod {path} \n", self.machines.get(name)?.text(path)))
                    }
                    _ if path.ends_with("/haproxy.yaml")
                        && !self.machines.get(name)?.text(path).starts_with("# Written by provision") =>
                    {
                        Some(format!("pod {path} \nsite-haproxy\n"))
                    }
                    _ if path.starts_with("/etc/kubernetes/manifests/") => Some(format!("pod {path} \n")),
                    _ => None,
                }
            })
            .collect()
    }

    fn node_state(&self, name: &str, node: &str) -> String {
        let Some(m) = self.machines.get(name) else { return String::new() };
        let manifests = ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"];
        let manifests = manifests.into_iter().filter(|c| m.has(&format!("/etc/kubernetes/manifests/{c}.yaml")));
        let line = |path: &str| Some(m.text(path).trim().to_owned()).filter(|text| !text.is_empty());
        let units = ["provision-kubeadm-join", "provision-kubeadm-init"];
        let can_ask = !node.is_empty() && m.has("/etc/kubernetes/kubelet.conf") && m.has("/usr/local/bin/kubectl");
        let object = (can_ask && self.api_answers(name) && self.kubelet_works(name)).then(|| self.nodes.get(node));
        let state = NodeState {
            kubelet_conf: m.has("/etc/kubernetes/kubelet.conf"),
            bootstrap_conf: m.has("/etc/kubernetes/bootstrap-kubelet.conf"),
            admin_conf: m.has("/etc/kubernetes/admin.conf"),
            etcd_data: m.has("/var/lib/etcd/member"),
            manifests: manifests.map(str::to_owned).collect(),
            ca: Vec::new(),
            rotation: m
                .files
                .keys()
                .find_map(|path| path.strip_prefix(ROTATIONS)?.split('/').next())
                .map(str::to_owned),
            restoring: m.is_restoring(),
            recovering: m.is_recovering(),
            renewing: m.has(RENEWING),
            stopped: m.has(STOPPED),
            lost_certificate: self.has_lost_certificate(name),
            claim: line("/etc/provision/cluster"),
            bundle: line(BUNDLE_FILE).and_then(|serial| serial.parse().ok()).unwrap_or(0),
            joined: m.has("/etc/provision/joined"),
            running: units.into_iter().find(|unit| m.runs(&format!("{unit}.service"))).map(str::to_owned),
            upgrading: m.runs("provision-kubeadm-upgrade.service"),
            node: object.map(|object| object.is_some()),
            control_plane_label: object
                .flatten()
                .is_some_and(|n| n.labels.contains_key("node-role.kubernetes.io/control-plane")),
        };
        print::node_state(state, m.files.get("/etc/kubernetes/pki/ca.crt").map(|ca| ca.content.as_slice()))
    }

    fn node_keys(&self, name: &str, dir: &str) -> String {
        let files = self.machines.get(name).into_iter().flat_map(|m| &m.files);
        let files = files.filter_map(|(path, file)| Some((path.strip_prefix(dir)?.strip_prefix('/')?, file)));
        files
            .filter_map(|(name, file)| match name.strip_suffix(".key") {
                Some(key) => (file.mode == 0o600).then(|| format!("key {key}\n")),
                None => Some(format!("file {name}\n{}\n", String::from_utf8_lossy(&file.content).trim_end())),
            })
            .collect()
    }

    fn network_programs(&self, name: &str) -> String {
        let Some(m) = self.machines.get(name) else { return String::new() };
        print::network_programs(NetworkPrograms {
            network_manager: m.runs("NetworkManager.service"),
            networkd: m.runs("systemd-networkd.service"),
            firewall: None,
            passes_pods: true,
            own_rules: m.has("/etc/provision/firewall-added"),
        })
    }

    pub(super) fn nodes_json(&self, only: &str) -> String {
        serde_json::json!({ "items": self.node_items(only) }).to_string()
    }

    pub(super) fn node_items(&self, only: &str) -> Vec<serde_json::Value> {
        self
            .nodes
            .iter()
            .filter(|(name, _)| only.is_empty() || *name == only)
            .map(|(name, n)| {
                let taints: Vec<serde_json::Value> = n
                    .taints
                    .iter()
                    .map(|t| {
                        let (left, effect) = t.rsplit_once(':').unwrap_or((t, ""));
                        let (key, value) = left.split_once('=').unwrap_or((left, ""));
                        serde_json::json!({"key": key, "value": value, "effect": effect})
                    })
                    .collect();
                let marks: std::collections::BTreeMap<String, &String> =
                    n.marks.iter().map(|(k, v)| (format!("{}{k}", crate::cluster::kubeadm::MARK_PREFIX), v)).collect();
                let mut allocatable = n.devices.clone();
                allocatable.extend([("pods", "110"), ("cpu", "4"), ("memory", "8Gi")].map(|(k, v)| (k.into(), v.into())));
                serde_json::json!({
                    "metadata": {"name": name, "labels": n.labels, "annotations": marks},
                    "spec": {"taints": taints, "unschedulable": n.unschedulable},
                    "status": {
                        "addresses": Vec::from_iter(self.machines.get(name).map(|m| serde_json::json!({"type": "InternalIP", "address": m.address}))),
                        "allocatable": allocatable,
                        "conditions": [{"type": "Ready", "status": if self.ready(name) { "True" } else { "False" }}],
                        "nodeInfo": {"kubeletVersion": self.kubelet_version(name), "containerRuntimeVersion": "containerd://2.2.1"},
                    },
                })
            })
            .collect()
    }

    fn control_plane(&self, node: &str) -> String {
        let word = |up: bool| if up && self.through_admin(node).is_ok() { "ok" } else { "down" };
        let pod = |component: &str| {
            let conf = format!("/etc/kubernetes/{}.conf", component.trim_start_matches("kube-"));
            !self.ended(node, &[&conf])
                && self.machines.get(node).is_some_and(|m| {
                    // A static pod continues to run without its kubelet.
                    m.has(&format!("/etc/kubernetes/manifests/{component}.yaml")) && m.runs("containerd.service")
                })
        };
        format!(
            "kube-apiserver={}\nkube-controller-manager={}\nkube-scheduler={}\n",
            word(self.api_up(node)),
            word(pod("kube-controller-manager")),
            word(pod("kube-scheduler"))
        )
    }

    fn cluster_status(&self, name: &str) -> String {
        let endpoint = self.through_admin(name).map_or_else(|e| e, |()| "ok".into());
        // The oldest member is the leader.
        let leader = self.etcd.values().min().copied().unwrap_or(0);
        let members: Vec<_> = self
            .etcd
            .iter()
            .filter(|(n, _)| self.etcd_up(n))
            .map(|(_, id)| {
                serde_json::json!({"Status": {"header": {"member_id": id, "revision": 7}, "leader": leader, "version": "3.6.8", "dbSize": 25_000_000}})
            })
            .collect();
        format!("endpoint={endpoint}\netcd={}\n", serde_json::json!(members))
    }

    pub(super) fn etcd_quorum(&self, name: &str) -> String {
        if !self.etcd_up(name) {
            return "running=no\n".into();
        }
        let leader = u64::from(self.quorum());
        let status = serde_json::json!([{"Status": {"header": {"member_id": self.etcd[name], "revision": 7}, "leader": leader, "version": "3.6.8", "dbSize": 1}}]);
        format!("running=yes\nstatus={status}\n")
    }

    fn etcd_json(&self, name: &str) -> Result<String, String> {
        let has = self.machines.get(name).is_some_and(|m| m.has("/usr/local/bin/etcdctl"));
        if !has || !self.reaches_etcd(name) || !self.quorum() {
            return Err("etcd does not answer".into());
        }
        let apart = self.etcd_is_apart();
        let unstarted = |n: &String| apart && !self.etcd_started.contains(n) || self.etcd_starts(n);
        let address = |n: &str| {
            let current = self.machines.get(n).map(|m| &m.address);
            self.former_addresses.get(n).or(current).cloned().unwrap_or_default()
        };
        let members: Vec<_> = self
            .etcd
            .iter()
            .map(|(n, id)| serde_json::json!({"ID": id, "name": if unstarted(n) { "" } else { n.as_str() }, "peerURLs": [format!("https://{}:2380", address(n))]}))
            .collect();
        let health: Vec<_> = self
            .etcd
            .keys()
            .map(|n| serde_json::json!({"endpoint": format!("https://{}:2379", address(n)), "health": self.etcd_up(n)}))
            .collect();
        Ok(format!("{}\n{}\n", serde_json::json!({ "members": members }), serde_json::json!(health)))
    }
}

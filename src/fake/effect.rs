//! The effects of commands on a machine.

use super::machine::{FakeFile, Machine};
use super::world::World;
use crate::cluster::state::ETCD_UNIT;
use crate::core::Digest;
use crate::core::node_paths::SELINUX_BEFORE;
use crate::host::{Command, ExitState, Output, Script};

pub(super) fn done(text: impl Into<String>) -> Output {
    Output { exit: ExitState::Code(0), stdout: text.into().into_bytes(), stderr: Vec::new() }
}

pub(super) fn broken(code: u32, text: impl Into<String>) -> Output {
    Output { exit: ExitState::Code(code), stdout: Vec::new(), stderr: text.into().into_bytes() }
}

pub(super) fn wrong_arguments(script: Script, args: &[&str]) -> Output {
    broken(2, format!("the script {} does not take the arguments {args:?}", script.name()))
}

/// The values of named arguments. `None` unless the script got exactly these names.
pub(super) fn named<'a, const N: usize>(args: &[&'a str], names: [&str; N]) -> Option<[&'a str; N]> {
    let value = |name: &&str| args.iter().find_map(|argument| argument.strip_prefix(name)?.strip_prefix('='));
    names.iter().map(value).collect::<Option<Vec<_>>>()?.try_into().ok().filter(|_| args.len() == N)
}

/// Scripts that write nothing to the disk of their machine.
const WITHOUT_DISK: [Script; 17] = [
    Script::RollOut,
    Script::ApiAnswers,
    Script::CheckComponent,
    Script::Definitions,
    Script::Drain,
    Script::DryRun,
    Script::RecordChecks,
    Script::RecordEncryption,
    Script::ClusterInfo,
    Script::Gate,
    Script::LeftOver,
    Script::Manifest,
    Script::ServedCertificates,
    Script::TestPodNetwork,
    Script::TestPolicies,
    Script::UpgradeAddons,
    Script::Why,
];

impl World {
    /// Runs a command on machine `name`. With `half`, the command is interrupted in the middle.
    pub(super) fn run(&mut self, name: &str, command: &Command, half: bool) -> Output {
        if let Some(code) = self.unread_status(name, command) {
            return broken(code, "");
        }
        let now = self.tick();
        if let Some((script, args)) = command.as_script() {
            if let (Script::ApiPut, [_, change]) = (script, &args[..]) {
                self.log.push(format!("{name}: {change}"));
            } else if !matches!(script, Script::Append | Script::ReadPiece | Script::Lease | Script::DryRun) {
                self.log.push(format!("{name}: {} {}", script.name(), args.join(" ")));
            }
            return self.script(name, script, &args, &command.stdin, now, half);
        }
        let argv: Vec<&str> = command.argv.iter().map(String::as_str).collect();
        if matches!(argv.as_slice(), ["rm" | "mkdir", ..]) && self.refuses_write(name) {
            return broken(1, "Read-only file system");
        }
        match argv.as_slice() {
            ["rm", "-f", "--", paths @ ..] => {
                if let Some(m) = self.machines.get_mut(name) {
                    m.files.retain(|path, _| !paths.contains(&path.as_str()));
                    m.blobs.retain(|digest, _| !paths.contains(&crate::action::blob_path(digest).as_str()));
                }
                done("")
            }
            ["mkdir", ..] => done(""),
            ["systemd-run", .., "reboot"] => self.reboot(name, now),
            ["systemd-run", .., "poweroff"] => self.power_off(name, now),
            ["stat", "-c", "%s", "--", path] => {
                let file = self.machines.get(name).and_then(|m| m.files.get(*path));
                file.map_or_else(|| broken(1, "No such file or directory"), |f| done(format!("{}\n", f.content.len())))
            }
            ["modprobe", module] => {
                if let Some(m) = self.machines.get_mut(name) {
                    m.load(module);
                }
                done("")
            }
            ["kubeadm", args @ ..] => {
                self.log.push(format!("{name}: kubeadm {}", args.join(" ")));
                self.kubeadm(name, args, &command.stdin, now, half)
            }
            ["kubectl", "--kubeconfig", _, "replace", "--raw", ..] => self.write_lease_object(name, &command.stdin),
            ["kubectl", "--kubeconfig", _, "replace", "-f", ..] => self.replace_corefile(name, &command.stdin),
            ["kubectl", "--kubeconfig", _, args @ ..] => {
                self.log.push(format!("{name}: kubectl {}", args.join(" ")));
                self.kubectl(name, args)
            }
            ["etcdctl", .., "member", "remove", id] => {
                self.log.push(format!("{name}: etcdctl member remove"));
                let id = u64::from_str_radix(id, 16).unwrap_or(0);
                self.etcd.retain(|_, member| *member != id);
                if !self.quorum() {
                    self.violations.push("etcd lost its quorum with a member that was taken out".into());
                }
                done("")
            }
            _ => broken(127, format!("the fake knows no {}", command.line())),
        }
    }

    /// Returns the exit status of a unit that an earlier run started and whose result no run has read. As on a real
    /// host, the next command with the name of this unit returns that status and starts nothing.
    fn unread_status(&mut self, name: &str, command: &Command) -> Option<u32> {
        let path = status_file(command.unit.as_deref()?);
        let file = self.machines.get_mut(name)?.files.remove(&path)?;
        String::from_utf8_lossy(&file.content).trim().parse().ok()
    }

    fn script(&mut self, name: &str, script: Script, args: &[&str], stdin: &[u8], now: u64, half: bool) -> Output {
        use Script as S;
        let output = match script {
            S::ApiPut => self.api_put(name, args.first().unwrap_or(&""), stdin),
            S::Drain => self.drain(name, args, stdin),
            S::ReadPiece => self.read_piece(name, args),
            S::Append => self.append(name, args, stdin, now),
            S::KubeletRestart
            | S::RotationKeep
            | S::RotationKubeconfig
            | S::RotationKubeletPem
            | S::RotationPlaceKey
            | S::RotationPublish => self.rotation_script(name, script, args, stdin, now),
            S::ReleaseAddress => self.release_address(name, args),
            S::BootstrapKubelet => self.bootstrap_kubelet(name, stdin, now),
            S::Lease => self.lease(name, args),
            S::ReplaceEndpointPod => self.replace_endpoint_pod(name, args, stdin, now, half),
            S::Kubeadm => self.kubeadm(name, args, stdin, now, half),
            S::ApproveCertificates => self.approve_certificates(name, stdin, now),
            S::SignCertificates => self.after_removing_program(name, args).sign_certificates(name, stdin),
            _ if !WITHOUT_DISK.contains(&script) && self.refuses_write(name) => {
                return broken(1, "Read-only file system");
            }
            S::UploadSettings
            | S::ControlPlaneSettings
            | S::SettingsBack
            | S::KubeletSettings
            | S::ProxySettings
            | S::RuntimeSettings => self.settings_script(name, script, args, now),
            S::FirewallTry | S::FirewallConfirm | S::FirewallUndo | S::FirewallRemove => {
                self.firewall_script(name, script, args, now)
            }
            S::KubeadmUpgrade | S::UpgradeAddons | S::Gate | S::Snapshot | S::Keep | S::Rollback => {
                self.upgrade_script(name, script, args, now, half)
            }
            S::Hook | S::PlaceFile | S::RemovePlacedFile => self.site_script(name, script, args, now),
            S::RelayStart | S::RelayFetch | S::RelayEnd => self.relay_script(name, script, args, stdin),
            S::EtcdMaintain | S::StopContainers | S::Prune => self.care_script(name, script, args, stdin),
            S::CopyEtcdData => self.copy_etcd_data(name, args, now),
            S::RecordEncryption => self.record_encryption(name, args.first().copied().unwrap_or_default()),
            S::FirstBackup => self.scheduled_backup(name, now),
            S::CopyKeys => self.copy_keys(name, args, now),
            S::EtcdTakeOver => self.take_over_etcd(name, now, half),
            S::EtcdMemberPlace => self.place_member(name, args, now),
            S::Release => self.release(name, args),
            S::CheckComponent | S::RecordChecks | S::Definitions | S::KeepObjects => {
                self.component_script(name, script, args)
            }
            S::UninstallRelease => self.uninstall_release(name, args),
            S::RepairAddon => self.repair_addon(name, args),
            S::Manifest => self.manifest(name, args),
            S::EtcdMember => self.change_members(args),
            S::EtcdDrillSpace | S::TrustPrograms | S::StopRelease | S::RemoveLeftovers | S::UseOwnApiServer => done(""),
            S::Systemctl => self.systemctl(name, args, now),
            S::Clear | S::ClearPlane | S::ApiAnswers | S::RollOut | S::TestPolicies | S::TestPodNetwork => {
                self.cluster_script(name, script, args, now)
            }
            S::StaticPodRestart | S::StaticPodRecreate | S::ServedCertificates | S::PlaceCertificates => {
                self.cluster_script(name, script, args, now)
            }
            S::ReplaceTokens | S::ClusterInfo | S::StoredResources | S::EncryptedObjects => {
                self.cluster_script(name, script, args, now)
            }
            S::EtcdProve | S::EtcdStage | S::EtcdPlace | S::EtcdSnapshot | S::EtcdDrill => {
                self.cluster_script(name, script, args, now)
            }
            S::Install | S::Unpack | S::Import | S::RemoveTree | S::Uninstall | S::PackagesDeb | S::Sysctl => {
                self.machine_script(name, script, args, now)
            }
            S::SaveRuntime | S::RestoreRuntime | S::SetSelinux | S::Swapoff | S::LeftOver => {
                self.machine_script(name, script, args, now)
            }
            S::Why | S::WhyJob | S::Fsync => done(self.evidence.get(script.name()).cloned().unwrap_or_default()),
            S::PackagesRpm | S::SiteFirewall | S::MakeKeys | S::DryRun => {
                broken(127, "the machines in memory lack its program")
            }
        };
        let trusts = matches!(script, Script::Install | Script::Unpack | Script::Rollback | Script::TrustPrograms);
        if let Some(m) = self.machines.get_mut(name).filter(|_| trusts) {
            m.trust_programs(script == Script::TrustPrograms, now);
        }
        output
    }

    fn systemctl(&mut self, name: &str, args: &[&str], now: u64) -> Output {
        match args {
            [unit, enabled, "start"] => {
                let runs = self.machines.get(name).is_some_and(|m| m.runs(unit));
                self.systemctl(name, &[*unit, *enabled, if runs { "leave" } else { "run" }], now)
            }
            [ETCD_UNIT, _, "run"] => self.cluster_script(name, Script::Systemctl, args, now),
            _ => self.machine_script(name, Script::Systemctl, args, now),
        }
    }

    /// A script that concerns more than its own machine.
    fn cluster_script(&mut self, name: &str, script: Script, args: &[&str], now: u64) -> Output {
        match (script, args) {
            (Script::Clear | Script::ClearPlane, _) => {
                let Some([aside, keeps]) = named(args, ["aside", "keeps"]) else {
                    return wrong_arguments(script, args);
                };
                let pods = if script == Script::ClearPlane { " /var/lib/kubelet/pods" } else { "" };
                self.sparing(name, &format!("{keeps}{pods}"), |world| world.clear(name, aside, now))
            }
            (Script::EtcdProve, [dir, hex, _, _, _]) => self.prove(name, dir, hex, now),
            (Script::ApiAnswers | Script::RollOut | Script::TestPolicies, _) => {
                if self.api_answers(name) {
                    self.has_old_proxies &= script != Script::RollOut;
                    done("")
                } else {
                    broken(1, "connection refused")
                }
            }
            (Script::StaticPodRestart | Script::StaticPodRecreate, [_, ..]) => {
                self.restart_static_pod(name, script, args, now)
            }
            (Script::ServedCertificates, [_, _, etcd]) => {
                let etcd = if etcd.is_empty() { None } else { Some("etcd") };
                let old = ["kube-apiserver"].into_iter().chain(etcd).filter(|c| self.reads_once.contains(*c));
                done(old.map(|c| format!("{c}\n")).collect::<String>())
            }
            (Script::ReplaceTokens, [_, scope, _]) => self.replace_tokens(name, scope),
            (Script::ClusterInfo, [_]) => done(""),
            (Script::StoredResources, []) => done("configmaps\nsecrets\n"),
            (Script::EncryptedObjects, [_, prefix, mode]) => self.encrypted_objects(name, prefix, mode),
            (Script::PlaceCertificates, ["place", dir, words @ ..]) => self.place_certificates(name, dir, words, now),
            (Script::EtcdStage, [dir, member, _, hex, ..]) => self.stage(name, dir, member, hex, now),
            (Script::EtcdPlace, [dir]) => self.place_etcd(name, dir, now),
            (Script::EtcdSnapshot, [dir]) => self.snapshot(name, dir, now),
            (Script::EtcdDrill, [_, path, hex, _]) => self.drill(name, path, hex),
            (Script::Systemctl, [ETCD_UNIT, _, "run"]) => {
                let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
                m.reloaded = now;
                m.units.entry(ETCD_UNIT.into()).or_default().enabled = true;
                self.start_etcd(name, now)
            }
            (Script::TestPodNetwork, [_, _, _, server, ..]) if server.contains(".svc:") && !self.resolves() => {
                broken(1, format!("no connection to {server}"))
            }
            (Script::TestPodNetwork, [_, _, count, ..]) => {
                // `count` has only the nodes that the inventory lists. Others may be down.
                let ready = self.nodes.keys().filter(|n| self.ready(n)).count();
                let all_run = self.test_namespace && count.parse().is_ok_and(|count: usize| ready >= count);
                let output = self.evidence.get(script.name()).cloned().unwrap_or_default();
                if all_run { done(output) } else { broken(1, "not all test pods run") }
            }
            (_, args) => wrong_arguments(script, args),
        }
    }

    fn restart_static_pod(&mut self, name: &str, script: Script, args: &[&str], now: u64) -> Output {
        // A control plane with expired certificates does not serve anyway, so it does not count as down.
        let ended = |plane: &str| !self.api_server_is_accepted(plane) || !self.etcd_is_accepted(plane);
        let away = |plane: &String| *plane != name && self.plane_is_down(plane) && !ended(plane);
        if self.api_answers(name) && self.etcd.keys().any(away) {
            self.violations.push(format!("a restart on {name} while another control plane is down"));
        }
        if !self.kubelet_works(name) {
            return broken(1, format!("no new container of {} runs", args[0]));
        }
        self.signs_by(name, args, now);
        if args[0] == "kube-apiserver" {
            self.load_token_keys(name);
        }
        let held_back = script == Script::StaticPodRestart && args.len() > 1 && self.held_back.contains(args[0]);
        done(if held_back { "waiting\n" } else { "" })
    }

    fn machine_script(&mut self, name: &str, script: Script, args: &[&str], now: u64) -> Output {
        let writes = matches!(script, Script::Install | Script::Unpack | Script::Import | Script::PackagesDeb);
        if writes && self.lacks_space(name) {
            return broken(1, "No space left on device");
        }
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        match (script, args) {
            (Script::Install, [_, hex, path, mode]) => {
                if !stored(m, hex) {
                    return broken(65, "blob is damaged or missing");
                }
                place(m, path, hex, mode, now)
            }
            (Script::Unpack, [_, hex, members @ ..]) => {
                if !stored(m, hex) {
                    return broken(65, "blob is damaged or missing");
                }
                let mut placed = members.as_chunks::<4>().0.iter().map(|c| place(m, c[1], c[2], c[3], now));
                placed.find(|o| !o.ok()).unwrap_or(done(""))
            }
            (Script::Import, [image, manifest, _, _, blobs @ ..]) => {
                if !m.runs("containerd.service") {
                    return broken(1, "containerd does not run");
                }
                if !blobs.iter().all(|b| stored(m, b.rsplit('/').next().unwrap_or(b))) {
                    return broken(65, "blob is damaged or missing");
                }
                m.images.insert((*image).to_owned(), format!("sha256:{manifest}"));
                done("")
            }
            (Script::RemoveTree | Script::Uninstall, _) => removal(m, script, args),
            (Script::PackagesDeb, [_, _, names, mode, ..]) => super::packages::install(m, names, mode, now),
            (Script::Sysctl, [key, value]) => {
                if !m.sysctls.contains_key(*key) {
                    return broken(1, "no such key");
                }
                m.sysctls.insert((*key).to_owned(), (*value).to_owned());
                done("")
            }
            (Script::SaveRuntime, _) => {
                let copies = args.iter().filter_map(|path| Some(((*path).to_owned(), m.files.get(*path)?.clone())));
                m.saved_runtime = m.saved_runtime.take().or(Some(copies.collect()));
                done("")
            }
            (Script::RestoreRuntime, _) => {
                m.files.extend(m.saved_runtime.take().unwrap_or_default());
                done("")
            }
            (Script::SetSelinux, _) => set_selinux(m, args.first(), now),
            (Script::Swapoff, []) => {
                m.swap = false;
                m.write("/etc/fstab.provision-before", b"", 0o644, now);
                done("")
            }
            (Script::Systemctl, [unit, enabled, wanted]) => {
                m.reloaded = now;
                if !m.has_unit(unit) {
                    return broken(1, format!("Unit {unit} not found"));
                }
                m.units.entry((*unit).to_owned()).or_default().enabled = *enabled == "yes";
                match *wanted {
                    "run" if *unit == "kubelet.service" => self.start_kubelet(name, now),
                    "run" => m.start(unit, now),
                    "stop" => m.units.entry((*unit).to_owned()).or_default().active = false,
                    _ => {}
                }
                done("")
            }
            // Every unit ends within its call here, so an earlier run leaves one only when a test writes its exit
            // status.
            (Script::LeftOver, [unit]) => {
                let status = m.files.remove(&status_file(unit));
                done(String::from_utf8_lossy(&status.map(|f| f.content).unwrap_or_default()))
            }
            (_, args) => wrong_arguments(script, args),
        }
    }

    /// Runs a script that does not see the files at and below the paths in `keeps`.
    fn sparing(&mut self, name: &str, keeps: &str, script: impl FnOnce(&mut Self) -> Output) -> Output {
        let spared = self.machines.get_mut(name).map(|m| m.take_below(keeps));
        let output = script(self);
        self.machines.get_mut(name).zip(spared).into_iter().for_each(|(m, spared)| m.files.extend(spared));
        output
    }

    fn clear(&mut self, name: &str, aside: &str, now: u64) -> Output {
        let kept = !aside.is_empty() && self.set_aside(name, aside, now);
        let asked = self.may_go.contains(name);
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        if m.has("/etc/provision/joined") && !asked {
            self.violations.push(format!("{name} had joined and was cleared"));
        }
        for c in ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"] {
            m.files.remove(&format!("/etc/kubernetes/manifests/{c}.yaml"));
        }
        m.files.retain(|path, _| !(path.starts_with("/etc/kubernetes/") && path.ends_with(".conf")));
        for dir in ["/etc/kubernetes/pki", "/var/lib/etcd", "/var/lib/kubelet", "/etc/provision/joined"] {
            m.remove_below(dir);
        }
        m.units
            .retain(|unit, _| !["provision-kubeadm-init.service", "provision-kubeadm-join.service"].contains(&&**unit));
        m.units.entry("kubelet.service".into()).or_default().active = false;
        done(if kept { "kept\n" } else { "" })
    }
}

/// Imitates the scripts that remove directories, or everything of provision.
fn removal(m: &mut Machine, script: Script, args: &[&str]) -> Output {
    match (script, named(args, ["units", "files", "dirs", "selinux", "keeps"])) {
        (Script::RemoveTree, _) => args.iter().for_each(|dir| m.remove_below(dir)),
        (_, Some([units, files, dirs, _, keeps])) => {
            let spared = m.take_below(keeps);
            m.wipe(units, files, dirs);
            m.files.extend(spared);
        }
        _ => return broken(2, "wrong arguments"),
    }
    done("")
}

/// The file in which a host keeps the exit status of a unit.
fn status_file(unit: &str) -> String {
    format!("/run/provision/{unit}.exit")
}

fn place(m: &mut Machine, path: &str, hex: &str, mode: &str, now: u64) -> Output {
    let (Ok(digest), Ok(mode)) = (hex.parse::<Digest>(), u32::from_str_radix(mode, 8)) else {
        return broken(2, "bad arguments");
    };
    m.files.insert(path.to_owned(), FakeFile { content: Vec::new(), digest, mode, mtime: now, ends: None });
    done("")
}

/// Sets the mode of SELinux. Without one, only the record of provision is removed.
fn set_selinux(m: &mut Machine, mode: Option<&&str>, now: u64) -> Output {
    m.files.remove(SELINUX_BEFORE);
    if let Some(mode) = mode {
        m.selinux = Some((*mode).to_owned());
        m.write(SELINUX_BEFORE, b"permissive\n", 0o644, now);
    }
    done("")
}

/// Whether the machine has this blob.
pub(super) fn stored(m: &Machine, hex: &str) -> bool {
    hex.parse::<Digest>().is_ok_and(|digest| m.blobs.contains_key(&digest))
}

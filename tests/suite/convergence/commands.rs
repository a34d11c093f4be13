//! Every command that changes a cluster, with a cluster on which it has something to do.

mod approvals;
mod continued;
mod dead_ends;
mod failed_reads;
mod fields;
mod harm;
mod interrupted;
pub mod list;
mod mistakes;
mod output;
mod pending;
mod prepared;
mod repair;
mod safeguards;
mod shown;
mod signers;
mod split;
mod stops;
mod turns;
mod unknown;
mod window;

use std::path::{Path, PathBuf};

use provision::backup::{PKI_FILES, Writer, pki_files};
use provision::bundle::SigningKey;
use provision::cluster::rotation::{ClusterCa, RotationPhase, Workloads};
use provision::core::error::{Kind, Result};
use provision::engine::{Cancel, Options};
use provision::fake::FakeCluster;
use provision::inventory::{CertificatesMode, Inventory, Signer};
use provision::ops::certificates::RotateKey;
use provision::ops::certificates::rotation::Wish;
use provision::ops::{Request, SavedPlan, etcd};

use super::{adoption, care, encryption, external, kubespray, nodes, recovery, rotation, settings, token_key, upgrade};
use crate::support::operator::{Command, Operator};
use crate::support::running_cluster::running_cluster;
use crate::support::world::{self, bundle, copy, fresh, undisturbed};

const SITE: &str = r#"
[upgrade]
soak_s = 0
gate_timeout_s = 1
[[upgrade.gates]]
name = "open"
command = "test -e /run/open"
[pools.a]
[pools.b]
[[hosts]]
name = "w1"
pool = "a"
[[hosts]]
name = "w2"
pool = "b"
[[hooks]]
name = "prepare"
when = "before-upgrade"
command = "wipefs -a /dev/sdb"
[[files]]
path = "/etc/motd"
content = "Welcome\n"
run = "find /srv/db -mtime +30 -delete"
restart = "nscd.service"
[[files]]
path = "/etc/site/token"
content = "planted-secret"
mode = "0600"
[[files]]
path = "/etc/cron.d/cleanup"
content = "@daily true # nothing to do in pool a\n"
pools = ["a"]
[[files]]
path = "/etc/cron.d/cleanup"
content = "0 3 * * * root rm -rf /srv/cache\n"
pools = ["b"]
"#;

const DRAIN: Command = Command::Drain("w2", "a fan is broken");

struct Case {
    fake: FakeCluster,
    inv: Inventory,
    command: Command,
    /// The files of the command: the inventory's, the backup, the saved plan and the keys of approvers.
    dir: tempfile::TempDir,
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// Writes a backup with the files that a cluster of this inventory has.
pub async fn write_backup(file: &Path, inv: &Inventory) {
    let (fake, mut ctx, _) = running_cluster().await;
    ctx.inventory = inv.clone().into();
    let lacking: Vec<&str> = PKI_FILES.into_iter().filter(|path| !pki_files(inv).contains(path)).collect();
    fake.world().machines.get_mut("cp1").unwrap().files.retain(|path, _| !lacking.contains(&path.as_str()));

    let mut writer = Writer::new(std::fs::File::create(file).unwrap(), &[]).unwrap();
    let (at, options) = (chrono::DateTime::from_timestamp(1_800_000_000, 0).unwrap(), Options::new("t".into(), "t", 1));
    etcd::snapshot(&ctx, "cp1", at, &mut writer, &options, &Cancel::new()).await.unwrap();
    writer.finish().unwrap();
}

impl Case {
    async fn new(name: &str) -> Self {
        let dir = encryption::directory();
        let mut inv = world::inventory();
        let parts = bundle(&inv);
        let (until, workloads) = (RotationPhase::Drop, Workloads::Restart);
        let (fake, command) = match name {
            "installation" => (fresh(&inv, &parts), Command::Apply(parts)),
            "upgrade" => {
                let (fake, new, parts) = upgrade::before().await;
                inv = new;
                (fake, Command::Apply(parts))
            }
            "upgrade with settings" => {
                let (fake, new, parts) = upgrade::before().await;
                inv = new;
                inv.hooks = world::read(&format!("{}{SITE}", world::INVENTORY)).hooks;
                inv.scheduler.extra_args.insert("v".into(), "4".into());
                inv.kubelet.extra_args.insert("v".into(), "4".into());
                (fake, Command::Apply(parts))
            }
            "site" => {
                let fake = undisturbed(&inv, &parts).await;
                inv = world::read(&format!("{}{SITE}", world::INVENTORY));
                (fake, Command::Apply(parts))
            }
            "adoption" | "takeover" => {
                let (fake, parts, text) =
                    if name == "adoption" { adoption::foreign().await } else { kubespray::sprayed().await };
                inv = adoption::reviewed(&fake, &text).await;
                (fake, Command::Apply(parts))
            }
            "settings" => {
                inv = settings::after();
                let (fake, parts) = settings::start().await;
                (fake, Command::Apply(parts))
            }
            "reset" => (undisturbed(&inv, &parts).await, Command::Reset(Some(names(&["w1"])))),
            "reset of all" => (undisturbed(&inv, &parts).await, Command::Reset(None)),
            "removal" => (nodes::whole().await.0, Command::Leave(names(&["cp1"]), None, parts)),
            "removal of two" => (nodes::whole().await.0, Command::Leave(names(&["cp2", "w1"]), None, parts)),
            "replacement" | "replacement of a dead node" => {
                let fake = nodes::whole().await.0;
                fake.world().control_planes = 4;
                fake.world().needed_images.remove("cp1");
                fake.world().machines.get_mut("cp1").unwrap().dead = name != "replacement";
                inv = nodes::inventory("");
                (fake, Command::Leave(names(&["cp1"]), Some("cp4".into()), parts))
            }
            "reboot" => {
                inv.upgrade.soak_s = 0;
                (undisturbed(&inv, &parts).await, Command::Reboot("control-plane,worker"))
            }
            "drain" | "uncordon" => {
                inv.upgrade.soak_s = 0;
                let fake = undisturbed(&inv, &parts).await;
                fake.world().pods.insert("web-1".into(), "w2".into());
                if name == "uncordon" {
                    Operator::default().run(&fake, &inv, &DRAIN).await.unwrap();
                }
                (fake, if name == "drain" { DRAIN } else { Command::Uncordon("w2") })
            }
            "defrag" => {
                let fake = undisturbed(&inv, &parts).await;
                fake.world().database = care::full(10);
                (fake, Command::Defrag)
            }
            "stop" => (undisturbed(&inv, &parts).await, care::STOP),
            "start" => {
                let fake = undisturbed(&inv, &parts).await;
                Operator::default().run(&fake, &inv, &care::STOP).await.unwrap();
                (fake, Command::Start)
            }
            "chart" => {
                let fake = undisturbed(&inv, &parts).await;
                inv.charts.clear();
                (fake, Command::RemoveChart("shop/hello"))
            }
            "csr" => {
                inv.certificates.mode = CertificatesMode::External;
                (fresh(&inv, &parts), Command::Csr(dir.path().join("requests")))
            }
            "renewal" => (rotation::running_cluster(&inv).await, Command::Renew),
            "ca" => {
                inv = rotation::inventory();
                let wish = Wish { cluster_ca: ClusterCa::Kubernetes, until, workloads, concurrency: 3 };
                (rotation::running_cluster(&inv).await, Command::RotateCa(wish))
            }
            "encryption key" => {
                inv = encryption::inventory(dir.path());
                (encryption::running(dir.path()).await, Command::RotateKey(RotateKey::Encryption))
            }
            "token key" => {
                (token_key::running(&inv).await, Command::RotateKey(RotateKey::ServiceAccounts { until, workloads }))
            }
            "restore" | "restore of lost hosts" => {
                let fake = undisturbed(&inv, &parts).await;
                for host in ["cp1", "cp3"].into_iter().filter(|_| name != "restore") {
                    let empty = fresh(&inv, &parts).world().machines[host].clone();
                    fake.world().machines.insert(host.into(), empty);
                    // The first control plane is restored before the others get their images.
                    fake.world().needed_images.remove("cp3");
                }
                fake.world().may_go.extend(names(&["cp1", "cp2", "cp3"]));
                write_backup(&dir.path().join("backup.tar"), &inv).await;
                (fake, Command::Restore(dir.path().join("backup.tar"), true, parts))
            }
            other => return Self::of_members(other).await,
        };
        Self { fake, inv, command, dir }
    }

    /// The cases in which a member of etcd leaves, in each layout of etcd.
    async fn of_members(name: &str) -> Self {
        let (fake, inv, command) = match name {
            "reset of a control plane" => {
                let inv = world::inventory();
                (undisturbed(&inv, &bundle(&inv)).await, inv, Command::Reset(Some(names(&["cp3"]))))
            }
            "reset of a host of etcd" => {
                let inv = external::inventory();
                let fake = external::installed_cluster(&inv, &external::parts(&inv)).await;
                (fake, inv, Command::Reset(Some(names(&["e3"]))))
            }
            "recovery" => {
                let inv = world::inventory();
                (recovery::with_one_survivor().await, inv.clone(), Command::Recover(&["cp1", "cp3"], bundle(&inv)))
            }
            "removal from an adopted cluster" => {
                let (fake, parts, inv, _) = kubespray::adopted().await;
                fake.world().needed_images.remove("cp3");
                (fake, inv, Command::Leave(names(&["cp3"]), None, parts))
            }
            other => panic!("there is no case {other}"),
        };
        Self { fake, inv, command, dir: encryption::directory() }
    }

    /// A command of each kind for the cluster of this case, with the words that a user types. None has `--force-data-loss`.
    async fn every_command(&self) -> Vec<(&'static str, Command)> {
        let (parts, backup) = (bundle(&self.inv), self.dir.path().join("older.tar"));
        write_backup(&backup, &self.inv).await;
        let (until, workloads) = (RotationPhase::Drop, Workloads::Restart);
        let wish = Wish { cluster_ca: ClusterCa::Kubernetes, until, workloads, concurrency: 3 };

        let all = vec![
            ("apply", Command::Apply(parts.clone())),
            ("reset --host cp1", Command::Reset(Some(names(&["cp1"])))),
            ("reset --host cp2", Command::Reset(Some(names(&["cp2"])))),
            ("node remove cp2", Command::Leave(names(&["cp2"]), None, parts.clone())),
            ("node replace cp2 cp3", Command::Leave(names(&["cp2"]), Some("cp3".into()), parts.clone())),
            ("node reboot", Command::Reboot("control-plane,worker")),
            ("node drain w2", DRAIN),
            ("node uncordon w2", Command::Uncordon("w2")),
            ("etcd defrag", Command::Defrag),
            ("etcd restore", Command::Restore(backup, false, parts.clone())),
            ("etcd recover", Command::Recover(&["cp1", "cp3"], parts)),
            ("cluster stop", care::STOP),
            ("cluster start", Command::Start),
            ("chart remove", Command::RemoveChart("shop/gone")),
            ("certs csr", Command::Csr(self.dir.path().join("requests"))),
            ("certs renew", Command::Renew),
            ("certs rotate-ca", Command::RotateCa(wish)),
            ("certs rotate-encryption-key", Command::RotateKey(RotateKey::Encryption)),
            ("certs rotate-service-account-key", Command::RotateKey(RotateKey::ServiceAccounts { until, workloads })),
        ];
        let is_listed = |command: &str| all.iter().any(|(words, _)| words.starts_with(command));
        assert!(list::all_cases().map(list::command_of).all(is_listed));
        all
    }

    /// Runs a command, and undoes what it did to the file of the encryption key.
    async fn run_on(&self, operator: &Operator, fake: &FakeCluster, inv: &Inventory, command: &Command) -> Result<()> {
        let key_file = self.dir.path().join("encryption.yaml");
        let key = std::fs::read(&key_file).unwrap();
        let result = operator.run(fake, inv, command).await;

        for file in std::fs::read_dir(self.dir.path()).unwrap().flatten() {
            if file.file_name().to_string_lossy().starts_with("encryption.yaml.") {
                std::fs::remove_file(file.path()).unwrap();
            }
        }
        std::fs::write(key_file, key).unwrap();
        result
    }

    fn file(&self) -> PathBuf {
        self.dir.path().join("plan.json")
    }

    /// Makes the inventory require the approval of this person, and returns the key.
    fn requires(&mut self, name: &str) -> SigningKey {
        let key = SigningKey::of_machine(&self.dir.path().join(format!("{name}.key"))).unwrap();
        self.inv.trust.approvers = vec![Signer { name: name.into(), key: key.public().to_string() }];
        self.inv.trust.approvals = 1;
        key
    }

    /// Saves the plan with these options, and returns its text.
    async fn save_with(&self, request: Request) -> String {
        let (operator, request) = (Operator::default(), Request { save: Some(self.file()), ..request });
        operator
            .request(&self.fake, &self.inv, &self.command, &request)
            .await
            .unwrap_or_else(|e| panic!("{}", e.report()));
        operator.text()
    }

    async fn save(&self) -> String {
        self.save_with(Request::default()).await
    }

    fn approve(&self, key: &SigningKey) {
        SavedPlan::read(&self.file()).unwrap().approve(key).unwrap();
    }

    /// Runs the command with the saved plan.
    async fn carry_out(&self, operator: &Operator) -> Result<()> {
        let request = Request { saved: Some(self.file()), ..Request::default() };
        // A rotation rewrites the file of the key.
        let is_rotated = self.inv.encryption_file().is_some();
        let key = std::fs::read_to_string(self.dir.path().join("encryption.yaml")).unwrap();
        let inv = if is_rotated { self.inv.with_encryption(&key.into()) } else { self.inv.clone() };
        operator.request(&self.fake, &inv, &self.command, &request).await.map(drop)
    }

    /// Checks that `run` is refused with this text, and changes no host.
    async fn assert_refused(&self, text: &str, run: impl Future<Output = Result<()>>) {
        let before = world::snapshot(&copy(&self.fake));
        let error = run.await.err().unwrap_or_else(|| panic!("not refused: {text}"));
        assert!(error.kind() == Kind::Refused && error.report().contains(text), "{text}: {}", error.report());
        assert_eq!(world::snapshot(&self.fake), before, "{text}");
    }
}

//! An external etcd that provision builds: its members run as systemd units.

use std::time::{SystemTime, UNIX_EPOCH};

use super::effect::{broken, done, named};
use super::print;
use super::world::World;
use crate::cluster::state::{ETCD_CLIENT, ETCD_UNIT, EtcdHost, SiteMember};
use crate::core::Digest;
use crate::core::node_paths::{ETCD_CLIENT_DIR, ETCD_DIR, ETCD_FORMED, ETCD_INITIAL, SITE_ETCD_CA};
use crate::host::Output;

const DATA: &str = "/var/lib/provision-etcd/member";
/// The unit and the data of a member of Kubespray.
pub(super) const SITE_UNIT: &str = "etcd.service";
const SITE_DATA: &str = "/var/lib/etcd/member";

impl World {
    /// Whether etcd runs as units and not as static pods.
    pub(super) fn etcd_is_apart(&self) -> bool {
        self.machines.values().any(|m| m.has_unit(ETCD_UNIT) || m.has_unit(SITE_UNIT))
    }

    /// Whether the API server beside this member of etcd is down. A member that runs as a unit may have none yet.
    pub(super) fn plane_is_down(&self, member: &str) -> bool {
        !self.api_up(member) && (self.is_plane(member) || !self.etcd_is_apart())
    }

    /// Whether this machine has the certificate with which its API server is a client of the external etcd.
    pub(super) fn has_etcd_client(&self, name: &str) -> bool {
        self.machines.get(name).is_some_and(|m| m.has(&format!("{ETCD_CLIENT_DIR}/{ETCD_CLIENT}.crt")))
    }

    /// Whether this machine can use etcd, provided that etcd has a quorum.
    pub(super) fn reaches_etcd(&self, name: &str) -> bool {
        self.etcd_up(name) || self.has_etcd_client(name)
    }

    /// Starts or restarts the unit of a member.
    pub(super) fn start_etcd(&mut self, name: &str, now: u64) -> Output {
        self.check_restart(name);
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        if !m.has("/usr/local/bin/etcd") || !m.has(&format!("{ETCD_DIR}/server.crt")) || !m.has(ETCD_INITIAL) {
            return broken(1, "provision-etcd.service: Failed at step EXEC");
        }
        if !m.has(DATA) {
            let text = m.text(ETCD_INITIAL);
            let of = |key: &str| text.lines().find_map(|l| l.strip_prefix(key)).unwrap_or_default().to_owned();
            let names: Vec<String> =
                of("ETCD_INITIAL_CLUSTER=").split(',').filter_map(|m| Some(m.split_once('=')?.0.to_owned())).collect();
            let new = of("ETCD_INITIAL_CLUSTER_STATE=") == "new";
            if new && self.etcd_started.contains(name) {
                return broken(1, "member has already been bootstrapped");
            }
            if !new && !self.etcd.contains_key(name) {
                return broken(1, "the member is none of the cluster's");
            }
            for name in names.into_iter().filter(|_| new) {
                let id = self.next_serial();
                self.etcd.entry(name).or_insert(id);
            }
        }
        self.etcd_started.insert(name.to_owned());
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        if !m.has(DATA) {
            m.write(DATA, b"", 0o700, now);
        }
        m.start(ETCD_UNIT, now);
        done("")
    }

    /// Imitates the script that takes over a member of Kubespray. With `half`, it ends while no unit of the member runs.
    pub(super) fn take_over_etcd(&mut self, name: &str, now: u64, half: bool) -> Output {
        self.check_restart(name);
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        m.units.remove(SITE_UNIT);
        if let Some(data) = m.files.remove(SITE_DATA) {
            m.files.insert(DATA.into(), data);
        }
        if half {
            self.call.interrupted = true;
            return done("");
        }
        m.reloaded = now;
        m.units.entry(ETCD_UNIT.into()).or_default().enabled = true;
        m.files.remove(&format!("/etc/systemd/system/{SITE_UNIT}"));
        self.start_etcd(name, now)
    }

    /// Imitates the script that replaces the data of a member.
    pub(super) fn place_member(&mut self, name: &str, args: &[&str], now: u64) -> Output {
        let values = named(args, ["restored", "aside", "adopted"]);
        let (Some([dir, aside, adopted]), Some(m)) = (values, self.machines.get_mut(name)) else {
            return broken(2, "bad arguments");
        };
        let Some(data) = m.files.get(&format!("{dir}/data/member")).cloned() else { return broken(1, "no data") };
        m.units.entry(ETCD_UNIT.into()).or_default().active = false;
        if adopted == "true" {
            m.units.remove(SITE_UNIT);
            m.files.remove(&format!("/etc/systemd/system/{SITE_UNIT}"));
        }
        if let Some(old) = m.files.remove(DATA) {
            m.files.entry(format!("{aside}/etcd/member")).or_insert(old);
        }
        m.write(DATA, &data.content, 0o700, now);
        m.remove_below(dir);
        self.etcd.retain(|member, _| !self.dead.contains(member));
        let id = self.next_serial();
        self.etcd.insert(name.to_owned(), id);
        done("")
    }

    fn check_restart(&mut self, name: &str) {
        let formed = self.machines.values().any(|m| m.has(ETCD_FORMED) || m.has_unit(SITE_UNIT));
        let others = self.etcd.keys().filter(|n| *n != name && self.etcd_up(n)).count();
        if formed && self.etcd_up(name) && others * 2 <= self.etcd.len() && self.etcd.len() > 1 {
            self.violations.push(format!("etcd on {name} restarts while only {others} others run"));
        }
    }

    /// Imitates `etcdctl member add` and `etcdctl member remove`.
    pub(super) fn change_members(&mut self, args: &[&str]) -> Output {
        if !self.quorum() {
            return broken(1, "context deadline exceeded");
        }
        match args {
            ["member", "remove", id] => {
                let id = u64::from_str_radix(id, 16).unwrap_or(0);
                self.etcd_started.retain(|n| self.etcd.get(n) != Some(&id));
                self.etcd.retain(|_, member| *member != id);
                done("")
            }
            ["member", "add", name, _] => {
                let id = self.next_serial();
                if self.etcd.insert((*name).to_owned(), id).is_some() {
                    return broken(1, "Peer URLs already exists");
                }
                done("")
            }
            _ => broken(127, "the fake knows no such change of etcd's members"),
        }
    }

    /// Returns the output of the probe `etcd-host`: which parts of a member are on the machine.
    pub(super) fn etcd_host(&self, name: &str) -> String {
        let Some(m) = self.machines.get(name) else { return String::new() };
        let host = EtcdHost {
            ca: None,
            data: m.has(DATA),
            formed: m.has(ETCD_FORMED),
            unit: m.has_unit(ETCD_UNIT),
            active: m.runs(ETCD_UNIT),
            version: None,
            site: m.has_unit(SITE_UNIT).then(|| SiteMember {
                name: name.to_owned(),
                active: m.runs(SITE_UNIT),
                ca: m.has(SITE_ETCD_CA[1]).then(|| Digest::of(m.text(SITE_ETCD_CA[0]).as_bytes())),
            }),
        };
        print::etcd_host(host, m.text(ETCD_INITIAL).lines().find_map(|l| l.strip_prefix("ETCD_INITIAL_CLUSTER_STATE=")))
    }

    /// Returns the output of the probe `identity`: the time of the machine, and the certificates in a directory.
    pub(super) fn identity(&self, name: &str, dir: &str, names: &[&str]) -> String {
        let Some(m) = self.machines.get(name) else { return String::new() };
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |d| d.as_secs());
        let one = |k: &&str| {
            let key = m.files.get(&format!("{dir}/{k}.key")).is_some_and(|f| f.mode == 0o600);
            let key = if key { format!("key={k}\n") } else { String::new() };
            format!("{key}cert={k}\n{}", m.text(&format!("{dir}/{k}.crt")))
        };
        format!("now={now}\n{}", names.iter().map(one).collect::<String>())
    }

    /// Records a violation when an external etcd that was complete once has no quorum.
    pub(super) fn check_etcd(&mut self) {
        // No API server needs it during a stop or a restore.
        let serves = |name: &String| self.is_plane(name) && !self.is_stopped(name, "api");
        let is_idle = !self.nodes.is_empty() && !self.machines.keys().any(serves);
        if self.machines.values().any(|m| m.has(ETCD_FORMED)) && !self.quorum() && !is_idle {
            self.violations.push("etcd lost its quorum".into());
        }
    }
}

//! The size of etcd's database on each member, its quota and its alarms. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde::Serialize;
use serde_json::Value;

use crate::cluster::kubeadm::etcd_members;
use crate::core::error::Result;
use crate::host::{Answer, Probe, Query};
use crate::inventory::{EtcdMode, Inventory, Node};

/// The quota of a member without `--quota-backend-bytes`: `DefaultQuotaBytes` in etcd's `server/storage/quota.go`.
const DEFAULT_QUOTA: u64 = 2 << 30;

/// An alarm of etcd. Each one makes all members refuse writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Alarm {
    /// The database of a member has reached its quota.
    Nospace,
    /// The data of a member differs from that of the others.
    Corrupt,
    /// An alarm that this program does not know.
    Unknown,
}

impl Alarm {
    /// The name, as etcd prints it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Nospace => "NOSPACE",
            Self::Corrupt => "CORRUPT",
            Self::Unknown => "UNKNOWN",
        }
    }
}

/// What one member reports. Sizes are in bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberSpace {
    pub id: u64,
    /// The id of the leader; 0 while there is none.
    pub leader: u64,
    pub revision: u64,
    /// The size of the database. The quota limits this one.
    pub size: u64,
    /// The part of it that a defragmentation keeps.
    pub in_use: u64,
    /// `None` when it is unknown: before etcd 3.6, only the member's own host shows it.
    pub quota: Option<u64>,
    /// Whether a linearizable read succeeded.
    pub reads: bool,
}

/// The answer to [`EtcdSpace::probe`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EtcdSpace {
    /// The members that answered, by URL.
    pub members: BTreeMap<String, MemberSpace>,
    pub alarms: BTreeSet<Alarm>,
    /// The ids of all members of etcd; `None` when they are unknown.
    pub ids: Option<BTreeSet<u64>>,
}

/// The hosts with a member of etcd. Empty for an etcd that provision does not build.
#[must_use]
pub fn member_hosts(inv: &Inventory) -> Vec<Node> {
    match inv.etcd.mode {
        EtcdMode::Stacked => inv.control_planes(),
        EtcdMode::External => inv.etcd_nodes(),
    }
}

/// The argument of etcd that sets its quota.
pub const QUOTA: &str = "quota-backend-bytes";

/// The quota in bytes that the inventory gives to the members. A negative argument turns it off.
#[must_use]
pub fn quota(inv: &Inventory) -> i64 {
    match inv.etcd.extra_args.get(QUOTA).and_then(|bytes| bytes.parse::<i64>().ok()) {
        None | Some(0) => DEFAULT_QUOTA.cast_signed(),
        Some(..0) => i64::MAX,
        Some(bytes) => bytes,
    }
}

/// The URL at which the member on this host serves clients.
#[must_use]
pub fn client_url(node: &Node) -> String {
    format!("https://{}", SocketAddr::new(node.address, 2379))
}

impl EtcdSpace {
    /// The probe for the members at these URLs, on a control plane or on the host of a member.
    #[must_use]
    pub fn probe(urls: &[String]) -> Probe {
        Query::EtcdSpace.probe(&urls.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// The probe for the member on this host.
    #[must_use]
    pub fn own_probe(node: &Node) -> Probe {
        Self::probe(&[client_url(node)])
    }

    /// Reads the answer. A member whose status cannot be read counts as one that did not answer.
    pub fn read(answer: &Answer) -> Result<Self> {
        let fields = answer.fields()?;
        fields.flag("end")?;
        let mut space = Self::default();
        for (url, json) in fields.prefixed("status.") {
            let all: Value = serde_json::from_str(&json).unwrap_or_default();
            let status = &all[0]["Status"];
            let number = |pointer: &str| status.pointer(pointer).and_then(Value::as_u64);
            let Some((id, size)) = number("/header/member_id").zip(number("/dbSize")) else { continue };
            let argument = fields.parsed::<i64>(&format!("quota.{url}")).ok().map(|bytes| match bytes {
                0 => DEFAULT_QUOTA,
                // A negative number turns the quota off.
                _ => u64::try_from(bytes).unwrap_or(u64::MAX),
            });
            let member = MemberSpace {
                id,
                leader: number("/leader").unwrap_or(0),
                revision: number("/header/revision").unwrap_or(0),
                size,
                in_use: number("/dbSizeInUse").unwrap_or(size),
                quota: number("/dbSizeQuota").filter(|bytes| *bytes > 0).or(argument),
                reads: fields.has(&format!("reads.{url}"), "yes"),
            };
            space.members.insert(url, member);
            space.alarms.extend(status["errors"].as_array().into_iter().flatten().filter_map(alarm));
        }
        let listed = fields.optional("members").and_then(|json| etcd_members(&json).ok());
        space.ids = listed.map(|all| all.iter().map(|member| member.id).collect());
        Ok(space)
    }

    /// Why the member at this URL does not serve as part of a quorum. `None` when it does.
    #[must_use]
    pub fn fault(&self, url: &str) -> Option<&'static str> {
        match self.members.get(url) {
            None => Some("does not answer"),
            Some(member) if member.leader == 0 => Some("has no leader"),
            Some(member) if !member.reads => Some("serves no read"),
            Some(_) => None,
        }
    }
}

/// The alarm in an error of a status, like `memberID:7 alarm:NOSPACE `.
fn alarm(error: &Value) -> Option<Alarm> {
    Some(match error.as_str()?.split_once("alarm:")?.1.trim() {
        "NOSPACE" => Alarm::Nospace,
        "CORRUPT" => Alarm::Corrupt,
        _ => Alarm::Unknown,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_is_read_with_quota_and_alarms_and_a_broken_one_is_no_member() {
        let status = |more: &str| format!(r#"[{{"Status":{{"header":{{"member_id":7}},"dbSize":9{more}}}}}]"#);
        let full = status(r#","leader":7,"dbSizeInUse":4,"errors":["memberID:7 alarm:NOSPACE "]"#);
        let alone = status(r#","dbSizeQuota":50,"errors":["etcdserver: no leader"]"#);
        let text = format!("status.a={full}\nreads.a=yes\nquota.a=0\nstatus.b={alone}\nstatus.c=[]\nreads.c=yes\n");
        assert!(EtcdSpace::read(&Answer::printed(&text)).is_err(), "the answer has no end");
        let space = EtcdSpace::read(&Answer::printed(text + "end=yes\n")).unwrap_or_else(|e| panic!("{e}"));
        assert_eq!(["a", "b", "c"].map(|url| space.fault(url)), [None, Some("has no leader"), Some("does not answer")]);
        let sizes = ["a", "b"].map(|url| (space.members[url].in_use, space.members[url].quota));
        assert_eq!(sizes, [(4, Some(DEFAULT_QUOTA)), (9, Some(50))]);
        assert_eq!((space.alarms, space.ids), ([Alarm::Nospace].into(), None));
    }
}

//! The rules that a cluster needs in firewalld and ufw. Pure.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::cluster::kubeadm::API_PORT;
use crate::inventory::{EndpointMode, Inventory, Node, Role};

/// A firewall of the site to which provision can add rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SiteFirewall {
    Firewalld,
    Ufw,
}

impl SiteFirewall {
    /// The name of the program.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Firewalld => "firewalld",
            Self::Ufw => "ufw",
        }
    }

    /// The rules of a host: it accepts everything from the other hosts and from pods, and the API from everywhere. Open
    /// ports are not enough, because both firewalls also filter what a node forwards for its pods.
    #[must_use]
    pub fn rules(self, inv: &Inventory, host: &Node) -> Vec<String> {
        let pods: &[_] = if host.role == Role::Etcd { &[] } else { &inv.network.pods };
        let others = inv.all_machines().into_iter().filter(|other| other.name != host.name);
        let addresses = others.flat_map(|other| other.addresses().map(|a| a.to_string()).collect::<Vec<_>>());
        let sources = pods.iter().map(ToString::to_string).chain(addresses);
        let endpoint = (inv.endpoint.mode != EndpointMode::External).then_some(inv.api_endpoint().port);
        let ports: BTreeSet<u16> =
            [API_PORT].into_iter().chain(endpoint).filter(|_| host.role.is_control_plane()).collect();
        match self {
            Self::Firewalld => {
                let ports = ports.iter().map(|port| format!("port={port}/tcp"));
                sources.map(|from| format!("source={from}")).chain(ports).collect()
            }
            Self::Ufw => {
                let routes = pods.iter().flat_map(|net| ["from", "to"].map(|way| format!("route allow {way} {net}")));
                let ports = ports.iter().map(|port| format!("allow {port}/tcp"));
                sources.map(|from| format!("allow from {from}")).chain(routes).chain(ports).collect()
            }
        }
    }

    /// The two ways to get the rules of a host. The commands avoid `firewall-cmd --reload`, which can remove the rules of
    /// kube-proxy.
    #[must_use]
    pub fn remedy(self, inv: &Inventory, host: &Node) -> String {
        let rules = self.rules(inv, host);
        let commands: Vec<String> = match self {
            Self::Ufw => rules.iter().map(|rule| format!("ufw {rule}")).collect(),
            Self::Firewalld => [("source=", " --zone=trusted"), ("port=", "")]
                .into_iter()
                .filter_map(|(kind, zone)| {
                    let adds: String =
                        rules.iter().filter(|r| r.starts_with(kind)).map(|r| format!(" --add-{r}")).collect();
                    (!adds.is_empty()).then(|| format!("firewall-cmd{zone}{adds}"))
                })
                .flat_map(|command| [format!("{command} --permanent"), command])
                .collect(),
        };
        format!(
            "set `security.firewall.mode = \"host\"`, and provision adds its rules to {}; or run on the host: {}",
            self.name(),
            commands.join(" && ")
        )
    }
}

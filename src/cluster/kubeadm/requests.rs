//! The certificates that a node needs in a cluster with external CAs, as requests. With its own CAs, kubeadm creates
//! them. Pure.
//!
//! Subjects, names and usages are those of kubeadm (cmd/kubeadm/app/phases/certs/certlist.go and phases/kubeconfig).

use rcgen::{DistinguishedName, DnType, ExtendedKeyUsagePurpose};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::config::{API_PORT, node_addresses, shared_sans};
use crate::core::error::Result;
use crate::core::node_paths::{KUBELET_PKI_DIR, KUBERNETES_DIR, PKI_DIR};
use crate::inventory::{EtcdMode, Inventory, Node};

/// The group that has all permissions, whatever the roles of the cluster are.
const MASTERS: &str = "system:masters";
/// The group that kubeadm binds to cluster-admin, from 1.29 on.
const CLUSTER_ADMINS: &str = "kubeadm:cluster-admins";
/// The first minor version with that group. During an upgrade to this version, kubeadm signs a certificate itself.
pub(crate) const CLUSTER_ADMINS_SINCE: u32 = 29;
const KUBELET: &str = "kubelet";
/// The group of kubelets.
const NODES: &str = "system:nodes";

/// A CA of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Authority {
    /// The CA of the API server, the kubelets and their clients.
    Cluster,
    /// The CA of the API aggregation layer.
    FrontProxy,
    /// The CA of etcd.
    Etcd,
}

impl Authority {
    /// All CAs of a cluster.
    pub const ALL: [Self; 3] = [Self::Cluster, Self::FrontProxy, Self::Etcd];

    /// The key in `[certificates]` that names the file of the CA.
    #[must_use]
    pub fn setting(self) -> &'static str {
        match self {
            Self::Cluster => "ca",
            Self::FrontProxy => "front_proxy_ca",
            Self::Etcd => "etcd_ca",
        }
    }

    /// The name of the CA's file among the certificates that provision installs on a node, without `.crt`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Cluster => "ca",
            Self::FrontProxy => "front-proxy-ca",
            Self::Etcd => "etcd-ca",
        }
    }

    /// The path from which kubeadm reads the CA's certificate.
    #[must_use]
    pub fn path(self) -> String {
        match self {
            Self::Cluster | Self::FrontProxy => format!("{PKI_DIR}/{}.crt", self.name()),
            Self::Etcd => format!("{PKI_DIR}/etcd/ca.crt"),
        }
    }

    /// The CA's certificate in PEM, from the file that the inventory names.
    #[must_use]
    pub fn pem(self, inv: &Inventory) -> Option<&str> {
        let all = &inv.certificates.authorities;
        match self {
            Self::Cluster => all.ca.as_deref(),
            Self::FrontProxy => all.front_proxy_ca.as_deref(),
            Self::Etcd => all.etcd_ca.as_deref(),
        }
    }
}

/// The extended key usage of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Usage {
    /// Authentication of a TLS server.
    ServerAuth,
    /// Authentication of a TLS client.
    ClientAuth,
}

impl Usage {
    /// The name in a configuration of openssl.
    #[must_use]
    pub fn openssl(self) -> &'static str {
        match self {
            Self::ServerAuth => "serverAuth",
            Self::ClientAuth => "clientAuth",
        }
    }
}

/// A kubeconfig for a certificate and its key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KubeConfig {
    /// The URL of the API.
    pub server: String,
    /// The name of the user in the kubeconfig.
    pub user: String,
}

/// A certificate that a node needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The name of its files, without extension.
    pub name: String,
    /// The CA that must sign it.
    pub authority: Authority,
    /// The subject's common name.
    pub common_name: String,
    /// The subject's organization, which Kubernetes uses as the group of the user.
    pub organization: Option<String>,
    /// The alternative names: DNS names and addresses.
    pub sans: Vec<String>,
    pub usages: Vec<Usage>,
    /// The path of the kubeconfig, or that of certificate and key without `.crt` and `.key`.
    pub path: String,
    /// The other content of the kubeconfig, if the certificate is for one.
    pub kubeconfig: Option<KubeConfig>,
}

impl Request {
    fn pair(name: &str, authority: Authority, common_name: &str, usages: &[Usage]) -> Self {
        let path = match authority {
            Authority::Etcd if name != "apiserver-etcd-client" => {
                format!("{PKI_DIR}/etcd/{}", name.trim_start_matches("etcd-"))
            }
            _ => format!("{PKI_DIR}/{name}"),
        };
        Self {
            name: name.into(),
            authority,
            common_name: common_name.into(),
            organization: None,
            sans: Vec::new(),
            usages: usages.into(),
            path,
            kubeconfig: None,
        }
    }

    fn config(name: &str, common_name: &str, organization: Option<&str>, server: &str) -> Self {
        Self {
            organization: organization.map(str::to_owned),
            path: format!("{KUBERNETES_DIR}/{name}.conf"),
            kubeconfig: Some(KubeConfig { server: server.into(), user: common_name.into() }),
            ..Self::pair(name, Authority::Cluster, common_name, &[Usage::ClientAuth])
        }
    }

    /// Whether only `kubeadm init` uses the certificate.
    #[must_use]
    pub fn is_for_init_alone(&self) -> bool {
        self.name == "super-admin"
    }
}

/// Certificates and keys of a node, with the path from which Kubernetes reads them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Placed {
    /// A certificate without its key.
    Certificate {
        /// The name among the certificates of the node.
        name: String,
        /// The path of the file.
        path: String,
    },
    /// A certificate and its key.
    Pair {
        /// The name among the certificates of the node.
        name: String,
        /// The path of the files, without `.crt` and `.key`.
        path: String,
    },
    /// The key pair that service account tokens are signed with.
    ServiceAccounts {
        /// The path of the files, without `.key` and `.pub`.
        path: String,
    },
    /// A kubeconfig.
    Config {
        /// The name of its certificate among the certificates of the node.
        name: String,
        /// The path of the file.
        path: String,
        /// The URL of the API.
        server: String,
        /// The name of the user.
        user: String,
        /// The name of the cluster.
        cluster: String,
        /// The path of the certificate and key to which the kubeconfig refers, without `.crt` and `.key`. When omitted,
        /// the kubeconfig contains them.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pair: Option<String>,
    },
}

/// Returns all certificates and keys that this node needs, with their paths.
///
/// Errors: as [`requests`].
pub fn placed(inv: &Inventory, node: &Node) -> Result<Vec<Placed>> {
    let all = requests(inv, node)?;
    let of = |authority: Authority| all.iter().any(|r| r.authority == authority);
    let authorities = Authority::ALL.into_iter().filter(|a| of(*a));
    let mut placed: Vec<Placed> =
        authorities.map(|a| Placed::Certificate { name: a.name().into(), path: a.path() }).collect();
    if node.role.is_control_plane() {
        placed.push(Placed::ServiceAccounts { path: format!("{PKI_DIR}/sa") });
    }
    for request in all {
        let Request { name, path, kubeconfig, .. } = request;
        let Some(KubeConfig { server, user }) = kubeconfig else {
            placed.push(Placed::Pair { name, path });
            continue;
        };
        // The kubelet reads the files to which its kubeconfig refers again every few minutes. So a new certificate
        // needs no restart, after which no pod of the node would be ready for a moment.
        let pair = (name == KUBELET).then(|| format!("{PKI_DIR}/{KUBELET}"));
        placed.extend(pair.clone().map(|path| Placed::Pair { name: name.clone(), path }));
        placed.push(Placed::Config { name, path, server, user, cluster: inv.cluster.name.clone(), pair });
    }
    Ok(placed)
}

/// Returns the certificates that this node needs; none for a host that is not a node.
///
/// Errors (`Invalid`): the inventory has no valid version.
pub fn requests(inv: &Inventory, node: &Node) -> Result<Vec<Request>> {
    let endpoint = format!("https://{}", inv.api_endpoint().authority());
    let user = format!("system:node:{}", node.name);
    let kubelet = Request::config(KUBELET, &user, Some(NODES), &endpoint);
    if !node.role.is_control_plane() {
        return Ok(if node.role.is_worker() { vec![kubelet] } else { Vec::new() });
    }
    let version = inv.cluster.version.parsed()?;
    let bound = version.minor >= CLUSTER_ADMINS_SINCE;
    let admins = if bound { CLUSTER_ADMINS } else { MASTERS };
    // The controller manager and the scheduler use only the API server of their own host. During an upgrade, those of
    // other hosts may be older, which the version skew policy does not allow.
    let local = format!("https://{}", SocketAddr::new(node.address, API_PORT));
    let client = [Usage::ClientAuth];
    let mut all = vec![
        Request {
            sans: api_server_names(inv, node),
            ..Request::pair("apiserver", Authority::Cluster, "kube-apiserver", &[Usage::ServerAuth])
        },
        Request {
            organization: Some(admins.into()),
            ..Request::pair("apiserver-kubelet-client", Authority::Cluster, "kube-apiserver-kubelet-client", &client)
        },
        Request::pair("front-proxy-client", Authority::FrontProxy, "front-proxy-client", &client),
    ];
    if inv.etcd.mode == EtcdMode::Stacked {
        let names = [&node.name, "localhost", &node.address.to_string(), "127.0.0.1", "::1"].map(str::to_owned);
        // etcd also uses its serving certificates as a client of itself and of its peers.
        let both = [Usage::ServerAuth, Usage::ClientAuth];
        for name in ["etcd-server", "etcd-peer"] {
            all.push(Request { sans: names.to_vec(), ..Request::pair(name, Authority::Etcd, &node.name, &both) });
        }
        for name in ["etcd-healthcheck-client", "apiserver-etcd-client"] {
            let subject = format!("kube-{}", name);
            all.push(Request::pair(name, Authority::Etcd, &subject, &client));
        }
    }
    all.push(Request::config("admin", "kubernetes-admin", Some(admins), &endpoint));
    let first = inv.control_planes().first().is_some_and(|n| n.name == node.name);
    if bound && first {
        all.push(super_admin(&endpoint));
    }
    all.push(Request::config("controller-manager", "system:kube-controller-manager", None, &local));
    all.push(Request::config("scheduler", "system:kube-scheduler", None, &local));
    all.push(kubelet);
    Ok(all)
}

/// Returns the certificates that a node may have in a cluster with its own CAs, by file. kubeadm or the cluster created
/// them, and the rotation of a CA issues only these.
///
/// Errors: as [`requests`].
pub(crate) fn held(inv: &Inventory, node: &Node) -> Result<BTreeMap<String, Request>> {
    let mut held = BTreeMap::new();
    let all = requests(inv, node)?;
    // The control plane that ran `kubeadm init` has this certificate, even if the inventory lists another one first
    // now.
    let any_super_admin =
        all.iter().any(|r| r.name == "admin") && inv.cluster.version.parsed()?.minor >= CLUSTER_ADMINS_SINCE;
    let endpoint = format!("https://{}", inv.api_endpoint().authority());
    for request in all.into_iter().chain(any_super_admin.then(|| super_admin(&endpoint))) {
        if request.name == KUBELET {
            // Every kubelet keeps this certificate in a file of its own. On the control plane that ran `kubeadm init`,
            // it is also in the kubeconfig.
            held.insert(format!("{KUBELET_PKI_DIR}/kubelet-client-current.pem"), request.clone());
            held.insert(format!("{KUBELET_PKI_DIR}/kubelet-server-current.pem"), serving_request(inv, node));
        }
        let file = if request.kubeconfig.is_some() { request.path.clone() } else { format!("{}.crt", request.path) };
        held.insert(file, request);
    }
    Ok(held)
}

/// Returns the certificate with which the kubelet of a node serves, when the CA of the cluster signs it.
pub(crate) fn serving_request(inv: &Inventory, node: &Node) -> Request {
    let user = format!("system:node:{}", node.name);
    let addresses = node_addresses(inv, node).map(|a| a.to_string());
    let sans = std::iter::once(node.name.clone()).chain(addresses).collect();
    let client = Request::config(KUBELET, &user, Some(NODES), "");
    Request { sans, usages: vec![Usage::ServerAuth], kubeconfig: None, ..client }
}

fn super_admin(endpoint: &str) -> Request {
    Request::config("super-admin", "kubernetes-super-admin", Some(MASTERS), endpoint)
}

/// Returns the names and addresses with which clients connect to the API server of this node.
fn api_server_names(inv: &Inventory, node: &Node) -> Vec<String> {
    let mut names = shared_sans(inv);
    names.extend(["kubernetes", "kubernetes.default", "kubernetes.default.svc"].map(str::to_owned));
    names.insert(format!("kubernetes.default.svc.{}", inv.network.domain));
    names.insert(node.name.clone());
    names.extend(node_addresses(inv, node).map(|a| a.to_string()));
    // The Service of the API has the first address of the first service network.
    names.extend(inv.network.services.first().and_then(first_address));
    names.into_iter().collect::<BTreeSet<_>>().into_iter().collect()
}

fn first_address(network: &IpNet) -> Option<String> {
    network.hosts().next().map(|a| a.to_string())
}

/// The subject of the certificate for a request.
pub(crate) fn subject(request: &Request) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    if let Some(group) = &request.organization {
        subject.push(DnType::OrganizationName, group.as_str());
    }
    subject.push(DnType::CommonName, request.common_name.as_str());
    subject
}

/// The extended key usage in the form of `rcgen`.
pub(crate) fn purpose(usage: &Usage) -> ExtendedKeyUsagePurpose {
    match usage {
        Usage::ServerAuth => ExtendedKeyUsagePurpose::ServerAuth,
        Usage::ClientAuth => ExtendedKeyUsagePurpose::ClientAuth,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::parse;

    fn inventory(version: &str, more: &str) -> Inventory {
        let text = format!(
            "[cluster]\nname = \"t\"\nversion = \"{version}\"\n[endpoint]\nmode = \"external\"\nhost = \"api.example\"\n\
             [apiserver]\ncert_sans = [\"10.9.9.9\"]\n{more}\
             [[hosts]]\nname = \"cp1\"\naddress = \"10.0.0.1\"\nrole = \"control-plane\"\n\
             [[hosts]]\nname = \"cp2\"\naddress = \"10.0.0.2\"\nrole = \"control-plane\"\n\
             [[hosts]]\nname = \"w1\"\naddress = \"10.0.0.3\"\nrole = \"worker\"\n"
        );
        parse(&text).unwrap_or_else(|e| panic!("{e:?}")).inventory
    }

    fn of(inv: &Inventory, at: usize) -> Vec<Request> {
        requests(inv, &inv.nodes()[at]).unwrap_or_else(|e| panic!("{e}"))
    }

    fn names(all: &[Request]) -> Vec<&str> {
        all.iter().map(|r| r.name.as_str()).collect()
    }

    #[test]
    fn worker_requests_only_kubelet_certificate_and_control_plane_requests_all() {
        let inv = inventory("1.28.4", "");
        assert_eq!(names(&of(&inv, 2)), ["kubelet"]);
        let all = of(&inv, 0);
        assert_eq!(
            names(&all),
            [
                "apiserver",
                "apiserver-kubelet-client",
                "front-proxy-client",
                "etcd-server",
                "etcd-peer",
                "etcd-healthcheck-client",
                "apiserver-etcd-client",
                "admin",
                "controller-manager",
                "scheduler",
                "kubelet"
            ]
        );
        let by = |name: &str| all.iter().find(|r| r.name == name).cloned().unwrap_or_else(|| panic!("{name}"));
        let paths = ["apiserver", "etcd-peer", "apiserver-etcd-client", "admin"].map(|n| by(n).path);
        let pki = "/etc/kubernetes/pki";
        assert_eq!(
            paths,
            [
                format!("{pki}/apiserver"),
                format!("{pki}/etcd/peer"),
                format!("{pki}/apiserver-etcd-client"),
                "/etc/kubernetes/admin.conf".into()
            ]
        );
        for name in ["10.0.0.1", "10.96.0.1", "10.9.9.9", "api.example", "cp1", "kubernetes.default.svc.cluster.local"]
        {
            assert!(by("apiserver").sans.contains(&name.to_owned()), "{name}");
        }
        assert_eq!(by("admin").organization.as_deref(), Some(MASTERS));
        let server = |name: &str| by(name).kubeconfig.map(|k| k.server).unwrap_or_default();
        assert_eq!((&*server("kubelet"), &*server("scheduler")), ("https://api.example:6443", "https://10.0.0.1:6443"));
    }

    #[test]
    fn since_1_29_only_first_control_plane_requests_super_admin_certificate() {
        let inv = inventory("1.29.0", "");
        let admin = |at| of(&inv, at).into_iter().find(|r| r.name == "admin").and_then(|r| r.organization);
        assert_eq!(admin(0).as_deref(), Some(CLUSTER_ADMINS));
        assert!(names(&of(&inv, 0)).contains(&"super-admin") && !names(&of(&inv, 1)).contains(&"super-admin"));
    }

    #[test]
    fn worker_may_have_only_certificates_of_its_kubelet() {
        let inv = inventory("1.36.3", "");
        let held = |at| held(&inv, &inv.nodes()[at]).unwrap_or_else(|e| panic!("{e}"));
        let worker = held(2);
        assert_eq!(
            worker.keys().collect::<Vec<_>>(),
            [
                "/etc/kubernetes/kubelet.conf",
                "/var/lib/kubelet/pki/kubelet-client-current.pem",
                "/var/lib/kubelet/pki/kubelet-server-current.pem"
            ]
        );
        assert!(worker.values().all(|r| r.common_name == "system:node:w1"));
        assert!(worker.values().all(|r| r.organization.as_deref() == Some("system:nodes")));
        let plane = held(1);
        for path in ["pki/apiserver.crt", "pki/etcd/peer.crt", "admin.conf", "super-admin.conf", "kubelet.conf"] {
            assert!(plane.contains_key(&format!("/etc/kubernetes/{path}")), "{path}");
        }
    }

    #[test]
    fn etcd_certificates_are_not_requested_with_external_etcd() {
        let etcd = "[etcd]\nmode = \"external\"\nendpoints = [\"https://10.0.0.9:2379\"]\nca_file = \"/a\"\ncert_file = \"/b\"\nkey_file = \"/c\"\n";
        let inv = inventory("1.30.0", etcd);
        assert!(of(&inv, 0).iter().all(|r| r.authority != Authority::Etcd));
    }

    proptest::proptest! {
        /// Every name that Kubernetes accepts for a node is accepted here, and is unchanged in documents and
        /// certificates.
        #[test]
        fn valid_node_name_is_unchanged_in_kubeadm_documents_and_certificates(
            name in "[a-z0-9]([a-z0-9-]{0,14}[a-z0-9])?(\\.[a-z0-9]([a-z0-9-]{0,12}[a-z0-9])?){0,3}",
        ) {
            proptest::prop_assume!(name.len() <= 63 && !["cp2", "w1"].contains(&name.as_str()));
            let text = "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n\
                        [[hosts]]\nname = \"NAME\"\naddress = \"10.0.0.1\"\nrole = \"control-plane\"\n";
            let inv = parse(&text.replace("NAME", &name)).unwrap_or_else(|e| panic!("{e:?}")).inventory;
            let all = of(&inv, 0);
            let by = |wanted: &str| all.iter().find(|r| r.name == wanted).cloned().unwrap_or_else(|| panic!("{wanted}"));
            proptest::prop_assert_eq!(by("kubelet").common_name, format!("system:node:{name}"));
            proptest::prop_assert!(by("apiserver").sans.contains(&name) && by("etcd-peer").sans.contains(&name));
            let images = crate::cluster::kubeadm::ClusterImages {
                repository: "r".into(), etcd_tag: None, coredns_tag: None, pause: "p".into(),
            };
            let init = crate::cluster::kubeadm::init_documents(&inv, &inv.nodes()[0], &images).unwrap_or_else(|e| panic!("{e}"));
            let join = crate::cluster::kubeadm::join_document(&inv, &inv.nodes()[0], true).unwrap_or_else(|e| panic!("{e}"));
            for text in [init.split("---\n").next().unwrap_or_default(), &join] {
                let document: serde_json::Value = yaml_serde::from_str(text).unwrap_or_else(|e| panic!("{e}: {text}"));
                proptest::prop_assert_eq!(document.pointer("/nodeRegistration/name").and_then(|n| n.as_str()), Some(&*name));
            }
        }
    }
}

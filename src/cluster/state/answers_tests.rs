//! What the reader of each query does with an answer that is not complete.

use super::network::NetworkPrograms;
use super::*;
use crate::cluster::adoption::{FoundCluster, FoundNode, manifests};
use crate::cluster::kubeadm::{MemberState, member_state};
use crate::cluster::rotation::{self, ClusterCa};
use crate::host::{Answer, Query};

/// Whether a reader takes an answer for known.
type Reader = fn(&Answer) -> bool;

/// The reader of a query, and the shortest output that it accepts. That is empty for a list that may be empty.
fn case(query: Query) -> (Reader, &'static str) {
    match query {
        Query::AdoptCluster => (|a| FoundCluster::read(a).is_ok(), FOUND_CLUSTER),
        Query::AdoptManifests => (|a| manifests(a).is_ok_and(|pods| !pods.is_empty()), "pod.etcd=e30="),
        Query::AdoptNode => (|a| FoundNode::read(std::slice::from_ref(a)).is_ok(), FOUND_NODE),
        Query::ClusterStatus => (|a| cluster_status(a).0.is_some(), "endpoint=ok"),
        Query::ControlPlane => {
            (|a| control_plane_health(a).is_ok(), "kube-apiserver=ok\nkube-controller-manager=ok\nkube-scheduler=ok")
        }
        Query::Corefile => (|a| network::dns::CoreDns::read(a) != network::dns::CoreDns::Unknown, r#"{"items":[]}"#),
        Query::Dns => {
            (|a| network::dns::is_spread(&[Answer::printed(r#"{"items":[]}"#), a.clone()]), r#"{"items":[]}"#)
        }
        Query::Effects => {
            (|a| network::effects::faults(&[network::effects::Effect::Bridge], Some(a)).is_empty(), "bridge")
        }
        Query::Etcd => (|a| health_of_etcd(a).is_ok(), "{\"members\":[]}\n[{\"health\":true}]"),
        Query::EtcdCluster => {
            (|a| etcd::cluster_id::EtcdCluster::read(a).is_some(), r#"status=[{"Status":{"header":{"cluster_id":7}}}]"#)
        }
        Query::EtcdHost => {
            (|a| etcd_host(a, &Answer::printed("now=1")).is_ok(), "data=no\nformed=no\nunit=no\nactive=no")
        }
        Query::EtcdQuorum => (|a| a.output().is_ok_and(|o| member_state(o) != MemberState::Unknown), "running=no"),
        Query::RunningPods => (|a| etcd::running_pods::Obstacle::read(a).is_ok(), "etcd=no"),
        Query::EtcdSpace => (|a| super::etcd::space::EtcdSpace::read(a).is_ok(), "end=yes"),
        Query::Stored => (|a| super::files::stored::Stored::read(a).is_ok(), "end"),
        Query::Encrypted => (
            |a| crate::action::Spec::is_done(&crate::action::RecordEncryption { is_encrypted: true }, a, &[]),
            "encrypted",
        ),
        Query::ExternalEtcd => (|a| external_etcd(a).is_ok(), ""),
        Query::FirewallTable => (|a| network::firewall::loaded(a).is_ok(), ""),
        Query::Identity => (|a| registry_ca(a).is_ok(), "now=1"),
        Query::KubeadmStatus => (|a| kubeadm_status(a).is_some(), ""),
        Query::KubeadmAddons => (|a| addons::kubeadm_addons::AddonObjects::read(a).is_ok(), "end"),
        Query::ManifestObjects => (|a| addons::manifest_objects::ManifestObjects::read(a).is_ok(), "end"),
        Query::Module => (|a| module_state(a).is_ok(), "missing"),
        Query::NetworkPrograms => (
            |a| NetworkPrograms::read(a).is_ok(),
            "NetworkManager=no\nsystemd-networkd=no\nown_rules=no\nfirewall=none\npasses_pods=yes",
        ),
        Query::NodeKeys => (|a| node_keys(a).is_ok(), ""),
        Query::NodeState => (
            |a| node_state(a).is_ok(),
            "kubelet_conf=no\nbootstrap_conf=no\nadmin_conf=no\netcd_data=no\nmanifests=\njoined=no",
        ),
        Query::Nodes => (|a| node_objects(a).is_ok(), r#"{"items":[]}"#),
        Query::PlaceCertificates => (certificates::external::is_placed, ""),
        Query::Api => (|a| upgrade::movable_pods(a).is_ok(), r#"{"items":[]}"#),
        Query::Release => (|a| addons::releases::is_released(a, "a"), r#"[{"status":"deployed","description":"a"}]"#),
        Query::RemovedApis => (|a| crate::cluster::drain::forecast::removed_apis(a, 36).is_some(), "end"),
        Query::Resolver => (|a| Resolver::read(a).is_ok(), "file=/etc/resolv.conf"),
        Query::Rotation => (|a| is_rotation(&Answer::printed(""), a), NO_ROTATION),
        Query::Certs => (|a| is_rotation(a, &Answer::printed(NO_ROTATION)), ""),
        Query::Runtimes => (|a| system::runtimes::other_runtimes(a).is_some(), "end"),
        Query::Serving => (|a| Serving::read(std::slice::from_ref(a), &[]).is_some(), ""),
        Query::SimulateDeb | Query::SimulateRpm => {
            (|a| system::transaction::Transaction::default().obstacle(a).is_ok(), "end")
        }
        Query::Starts => (|a| control_plane::starts::starts(a).is_some(), ""),
        Query::Workloads => (|a| super::Workloads::read(a).is_ok(), "end"),
        Query::Vitals => (|a| control_plane::vitals::Vitals::read(a).is_ok(), "api=no\ndata=no\nrunning=no"),
        Query::Survivor => (|a| etcd::survivor::Survivor::read(a).is_ok(), "copied_keys=no\ndata=no"),
        Query::Swap => (system::kernel::swap_is_off, ""),
        Query::Unmanaged => (|a| unmanaged(a).is_ok(), ""),
        Query::Upgrade => (|a| upgrade_state(a).is_ok(), "mark="),
        // The tests of the audit, of static pods and of the real scripts check these readers.
        Query::Audit | Query::Configz | Query::StaticPods | Query::Facts => (|a| a.output().is_ok(), ""),
        // One action or check reads each of these from `output`.
        Query::DryRun
        | Query::Checked
        | Query::ClusterSettings
        | Query::Containers
        | Query::Firewall
        | Query::Kubelet
        | Query::KubeletVersion
        | Query::LeaseObject
        | Query::Manifest
        | Query::Names
        | Query::OldPods
        | Query::Bounded
        | Query::PackagesDeb
        | Query::PackagesRpm
        | Query::Reach
        | Query::ReleaseObjects
        | Query::Releases
        | Query::Remains
        | Query::Selinux
        | Query::SiteFirewall
        | Query::Snapshot => (|a| a.output().is_ok(), ""),
    }
}

/// `Cg==` is an empty line in base64.
const FOUND_CLUSTER: &str = "cluster=Cg==\nproxy=Cg==\nproxy_image=Cg==\ncoredns_image=Cg==\nendpoints=Cg==\nimages=Cg==\n\
    proxy_kubeconfig=Cg==\ncoredns=Cg==\nworkloads=Cg==\n\
    nodes=eyJpdGVtcyI6W119\ndefaults=a2luZDogS3ViZWxldENvbmZpZ3VyYXRpb24KLS0tCmtpbmQ6IEt1YmVQcm94eUNvbmZpZ3VyYXRpb24=";
const FOUND_NODE: &str = "hostname=a\nserver=a\nkubeadm=a\nrunc=a\nkubelet_program=a\ncontainerd_program=a\noverrides=\n\
    kubelet_command=Cg==\nkubelet_config=Cg==\nkubelet_flags=Cg==\ncontainerd_command=Cg==\ncontainerd_config=Cg==\n\
    containerd_default=Cg==\ncontainerd_imports=Cg==\nnetworks=Cg==\ncertificate=Cg==\nmanifests=Cg==\n\
    api_listeners=0\nkubelet_unit=Cg==\ncontainerd_unit=Cg==";
const NO_ROTATION: &str = "begun=no\nkey=no\nstaged=no";

fn is_rotation(certificates: &Answer, state: &Answer) -> bool {
    rotation::node_state(ClusterCa::Kubernetes, &Default::default(), &[certificates.clone(), state.clone()]).is_ok()
}

#[test]
fn failed_script_empty_output_and_missing_field_are_never_a_known_state() {
    for &query in Query::ALL {
        let (is_known, complete) = case(query);
        assert!(is_known(&Answer::printed(complete)), "{query:?}");
        let timed_out = Answer::Shell { code: 124, stdout: complete.into(), stderr: String::new() };
        let mut wrong = vec![timed_out, Answer::exited(1, "x"), Answer::Absent];
        for line in complete.lines() {
            wrong.extend([Answer::printed(""), Answer::printed(complete.replace(line, ""))]);
            wrong.extend(line.ends_with("=no").then(|| Answer::printed(complete.replace(line, &format!("{line}t")))));
        }
        for answer in wrong {
            assert!(!is_known(&answer), "{query:?}: {answer:?}");
        }
    }
}

#[test]
fn pod_with_a_missing_field_is_an_error_and_not_omitted_from_a_drain() {
    assert!(upgrade::movable_pods(&Answer::printed(r#"{"items":[{"metadata":{"name":"web"}}]}"#)).is_err());
}

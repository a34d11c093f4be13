//! kubeadm: its configuration for each API version, its certificates, and parsers for the output of kubeadm, etcdctl
//! and kubectl.

mod authority;
mod certificates;
mod cluster_status;
mod config;
mod csr;
mod discovery;
mod expired;
mod image_names;
mod immutable;
mod kept_arguments;
mod members;
mod parse;
mod pki;
mod quorum;
mod requests;
mod serving;
mod settings;
mod signed;
mod site;
mod wire;

pub(crate) use authority::authority;
pub use authority::{Stranger, strangers};
pub use certificates::{Certificate, Validity, certificates, days_left, validity};
pub(crate) use certificates::{blocks as pem_blocks, unreadable};
pub use cluster_status::{names_endpoint, without_endpoint};
pub(crate) use config::{API_PORT, cri_socket, merge};
pub use config::{
    ClusterImages, NodePrefixes, init_documents, join_document, settings_documents, upload_certs_document,
};
pub use csr::checked_csr;
pub use discovery::{Discovery, with_discovery};
pub use expired::{Expired, expired};
pub use image_names::{ImageNames, images_in, with_image_names};
pub use immutable::ImmutableSettings;
pub use kept_arguments::{ETCD_DIRECTORIES, KeptArguments};
pub(crate) use members::host_of;
pub use members::{Left, Member, Members};
pub use parse::{
    CORDONED_BY, DISTURBED, EtcdHealth, EtcdMember, EtcdStatus, LEAVING, MARK_PREFIX, NodeObject, UPGRADING_TO,
    certificate_key, etcd_health, etcd_members, etcd_status, nodes, token,
};
pub use pki::{ApiServer, admin_kubeconfig, ca_hash, certificate_credentials, login_credentials, with_user};
pub use quorum::{MemberState, Quorum, member_state, quorum, voters};
pub use requests::{Authority, KubeConfig, Placed, Request, Usage, placed, requests};
pub(crate) use requests::{CLUSTER_ADMINS_SINCE, held, purpose, serving_request, subject};
pub(crate) use serving::approval;
pub use settings::{ClusterSettings, ControlPlaneSettings, KubeletSettings, StaticPods, has_all};
pub(crate) use settings::{KUBEADM_FLAGS, sans, words as kubelet_flags};
pub(crate) use settings::{duration, etcd_arguments};
pub use signed::{Signed, signed, signed_for};
pub use site::Directory;
pub use wire::HostPathMount;

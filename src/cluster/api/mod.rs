//! Typed requests to the API of Kubernetes.
//!
//! A control plane sends each request (`request.sh`), so the credentials stay there. Reads are probes. Writes are commands,
//! which pass the lease and the journal: see `action::execute::api`.

mod amount;
mod client;
mod devices;
mod extensions;
mod images;
mod meta;
mod names;
mod node;
mod path;
mod placement;
mod pod;
mod response;

pub use amount::{Amount, WrittenAmount};
pub use client::Api;
pub use devices::{DRA, devices_of_drivers};
pub use extensions::{dead_api_services, dead_webhooks};
pub use images::{NamedImages, full_name, named_images};
pub(in crate::cluster) use meta::has_all;
pub use meta::{Condition, Labels, Metadata, Owner, Selector};
pub use names::names;
pub use node::Node;
pub use path::{ApiPath, Resource};
pub use placement::{NodeSelector, Placement};
pub use pod::{
    Application, ImageSource, Pod, PodImage, RELEASED, Reference, Requests, Spread, TEMPLATE_HASH, pods_of_namespace,
    pods_of_node,
};
pub(crate) use pod::{ContainerStatus, PodSpec, WrittenPod};
pub use response::{Failure, Page, excerpt, items};

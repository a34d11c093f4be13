//! Creates plans from the inventory, the bundle and the facts of the hosts. Pure: no I/O and no clock.

mod addon_steps;
mod approvals;
mod assemble;
mod backup_steps;
mod certificates;
mod check_steps;
mod checks;
mod cluster_steps;
mod compare;
mod coverage;
mod desired;
#[cfg(test)]
mod details_tests;
mod dns_steps;
mod drift;
#[cfg(test)]
mod drift_tests;
#[cfg(test)]
mod dual_stack_tests;
mod encryption;
mod endpoint_steps;
mod etcd_steps;
mod firewall_steps;
mod host_steps;
mod immutable;
mod input;
mod kernel_steps;
mod leave;
#[cfg(test)]
mod leave_tests;
mod lint;
mod metrics_steps;
mod mirrors;
mod model;
mod network_steps;
mod package_steps;
mod page;
mod parts;
mod planner;
#[cfg(test)]
mod planner_tests;
mod pod_cidr;
mod pod_network;
mod registry_steps;
mod release_removal;
mod render;
mod renewal;
mod reset;
mod restore;
#[cfg(test)]
mod restore_tests;
mod rotation;
mod selinux;
mod serial;
mod settings_steps;
mod snapshot;
mod spares;
mod steps;
mod sysctls;
mod textdiff;
mod token_key;
mod trust;
pub mod upgrade;

pub use assemble::{Observations, assemble, questions};
pub use certificates::{HOW_TO_SIGN, key_steps, with_how_to_sign};
pub use check_steps::verification;
pub use checks::{space_findings, sysctl_findings};
pub use compare::{other_content, other_hosts, other_inputs};
pub use coverage::Coverage;
pub use desired::{Desired, When};
pub use drift::drift;
pub use encryption::encryption_steps;
pub use leave::refusals::{api_unreachable, beyond, may_replace, without};
pub use leave::{Order, Stage, has_joined, order, removal};
pub use lint::{Violation, lint};
pub use model::{Change, Fingerprints, PLAN_FORMAT, Plan, PlannedHost, Step, StepId, Subject};
pub use network_steps::{ROUTES_UNIT, effects_of_members};
pub use page::html;
pub use planner::{HOSTS_MARKER, desired};
pub use pod_cidr::allot;
pub use pod_network::{PodNetwork, network_probes, refuse_other_network};
pub use release_removal::release_removal_plan;
pub use render::render;
pub use renewal::{Placement, Planes, Renewal, placement_steps, renewal_steps};
pub use reset::reset_plan;
pub use restore::{Restore, after_clearing, led_by, of_host, restore_steps, without_control_planes};
pub use rotation::{Rotation, rotation_steps};
pub use snapshot::{backup_plan, drill_plan};
pub use textdiff::file_diff;
pub use token_key::token_key_steps;

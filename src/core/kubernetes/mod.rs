//! The flags, feature gates and requirements of each version of Kubernetes, as tables with their upstream sources.
//! Pure.

mod component;
mod etcd;
mod flags;
mod gates;
mod removals;
mod sysctls;
mod taints;

pub use component::{Component, LOCAL_CONTROLLERS};
pub use etcd::{REPLAYS_OLD_LOG, external_etcd_floor, floor_before, panics_on_log_of, stacked_etcd_floor};
pub use flags::{UnknownFlag, unknown_flag};
pub use gates::{GateFault, gate_fault, kubeadm_gate_fault, locked_between};
pub use removals::{Gone, GoneFlags, Table, table};
pub use sysctls::{FILTER_BRIDGES, FORWARD_IPV4, FORWARD_IPV6, KERNEL_DEFAULTS, is_required_sysctl, other_sysctl_form};
pub use taints::{Taint, Toleration};

/// The first minor version that needs containerd 2. Its kubelet reads the cgroup driver with `RuntimeConfig` of CRI and
/// has no fallback, and only containerd 2 supports that call. `getCgroupDriverFromCRI` in cmd/kubelet/app/server.go of
/// 1.36 still has the fallback. Upstream has deferred its removal from 1.37 to 1.38.
pub const CONTAINERD_2_FROM: u32 = 38;

/// The first minor version whose default in `bundles/versions.toml` is containerd 2.
pub const CONTAINERD_2_DEFAULT_FROM: u32 = 34;

/// The first minor version whose kubelet does not start on cgroup v1 unless `failCgroupV1` is false. Its kubeadm always
/// refuses cgroup v1 (`CgroupsValidator` in k8s.io/system-validators):
/// <https://git.k8s.io/enhancements/keps/sig-node/5573-remove-cgroup-v1>.
pub const CGROUP_V2_FROM: u32 = 35;

/// The namespace of the test pods of provision. It exists only while a test runs, or after a failed test.
pub const VERIFY_NAMESPACE: &str = "provision-verify";

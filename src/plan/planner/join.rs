//! The steps with which one node creates the cluster or joins it. Pure.

use crate::action::{self, Action};
use crate::cluster::kubeadm::{init_documents, join_document};
use crate::cluster::state::Membership;
use crate::core::error::Result;
use crate::core::escape::plain_word;
use crate::core::{JOINED_FILE, PhaseId};
use crate::inventory::{EndpointMode, EtcdMode, HookTime, Node};
use crate::plan::adoption::adopts;
use crate::plan::certificates::external::place;
use crate::plan::desired::{HostSteps, When};
use crate::plan::input::{Input, Joined, ignored_checks};
use crate::plan::model::StepId;
use crate::plan::network::dns::with_resolv_conf;
use crate::plan::network::endpoint::after_init;
use crate::plan::site::hooks;

/// The preflight checks of `kubeadm join` that fail because of the files that [`place`] installs before it.
const PLACED_BEFORE_JOIN: [&str; 2] =
    ["FileAvailable--etc-kubernetes-kubelet.conf", "FileAvailable--etc-kubernetes-pki-ca.crt"];

/// The marker of provision's block in /etc/hosts.
pub const HOSTS_MARKER: &str = "provision api endpoint";

const LOOPBACK: &str = "127.0.0.1";

/// The `kubeadm init` or `kubeadm join` of a node, with the steps around it.
pub(super) struct Join<'a> {
    pub input: &'a Input<'a>,
    pub node: &'a Node,
    pub phase: PhaseId,
    /// The control planes through which the node can join.
    pub join_hosts: Vec<String>,
    /// The steps that end before kubeadm runs.
    pub after: &'a [StepId],
}

impl Join<'_> {
    pub(super) fn add_to(&self, steps: &mut HostSteps<'_>) -> Result<Joined> {
        let Self { input, node, phase, after, .. } = *self;
        let inv = input.inv;
        let membership = input.facts.membership(inv, node);
        let kubeadm = self.id("kubeadm");

        // kubeadm never runs again on a member, whatever else differs there.
        if membership == Membership::Member {
            self.use_own_endpoint(steps)?;
            return Ok(Joined { step: kubeadm, marker: self.mark_joined(steps) });
        }

        if let Membership::Partial(why) = &membership
            && !self.is_kubeadm_running()
        {
            self.clear_earlier_attempt(why, steps);
        }

        let bootstrap = if self.is_init() {
            self.use_own_endpoint(steps)?;
            None
        } else {
            self.use_endpoint_of_join_host(steps)?
        };
        place(inv, node, phase, &self.id("clear"), after, steps)?;
        hooks((inv, node, phase), HookTime::BeforeJoin, (std::slice::from_ref(&kubeadm), after), steps);

        let step = steps.add(phase, "kubeadm", self.kubeadm_action()?, self.reason(&membership));
        steps.after(after.iter().cloned());

        if self.is_init() {
            after_init(input, node, &step, steps)?;
        }
        if let Some(bootstrap) = bootstrap {
            self.use_own_endpoint(steps)?;
            steps.when(When::DriftOrWith(vec![bootstrap]));
        }
        Ok(Joined { step, marker: self.mark_joined(steps) })
    }

    fn id(&self, what: &str) -> StepId {
        StepId::new(self.phase, &self.node.name, what)
    }

    fn is_init(&self) -> bool {
        self.phase == PhaseId::Init
    }

    fn is_kubeadm_running(&self) -> bool {
        self.input.facts.hosts.get(&self.node.name).is_some_and(|host| host.state.running.is_some())
    }

    fn reason(&self, membership: &Membership) -> String {
        match membership {
            Membership::Partial(why) if self.is_kubeadm_running() => format!("{why}; provision waits until it ends"),
            Membership::Partial(_) => "an earlier attempt did not finish".into(),
            _ if self.is_init() => "the cluster does not exist yet".into(),
            _ => "the host is not in the cluster yet".into(),
        }
    }

    fn clear_earlier_attempt(&self, why: &str, steps: &mut HostSteps<'_>) {
        let control_plane = self.node.role.is_control_plane();
        let keeps = self.input.inv.etcd.site_paths(control_plane);
        let clear = Action::ResetPartial(action::ResetPartial { node: self.node.name.clone(), control_plane, keeps });
        let reason = format!("an earlier {} did not finish: {why}", if self.is_init() { "init" } else { "join" });

        steps.add(self.phase, "clear", clear, reason);
        steps.after(self.after.iter().cloned());
    }

    /// Resolves the name of the API endpoint to the load balancer of the node, if nodes have one.
    fn use_own_endpoint(&self, steps: &mut HostSteps<'_>) -> Result<()> {
        if self.input.inv.endpoint.mode.is_on_every_node() {
            let block = self.hosts_block(&[LOOPBACK])?;
            steps.add(self.phase, "endpoint", block, "the name of the API endpoint must resolve to this host");
        }
        Ok(())
    }

    /// A joining host reaches the API through the load balancer of a control plane until its own kubelet runs one.
    /// Returns the id of the step that sets this up, if nodes have a load balancer.
    fn use_endpoint_of_join_host(&self, steps: &mut HostSteps<'_>) -> Result<Option<StepId>> {
        let inv = self.input.inv;
        if !inv.endpoint.mode.is_on_every_node() {
            return Ok(None);
        }
        let Some(join_host) = inv.hosts.iter().find(|host| Some(&host.name) == self.join_hosts.first()) else {
            return Ok(None);
        };

        let address = join_host.address.to_string();
        let block = if self.node.role.is_control_plane() && inv.endpoint.mode == EndpointMode::Local {
            // The API server of a joining host accepts connections, and answers none until its etcd member has joined.
            self.hosts_block(&[&address])?
        } else {
            // 127.0.0.1 comes first because kube-proxy keeps the hosts file that it was started with, and would use
            // this control plane as long as it runs. Until the local load balancer runs, 127.0.0.1 refuses connections
            // and clients use the second address.
            self.hosts_block(&[LOOPBACK, &address])?
        };

        let why = format!("the host reaches {} through {} while it joins", inv.api_endpoint().host, join_host.name);
        let id = steps.add(self.phase, "endpoint-bootstrap", block, why);
        steps.when(When::OnlyWith(vec![self.id("kubeadm")]));
        Ok(Some(id))
    }

    /// The block in /etc/hosts that resolves the name of the API endpoint to these addresses.
    fn hosts_block(&self, addresses: &[&str]) -> Result<Action> {
        let endpoint = self.input.inv.api_endpoint();
        let name = plain_word(&endpoint.host)?;

        Ok(Action::WriteBlock(action::WriteBlock {
            path: "/etc/hosts".into(),
            marker: HOSTS_MARKER.into(),
            lines: addresses.iter().map(|address| format!("{address} {name}")).collect(),
        }))
    }

    fn kubeadm_action(&self) -> Result<Action> {
        let Self { input, node, .. } = *self;
        let inv = input.inv;
        let control_plane = node.role.is_control_plane();
        let stacked = inv.etcd.mode == EtcdMode::Stacked;

        let placed: &[&str] = if inv.certificates.is_external() && !self.is_init() { &PLACED_BEFORE_JOIN } else { &[] };
        let ignore_preflight_errors = ignored_checks(&inv.kubeadm.ignore_preflight_errors, placed);

        Ok(if self.is_init() {
            Action::KubeadmInit(action::KubeadmInit {
                node: node.name.clone(),
                cluster: inv.cluster.name.clone(),
                stacked,
                config: init_documents(&with_resolv_conf(input, node), node, &input.images)?,
                skip_phases: inv.kubeadm.skip_phases.clone(),
                ignore_preflight_errors,
            })
        } else {
            Action::KubeadmJoin(action::KubeadmJoin {
                node: node.name.clone(),
                cluster: inv.cluster.name.clone(),
                stacked,
                control_plane,
                config: join_document(&with_resolv_conf(input, node), node, control_plane)?,
                ignore_preflight_errors,
                // `preflight` is the only one of these phases that join has. The addon phases belong to init.
                skip_phases: inv.kubeadm.skip_phases.iter().filter(|p| *p == "preflight").cloned().collect(),
                join_hosts: self.join_hosts.clone(),
            })
        })
    }

    /// Adds the record of the join. The hooks after the join come first, so that the next run repeats one that failed.
    fn mark_joined(&self, steps: &mut HostSteps<'_>) -> StepId {
        let Self { input, node, phase, .. } = *self;
        let inv = input.inv;
        let with = [self.id("kubeadm"), self.id("joined")];

        let joins_plane = phase == PhaseId::JoinControlPlane && !adopts(input.facts, node);
        if joins_plane && inv.endpoint.mode == EndpointMode::Local && !inv.kubeadm.skips_kube_proxy() {
            let restart = Action::RestartPods(action::RestartPods { components: vec!["kube-proxy".into()] });
            steps.add(
                phase,
                "kube-proxy",
                restart,
                "it keeps the /etc/hosts of its start, which named another control plane",
            );
            steps.when(When::AlwaysWith(with.to_vec()));
        }
        hooks((inv, node, phase), HookTime::AfterJoin, (&with, &[]), steps);

        let content = format!("{}\n", inv.cluster.name);
        let action = Action::WriteFile(action::WriteFile { path: JOINED_FILE.into(), content, mode: 0o644 });
        steps.add(phase, "joined", action, "records that the host has joined the cluster")
    }
}

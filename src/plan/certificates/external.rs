//! Certificates of external CAs: checks that every node has all its certificates before anything changes, and adds the
//! steps that install them where kubeadm reads them. Pure.

use std::collections::BTreeSet;

use crate::action::{self, Action};
use crate::cluster::facts::{Facts, HostFacts};
use crate::cluster::kubeadm::{placed, requests, signed};
use crate::cluster::state::{Membership, SERVICE_ACCOUNTS};
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::core::node_paths::NODE_KEYS;
use crate::core::refusal::lines_up_to;
use crate::inventory::{Inventory, Node};
use crate::plan::desired::{HostSteps, When};
use crate::plan::model::{Step, StepId};

/// The maximum number of reasons that the error lists.
const NAMED: usize = 12;

/// Hints for an error about missing certificates: how to have them signed.
pub const HOW_TO_SIGN: [&str; 2] = [
    "run `provision certs csr -i INVENTORY --out DIR`: it creates the keys on the nodes and writes their requests",
    "have the requests signed, run `provision certs install -i INVENTORY --from DIR`, then run this command again",
];

/// Refuses to plan while a node lacks a certificate, and lists the reasons. Does nothing when kubeadm signs the
/// certificates.
pub(in crate::plan) fn refuse_certificates(inv: &Inventory, facts: &Facts) -> Result<()> {
    if !inv.certificates.is_external() {
        return Ok(());
    }
    let unknown = HostFacts::default();
    let mut wrong: Vec<String> = Vec::new();
    let mut accounts: BTreeSet<Option<&str>> = BTreeSet::new();
    for node in inv.nodes() {
        let host = facts.hosts.get(&node.name).unwrap_or(&unknown);
        let member = facts.membership(inv, &node) == Membership::Member;
        wrong.extend(wanting(inv, &node, host, member)?.into_iter().map(|why| format!("{}: {why}", node.name)));
        if node.role.is_control_plane() {
            accounts.insert(host.keys.service_accounts.as_deref());
        }
    }
    if wrong.is_empty() && accounts.len() > 1 {
        wrong.push("the control planes do not have the same key for service account tokens".into());
    }
    if wrong.is_empty() {
        return Ok(());
    }
    let lines = lines_up_to(NAMED, wrong).join("\n  ");
    Err(with_how_to_sign(Error::refused(format!(
        "nodes lack certificates that the external CAs have to sign; nothing was changed:\n  {lines}"
    ))))
}

/// The error with [`HOW_TO_SIGN`] as its hints.
#[must_use]
pub fn with_how_to_sign(error: Error) -> Error {
    HOW_TO_SIGN.iter().fold(error, |e, hint| e.hint(*hint))
}

/// The reasons why the certificates and keys of a node are not complete.
fn wanting(inv: &Inventory, node: &Node, host: &HostFacts, member: bool) -> Result<Vec<String>> {
    let mut wrong = Vec::new();
    if node.role.is_control_plane() && !host.keys.has_service_accounts() {
        wrong.push("it has no key for service account tokens".to_owned());
    }
    for request in requests(inv, node)? {
        if member && request.is_for_init_alone() {
            continue;
        }
        let name = &request.name;
        let keys = &host.keys;
        let Some(asked) = keys.requests.get(name).filter(|_| keys.keys.contains(name)) else {
            wrong.push(format!("{name}: there is no key"));
            continue;
        };
        let Some(found) = keys.certificates.get(name) else {
            wrong.push(format!("{name}: there is no certificate"));
            continue;
        };
        let ca = request.authority.pem(inv).unwrap_or_default();
        if let Err(why) = signed(&request, ca, asked, found, host.now_s) {
            wrong.push(format!("{name}: {why}"));
        }
    }
    Ok(wrong)
}

/// The steps that create the keys and requests of every node, in any order.
///
/// # Errors
/// `Refused`: the control planes have different keys for service account tokens.
pub fn key_steps(inv: &Inventory, facts: &Facts) -> Result<Vec<Step>> {
    let creator = service_accounts_creator(inv, facts)?;
    let create = |node: Node| {
        let service_accounts = creator.as_ref() == Some(&node.name);
        let action = Action::CreateKeys(action::CreateKeys { requests: requests(inv, &node)?, service_accounts });
        let why = "the external CAs sign the requests; the keys stay on the node";
        Ok(Step::new(PhaseId::Certificates, &node.name, "keys", action, why))
    };
    inv.nodes().into_iter().map(create).collect()
}

/// The control plane that creates the key for service account tokens. `None` when a control plane has the key already.
fn service_accounts_creator(inv: &Inventory, facts: &Facts) -> Result<Option<String>> {
    let planes = inv.control_planes();
    let public = |node: &Node| facts.hosts.get(&node.name).and_then(|h| h.keys.service_accounts.as_deref());
    let known: Vec<(&str, &str)> = planes.iter().filter_map(|n| Some((n.name.as_str(), public(n)?))).collect();
    let Some((one, key)) = known.first() else { return Ok(planes.into_iter().next().map(|n| n.name)) };
    match known.iter().find(|(_, other)| other != key) {
        None => Ok(None),
        Some((other, _)) => Err(Error::refused(format!("{one} and {other} have different keys for service account tokens"))
            .hint(format!(
                "keep those of a control plane whose cluster runs, and remove {NODE_KEYS}/{SERVICE_ACCOUNTS}.key and {SERVICE_ACCOUNTS}.pub on the other"
            ))),
    }
}

/// Adds the step that installs the certificates before kubeadm runs on a host that is no member. `clear` is the id of
/// the step that removes them from an earlier attempt.
pub(in crate::plan) fn place(
    inv: &Inventory,
    node: &Node,
    phase: PhaseId,
    clear: &StepId,
    previous: &[StepId],
    steps: &mut HostSteps<'_>,
) -> Result<()> {
    if !inv.certificates.is_external() {
        return Ok(());
    }
    let action = Action::PlaceCertificates(action::PlaceCertificates { placed: placed(inv, node)? });
    steps.add(phase, "certificates", action, "kubeadm uses these certificates and creates none");
    steps.when(When::DriftOrWith(vec![clear.clone()]));
    // With certificates below /etc/kubernetes the host is not empty any more, so the step waits until it is this host's
    // turn.
    steps.after(previous.iter().cloned());
    Ok(())
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, CertificateSigningRequestParams, CertifiedIssuer, IsCa, KeyPair};

    use super::*;
    use crate::action::execute::{KeyOrder, make_keys};
    use crate::cluster::kubeadm::Placed;
    use crate::core::error::Kind;
    use crate::inventory::{Authorities, CertificatesMode};
    use crate::plan::planner_tests::{bare, bundle, inventory, member};
    use crate::plan::{Observations, Step, assemble, desired};

    type Tested = std::result::Result<(), Box<dyn std::error::Error>>;
    type Ca = CertifiedIssuer<'static, KeyPair>;

    fn ca() -> std::result::Result<Ca, rcgen::Error> {
        let mut params = CertificateParams::new(Vec::new())?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        CertifiedIssuer::self_signed(params, KeyPair::generate()?)
    }

    /// An inventory with two control planes and a worker, and one CA that signs everything.
    fn external() -> std::result::Result<(Inventory, Ca), rcgen::Error> {
        let (mut inv, ca) = (inventory(2, 1), ca()?);
        inv.certificates.mode = CertificatesMode::External;
        let pem = Some(ca.pem());
        inv.certificates.authorities = Authorities { ca: pem.clone(), front_proxy_ca: pem.clone(), etcd_ca: pem };
        Ok((inv, ca))
    }

    /// Adds the files to a host that `certs csr` and `certs install` would leave there.
    fn give(inv: &Inventory, node: &Node, ca: &Ca, host: &mut HostFacts) -> Tested {
        let dir = tempfile::tempdir()?;
        let wanted = requests(inv, node)?;
        let order =
            KeyOrder { dir: dir.path().into(), service_accounts: false, requests: wanted.clone(), algorithm: None };
        let made = make_keys(&order)?;
        for (name, csr) in &made.requests {
            let cert = CertificateSigningRequestParams::from_pem(csr)?.signed_by(ca)?.pem();
            host.keys.certificates.insert(name.clone(), cert);
        }
        host.keys.keys = made.made.into_iter().chain([SERVICE_ACCOUNTS.to_owned()]).collect();
        host.keys.requests = made.requests;
        host.keys.service_accounts = node.role.is_control_plane().then(|| "the same".to_owned());
        host.now_s = 1_893_456_000;
        Ok(())
    }

    fn given(inv: &Inventory, ca: &Ca) -> std::result::Result<Facts, Box<dyn std::error::Error>> {
        let mut facts = bare(inv);
        for node in inv.nodes() {
            if let Some(host) = facts.hosts.get_mut(&node.name) {
                give(inv, &node, ca, host)?;
            }
        }
        Ok(facts)
    }

    fn refused(inv: &Inventory, facts: &Facts) -> String {
        match desired(inv, &bundle(), facts) {
            Err(e) if e.kind() == Kind::Refused => e.report(),
            other => panic!("{:?}", other.map(|all| all.len())),
        }
    }

    #[test]
    fn plan_is_refused_while_external_certificates_are_missing_or_invalid() -> Tested {
        let (inv, ca) = external()?;
        let said = refused(&inv, &bare(&inv));
        assert!(said.contains("cp0: apiserver: there is no key") && said.contains("and 14 more"), "{said}");
        assert!(HOW_TO_SIGN.iter().all(|hint| said.contains(hint)), "{said}");

        let good = given(&inv, &ca)?;
        let but = |change: &dyn Fn(&mut HostFacts)| {
            let mut facts = good.clone();
            if let Some(host) = facts.hosts.get_mut("cp1") {
                change(host);
            }
            refused(&inv, &facts)
        };
        let said = but(&|h| drop(h.keys.certificates.remove("etcd-peer")));
        assert!(said.contains("cp1: etcd-peer: there is no certificate"), "{said}");
        let said = but(&|h| h.keys.keys.retain(|k| k != "kubelet"));
        assert!(said.contains("cp1: kubelet: there is no key"), "{said}");
        let said = but(&|h| h.now_s = i64::MAX);
        assert!(said.contains("cp1: apiserver: it expired on"), "{said}");
        let said = but(&|h| h.keys.service_accounts = Some("another".into()));
        assert!(said.contains("do not have the same key for service account tokens"), "{said}");
        let said = but(&|h| {
            let foreign = good.hosts["cp0"].keys.certificates["apiserver"].clone();
            h.keys.certificates.insert("apiserver".into(), foreign);
        });
        assert!(said.contains("cp1: apiserver: its public key is not that of the node's key"), "{said}");
        Ok(())
    }

    #[test]
    fn only_one_control_plane_creates_the_service_account_key() -> Tested {
        let (inv, ca) = external()?;
        let creators = |facts: &Facts| -> Result<Vec<String>> {
            let creates = |s: &Step| matches!(&s.action, Action::CreateKeys(keys) if keys.service_accounts);
            Ok(key_steps(&inv, facts)?.into_iter().filter(creates).map(|s| s.host).collect())
        };
        assert_eq!(creators(&bare(&inv))?, ["cp0"]);
        let mut facts = given(&inv, &ca)?;
        assert!(creators(&facts)?.is_empty());
        if let Some(host) = facts.hosts.get_mut("cp1") {
            host.keys.service_accounts = Some("another".into());
        }
        let said = creators(&facts).err().map(|e| e.report()).unwrap_or_default();
        assert!(said.contains("cp0 and cp1 have different keys for service account tokens"), "{said}");
        Ok(())
    }

    #[test]
    fn external_certificates_are_installed_before_kubeadm_runs() -> Tested {
        let (inv, ca) = external()?;
        let facts = given(&inv, &ca)?;
        let steps: Vec<Step> = assemble(&desired(&inv, &bundle(), &facts)?, &Observations::new());
        for (phase, host) in [("init", "cp0"), ("join-control-plane", "cp1"), ("join-worker", "w0")] {
            let step = |what: &str| {
                let id = format!("{phase}/{host}/{what}");
                steps.iter().find(|s| s.id == id).ok_or(id)
            };
            assert!(step("kubeadm")?.needs.contains(&step("certificates")?.id), "{host}");
            let Action::PlaceCertificates(action::PlaceCertificates { placed }) = &step("certificates")?.action else {
                panic!("{host}")
            };
            let accounts = placed.iter().any(|p| matches!(p, Placed::ServiceAccounts { .. }));
            assert_eq!(accounts, host != "w0");
            match &step("kubeadm")?.action {
                Action::KubeadmInit(action::KubeadmInit { config, .. }) => {
                    assert!(config.contains("rotate-certificates"))
                }
                Action::KubeadmJoin(action::KubeadmJoin { config, ignore_preflight_errors, .. }) => {
                    assert!(config.contains("rotate-certificates"));
                    assert!(ignore_preflight_errors.iter().any(|e| e.contains("kubelet.conf")));
                }
                other => panic!("{other:?}"),
            }
        }
        // The second control plane starts only when the first one has joined.
        let early = steps.iter().find(|s| s.id == "join-control-plane/cp1/certificates").map(|s| s.needs.clone());
        assert!(early.is_some_and(|needs| needs.iter().any(|n| n == "init/cp0/joined")));

        // On a member kubeadm does not run again, so no certificates are installed either.
        let mut living = facts.clone();
        for host in living.hosts.values_mut() {
            member(host, true);
        }
        let ids: Vec<StepId> = desired(&inv, &bundle(), &living)?.into_iter().map(|d| d.id).collect();
        assert!(!ids.iter().any(|id| id.ends_with("/certificates")));
        Ok(())
    }
}

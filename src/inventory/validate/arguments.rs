//! Validates arguments of components, names that kubeadm accepts, and alternative names in the API server's
//! certificate.

use super::syntax::{
    is_address, is_argument_name, is_check_name, is_gate_name, is_host_name, is_phase_name, is_repository,
};
use crate::inventory::model::Inventory;
use crate::inventory::redact::shown;
use crate::inventory::tree::{Finding, Path, at, under};

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    for (name, args) in [
        ("apiserver", &inventory.apiserver.extra_args),
        ("controller_manager", &inventory.controller_manager.extra_args),
        ("scheduler", &inventory.scheduler.extra_args),
        ("kubelet", &inventory.kubelet.extra_args),
        ("etcd", &inventory.etcd.extra_args),
    ] {
        for key in args.keys().filter(|key| !is_argument_name(key)) {
            let message = if key.is_empty() || key.starts_with('-') {
                format!("the argument \"{}\" is written with dashes", shown(key))
            } else {
                format!("\"{}\" is not the name of an argument", shown(key))
            };
            let help = if key.is_empty() || key.starts_with('-') {
                "remove the leading dashes, like \"v\" = \"2\""
            } else {
                "use lower-case letters, digits and dashes, like \"v\" = \"2\"; the value has a string of its own"
            };
            let mut finding = Finding::error(at([name, "extra_args", key]), message, help);
            finding.on_key = true;
            found.push(finding);
        }
    }
    for (name, component) in [
        ("apiserver", &inventory.apiserver),
        ("controller_manager", &inventory.controller_manager),
        ("scheduler", &inventory.scheduler),
    ] {
        let is_san = |san: &str| is_address(san) || is_host_name(san.strip_prefix("*.").unwrap_or(san));
        let help = "write one name or address each, like \"api.example\", \"*.api.example\" or \"192.0.2.1\"";
        let what = "neither a DNS name nor an address";
        list(&at([name, "cert_sans"]), &component.cert_sans, is_san, what, help, found);
        if name != "apiserver" && !component.cert_sans.is_empty() {
            found.push(Finding::warning(
                at([name, "cert_sans"]),
                "`cert_sans` has no effect here: these are names in the certificate of the API server",
                "move them to [apiserver], or remove them",
            ));
        }
    }
    let kubeadm = &inventory.kubeadm;
    list(
        &at(["kubeadm", "skip_phases"]),
        &kubeadm.skip_phases,
        is_phase_name,
        "not the name of a phase",
        "`kubeadm init --help` lists them, like \"addon/coredns\"",
        found,
    );
    list(
        &at(["kubeadm", "ignore_preflight_errors"]),
        &kubeadm.ignore_preflight_errors,
        is_check_name,
        "not the name of a check",
        "write it as kubeadm prints it in brackets, like \"SystemVerification\"",
        found,
    );
    for gate in kubeadm.feature_gates.keys().filter(|gate| !is_gate_name(gate)) {
        let mut finding = Finding::error(
            at(["kubeadm", "feature_gates", gate]),
            format!("\"{}\" is not the name of a feature gate", shown(gate)),
            "write the name alone, like \"PublicKeysECDSA\" = true",
        );
        finding.on_key = true;
        found.push(finding);
    }
    if let Some(repository) = kubeadm.image_repository.as_deref().filter(|r| !is_repository(r)) {
        found.push(Finding::error(
            at(["kubeadm", "image_repository"]),
            format!("\"{}\" is not a repository of images", shown(repository)),
            "write what comes before the images' names, like \"registry.k8s.io\" or \"registry.example:5000/k8s\"",
        ));
    }
}

fn list(path: &Path, items: &[String], fits: impl Fn(&str) -> bool, what: &str, help: &str, found: &mut Vec<Finding>) {
    for (index, item) in items.iter().enumerate().filter(|(_, item)| !fits(item)) {
        found.push(Finding::error(under(path, index), format!("\"{}\" is {what}", shown(item)), help));
    }
}

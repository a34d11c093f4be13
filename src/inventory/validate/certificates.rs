//! Validates `[certificates]`, and reads the certificates of external CAs.

use std::io;
use std::path::Path as FilePath;

use super::calendar;
use crate::core::version::KubeVersion;
use crate::inventory::certificates::{DEFAULT_VALIDITY_DAYS, authority};
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, at};
use crate::inventory::protection::NO_SCHEDULE;
use crate::inventory::{EtcdMode, Inventory, KeyAlgorithm, Renewal};

/// How long a renewal waits while provision changes the cluster.
const RENEWAL_DELAY_DAYS: u64 = 1;

/// Compares the lifetime with the timer. It is a warning, because `certs renew` needs a valid inventory.
fn check_renewal(inventory: &Inventory, found: &mut Vec<Finding>) {
    let certificates = &inventory.certificates;
    let Some(Renewal::Scheduled(schedule)) = certificates.renewal() else { return };
    if certificates.is_external() || calendar::wrong(schedule).is_some() {
        return;
    }

    let validity = u64::from(certificates.validity_days.unwrap_or(DEFAULT_VALIDITY_DAYS));
    let (message, help) = match calendar::longest_pause_days(schedule) {
        Some(pause) if pause + RENEWAL_DELAY_DAYS < validity => return,
        Some(pause) => (
            format!(
                "certificates of {validity} days can expire before their renewal, which runs up to {pause} days apart"
            ),
            format!(
                "renew more often, or set validity_days to more than {}: a renewal may wait for a day",
                pause + RENEWAL_DELAY_DAYS
            ),
        ),
        None => ("no day fits this schedule, so it renews nothing".to_owned(), "write it like \"monthly\"".to_owned()),
    };
    found.push(Finding::warning(at(["certificates", "renew_schedule"]), message, help));
}

fn check_lifetimes_and_keys(inventory: &Inventory, found: &mut Vec<Finding>) {
    let certificates = &inventory.certificates;
    let oldest = inventory.upgrade.through.first().map_or(inventory.cluster.version.as_str(), String::as_str);
    let needed = if certificates.key_algorithm == Some(KeyAlgorithm::EcdsaP384) { 34 } else { 31 };
    if !certificates.kubeadm_settings().is_empty()
        && oldest.parse::<KubeVersion>().is_ok_and(|version| version.minor < needed)
    {
        let message = format!("these lifetimes and keys need the kubeadm of Kubernetes 1.{needed}");
        found.push(Finding::error(at(["certificates"]), message, "upgrade the cluster first"));
    }

    for (key, days) in
        [("validity_days", certificates.validity_days), ("ca_validity_days", certificates.ca_validity_days)]
    {
        if days.is_some_and(|days| !(1..=36_600).contains(&days)) {
            found.push(Finding::error(at(["certificates", key]), "this is not a lifetime", "write 1 to 36600 days"));
        } else if days.is_some() && certificates.is_external() {
            found.push(Finding::warning(at(["certificates", key]), "external CAs decide the lifetime", "remove it"));
        }
    }
    if certificates.validity_days.unwrap_or(DEFAULT_VALIDITY_DAYS) > certificates.ca_validity_days.unwrap_or(3650) {
        found.push(Finding::warning(
            at(["certificates"]),
            "certificates would outlast their CA, and fail with it",
            "raise ca_validity_days",
        ));
    }
}

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    check_lifetimes_and_keys(inventory, found);
    check_renewal(inventory, found);
    let certificates = &inventory.certificates;
    let stacked = inventory.etcd.mode == EtcdMode::Stacked;
    for (name, file) in certificates.files() {
        let place = at(["certificates", name]);
        let wanted = certificates.is_external() && (name != "etcd_ca" || stacked);
        match file {
            Some(_) if !certificates.is_external() => found.push(Finding::warning(
                place,
                format!("`{name}` has no effect while kubeadm creates the CAs"),
                "set mode = \"external\", or remove it",
            )),
            Some(_) if !wanted => found.push(Finding::warning(
                place,
                format!("`{name}` has no effect with an etcd outside of the cluster"),
                "remove it",
            )),
            None if wanted => found.push(Finding::error(
                place,
                format!("external CAs need `{name}`"),
                format!(
                    "add {name} = \"pki/{}.crt\": the CA's certificate in PEM, beside the inventory",
                    name.replace('_', "-")
                ),
            )),
            _ => {}
        }
    }
    if certificates.is_external() && inventory.backup.schedule.as_ref().is_some_and(|time| time != NO_SCHEDULE) {
        found.push(Finding::error(
            at(["backup", "schedule"]),
            "a backup contains the keys of the cluster's CAs, and with external CAs no host has them",
            "remove the schedule, and save etcd with `etcdctl snapshot save` on a control plane",
        ));
    }
    if certificates.is_external() && !inventory.etcd.hosts.is_empty() {
        found.push(Finding::error(
            at(["etcd", "hosts"]),
            "an etcd that provision builds has a CA whose key is on its hosts",
            "with [certificates] mode = \"external\" etcd is stacked, or one that other people operate: endpoints",
        ));
    }
}

/// Reads the certificates of external CAs into the inventory. `content` returns the text of a file relative to the
/// inventory, or `None` when files are not read.
pub(crate) fn read_authorities(
    inventory: &mut Inventory,
    content: &dyn Fn(&FilePath) -> Option<io::Result<String>>,
) -> Vec<Finding> {
    let certificates = &mut inventory.certificates;
    let mut found = Vec::new();
    if !certificates.is_external() {
        return found;
    }
    let mut authorities = certificates.authorities.clone();
    for (name, file) in certificates.files() {
        let Some((file, text)) = file.and_then(|f| Some((f, content(f)?))) else { continue };
        let path = shown(&file.display().to_string());
        let place = at(["certificates", name]);
        match text.map_err(|e| e.to_string()).as_deref().map(authority) {
            Err(why) => found.push(Finding::error(
                place,
                format!("failed to read {path} beside the inventory: {why}"),
                "put the CA's certificate in PEM there",
            )),
            Ok(Err(why)) => found.push(Finding::error(
                place,
                format!("{path} {why}"),
                "the file must contain only the certificate of the CA that signs; keep the CA's key off this machine",
            )),
            Ok(Ok(pem)) => {
                let into = match name {
                    "ca" => &mut authorities.ca,
                    "front_proxy_ca" => &mut authorities.front_proxy_ca,
                    _ => &mut authorities.etcd_ca,
                };
                *into = Some(pem);
            }
        }
    }
    certificates.authorities = authorities;
    found
}

#[cfg(test)]
mod tests {
    use crate::inventory::parse;

    fn warnings(certificates: &str) -> String {
        let text = format!(
            "cluster = {{ name = 't', version = '1.36.2' }}\nendpoint.mode = 'haproxy'\n\
             hosts = [{{ name = 'a', address = '192.0.2.1', role = 'both' }}]\ncertificates = {{ {certificates} }}"
        );
        let loaded = parse(&text).unwrap_or_else(|problems| panic!("{problems:?}"));
        loaded.warnings.iter().filter(|warning| warning.line == 4).map(|warning| warning.message.as_str()).collect()
    }

    #[test]
    fn renewal_that_can_come_after_the_expiry_is_a_warning() {
        for (certificates, expected) in [
            ("validity_days = 90, renew_schedule = 'quarterly'", "of 90 days can expire before their renewal"),
            ("validity_days = 93, renew_schedule = 'quarterly'", "up to 92 days apart"),
            ("renew_schedule = 'yearly'", "of 365 days"),
            ("renew_schedule = '*-02-30'", "renews nothing"),
        ] {
            assert!(warnings(certificates).contains(expected), "{certificates}");
        }

        for in_time in [
            "validity_days = 94, renew_schedule = 'quarterly'",
            "validity_days = 20, renew_schedule = '*-*-1,15'",
            "renew_schedule = '*-01,07-01'",
        ] {
            assert_eq!(warnings(in_time), "", "{in_time}");
        }
    }
}

//! Finds patches that break a static pod of kubeadm, or that it ignores.

use serde_json::Value;

use super::owned::{conflict, finding};
use crate::core::image::full_name;
use crate::core::nearest::nearest;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::{Inventory, Patch, PatchTarget, RegistryMode};

const POD: &str = "apiVersion kind metadata spec";
/// The fields of PodSpec in k8s.io/api/core/v1.
const SPEC: &str = "activeDeadlineSeconds affinity automountServiceAccountToken containers dnsConfig dnsPolicy \
    enableServiceLinks ephemeralContainers hostAliases hostIPC hostNetwork hostPID hostUsers hostname hostnameOverride \
    imagePullSecrets initContainers nodeName nodeSelector os overhead preemptionPolicy priority priorityClassName \
    readinessGates resourceClaims resources restartPolicy runtimeClassName schedulerName schedulingGates securityContext \
    serviceAccount serviceAccountName setHostnameAsFQDN shareProcessNamespace subdomain terminationGracePeriodSeconds \
    tolerations topologySpreadConstraints volumes";
/// The fields of Container there.
const CONTAINER: &str = "args command env envFrom image imagePullPolicy lifecycle livenessProbe name ports readinessProbe \
    resizePolicy resources restartPolicy restartPolicyRules securityContext startupProbe stdin stdinOnce \
    terminationMessagePath terminationMessagePolicy tty volumeDevices volumeMounts workingDir";
/// The volumes with the data, the certificates and the kubeconfigs of the static pods.
const VOLUMES: [&str; 4] = ["etcd-data", "etcd-certs", "k8s-certs", "kubeconfig"];
const MOUNTS: [&str; 3] = ["/var/lib/etcd", "/etc/kubernetes/pki", "/etc/kubernetes/pki/etcd"];

/// Returns a warning for each such patch. A new cluster is refused with one.
pub(super) fn patches(inv: &Inventory) -> Vec<Finding> {
    let mut all = Vec::new();
    for (index, patch) in inv.kubeadm.patches.iter().enumerate() {
        let path = under(&under(&at(["kubeadm", "patches"]), index), "patch");
        let pod = Value::from_iter(patch.patch.clone());
        unknown_fields(&pod, POD, &path, &mut all);
        unknown_fields(&pod["spec"], SPEC, &under(&path, "spec"), &mut all);
        let mut refuse = |keys: &[&str], message: &str, help: &str| {
            all.push(Finding::warning(keys.iter().fold(path.clone(), |path, key| under(&path, key)), message, help));
        };
        for (key, own) in [("name", patch.target.as_str()), ("namespace", "kube-system")] {
            if pod["metadata"].get(key).is_some_and(|name| name != own) {
                refuse(&["metadata", key], "kubeadm and provision find the pod by its name", "remove it");
            }
        }
        if pod["spec"]["hostNetwork"] == false {
            refuse(&["spec", "hostNetwork"], "the control plane starts before the pod network", "remove it");
        }
        let mut volumes = items(&pod["spec"]["volumes"]);
        if let Some(name) = volumes.find_map(|volume| VOLUMES.into_iter().find(|own| volume["name"] == *own)) {
            let help =
                "give the volume another name; for a disk of its own, mount that at the default path on the host";
            refuse(
                &["spec", "volumes"],
                &format!("backups, restores and renewals use the path of the volume {name}"),
                help,
            );
        }
        for list in ["containers", "initContainers"] {
            for (index, own) in items(&pod["spec"][list]).enumerate() {
                container(inv, patch, own, &under(&under(&under(&path, "spec"), list), index), &mut all);
            }
        }
    }
    all
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// kubeadm drops a field that a pod does not have. Names that begin with `$` direct the merge.
fn unknown_fields(object: &Value, known: &str, path: &Path, all: &mut Vec<Finding>) {
    for key in object.as_object().into_iter().flat_map(|fields| fields.keys()) {
        let (message, help) = match key.as_str() {
            "$patch" => ("this drops what kubeadm has written".to_owned(), "remove it".to_owned()),
            _ if key.starts_with('$') || known.split(' ').any(|field| field == key) => continue,
            _ => (
                format!("a pod has no field `{}` here, so kubeadm ignores it", shown(key)),
                nearest(key, &known.split(' ').collect::<Vec<_>>())
                    .map_or("remove it".into(), |near| format!("did you mean `{near}`?")),
            ),
        };
        all.push(Finding { on_key: true, ..Finding::warning(under(path, key), message, help) });
    }
}

fn container(inv: &Inventory, patch: &Patch, container: &Value, path: &Path, all: &mut Vec<Finding>) {
    unknown_fields(container, CONTAINER, path, all);
    let mut refuse = |key: &str, message: &str, help: &str| all.push(Finding::warning(under(path, key), message, help));
    if let Some(image) = container["image"].as_str() {
        let is_latest = full_name(image).is_some_and(|name| name.ends_with(":latest"));
        let pulls = container["imagePullPolicy"].as_str().map_or(is_latest, |policy| policy == "Always");
        if full_name(image).is_none() {
            refuse("image", "this is not the name of an image", "write it like \"registry.example/team/kms:v1\"");
        } else if pulls && patch.ignore_images.is_empty() && inv.registry.mode == RegistryMode::Preload {
            refuse(
                "image",
                "the node would pull this image, and has no registry",
                "add imagePullPolicy = \"IfNotPresent\"",
            );
        }
    }
    if container["name"] != patch.target.as_str() {
        return;
    }
    let table = match patch.target {
        PatchTarget::Etcd => "etcd",
        PatchTarget::KubeApiserver => "apiserver",
        PatchTarget::KubeControllerManager => "controller_manager",
        PatchTarget::KubeScheduler => "scheduler",
    };
    if container.get("command").is_some() {
        let message = "this list replaces the program and all arguments of kubeadm";
        refuse("command", message, &format!("remove it, and write the arguments in [{table}.extra_args]"));
    }
    if items(&container["volumeMounts"]).any(|mount| MOUNTS.iter().any(|own| mount["mountPath"] == *own)) {
        refuse(
            "volumeMounts",
            "this replaces the mount of the data or of the certificates",
            "mount the volume at another path",
        );
    }
    let arguments = items(&container["args"]).filter_map(|argument| argument.as_str()?.strip_prefix("--"));
    let arguments = arguments.map(|argument| argument.split_once('=').unwrap_or((argument, "")));
    let arguments = arguments.map(|(name, value)| ("args", name.to_owned(), value));
    // etcd reads each argument from its environment too.
    let variables = items(&container["env"]).filter_map(|variable| {
        let name = variable["name"].as_str()?.strip_prefix("ETCD_").filter(|_| table == "etcd")?;
        Some(("env", name.to_ascii_lowercase().replace('_', "-"), variable["value"].as_str().unwrap_or_default()))
    });
    for (key, name, value) in arguments.chain(variables) {
        all.extend(conflict(inv, table, &name, value).map(|instead| finding(under(path, key), &name, instead)));
    }
}

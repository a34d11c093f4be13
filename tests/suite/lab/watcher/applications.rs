//! The applications of the watcher: ordinary ones, with one, two and three replicas and without a budget.

use serde_json::{Value, json};

use super::requests::Target;
use crate::lab::dns;
use crate::lab::harness::Lab;
use crate::lab::load::kubectl;

struct Application {
    kind: &'static str,
    name: &'static str,
    replicas: Option<u32>,
    node_port: u16,
}

const APPLICATIONS: [Application; 3] = [
    Application { kind: "Deployment", name: "single", replicas: Some(1), node_port: 30081 },
    Application { kind: "Deployment", name: "pair", replicas: Some(2), node_port: 30082 },
    Application { kind: "StatefulSet", name: "trio", replicas: Some(3), node_port: 30083 },
];
/// No drain moves its pods, so a reboot ends them.
const DAEMON: Application = Application { kind: "DaemonSet", name: "daemon", replicas: None, node_port: 30084 };
const DNS_PORT: u16 = 30053;

impl Application {
    /// A new pod needs longer than an old one still answers.
    fn objects(&self) -> String {
        let labels = json!({ "app": self.name, "owner": "shop" });
        let metadata = json!({ "namespace": "watched", "name": self.name });
        let container = json!({
            "name": "web", "image": "docker.io/library/busybox:1.36",
            "command": ["/bin/sh", "-c", "exec busybox httpd -f -p 8080 -h /etc"],
            "readinessProbe": {
                "tcpSocket": { "port": 8080 }, "initialDelaySeconds": 12, "periodSeconds": 3, "timeoutSeconds": 10,
            },
            "lifecycle": { "preStop": { "exec": { "command": ["/bin/sleep", "8"] } } },
        });
        // A rotation of the CA would wait for pods that have a token.
        let pod = json!({ "terminationGracePeriodSeconds": 9, "automountServiceAccountToken": false, "containers": [container] });

        let mut spec = json!({
            "selector": { "matchLabels": labels },
            "template": { "metadata": { "labels": labels }, "spec": pod },
        });
        if let Some(replicas) = self.replicas {
            spec["replicas"] = replicas.into();
        }
        if self.kind == "DaemonSet" {
            spec["template"]["spec"]["tolerations"] = json!([{ "operator": "Exists" }]);
        }
        if self.kind == "StatefulSet" {
            spec["podManagementPolicy"] = "Parallel".into();
            spec["serviceName"] = self.name.into();
        }

        let port = json!({ "port": 80, "targetPort": 8080, "nodePort": self.node_port });
        let service = json!({ "type": "NodePort", "selector": labels, "ports": [port] });
        let workload = json!({ "apiVersion": "apps/v1", "kind": self.kind, "metadata": metadata, "spec": spec });
        format!(
            "{workload}\n{}\n",
            json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": service })
        )
    }

    fn when_ready(&self, lab: &Lab) -> Target {
        kubectl(lab, &format!("-n watched rollout status {}/{} --timeout=300s", self.kind, self.name));
        Target::http(self.name, self.node_port)
    }
}

/// Creates the applications unless they exist, and returns at once.
pub fn create(lab: &Lab) {
    let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "watched" } });
    let applications: String = APPLICATIONS.iter().map(Application::objects).collect();

    let port = json!({ "port": 53, "protocol": "UDP", "nodePort": DNS_PORT });
    let dns = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "namespace": "kube-system", "name": "watched" },
        "spec": { "type": "NodePort", "selector": { "k8s-app": "kube-dns" }, "ports": [port] },
    });
    kubectl(lab, &format!("apply --validate=false -f - <<'EOF'\n{namespace}\n{applications}{dns}\nEOF"));
}

/// Creates the applications, and returns what to request as soon as all their pods are ready.
pub(super) fn start(lab: &Lab) -> Vec<Target> {
    create(lab);
    // The writes of a test that has failed would count as those of this one.
    kubectl(lab, "delete --raw /api/v1/namespaces/watched/configmaps?fieldSelector=metadata.name!=kube-root-ca.crt");

    let mut targets: Vec<Target> = APPLICATIONS.iter().map(|application| application.when_ready(lab)).collect();
    targets.extend(dns::is_installed(lab).then(|| Target::dns(DNS_PORT, &domain(lab))));
    targets
}

/// The domain of the cluster, as kubeadm has it. An adopted cluster may have its own.
fn domain(lab: &Lab) -> String {
    let config = kubectl(lab, "-n kube-system get configmap kubeadm-config -o 'jsonpath={.data.ClusterConfiguration}'");
    let domain = config.lines().find_map(|line| line.trim().strip_prefix("dnsDomain: "));
    domain.unwrap_or("cluster.local").trim_matches('"').to_owned()
}

pub(super) fn start_daemon(lab: &Lab) -> Target {
    kubectl(lab, &format!("apply --validate=false -f - <<'EOF'\n{}EOF", DAEMON.objects()));
    DAEMON.when_ready(lab)
}

/// Checks the output of a run that has drained the node with all pods, and how they have moved.
pub fn have_moved_without_downtime(lab: &Lab, printed: &str) {
    had_no_downtime(lab, printed);
    members_moved_one_at_a_time(&pods(lab));
}

/// Checks the output of a run that has drained nodes, and that it has left no pod too many or too few.
pub fn had_no_downtime(lab: &Lab, printed: &str) {
    let last_line = printed.lines().rfind(|line| line.contains("applications moved")).unwrap();
    println!("   {last_line}");
    assert!(last_line.contains("without a ready pod") && !last_line.contains("watched/"), "{last_line}");

    assert_eq!(pods(lab).len(), 6, "a released pod is left, or a replica is missing");
}

fn pods(lab: &Lab) -> Vec<Value> {
    let list: Value = serde_json::from_str(&kubectl(lab, "-n watched get pods -o json")).unwrap();
    list["items"].as_array().unwrap().clone()
}

fn members_moved_one_at_a_time(pods: &[Value]) {
    let created = |pod: &Value| pod["metadata"]["creationTimestamp"].as_str().unwrap().to_owned();
    let ready = |pod: &Value| {
        let condition = pod["status"]["conditions"].as_array().unwrap().iter().find(|one| one["type"] == "Ready");
        condition.unwrap()["lastTransitionTime"].as_str().unwrap().to_owned()
    };

    let mut members: Vec<&Value> = pods.iter().filter(|pod| pod["metadata"]["labels"]["app"] == "trio").collect();
    members.sort_by_key(|pod| created(pod));
    for pair in members.windows(2) {
        assert!(ready(pair[0]) <= created(pair[1]), "two members were away at {}", created(pair[1]));
    }
}

pub(super) fn remove(lab: &Lab) {
    kubectl(lab, "-n kube-system delete service watched");
    kubectl(lab, "-n watched delete deployments,statefulsets,daemonsets,services --all --cascade=foreground");
}

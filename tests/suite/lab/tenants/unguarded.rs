//! Ordinary applications without a budget, and clients whose requests to them must never fail.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};

use super::{KUBECTL, create};
use crate::lab::harness::Lab;
use crate::lab::load::{Reader, answers, kubectl};

struct Application {
    kind: &'static str,
    name: &'static str,
    replicas: u32,
    node_port: u16,
}

const APPLICATIONS: [Application; 3] = [
    Application { kind: "Deployment", name: "single", replicas: 1, node_port: 30081 },
    Application { kind: "Deployment", name: "pair", replicas: 2, node_port: 30082 },
    Application { kind: "StatefulSet", name: "trio", replicas: 3, node_port: 30083 },
];
/// A request to a pod that is gone never gets an answer, so a long limit excuses only a machine that pauses.
const ANSWER: Duration = Duration::from_secs(20);

impl Application {
    /// A new pod needs longer than an old one still answers.
    fn objects(&self) -> String {
        let labels = json!({ "app": self.name, "owner": "shop" });
        let metadata = json!({ "namespace": "unguarded", "name": self.name });
        let container = json!({
            "name": "web", "image": "docker.io/library/busybox:1.36",
            "command": ["/bin/sh", "-c", "exec busybox httpd -f -p 8080 -h /etc"],
            "readinessProbe": {
                "tcpSocket": { "port": 8080 }, "initialDelaySeconds": 12, "periodSeconds": 3, "timeoutSeconds": 10,
            },
            "lifecycle": { "preStop": { "exec": { "command": ["/bin/sleep", "8"] } } },
        });
        let pod = json!({ "terminationGracePeriodSeconds": 9, "containers": [container] });

        let mut spec = json!({
            "replicas": self.replicas, "selector": { "matchLabels": labels },
            "template": { "metadata": { "labels": labels }, "spec": pod },
        });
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
}

pub struct Unguarded<'a> {
    lab: &'a Lab,
    reader: Reader,
}

impl<'a> Unguarded<'a> {
    /// Creates the applications, and replaces those of a run that has failed.
    pub fn create(lab: &Lab) {
        lab.exec("cp1", &format!("{KUBECTL} create namespace unguarded"));
        remove(lab);
        create(lab, &APPLICATIONS.iter().map(Application::objects).collect::<String>());
    }

    /// Requests each application through each control plane, as soon as all pods are ready.
    pub fn request(lab: &'a Lab) -> Self {
        Self::request_through(lab, &["cp1", "cp2", "cp3"])
    }

    pub fn request_through(lab: &'a Lab, nodes: &[&str]) -> Self {
        let mut doors: Vec<SocketAddr> = Vec::new();
        for Application { kind, name, node_port, .. } in APPLICATIONS {
            kubectl(lab, &format!("-n unguarded rollout status {kind}/{name} --timeout=300s"));
            doors.extend(nodes.iter().map(|node| SocketAddr::new(lab.address(node).parse().unwrap(), node_port)));
        }

        answers(&doors);
        Self { lab, reader: Reader::waiting(ANSWER, doors, |_| true) }
    }

    /// Checks the clients and the output of a run that has drained the node with all pods. Then removes the applications.
    pub fn served_all_the_time(self, printed: &str) {
        let last_line = printed.lines().rfind(|line| line.contains("applications moved")).unwrap();
        println!("   {last_line}");
        assert!(last_line.contains("without a ready pod") && !last_line.contains("unguarded/"), "{last_line}");
        self.reader.had_no_failure();

        let pods: Value = serde_json::from_str(&kubectl(self.lab, "-n unguarded get pods -o json")).unwrap();
        let pods = pods["items"].as_array().unwrap();
        assert_eq!(pods.len(), 6, "a released pod is left, or a replica is missing");
        members_moved_one_at_a_time(pods);
        remove(self.lab);
    }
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

fn remove(lab: &Lab) {
    kubectl(lab, "-n unguarded delete deployments,statefulsets,services --all --cascade=foreground");
}

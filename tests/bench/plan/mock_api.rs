//! An API that writes each page when it is requested, so that the memory of the process is that of the planner.

use std::collections::BTreeMap;

use async_trait::async_trait;
use provision::core::error::{Error, Result};
use provision::core::{Blob, Digest};
use provision::host::{Answer, Command, FileSpec, Host, Output, Probe, Query};
use serde_json::{Value, json};

pub const PODS_OF_A_NODE: usize = 30;
const REPLICAS: usize = 10;

pub struct MockApi {
    pub nodes: usize,
}

fn metadata(application: usize, name: String) -> Value {
    let owner = json!({ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("a{application}-h"), "controller": true });
    json!({
        "namespace": format!("team-{}", application / 10), "name": name, "uid": "u".repeat(36), "ownerReferences": [owner],
        "labels": { "app": format!("a{application}"), "pod-template-hash": "h", "team": "shop", "version": "1.2.3" },
    })
}

fn spec() -> Value {
    let container = json!({
        "image": "registry.example/image-1:1", "resources": { "requests": { "cpu": "100m", "memory": "128Mi" } },
        "env": vec![json!({ "name": "SERVICE_SETTING", "value": "https://backend.example/api" }); 15],
    });
    let toleration = json!({ "key": "node.kubernetes.io/not-ready", "operator": "Exists", "effect": "NoExecute" });
    json!({ "containers": [container, container], "tolerations": [toleration, toleration] })
}

fn admitted(pod: &str) -> Option<String> {
    let pod: Value = serde_json::from_str(pod).ok()?;
    Some(format!("pod/{}\n", pod["metadata"]["name"].as_str()?))
}

impl MockApi {
    fn item(&self, plural: &str, number: usize) -> Option<Value> {
        let pods = self.nodes * PODS_OF_A_NODE;
        let mut status = json!({ "conditions": [{ "type": "Ready", "status": "True" }], "disruptionsAllowed": 1 });

        let (metadata, spec) = match plural {
            "pods" if number < pods => {
                let mut spec = spec();
                spec["nodeName"] = format!("n{}", number % self.nodes).into();
                (metadata(number / REPLICAS, format!("pod-{number}")), spec)
            }
            "nodes" if number < self.nodes => {
                status["allocatable"] = json!({ "pods": "110", "cpu": "16", "memory": "64Gi" });
                status["images"] =
                    (0..50).map(|n| json!({ "names": [format!("registry.example/image-{n}:1")] })).collect();
                (json!({ "name": format!("n{number}") }), json!({}))
            }
            "deployments" if number < pods / REPLICAS => (
                metadata(number, format!("a{number}")),
                json!({ "template": { "spec": spec() }, "replicas": REPLICAS }),
            ),
            "replicasets" | "poddisruptionbudgets" if number < pods / REPLICAS => {
                let selector = json!({ "matchLabels": { "app": format!("a{number}") } });
                let spec = json!({ "template": { "spec": spec() }, "selector": selector, "maxUnavailable": 1 });
                (metadata(number, format!("a{number}-h")), spec)
            }
            _ => return None,
        };
        Some(json!({ "metadata": metadata, "spec": spec, "status": status }))
    }

    fn page(&self, url: &str) -> Option<String> {
        let (path, query) = url.split_once('?')?;
        let parameters: BTreeMap<_, _> = form_urlencoded::parse(query.as_bytes()).collect();
        let number = |name: &str| parameters.get(name)?.parse::<usize>().ok();
        let (plural, first) = (path.rsplit('/').next()?, number("continue").unwrap_or(0));
        let end = first + number("limit")?;

        let items: Vec<String> = (first..end).map_while(|at| Some(self.item(plural, at)?.to_string())).collect();
        let next = self.item(plural, end).map(|_| end.to_string()).unwrap_or_default();
        Some(format!(r#"{{"metadata":{{"continue":"{next}"}},"items":[{}]}}"#, items.join(",")))
    }
}

#[async_trait]
impl Host for MockApi {
    fn name(&self) -> &str {
        "mock"
    }

    async fn probe(&self, probes: &[Probe]) -> Result<Vec<Answer>> {
        let output = match probes {
            [Probe::Shell(Query::Api, args)] => self.page(&args[0]),
            [Probe::Shell(Query::DryRun, args)] => {
                Some(args[0].lines().filter_map(admitted).collect::<String>() + "end\n")
            }
            _ => None,
        };
        Ok(vec![output.map_or(Answer::Absent, Answer::printed)])
    }

    async fn run(&self, _: &Command) -> Result<Output> {
        Err(Error::failed("a plan runs no command"))
    }

    async fn write_file(&self, _: &FileSpec) -> Result<()> {
        Err(Error::failed("a plan writes no file"))
    }

    async fn put_blob(&self, _: &Blob, _: &Digest, _: u64, _: &(dyn Fn(u64) + Send + Sync)) -> Result<()> {
        Err(Error::failed("a plan sends no blob"))
    }

    fn round_trips(&self) -> u64 {
        0
    }
}

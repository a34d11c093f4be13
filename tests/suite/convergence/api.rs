//! What is read from the objects of the API.

use provision::audit::answer_pod_checks;
use provision::cluster::api::{Api, ImageSource, Pod, Resource, named_images};
use provision::cluster::rotation::behind;
use provision::host::Query;
use provision::status::dead_extensions;
use serde_json::{Value, json};

use super::forecast::with_web;
use crate::support::objects::token_pod;
use crate::support::world::connect;

fn pod(application: &str, edit: impl Fn(&mut Value)) -> Pod {
    let mut object = token_pod(application, "2026");
    edit(&mut object);
    serde_json::from_value(object).unwrap()
}

#[test]
fn name_from_the_cluster_cannot_lead_to_another_path() {
    for name in ["..", "a/secrets", "a%2Fsecrets", "a?watch=1", ""] {
        assert_eq!(Resource::PODS.within(name).to_string(), "/api/v1/namespaces/_/pods");
    }
    assert_eq!(Resource::JOBS.all().fields("a=b&c").to_string(), "/apis/batch/v1/jobs?fieldSelector=a%3Db%26c");
}

#[test]
fn drains_and_rotations_omit_pods_that_have_ended_and_drains_those_of_the_node() {
    let ended = pod("a/Job/b", |pod| pod["status"]["phase"] = "Succeeded".into());
    let mirror = pod("a/Node/b", |pod| pod["metadata"]["annotations"]["kubernetes.io/config.mirror"] = "x".into());
    assert!(!ended.is_evicted() && !mirror.is_evicted() && !pod("a/DaemonSet/b", |_| {}).is_evicted());
    assert_eq!(behind(ended, "2027"), None);

    let deleted = pod("a/Deployment/b", |pod| pod["metadata"]["deletionTimestamp"] = "2026".into());
    assert!(
        deleted.is_evicted() && behind(deleted, "2027").is_some_and(|pod| pod.ends && pod.words() == "a/deployment/b")
    );
}

#[test]
fn image_counts_as_pulled_only_with_the_digest_of_a_registry() {
    for (id, source) in [
        ("r.example/a@sha256:1", ImageSource::Pulled),
        ("sha256:1", ImageSource::Imported),
        ("docker.io/library/import-2026-01-01@sha256:1", ImageSource::Imported),
    ] {
        let pod = pod("a/Pod/b", |pod| pod["status"]["containerStatuses"] = json!([{ "imageID": id }]));
        assert_eq!(pod.images[0].source, source, "{id}");
    }
}

#[tokio::test(start_paused = true)]
async fn images_evidence_and_dead_extensions_are_read_and_are_unknown_without_an_api() {
    let (fake, inv) = with_web().await;
    let metadata = |name: &str| json!({ "namespace": "a", "name": name });
    let first = json!({ "image": "r:5/x:1", "ports": [{ "hostPort": 80 }, { "containerPort": 81 }] });
    let second = json!({ "image": "r:5/x:2", "env": [{ "valueFrom": { "secretKeyRef": {} } }] });
    let job = json!({ "spec": { "template": { "spec": { "containers": [{ "image": "job" }] } } } });
    let webhook = |name, policy| json!({ "failurePolicy": policy, "clientConfig": { "service": metadata(name) } });
    let webhooks = [webhook("gone", "Fail"), webhook("optional", "Ignore"), webhook("up", "Fail")];
    let unavailable = json!({ "conditions": [{ "type": "Available", "status": "False" }] });
    let objects = [
        ("pods", json!({ "metadata": metadata("b"), "spec": { "containers": [first], "initContainers": [second] } })),
        ("cronjobs", json!({ "spec": { "jobTemplate": job } })),
        ("mutatingwebhookconfigurations", json!({ "metadata": metadata("policy"), "webhooks": webhooks })),
        ("endpoints", json!({ "metadata": metadata("up"), "subsets": [{ "addresses": [{}] }] })),
        ("apiservices", json!({ "metadata": metadata("v1.metrics"), "status": unavailable })),
    ];
    fake.world().objects = objects.map(|(plural, object)| (plural, vec![object])).into();
    let hosts = connect(&fake, &inv).await.unwrap();
    let checks = || vec![Query::Audit.probe(&["privileged-host-ports"])];

    let api = Api(&*hosts["cp1"]);
    assert_eq!(
        Vec::from_iter(named_images(api, &[], |_| false).await.unwrap().all),
        ["docker.io/library/job:latest", "r:5/x:1", "r:5/x:2"]
    );
    let answers = answer_pod_checks(api, &mut checks()).await;
    assert_eq!(Vec::from_iter(answers.values().map(|answer| answer.output().unwrap())), ["r:5/x", "a/b:80", "a/b"]);
    let dead = dead_extensions(api).await;
    assert!(dead.len() == 2 && dead[0].contains("a/gone") && dead[1].contains("v1.metrics"), "{dead:?}");

    let without_credentials = Api(&*hosts["w1"]);
    assert!(named_images(without_credentials, &[], |_| false).await.is_err());
    assert!(answer_pod_checks(without_credentials, &mut checks()).await.is_empty());
    assert!(dead_extensions(without_credentials).await[0].starts_with("unknown"));
}

//! What a plan says about the applications that it disturbs.

use provision::cluster::drain::forecast::{Cause, Forecast, Outcome};
use provision::core::Digest;
use provision::core::error::Kind;
use provision::fake::{FakeCluster, World};
use provision::inventory::Inventory;
use provision::ops::Request;
use provision::plan::{html, render};
use serde_json::{Value, json};

use super::upgrade::before;
use crate::support::operator::{Command, Operator, last_shown};
use crate::support::world::{apply_once, bundle, copy, inventory, planned, snapshot, undisturbed};

pub const DEAD_WEBHOOK: &str =
    "Error from server (InternalError): Internal error occurred: failed calling webhook \"policy\"";

/// Two workers, with the replicas web-1 and web-2 on the first.
pub async fn with_web() -> (FakeCluster, Inventory) {
    let mut inv = inventory();
    (inv.upgrade.soak_s, inv.upgrade.gate_timeout_s) = (0, 3);
    let fake = undisturbed(&inv, &bundle(&inv)).await;
    fake.world().pods.extend(["web-1", "web-2"].map(|pod| (pod.into(), "w1".into())));
    (fake, inv)
}

pub fn set_spec(world: &mut World, spec: Value) {
    world.applications.specs.insert("web".into(), spec);
}

/// The forecast that a dry run shows, also when it is refused.
pub async fn forecast(fake: &FakeCluster, inv: &Inventory, command: &Command) -> Forecast {
    let (operator, dry_run) = (Operator::default(), Request { dry_run: true, ..Request::default() });
    let result = operator.request(fake, inv, command, &dry_run).await;

    let forecast = operator.shown.forecast().unwrap_or_else(|| panic!("{result:?}"));
    let is_refused = forecast.risks.iter().any(|risk| risk.refused);
    assert_eq!(result.err().map(|error| error.kind()), is_refused.then_some(Kind::Refused));
    forecast
}

fn with_local_volume(world: &mut World) {
    let on_w1 = json!({ "matchExpressions": [{ "key": "disk", "operator": "In", "values": ["ssd"] }] });
    let claim = json!({ "namespace": "default", "name": "data" });
    let spec = json!({ "claimRef": claim, "nodeAffinity": { "required": { "nodeSelectorTerms": [on_w1] } } });
    world.objects.insert("persistentvolumes", vec![json!({ "spec": spec })]);
    set_spec(world, json!({ "volumes": [{ "persistentVolumeClaim": { "claimName": "data" } }] }));
}

fn with_requests(world: &mut World, cpu: &str) {
    let container = json!({ "imagePullPolicy": "Always", "resources": { "requests": { "cpu": cpu } } });
    set_spec(world, json!({ "containers": [container] }));
}

#[tokio::test(start_paused = true)]
async fn pod_without_another_node_pauses_in_a_reboot_and_stays_down_in_a_removal() {
    type Setup = fn(&mut World);
    let cases: [(Setup, Cause, Outcome); 5] = [
        (|world| world.nodes.get_mut("w2").unwrap().unschedulable = true, Cause::Placement, Outcome::StaysDown),
        (|world| set_spec(world, json!({ "tolerations": [] })), Cause::Placement, Outcome::StaysDown),
        (|world| set_spec(world, json!({ "nodeSelector": { "disk": "ssd" } })), Cause::Placement, Outcome::StaysDown),
        (with_local_volume, Cause::Volume, Outcome::StaysDown),
        (|world| with_requests(world, "5"), Cause::Capacity, Outcome::StaysDown),
    ];
    let (start, inv) = with_web().await;
    let removal = Command::Leave(vec!["w1".into()], None, bundle(&inv));

    assert_eq!(forecast(&start, &inv, &removal).await.risks, []);

    for (number, (setup, cause, in_removal)) in cases.into_iter().enumerate() {
        let fake = copy(&start);
        setup(&mut fake.world());
        for (command, outcome) in [(&Command::Reboot("w1"), Outcome::Pauses), (&removal, in_removal)] {
            let risks = forecast(&fake, &inv, command).await.risks;
            let risks: Vec<_> = risks.iter().map(|risk| (risk.cause, risk.outcome, risk.refused)).collect();
            assert_eq!(risks, [(cause, outcome, outcome == Outcome::StaysDown)], "case {number}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn replica_that_does_not_fit_beside_the_other_waits_while_that_one_serves() {
    let (fake, inv) = with_web().await;
    with_requests(&mut fake.world(), "2500m");
    fake.world().pods.insert("web-3".into(), "cp1".into());

    let removal = Command::Leave(vec!["w1".into()], None, bundle(&inv));
    for (command, outcome) in [(Command::Reboot("w1"), Outcome::Shrinks), (removal, Outcome::MayStayDown)] {
        let risks = forecast(&fake, &inv, &command).await.risks;
        assert!(
            risks.len() == 1 && risks[0].outcome == outcome && risks[0].reason.contains("1 of 3 pods"),
            "{risks:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn refusal_of_the_api_is_a_risk_unless_the_old_pod_frees_the_quota() {
    let quota = "Error from server (Forbidden): pods \"a\" is forbidden: exceeded quota: q, requested: cpu=1,pods=1";
    let (fake, inv) = with_web().await;
    for (refusal, is_refused) in [
        (DEAD_WEBHOOK.to_owned(), true),
        ("Warning: x\nError from server: admission webhook \"a\" denied the request: no".into(), true),
        ("The pods \"a\" is invalid: : ValidatingAdmissionPolicy 'owner' denied request".into(), true),
        (format!("{quota}, used: cpu=1500m,pods=2, limited: cpu=2,pods=2"), false),
        (format!("{quota}, used: cpu=2500m,pods=2, limited: cpu=2,pods=2"), true),
        ("Error from server (BadRequest): admission webhook \"a\" does not support dry run".into(), false),
    ] {
        fake.world().applications.refusal = Some(refusal.clone());
        let forecast = forecast(&fake, &inv, &Command::Reboot("w1")).await;
        assert_eq!(forecast.risks.iter().any(|risk| risk.cause == Cause::Admission), is_refused, "{refusal}");
        assert_eq!(forecast.unevaluated[0].contains("deployment/web"), refusal.contains("dry run"), "{refusal}");
    }

    // The only replica cannot get its successor first.
    fake.world().pods.remove("web-2");
    fake.world().applications.refusal = Some(format!("{quota}, used: cpu=1,pods=1, limited: cpu=2,pods=1"));
    let risk = forecast(&fake, &inv, &Command::Reboot("w1")).await.risks.remove(0);
    assert!(risk.outcome == Outcome::Pauses && risk.reason.contains("its quota allows no second pod"), "{risk}");
}

#[tokio::test(start_paused = true)]
async fn image_that_other_nodes_lack_is_refused_until_one_has_it() {
    let (fake, inv) = with_web().await;
    set_spec(&mut fake.world(), json!({ "containers": [{ "image": "shop/web:1" }] }));
    let risk = forecast(&fake, &inv, &Command::Reboot("worker")).await.risks.remove(0);
    assert!(risk.refused && risk.reason.contains("shop/web:1 is missing on w2"), "{risk}");

    // This command does not connect to w2, whose node object lists no images.
    assert!(forecast(&fake, &inv, &Command::Reboot("w1")).await.unevaluated[0].contains("have the images of default/"));

    fake.world().machines.get_mut("w2").unwrap().images.insert("docker.io/shop/web:1".into(), String::new());
    assert_eq!(forecast(&fake, &inv, &Command::Reboot("worker")).await.risks, []);
}

#[tokio::test(start_paused = true)]
async fn image_of_a_volume_that_other_nodes_lack_is_refused_unless_the_registry_serves_it_as_an_artifact() {
    let (fake, mut inv) = with_web().await;
    set_spec(&mut fake.world(), json!({ "volumes": [{ "name": "m", "image": { "reference": "shop/llm:1" } }] }));
    let risk = forecast(&fake, &inv, &Command::Reboot("worker")).await.risks.remove(0);
    assert!(risk.refused && risk.reason.contains("shop/llm:1 is missing on w2"), "{risk}");

    inv.images.artifacts = vec!["docker.io/shop/llm:1".into()];
    assert_eq!(forecast(&fake, &inv, &Command::Reboot("worker")).await.risks, []);
}

#[tokio::test(start_paused = true)]
async fn dead_webhook_refuses_an_upgrade_without_showing_a_secret_until_the_application_is_exempt() {
    let (fake, mut inv, bundle) = before().await;
    let container = json!({ "imagePullPolicy": "Always", "env": [{ "name": "KEY", "value": "s3cr3t" }] });
    set_spec(&mut fake.world(), json!({ "containers": [container] }));
    fake.world().applications.refusal = Some(DEAD_WEBHOOK.into());
    let untouched = snapshot(&fake);

    let result = apply_once(&fake, &inv, &bundle).await;
    let shown = last_shown(&result);
    assert_eq!(result.unwrap_err().kind(), Kind::Refused);
    assert!(shown.contains("default/deployment/web on w[1-4] would stay down") && !shown.contains("s3cr3t"), "{shown}");
    assert_eq!(snapshot(&fake), untouched);

    inv.upgrade.exempt = vec!["default/*".into()];
    let result = apply_once(&fake, &inv, &bundle).await;
    assert!(result.is_ok() && last_shown(&result).contains("verify.labels"), "{result:?}");
}

#[tokio::test(start_paused = true)]
async fn text_json_and_page_name_the_pauses_the_fates_and_the_removed_apis() {
    let (fake, inv, bundle) = before().await;
    // The last of these pods are on the second page of the list.
    let pods = [("y-1", "w2"), ("y-2", "w3"), ("z-1", "w2")];
    fake.world().applications.workloads.insert("z".into(), json!({ "strategy": { "type": "Recreate" } }));
    fake.world().pods.extend(pods.map(|(pod, node)| (pod.into(), node.into())));
    fake.world().pods.extend((0..500).map(|number| (format!("a-{number}"), "other".into())));
    let metric =
        |minor| format!("m{{group=\"g\",removed_release=\"1.{minor}\",resource=\"r{minor}\",version=\"v1\"}} 1\n");
    fake.world().applications.deprecated_apis = metric(36) + &metric(37);

    let plan = planned(&fake, &inv, &bundle).await.unwrap();
    let risks = &plan.forecast.as_ref().unwrap().risks;
    assert_eq!(risks.iter().map(|risk| &risk.application).collect::<Vec<_>>(), ["default/deployment/z"]);
    for shown in [render(&plan, false), json!(plan).to_string(), html(&plan, &Digest::of(b""), &[]).unwrap()] {
        assert!(shown.contains("its strategy allows no second pod") && shown.contains("at least two replicas"));
        assert!(shown.contains("Pods by fate: moves 8") || shown.contains(r#""fate":"moves","pods":5"#), "{shown}");
        assert!(shown.contains("clients use r36") && !shown.contains("r37"));
    }
}

#[tokio::test(start_paused = true)]
async fn other_pods_do_not_make_a_saved_plan_stale() {
    let ((fake, inv), operator) = (with_web().await, Operator::default());
    let file = Some(operator.dir.path().join("plan.json"));
    let reboot = Command::Reboot("w1");
    operator.request(&fake, &inv, &reboot, &Request { save: file.clone(), ..Request::default() }).await.unwrap();

    fake.world().pods.insert("cache-1".into(), "w1".into());
    fake.world().local_data.insert("cache-1".into());
    operator.request(&fake, &inv, &reboot, &Request { saved: file, ..Request::default() }).await.unwrap();
    let last_line = "2 applications moved, and all are back; none was seen without a ready pod\n";
    assert!(operator.text().ends_with(last_line), "{}", operator.text());
}

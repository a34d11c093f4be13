//! Imitates evictions, deletions, and the release of pods from their ReplicaSets.

use serde_json::{Value, json};

use super::api::Request;
use super::applications::{Released, application_of};
use super::effect::{broken, done};
use super::world::World;
use crate::cluster::api::RELEASED;
use crate::host::Output;

const BUDGET: &str =
    "Error from server (TooManyRequests): Cannot evict pod as it would violate the pod's disruption budget.";
const NOT_FOUND: &str = "Error from server (NotFound): the pod was not found";

impl World {
    /// Imitates the script `drain` on the machine `name`.
    pub(super) fn drain(&mut self, name: &str, args: &[&str], input: &[u8]) -> Output {
        let [node, verb, ..] = args else { return broken(2, "bad arguments") };
        self.check_drain(node);

        let mut unanswered = self.through_admin(name).err();
        if let Some(fewer) = self.cut_drains.checked_sub(1) {
            self.cut_drains = fewer;
            unanswered = Some("error: unexpected EOF".into());
        }
        if unanswered.is_none() {
            self.dns.leave(node);
        }

        let mut output = String::new();
        for line in String::from_utf8_lossy(input).lines() {
            let [number, path, body] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else {
                return broken(2, "bad input");
            };
            let body: Value = serde_json::from_str(body).unwrap_or_default();
            let options = if *verb == "evict" { &body["deleteOptions"] } else { &body };
            let uid = options["preconditions"]["uid"].as_str().unwrap_or_default();

            let pod = Request::of(path).name.unwrap_or_default();
            let answer = unanswered.clone().or_else(|| self.end_pod(pod, uid, *verb == "evict").err());
            output += &format!("{number} {}\n", answer.as_deref().unwrap_or("accepted"));
        }
        done(output)
    }

    fn check_drain(&mut self, node: &str) {
        if !self.nodes.get(node).is_some_and(|record| record.unschedulable) {
            self.violations.push(format!("{node} was drained before it was cordoned"));
        }

        let restarted =
            |plane: &String| plane != node && self.resyncs.get(plane).is_some_and(|(_, to)| self.seconds < to + 60);
        if (self.etcd.len() == 1 && self.etcd.keys().any(restarted)) || self.sole_api_servers.iter().any(restarted) {
            self.violations.push(format!("{node} was drained before the clients of an API server watched again"));
        }
    }

    /// Without a controller manager, a pod that ends stays in its Services and gets no successor.
    pub(super) fn check_leader(&mut self, pod: &str) {
        if self.seconds < self.leaderless_until_s {
            self.violations.push(format!("{pod} was ended while no controller manager led"));
        }
    }

    fn end_pod(&mut self, pod: &str, uid: &str, is_eviction: bool) -> Result<(), String> {
        self.check_leader(pod);

        let application = application_of(pod).to_owned();
        let needed = self.applications.min_available.get(&application);
        if is_eviction && self.stuck.contains(pod) {
            return Err(self.applications.denial.clone().unwrap_or_else(|| BUDGET.into()));
        }
        if is_eviction
            && needed.is_some_and(|needed| self.ready_pods(&application) <= *needed)
            && self.is_ready_pod(pod, uid)
        {
            return Err(BUDGET.into());
        }

        if self.applications.released.get(pod).is_some_and(|released| released.uid == uid) {
            self.applications.released.remove(pod);
        } else if self.pods.contains_key(pod) && self.pod_uid(pod) == uid {
            self.replace_pod(pod);
        } else {
            let stored = self.objects.entry("pods").or_default();
            let index = stored.iter().position(|object| object["metadata"]["name"] == pod).ok_or(NOT_FOUND)?;
            stored.remove(index);
        }

        let ready = self.ready_pods(&application);
        let fewest = self.applications.fewest_ready.entry(application).or_insert(ready);
        *fewest = ready.min(*fewest);
        Ok(())
    }

    fn is_ready_pod(&self, pod: &str, uid: &str) -> bool {
        self.pod_uid(pod) != uid || self.pods.get(pod).is_some_and(|node| self.is_ready_on(pod, node))
    }

    /// Ends a pod. Its controller creates a successor, which has the same name here.
    fn replace_pod(&mut self, pod: &str) {
        if self.bare.contains(pod) {
            self.pods.remove(pod);
            return;
        }
        self.pods.insert(pod.to_owned(), String::new());
        *self.applications.evictions.entry(pod.to_owned()).or_default() += 1;
    }

    /// Answers a PUT of a pod, which releases it from its ReplicaSet or returns it.
    pub(super) fn put_pod(&mut self, pod: &str, object: &Value) -> Output {
        if let Some(refusal) = &self.applications.update_refusal {
            return broken(1, refusal);
        }

        let is_released = object["metadata"]["labels"][RELEASED].is_string();
        if object["metadata"]["ownerReferences"][0]["controller"] != json!(!is_released) {
            self.violations.push(format!("the label and the controller of {pod} disagree"));
        }

        match (self.applications.released.remove(pod), self.pods.get(pod).cloned()) {
            (None, Some(node)) if is_released => {
                self.applications.released.insert(pod.to_owned(), Released { node, uid: self.pod_uid(pod) });
                self.replace_pod(pod);
            }
            // The ReplicaSet has one pod too many, and removes the newer one.
            (Some(released), _) if !is_released => {
                self.pods.insert(pod.to_owned(), released.node);
                self.applications.ready_at.remove(pod);
                let evictions = &mut self.applications.evictions;
                evictions.entry(pod.to_owned()).and_modify(|count| *count = count.saturating_sub(1));
                evictions.retain(|_, count| *count > 0);
            }
            _ => return broken(1, NOT_FOUND),
        }
        done("")
    }
}

//! What the API server and the nodes say about the pods of a StatefulSet.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use super::api::{Api, POD};
use super::claims;
use super::rollout::{Pod, Process, Readiness, Revision};
use crate::commands::discovery::messages::{Member, Standing, greet};
use crate::commands::discovery::survey::Survey;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::address::DISCOVERY_PORT;
use outboard_identity::SharedSecret;
use serde_json::Value;

/// How long an updated pod may keep crashing, lack its image, or stay outside a cluster that
/// serves.
const FAULT_TIMEOUT: Duration = Duration::from_secs(300);
/// How long it may wait for a machine, a volume or a Secret.
const START_TIMEOUT: Duration = Duration::from_secs(3_600);
/// A container that has restarted so often and is not ready keeps crashing.
const CRASHES_MIN: u64 = 3;
/// The label that tells machines apart.
const HOST_LABEL: &str = "kubernetes.io/hostname";

/// One look at all pods.
pub(super) struct Look {
    pub(super) pods: Vec<Pod>,
    pub(super) survey: Survey,
    /// The pods that exist, by name.
    objects: BTreeMap<String, Value>,
    /// The pods whose nodes have another admin secret.
    strangers: BTreeSet<String>,
    /// Why no machine runs a pod, by name.
    obstacles: BTreeMap<String, String>,
}

/// What a Job remembers between its looks.
#[derive(Default)]
pub(super) struct Watch {
    /// When this Job first saw each Ready condition, by pod id and time of its transition. The
    /// clocks of other machines may differ.
    ready_since: BTreeMap<String, Instant>,
    /// The timeout for the fault of each updated pod, and when it began, by pod id.
    failing_since: BTreeMap<String, (Duration, Instant)>,
    replaced: BTreeSet<String>,
}

impl Watch {
    pub(super) async fn look(&mut self, api: &Api, set: &Value, secret: &SharedSecret) -> Result<Look, CliError> {
        let names: Vec<String> =
            (0..replicas(set)).map(|number| format!("{}-{number}", text(&set["metadata"]["name"]))).collect();
        let mut objects = BTreeMap::new();
        for name in &names {
            let pod = api.find(POD, name)?.filter(|pod| pod["metadata"]["deletionTimestamp"].is_null());
            objects.extend(pod.map(|pod| (name.clone(), pod)));
        }
        let port_of = |(name, pod): (&String, &Value)| {
            let ip: IpAddr = text(&pod["status"]["podIP"]).parse().ok()?;
            Some((SocketAddr::new(ip, DISCOVERY_PORT), name.clone()))
        };
        let ports: BTreeMap<SocketAddr, String> = objects.iter().filter_map(port_of).collect();
        let answers = greet(ports.keys().copied(), secret).await;
        let refusals = answers.iter().filter(|(_, answer)| answer.as_ref().is_err_and(|it| it.code == Code::Refused));
        let strangers = refusals.map(|(address, _)| ports[address].clone()).collect();
        let mut survey = Survey::of(answers);
        // Another pod may have got the address meanwhile.
        survey.0.retain(|(address, greeting)| ports[address] == greeting.name);
        let pods =
            names.into_iter().map(|name| self.pod(set, objects.get(&name), survey.standing(&name), name.clone()));
        let unscheduled = objects.iter().filter(|(_, pod)| !pod["spec"]["nodeName"].is_string());
        let obstacles = unscheduled.map(|(name, pod)| (name.clone(), obstacle(api, name, pod))).collect();
        Ok(Look { pods: pods.collect(), survey, objects, strangers, obstacles })
    }

    fn pod(&mut self, set: &Value, pod: Option<&Value>, standing: Option<&Standing>, name: String) -> Pod {
        let revision = match pod.map(|pod| &pod["metadata"]["labels"]["controller-revision-hash"]) {
            Some(revision) if *revision == set["status"]["updateRevision"] => Revision::Updated,
            Some(_) => Revision::Outdated,
            None if self.replaced.contains(&name) => Revision::Replaced,
            None => Revision::Gone,
        };
        let process = match standing {
            None => Process::Silent,
            Some(Standing::Empty | Standing::Removed | Standing::Fenced) => Process::Waiting,
            Some(Standing::Busy | Standing::Member(Member { view: None, .. })) => Process::Busy,
            Some(Standing::Member(_)) => Process::Running,
        };
        let is_scheduled = pod.is_some_and(|pod| pod["spec"]["nodeName"].is_string());
        Pod {
            name,
            revision,
            is_scheduled,
            readiness: pod.map_or(Readiness::NotReady, |pod| self.readiness(set, pod)),
            process,
        }
    }

    fn readiness(&mut self, set: &Value, pod: &Value) -> Readiness {
        let Some(ready) = condition(pod, "Ready").filter(|it| it["status"] == "True") else {
            return Readiness::NotReady;
        };
        let key = format!("{} {}", pod["metadata"]["uid"], ready["lastTransitionTime"]);
        let ready_for = self.ready_since.entry(key).or_insert_with(Instant::now).elapsed();
        let needed = Duration::from_secs(set["spec"]["minReadySeconds"].as_u64().unwrap_or(0));
        if ready_for >= needed { Readiness::Settled } else { Readiness::Ready }
    }

    /// Deletes a pod, which the StatefulSet then creates with the new revision. The disruption
    /// budget counts only pods that are ready, and could protect the others for ever.
    pub(super) fn replace(&mut self, api: &Api, look: &Look, pod: &Pod) -> Result<(), CliError> {
        let uid = text(&look.objects[&pod.name]["metadata"]["uid"]);
        if pod.readiness == Readiness::NotReady {
            api.delete_pod(&pod.name, uid)
        } else {
            api.evict_pod(&pod.name, uid)
        }?;
        hint!("replacing the pod {}", pod.name);
        self.replaced.insert(pod.name.clone());
        Ok(())
    }

    /// Fails if an updated pod does not come back. Argo CD applies no correction while a Job runs.
    pub(super) fn check_progress(&mut self, look: &Look, has_leader: bool) -> Result<(), CliError> {
        for pod in look.pods.iter().filter(|pod| pod.revision == Revision::Updated) {
            let (name, object) = (&pod.name, &look.objects[&pod.name]);
            let uid = text(&object["metadata"]["uid"]).to_owned();
            let has_crashed = containers(object).any(|it| it["restartCount"].as_u64() >= Some(CRASHES_MIN));
            let lacks_image = waiting_reason(object).is_some_and(|reason| reason.contains("Image"));
            let fault = match look.survey.standing(name) {
                None if has_crashed || lacks_image => Some((look.cause(pod), FAULT_TIMEOUT)),
                None => Some((look.cause(pod), START_TIMEOUT)),
                Some(Standing::Empty | Standing::Removed | Standing::Fenced) if has_leader => {
                    Some(("cannot join the cluster".to_owned(), FAULT_TIMEOUT))
                }
                Some(Standing::Member(Member { view: Some(view), .. })) if has_leader && !view.has_leader => {
                    Some(("does not reach the leader".to_owned(), FAULT_TIMEOUT))
                }
                // A node that keeps crashing answers now and then.
                Some(_) if has_crashed && pod.readiness != Readiness::Settled => continue,
                Some(_) => None,
            };
            let Some((cause, timeout)) = fault else {
                self.failing_since.remove(&uid);
                continue;
            };
            let failing = self.failing_since.entry(uid).or_insert((timeout, Instant::now()));
            // A pod that has waited long for a machine still gets the full time to join.
            if failing.0 != timeout {
                *failing = (timeout, Instant::now());
            }
            if failing.1.elapsed() > timeout {
                let error = CliError::new(Code::Unhealthy, format!("the rollout has stopped, because {name} {cause}"));
                return Err(error.help(format!("see kubectl logs {name} and kubectl describe pod {name}")));
            }
        }
        Ok(())
    }

    pub(super) fn has_replaced_pods(&self) -> bool {
        !self.replaced.is_empty()
    }
}

impl Look {
    pub(super) fn pod_ids(&self) -> Vec<String> {
        self.objects.values().map(|pod| text(&pod["metadata"]["uid"]).to_owned()).collect()
    }

    pub(super) fn has_all_answers(&self) -> bool {
        self.pods.iter().all(|pod| pod.process != Process::Silent)
    }

    /// Adds to the reason for a wait what is known about the pods that do not answer.
    pub(super) fn explain(&self, why: &str) -> CliError {
        let mut pods_by_cause: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for pod in self.pods.iter().filter(|pod| pod.process == Process::Silent) {
            pods_by_cause.entry(self.cause(pod)).or_default().push(&pod.name);
        }

        let describe = |(cause, pods): (String, Vec<&str>)| match &pods[1..] {
            [] => format!("{} {cause}", pods[0]),
            others => format!("{} {cause}; likewise {}", pods[0], others.join(", ")),
        };
        let causes: Vec<String> = pods_by_cause.into_iter().map(describe).collect();
        let text = if causes.is_empty() { why.to_owned() } else { format!("{why} ({})", causes.join("; ")) };
        CliError::new(Code::Unavailable, text)
    }

    fn cause(&self, pod: &Pod) -> String {
        let Some(object) = self.objects.get(&pod.name) else { return "is being deleted or created".to_owned() };
        match waiting_reason(object) {
            _ if !pod.is_scheduled => format!("is not scheduled: {}", self.obstacles[&pod.name]),
            _ if self.strangers.contains(&pod.name) => "has another admin secret".to_owned(),
            Some(reason) => format!("is in the state {reason}"),
            None => format!("does not answer at UDP port {DISCOVERY_PORT}"),
        }
    }
}

/// The number of pods that a StatefulSet asks for.
pub(super) fn replicas(set: &Value) -> usize {
    set["spec"]["replicas"].as_u64().map_or(1, |replicas| replicas as usize)
}

/// Says why a pod has no machine, from the scheduler's words and the pod's volume claim.
fn obstacle(api: &Api, name: &str, pod: &Value) -> String {
    let verdict = condition(pod, "PodScheduled").map_or("", |it| text(&it["message"]));
    // Only the first sentence has the reason. The rest is about pods that the scheduler could evict.
    let verdict = verdict.split_once(". ").map_or(verdict, |(reason, _)| reason).trim_end_matches('.');
    let verdict = if verdict.is_empty() { "the scheduler has not placed it" } else { verdict };

    let mut constraints = pod["spec"]["topologySpreadConstraints"].as_array().into_iter().flatten();
    let needs_own_machine = constraints.any(|it| it["topologyKey"] == HOST_LABEL && it["minDomains"].is_number());
    let advice = if needs_own_machine && verdict.contains("topology spread") {
        Some("each node needs a machine of its own: add machines, or set spread.hosts=preferred".to_owned())
    } else {
        claims::obstacle(api, name)
    };
    advice.map_or_else(|| verdict.to_owned(), |advice| format!("{verdict}; {advice}"))
}

fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    pod["status"]["containerStatuses"].as_array().into_iter().flatten()
}

fn waiting_reason(pod: &Value) -> Option<&str> {
    containers(pod).find_map(|container| container["state"]["waiting"]["reason"].as_str())
}

fn condition<'a>(pod: &'a Value, kind: &str) -> Option<&'a Value> {
    pod["status"]["conditions"].as_array()?.iter().find(|condition| condition["type"] == kind)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

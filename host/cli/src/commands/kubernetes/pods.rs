//! What the API server and the nodes say about the pods of a StatefulSet.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use super::api::{Api, POD};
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

/// One look at all pods.
pub(super) struct Look {
    pub(super) pods: Vec<Pod>,
    pub(super) survey: Survey,
    /// The pods that exist, by name.
    objects: BTreeMap<String, Value>,
    /// The pods whose nodes have another admin secret.
    strangers: BTreeSet<String>,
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
        let replicas = set["spec"]["replicas"].as_u64().unwrap_or(1);
        let names: Vec<String> =
            (0..replicas).map(|number| format!("{}-{number}", text(&set["metadata"]["name"]))).collect();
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
        Ok(Look { pods: pods.collect(), survey, objects, strangers })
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
    pub(super) fn has_all_answers(&self) -> bool {
        self.pods.iter().all(|pod| pod.process != Process::Silent)
    }

    /// Adds to the reason for a wait what is known about the pods that do not answer.
    pub(super) fn explain(&self, why: &str) -> CliError {
        let silent = self.pods.iter().filter(|pod| pod.process == Process::Silent);
        let causes: Vec<String> = silent.map(|pod| format!("{} {}", pod.name, self.cause(pod))).collect();
        let text = if causes.is_empty() { why.to_owned() } else { format!("{why} ({})", causes.join("; ")) };
        CliError::new(Code::Unavailable, text)
    }

    fn cause(&self, pod: &Pod) -> String {
        let Some(object) = self.objects.get(&pod.name) else { return "is being deleted or created".to_owned() };
        match waiting_reason(object) {
            _ if !pod.is_scheduled => "is not scheduled".to_owned(),
            _ if self.strangers.contains(&pod.name) => "has another admin secret".to_owned(),
            Some(reason) => format!("is in the state {reason}"),
            None => format!("does not answer at UDP port {DISCOVERY_PORT}"),
        }
    }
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

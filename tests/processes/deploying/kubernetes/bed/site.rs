//! What a test and the threads of the kubelet share.

use super::api::{Mirror, Objects, core, name, uid};
use super::dns::Dns;
use crate::deploying::container::items;
use crate::deploying::network::Network;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How often the kubelet looks for changes.
pub(super) const TICK: Duration = Duration::from_millis(200);

/// Why no pod of some name runs.
#[derive(Clone, Copy, Eq, PartialEq, Debug)]
pub(in super::super) enum Outage {
    /// The container is killed and does not start. The pod can be deleted.
    Container,
    /// The machine is silent. Its kubelet confirms no deletion, so the pod cannot be replaced.
    Machine,
    /// The same before Kubernetes has noticed it, so that the pod still counts as ready.
    Unnoticed,
}

pub(super) struct Site {
    pub(super) network: Network,
    pub(super) dns: Dns,
    pub(super) pods: Mirror,
    pub(super) claims: Mirror,
    pub(super) secrets: Mirror,
    pub(super) config_maps: Mirror,
    least_ready: Arc<AtomicUsize>,
    outages: Mutex<BTreeMap<String, Outage>>,
    is_stopped: AtomicBool,
}

impl Site {
    pub(super) fn new(network: Network) -> Site {
        for folder in ["exec", "logs"] {
            std::fs::create_dir(network.path(folder)).expect("the directory can be created");
        }
        let least_ready = Arc::new(AtomicUsize::new(0));
        let least = least_ready.clone();
        Site {
            dns: Dns::start(&network),
            network,
            pods: Mirror::start_with(&core("pods"), move |pods| {
                least.fetch_min(count_ready(pods), Ordering::Relaxed);
            }),
            claims: Mirror::start(&core("persistentvolumeclaims")),
            secrets: Mirror::start(&core("secrets")),
            config_maps: Mirror::start(&core("configmaps")),
            least_ready,
            outages: Mutex::default(),
            is_stopped: AtomicBool::new(false),
        }
    }

    /// Returns the least number of ready nodes since the last call.
    pub(super) fn take_least_ready(&self) -> usize {
        self.pods.with(|pods| self.least_ready.swap(count_ready(pods), Ordering::Relaxed))
    }

    pub(super) fn outage(&self, pod: &str) -> Option<Outage> {
        self.outages.lock().expect("no thread panics with this lock").get(pod).copied()
    }

    pub(super) fn change_outages(&self, change: impl FnOnce(&mut BTreeMap<String, Outage>)) {
        change(&mut self.outages.lock().expect("no thread panics with this lock"));
    }

    /// The file with the output of a pod's container, and with the events of the pod.
    pub(super) fn log_file(&self, pod: &Value) -> PathBuf {
        self.network.path(&format!("logs/{}.{}", name(pod), uid(pod)))
    }

    pub(super) fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }
}

/// Whether the pod belongs to a StatefulSet, and not to a Job.
pub(super) fn is_node(pod: &Value) -> bool {
    pod["metadata"]["labels"]["statefulset.kubernetes.io/pod-name"].is_string()
}

/// A pod that is being deleted does not count as ready.
pub(in super::super) fn is_ready(pod: &Value) -> bool {
    let is_true = |condition: &Value| condition["type"] == "Ready" && condition["status"] == "True";
    pod["metadata"]["deletionTimestamp"].is_null() && items(&pod["status"]["conditions"]).any(is_true)
}

fn count_ready(pods: &Objects) -> usize {
    pods.values().filter(|pod| is_node(pod) && is_ready(pod)).count()
}

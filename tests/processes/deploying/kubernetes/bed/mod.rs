//! A Kubernetes cluster for one test, in network namespaces of its own.
//!
//! - `control_plane.rs` runs the real control plane, and `api.rs` talks to it.
//! - `kubelet.rs` stands in for the kubelet and for a provisioner of volumes. It gives
//!   each pod a thread in `pod.rs`, which uses `images.rs`, `volumes.rs`, `variables.rs`,
//!   `process.rs` and `probes.rs`. They share `site.rs` with the test.
//! - `dns.rs` is the DNS server of the pods, which caches and can fail.
//! - `kubectl` adds `exec` to the real program.
//!
//! There is no kube-proxy, and nothing enforces network policies or limits on resources.

pub(super) mod api;
pub(super) mod certificates;
mod control_plane;
mod dns;
pub(super) mod images;
mod kubelet;
mod pod;
mod probes;
mod process;
mod site;
mod variables;
mod volumes;

pub(super) use dns::Answers;
pub(super) use site::{Outage, is_ready};

use crate::deploying::container::{self, items, text};
use crate::deploying::network::{Entered, Network, voters};
use api::{core, name, request, uid};
use kubelet::Kubelet;
use outboard_tests::{CommandResult, Program, Running, read, root, utf8, wait_for};
use serde_json::Value;
use site::{Site, is_node};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) const NAMESPACE: &str = "shop";
/// The pods of a cluster with three nodes.
pub(super) const PODS: [&str; 3] = ["outboard-0", "outboard-1", "outboard-2"];
/// Number of lines that are printed for each pod when a test fails.
const LOG_LINES_SHOWN: usize = 30;

/// While it exists, the thread of the test is in the network of the hub.
pub(super) struct Kubernetes {
    // The fields are dropped in this order.
    _kubelet: Kubelet,
    _control_plane: Vec<Running>,
    _entered: Entered,
    site: Arc<Site>,
}

impl Kubernetes {
    pub(super) fn start() -> Kubernetes {
        let network = container::network(&["curl", "openssl", "redis-cli"]);
        let entered = network.hub.enter();
        let control_plane = control_plane::start(&network);
        let site = Arc::new(Site::new(network));
        images::prepare(&site);
        Kubernetes { _kubelet: Kubelet::start(site.clone()), _control_plane: control_plane, _entered: entered, site }
    }

    pub(super) fn network(&self) -> &Network {
        &self.site.network
    }

    pub(super) fn set_dns(&self, answers: Answers) {
        self.site.dns.set_answers(answers);
    }

    /// Returns `kubectl` or `helm`.
    pub(super) fn program(&self, name: &str) -> Program {
        control_plane::program(self.network(), name)
    }

    /// Runs kubectl with arguments that are separated by spaces. It must succeed.
    #[track_caller]
    pub(super) fn kubectl(&self, line: &str) -> CommandResult {
        self.program("kubectl").run(line.split_whitespace()).ok()
    }

    /// Starts a script that calls kubectl, also for `exec`.
    pub(super) fn spawn_script(&self, words: &[&str]) -> Running {
        let folder = root().join("tests/processes/deploying/kubernetes/bed");
        let path = format!("{}:{}", folder.display(), std::env::var("PATH").expect("PATH is set"));
        let shell = Program::new("sh", self.network().hub.home()).with_variables(&[
            ("PATH", &path),
            ("KUBECTL", utf8(&control_plane::path_of("kubectl"))),
            ("KUBECONFIG", utf8(&self.network().path("kubeconfig"))),
            ("EXEC", utf8(&self.network().path("exec"))),
        ]);
        shell.spawn(words)
    }

    /// Runs a command in a pod. Its words are separated by spaces.
    pub(super) fn exec(&self, pod: &str, line: &str) -> CommandResult {
        let script = self.network().path("exec").join(pod);
        Program::new("sh", self.network().hub.home()).run([utf8(&script)].into_iter().chain(line.split(' ')))
    }

    /// Returns the pod as the API server has it now, or null.
    pub(super) fn pod(&self, name: &str) -> Value {
        request("GET", &core(&format!("pods/{name}")), &Value::Null).unwrap_or(Value::Null)
    }

    /// Returns the pods of the StatefulSet, in the order of their names.
    pub(super) fn pods(&self) -> Vec<Value> {
        let list = request("GET", &core("pods"), &Value::Null).expect("the API server answers");
        items(&list["items"]).filter(|pod| is_node(pod)).cloned().collect()
    }

    /// Returns the UID and the number of restarts of each pod, which change if its node restarts.
    pub(super) fn incarnations(&self) -> BTreeMap<String, String> {
        self.pods().iter().map(|pod| (name(pod).to_owned(), format!("{}/{}", uid(pod), restarts(pod)))).collect()
    }

    /// Returns the pods that have changed since [`Kubernetes::incarnations`] has returned `before`.
    pub(super) fn restarted_since(&self, before: &BTreeMap<String, String>) -> Vec<String> {
        let now = self.incarnations();
        before.keys().filter(|pod| now.get(*pod) != before.get(*pod)).cloned().collect()
    }

    /// Waits until a pod meets a condition, and returns its name.
    pub(super) fn wait_for_pod(&self, what: &str, condition: impl Fn(&Value) -> bool) -> String {
        let find =
            |pods: &api::Objects| Some(name(pods.values().find(|pod| is_node(pod) && condition(pod))?).to_owned());
        wait_for(what, || self.site.pods.with(find))
    }

    /// Returns the content of `secrets/NAME` or `configmaps/NAME`; none if it does not exist.
    pub(super) fn content(&self, path: &str) -> BTreeMap<String, String> {
        request("GET", &core(path), &Value::Null).map(|object| api::content(&object)).unwrap_or_default()
    }

    /// Returns the least number of ready pods since the last call.
    pub(super) fn take_least_ready(&self) -> usize {
        self.site.take_least_ready()
    }

    /// Waits until exactly this many pods exist, all are ready, and they are the cluster's members.
    pub(super) fn wait_until_healthy(&self, count: usize) {
        wait_for(&format!("{count} ready pods"), || {
            let is_healthy = |pods: &api::Objects| {
                let nodes = pods.values().filter(|pod| is_node(pod));
                nodes.clone().count() == count && nodes.clone().all(is_ready)
            };
            self.site.pods.with(is_healthy).then_some(())
        });
        wait_for(&format!("{count} voters"), || {
            let status = self.exec("outboard-0", "outboard status -o json");
            (voters(&status) == count && items(&status.document()["nodes"]).count() == count).then_some(())
        });
    }

    /// Returns the name of the leader, as this pod knows it.
    pub(super) fn leader(&self, pod: &str) -> String {
        wait_for("a leader", || {
            let status: Value = serde_json::from_slice(&self.exec(pod, "outboard status -o json").stdout).ok()?;
            let leader = items(&status["nodes"]).find(|node| node["status"]["role"] == "leader")?;
            Some(text(&leader["name"]).to_owned())
        })
    }

    /// Waits until the current pod of this name has logged a text, and returns that line.
    pub(super) fn wait_for_log(&self, pod: &str, text: &str) -> String {
        wait_for(&format!("{text:?} in the log of {pod}"), || {
            let log = std::fs::read_to_string(self.site.log_file(&self.site.pods.get(pod)?)).ok()?;
            log.lines().find(|line| line.contains(text)).map(str::to_owned)
        })
    }

    /// Returns the log of the newest pod whose name begins like this, even if the pod is gone.
    pub(super) fn last_log(&self, prefix: &str) -> String {
        self.logs().into_iter().rfind(|(name, _)| name.starts_with(prefix)).map(|(_, log)| log).unwrap_or_default()
    }

    /// Returns the names and the logs of all pods that have ever been scheduled, in that order.
    fn logs(&self) -> Vec<(String, String)> {
        let files = std::fs::read_dir(self.network().path("logs")).expect("the directory exists").flatten();
        let mut logs: Vec<_> = files.map(|file| (file.file_name().display().to_string(), read(file.path()))).collect();
        // Each log begins with a time.
        logs.sort_by(|(_, first), (_, second)| first.cmp(second));
        logs
    }

    /// Kills these pods, and keeps them and their successors down until the outage is ended.
    pub(super) fn hold_down(&self, pods: &[&str], outage: Outage) {
        self.site.change_outages(|outages| outages.extend(pods.iter().map(|pod| ((*pod).to_owned(), outage))));
        for pod in pods {
            let runs = || self.network().path("exec").join(pod).exists();
            let is_noticed = || self.site.pods.get(pod).is_none_or(|pod| !is_ready(&pod));
            wait_for("the outage", || (!runs() && (outage == Outage::Unnoticed || is_noticed())).then_some(()));
        }
    }

    pub(super) fn end_outages(&self) {
        self.site.change_outages(BTreeMap::clear);
    }

    pub(super) fn end_outages_of(&self, pods: &[&str]) {
        self.site.change_outages(|outages| outages.retain(|pod, _| !pods.contains(&pod.as_str())));
    }

    /// Deletes pods, and waits for their successors. kubectl's own wait can hang if a pod of the
    /// same name follows at once.
    pub(super) fn recreate(&self, pods: &[&str]) {
        let old = Vec::from_iter(pods.iter().map(|pod| self.pod(pod)));
        self.kubectl(&format!("delete --wait=false pods {}", pods.join(" ")));
        for old in &old {
            wait_for("a new pod", || self.site.pods.get(name(old)).filter(|new| uid(new) != uid(old)));
        }
    }

    /// Kills these pods at once, and gives their successors empty volumes.
    pub(super) fn lose_volumes(&self, pods: &[&str]) {
        self.hold_down(pods, Outage::Container);
        for pod in pods {
            let claim = format!("data-{pod}");
            let old = self.site.claims.get(&claim).expect("the pod has a claim");
            self.kubectl(&format!("delete --wait=false pvc/{claim} pod/{pod}"));
            wait_for("a new claim", || self.site.claims.get(&claim).filter(|new| uid(new) != uid(&old)));
        }
        self.end_outages_of(pods);
    }
}

pub(super) fn image(pod: &Value) -> &str {
    text(&pod["spec"]["containers"][0]["image"])
}

pub(super) fn restarts(pod: &Value) -> u64 {
    pod["status"]["containerStatuses"][0]["restartCount"].as_u64().unwrap_or(0)
}

#[allow(clippy::print_stderr, reason = "a failed test prints the logs of its pods")]
impl Drop for Kubernetes {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for (name, log) in self.logs() {
            let lines: Vec<&str> = log.lines().collect();
            let shown = &lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..];
            eprintln!("--- last lines of the log of {name}:\n{}", shown.join("\n"));
        }
        eprintln!("{}", self.program("kubectl").run(["get", "pods,jobs,pvc", "--output=wide"]));
    }
}

//! The release `outboard` of the chart, whose values a test changes step by step.

use super::bed::Kubernetes;
use super::bed::images::FIRST;
use super::clients::Clients;
use crate::deploying::{packaging, utf8, write};
use outboard_tests::{CommandResult, Running, wait_for};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::time::Duration;

/// A release can restart every node, which takes longer than any single step of a test.
const TIMEOUT: Duration = Duration::from_secs(300);

pub(super) struct Release<'a> {
    kubernetes: &'a Kubernetes,
    pub(super) chart: PathBuf,
    pub(super) values: Value,
}

impl<'a> Release<'a> {
    /// Has the default values, apart from shorter pauses.
    pub(super) fn new(kubernetes: &'a Kubernetes) -> Release<'a> {
        let values = json!({ "image": FIRST, "minReadySeconds": 1, "preStopSeconds": 1 });
        Release { kubernetes, chart: packaging("chart"), values }
    }

    /// Installs three nodes.
    pub(super) fn installed(kubernetes: &'a Kubernetes) -> Release<'a> {
        let release = Release::new(kubernetes);
        release.apply();
        release
    }

    /// Starts Helm with a command such as `install`, the chart and the values.
    pub(super) fn spawn(&self, command: &str) -> Running {
        let file = self.kubernetes.network().path("values.json");
        write(&file, &self.values.to_string());
        let words = command.split(' ').chain(["outboard", utf8(&self.chart), "--values", utf8(&file)]);
        self.kubernetes.program("helm").spawn(words)
    }

    /// Begins an installation or an upgrade. As in Flux, the hooks wait for the other objects.
    pub(super) fn begin(&self) -> Running {
        self.spawn("upgrade --install --wait")
    }

    /// Waits until Helm fails, and returns what it has printed.
    #[track_caller]
    pub(super) fn failure(&self) -> String {
        let result = self.begin().finish_within(TIMEOUT);
        assert_eq!(result.code, Some(1), "{result}");
        result.to_string()
    }

    /// Waits until Helm succeeds, and until the cluster has a ready voter for each replica.
    #[track_caller]
    pub(super) fn finish(&self, helm: Running) -> CommandResult {
        self.check(helm.finish_within(TIMEOUT))
    }

    #[track_caller]
    fn check(&self, result: CommandResult) -> CommandResult {
        let result = result.ok();
        self.kubernetes.wait_until_healthy(self.values["replicas"].as_u64().unwrap_or(3) as usize);
        result
    }

    #[track_caller]
    pub(super) fn apply(&self) -> CommandResult {
        let mut result = self.begin().finish_within(TIMEOUT);
        // Helm gives up if it sees a crashing pod before the controller has seen the new
        // StatefulSet. The manual says to repeat the command.
        if result.code != Some(0) && result.to_string().contains("pods have failed") {
            result = self.begin().finish_within(TIMEOUT);
        }
        self.check(result)
    }

    /// Applies values that the Job must refuse, and returns the reason that it has recorded.
    #[track_caller]
    pub(super) fn refusal(&self) -> String {
        self.begin().finish_within(TIMEOUT).assert_exit(1).assert_stderr(["outboard-apply"]);
        let reason = self.record("status");
        let first_line = reason.lines().next().expect("the Job records its error");
        let message = first_line.rsplit("]: ").next().expect("a line has a last part");
        assert!(self.kubernetes.last_log("outboard-apply").contains(message), "{reason}");
        reason
    }

    /// Stops a release that cannot finish, and returns to the one before it.
    #[track_caller]
    pub(super) fn roll_back(&self, helm: Running) {
        helm.interrupt();
        helm.finish().assert_exit(1);
        self.finish(self.kubernetes.program("helm").spawn(["rollback", "outboard"]));
    }

    /// Returns when the pods are gone. Helm's own `--wait` sometimes gives up while they stop.
    pub(super) fn uninstall(&self) {
        self.kubernetes.program("helm").run(["uninstall", "outboard", "--cascade=foreground"]).ok();
        wait_for("the deletion of the release's objects", || {
            let marked = "get statefulsets,services,configmaps,secrets,serviceaccounts,poddisruptionbudgets,pods \
                --output=jsonpath={.items[*].metadata.deletionTimestamp}";
            self.kubernetes.kubectl(marked).stdout.trim_ascii().is_empty().then_some(())
        });
    }

    /// Applies the rendered objects with kubectl, which knows no hooks and waits for nothing.
    pub(super) fn apply_template(&self) {
        let rendered = self.spawn("template").finish().ok();
        self.kubernetes.program("kubectl").run_with_input(["apply", "--filename=-"], &rendered.stdout).ok();
    }

    /// Waits until all Jobs have succeeded.
    pub(super) fn wait_for_jobs(&self) {
        let wait = self
            .kubernetes
            .program("kubectl")
            .spawn("wait jobs --all --for=condition=Complete --timeout=5m".split(' '));
        self.finish(wait);
    }

    /// Returns `id` or `status` from the ConfigMap in which the Job records them.
    pub(super) fn record(&self, key: &str) -> String {
        self.kubernetes.content("configmaps/outboard-cluster").remove(key).unwrap_or_default()
    }

    /// Waits until the Job says that it waits for this.
    pub(super) fn wait_for_status(&self, text: &str) {
        wait_for(&format!("the status {text:?}"), || self.record("status").contains(text).then_some(()));
    }

    /// Returns clients with the generated Secrets.
    pub(super) fn clients(&self) -> Clients<'a> {
        Clients::new(self.kubernetes, "outboard-auth", "outboard-tls")
    }
}

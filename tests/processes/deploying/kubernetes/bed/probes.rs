//! The HTTP probes of a running container. A success counts sooner than in Kubernetes, which keeps
//! the tests short. A failure counts after the time that the probe's settings allow.

use super::api::http;
use crate::deploying::container::{items, text};
use serde_json::Value;
use std::time::{Duration, Instant};

pub(super) struct Probes {
    startup: Probe,
    liveness: Probe,
    readiness: Probe,
    pub(super) is_started: bool,
    pub(super) is_ready: bool,
    /// The container must be restarted.
    pub(super) is_dead: bool,
}

impl Probes {
    pub(super) fn new(container: &Value, host: &str) -> Probes {
        let [startup, liveness, readiness] =
            ["startupProbe", "livenessProbe", "readinessProbe"].map(|kind| Probe::new(container, kind, host));
        Probes { startup, liveness, readiness, is_started: false, is_ready: false, is_dead: false }
    }

    pub(super) fn run(&mut self) {
        if !self.is_started {
            let verdict = self.startup.run();
            self.is_started = verdict == Verdict::Passed;
            self.is_dead = verdict == Verdict::Failed;
            return;
        }
        self.is_dead = self.liveness.run() == Verdict::Failed;
        match self.readiness.run() {
            Verdict::Passed => self.is_ready = true,
            Verdict::Failed => self.is_ready = false,
            Verdict::Undecided => {}
        }
    }
}

#[derive(Eq, PartialEq)]
enum Verdict {
    Passed,
    Undecided,
    Failed,
}

struct Probe {
    /// The address and the path; `None` if the container has no such probe.
    target: Option<(String, String)>,
    timeout: Duration,
    /// The time from the first failure to the one that reaches the threshold.
    patience: Duration,
    failing_since: Option<Instant>,
}

impl Probe {
    fn new(container: &Value, kind: &str, host: &str) -> Probe {
        let target = container.get(kind).map(|probe| {
            let port = &probe["httpGet"]["port"];
            let named = items(&container["ports"]).find(|named| named["name"] == *port);
            let port = named.map_or(port, |named| &named["containerPort"]);
            (format!("{host}:{port}"), text(&probe["httpGet"]["path"]).to_owned())
        });
        let number = |name| container[kind][name].as_u64().unwrap_or(1);
        let patience = Duration::from_secs(number("periodSeconds") * (number("failureThreshold") - 1));
        Probe { target, timeout: Duration::from_secs(number("timeoutSeconds")), patience, failing_since: None }
    }

    fn run(&mut self) -> Verdict {
        let Some((address, path)) = &self.target else { return Verdict::Passed };
        if http(address, "GET", path, "", self.timeout).is_ok_and(|(code, _)| (200..400).contains(&code)) {
            self.failing_since = None;
            return Verdict::Passed;
        }
        let since = self.failing_since.get_or_insert_with(Instant::now);
        if since.elapsed() < self.patience { Verdict::Undecided } else { Verdict::Failed }
    }
}

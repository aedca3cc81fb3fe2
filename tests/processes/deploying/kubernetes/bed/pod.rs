//! The life of one pod with one container, from its scheduling to its deletion.

use super::api::{core, name, request, uid};
use super::dns::Dns;
use super::probes::Probes;
use super::process::Process;
use super::site::{Outage, Site, TICK};
use super::volumes::Volumes;
use super::{images, variables};
use crate::deploying::container::{self, Container, text};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::io::Write;
use std::time::{Duration, Instant, SystemTime};

/// The pause before a container starts again. Kubernetes would wait for 10 s to 5 min.
const BACK_OFF: Duration = Duration::from_secs(2);

pub(super) struct Pod<'a> {
    site: &'a Site,
    object: Value,
    volumes: Volumes<'a>,
    /// Keeps the address and the mounts while the process restarts.
    container: Option<Container>,
    starts: u32,
    /// The last exit, as the status of a container shows it.
    last_state: Value,
    /// The status that the API server has accepted, without the times of its conditions.
    reported: Value,
}

/// What the pod's status says about the container.
enum State<'a> {
    Waiting { reason: &'a str, message: &'a str },
    Running { since: &'a str, is_started: bool, is_ready: bool },
    Ended,
}

impl<'a> Pod<'a> {
    pub(super) fn new(site: &'a Site, object: Value) -> Pod<'a> {
        let spec = &object["spec"];
        assert!(spec["containers"][1].is_null() && spec["initContainers"].is_null(), "only one container can run");
        let volumes = Volumes::new(site, object.clone());
        Pod { site, object, volumes, container: None, starts: 0, last_state: json!({}), reported: Value::Null }
    }

    pub(super) fn run(mut self) {
        self.note(&format!("scheduled on {}", self.object["spec"]["nodeName"]));
        while let Some(process) = self.start() {
            let code = self.supervise(process);
            self.note(&format!("exited with code {code}"));
            self.last_state = json!({ "terminated": { "exitCode": code, "finishedAt": now() } });
            self.outlast_machine();
            let policy = &self.object["spec"]["restartPolicy"];
            if self.is_deleted() || policy == "Never" || (policy == "OnFailure" && code == 0) {
                break;
            }
            let restart = Instant::now() + BACK_OFF;
            while Instant::now() < restart && !self.is_deleted() {
                self.report(State::Waiting { reason: "CrashLoopBackOff", message: "" });
                std::thread::sleep(TICK);
            }
        }
        self.outlast_machine();
        self.finish();
    }

    /// Waits until the container can start. Returns `None` if the pod is deleted first.
    fn start(&mut self) -> Option<Process> {
        while !self.is_deleted() {
            match self.try_start() {
                Ok(process) => return Some(process),
                Err((reason, message)) => self.report(State::Waiting { reason, message: &message }),
            }
            std::thread::sleep(TICK);
        }
        None
    }

    /// An error has the reason and the message for the status.
    fn try_start(&mut self) -> Result<Process, (&'static str, String)> {
        if self.site.outage(name(&self.object)).is_some() {
            return Err(("ContainerCreating", "the test holds it down".to_owned()));
        }
        if self.container.is_none() {
            let volumes = self.volumes.mount().map_err(|missing| ("ContainerCreating", missing))?;
            let image = text(&self.object["spec"]["containers"][0]["image"]);
            let mut mounts = images::pull(self.site, image).ok_or(("ImagePullBackOff", image.to_owned()))?;
            mounts.extend(volumes);
            mounts.extend(Dns::mounts(&self.site.network));
            let container = Container::of_user(&self.site.network, self.user(), &mounts);
            self.object["status"]["podIP"] = container.machine.ipv4().into();
            self.container = Some(container);
        }
        let variables =
            variables::resolve(self.site, &self.object).map_err(|missing| ("CreateContainerConfigError", missing))?;
        self.note("starting the container");
        self.starts += 1;
        let container = self.container.as_mut().expect("it was created above");
        container.variables = variables.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let command = variables::command_line(&self.object["spec"]["containers"][0], &variables);
        let exec = self.site.network.path("exec").join(name(&self.object));
        Ok(Process::start(container, command, &self.site.log_file(&self.object), exec))
    }

    fn user(&self) -> String {
        let spec = &self.object["spec"];
        let contexts = [&spec["containers"][0]["securityContext"], &spec["securityContext"]];
        match ["runAsUser", "runAsGroup"].map(|key| contexts.iter().find_map(|context| context[key].as_u64())) {
            [Some(user), group] => format!("{user}:{}", group.unwrap_or(0)),
            [None, _] => container::user(),
        }
    }

    /// Probes the process, stops it if the pod is deleted, and returns its exit code.
    fn supervise(&mut self, mut process: Process) -> i32 {
        let spec = self.object["spec"].clone();
        let seconds = |value: &Value| Duration::from_secs(value.as_u64().unwrap_or(0));
        let pre_stop = &spec["containers"][0]["lifecycle"]["preStop"];
        let sleep = pre_stop_sleep(pre_stop);
        let since = now();
        let mut probes = Probes::new(&spec["containers"][0], text(&self.object["status"]["podIP"]));
        let mut stopping_since = None;
        let mut is_signalled = false;
        loop {
            if let Some(code) = process.poll_exit() {
                return code;
            }
            let outage = self.site.outage(name(&self.object));
            if self.is_silent() {
                self.set_link("down");
            }
            if stopping_since.is_none() && (self.is_deleted() || probes.is_dead) {
                self.note(if probes.is_dead { "stopping after a failed probe" } else { "stopping" });
                stopping_since = Some(Instant::now());
            }
            let stopping = stopping_since.map(|since| since.elapsed());
            let is_overdue = stopping >= Some(seconds(&spec["terminationGracePeriodSeconds"]));
            if is_overdue || outage.is_some() || self.is_gone() {
                process.signal(Signal::KILL);
            } else {
                if stopping >= Some(sleep) && !is_signalled {
                    process.signal(Signal::TERM);
                    is_signalled = true;
                }
                // A volume keeps its old content while a Secret or a key is missing.
                self.volumes.update().ok();
                probes.run();
                self.report(State::Running { since: &since, is_started: probes.is_started, is_ready: probes.is_ready });
            }
            std::thread::sleep(TICK);
        }
    }

    /// Waits while the machine is silent. Of the status, only the condition Ready changes, which is
    /// the work of the node lifecycle controller in a real cluster.
    fn outlast_machine(&mut self) {
        if !self.is_silent() {
            return;
        }
        while self.is_silent() {
            if self.site.outage(name(&self.object)) == Some(Outage::Machine) {
                self.send(json!({ "conditions": [{ "type": "Ready", "status": "False" }] }));
            }
            std::thread::sleep(TICK);
        }
        self.set_link("up");
    }

    fn is_silent(&self) -> bool {
        matches!(self.site.outage(name(&self.object)), Some(Outage::Machine | Outage::Unnoticed)) && !self.is_gone()
    }

    fn set_link(&self, state: &str) {
        if let Some(container) = &self.container {
            container.machine.sh(&format!("ip link set eth0 {state}"));
        }
    }

    /// Reports the end, and confirms the deletion when it comes.
    fn finish(mut self) {
        self.container = None;
        let options = json!({ "gracePeriodSeconds": 0, "preconditions": { "uid": uid(&self.object) } });
        let mut is_confirmed = false;
        while !is_confirmed && !self.is_gone() {
            self.report(State::Ended);
            if self.is_deleted() {
                is_confirmed = request("DELETE", &core(&format!("pods/{}", name(&self.object))), &options).is_ok();
            }
            std::thread::sleep(TICK);
        }
    }

    /// Whether the object no longer exists, or the test has ended.
    fn is_gone(&self) -> bool {
        let is_this = |pod: &Value| uid(pod) == uid(&self.object);
        self.site.is_stopped() || !self.site.pods.with(|pods| pods.get(name(&self.object)).is_some_and(is_this))
    }

    fn is_deleted(&self) -> bool {
        let is_marked = |pod: &Value| pod["metadata"]["deletionTimestamp"].is_string();
        self.is_gone() || self.site.pods.with(|pods| pods.get(name(&self.object)).is_some_and(is_marked))
    }

    fn report(&mut self, state: State) {
        let spec = &self.object["spec"]["containers"][0];
        let mut container = json!({
            "name": spec["name"],
            "image": spec["image"],
            "imageID": "",
            "restartCount": self.starts.saturating_sub(1),
            "lastState": self.last_state,
            "started": false,
            "ready": false,
        });
        let mut phase = if self.starts == 0 { "Pending" } else { "Running" };
        match state {
            State::Waiting { reason, message } => {
                container["state"] = json!({ "waiting": { "reason": reason, "message": message } });
            }
            State::Running { since, is_started, is_ready } => {
                container["state"] = json!({ "running": { "startedAt": since } });
                container["started"] = is_started.into();
                container["ready"] = is_ready.into();
            }
            State::Ended => {
                phase = if self.last_state["terminated"]["exitCode"] == 0 { "Succeeded" } else { "Failed" };
                container["state"] = container["lastState"].take();
            }
        }
        let ready = if container["ready"] == true { "True" } else { "False" };
        let conditions = ["Ready", "ContainersReady"].map(|kind| json!({ "type": kind, "status": ready }));
        let mut status = json!({ "phase": phase, "conditions": conditions, "containerStatuses": [container] });
        if let Some(address) = self.object["status"].get("podIP") {
            status["podIP"] = address.clone();
            status["podIPs"] = json!([{ "ip": address }]);
        }
        self.send(status);
    }

    /// Patches the status if it has changed. After a failure, the next call tries again.
    fn send(&mut self, status: Value) {
        if status == self.reported {
            return;
        }
        let mut patch = json!({ "metadata": { "uid": uid(&self.object) }, "status": status });
        if status["conditions"] != self.reported["conditions"] {
            patch["status"]["conditions"][0]["lastTransitionTime"] = now().into();
        }
        match request("PATCH", &core(&format!("pods/{}/status", name(&self.object))), &patch) {
            Ok(_) => {
                let state = &status["containerStatuses"][0]["state"];
                self.note(&format!("ready: {}, state: {state}", status["conditions"][0]["status"]));
                self.reported = status;
            }
            Err(reason) => self.note(&reason),
        }
    }

    /// Adds an event to the log.
    fn note(&self, event: &str) {
        let file = std::fs::File::options().append(true).create(true).open(self.site.log_file(&self.object));
        let line = format!("{} kubelet: {event}\n", humantime::format_rfc3339_millis(SystemTime::now()));
        file.and_then(|mut file| file.write_all(line.as_bytes())).expect("the log is writable");
    }
}

/// Returns how long a `preStop` hook sleeps. No other kind of hook can run.
fn pre_stop_sleep(hook: &Value) -> Duration {
    if hook.is_null() {
        return Duration::ZERO;
    }
    let seconds = match &container::words(&hook["exec"]["command"])[..] {
        [program, seconds] if program == "sleep" => seconds.parse().ok(),
        _ => hook["sleep"]["seconds"].as_u64(),
    };
    Duration::from_secs(seconds.expect("the hook only sleeps"))
}

fn now() -> String {
    humantime::format_rfc3339_seconds(SystemTime::now()).to_string()
}

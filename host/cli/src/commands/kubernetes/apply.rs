//! `kubernetes apply`: looks at the pods every second and takes the next step, until the cluster is
//! as the release describes it. No step depends on an earlier look, so the Job can stop and start
//! anywhere.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::admin;
use super::api::{Api, STATEFUL_SET};
use super::claims;
use super::pods::{Look, Watch};
use super::record::Record;
use super::rollout::{self, Cluster, Readiness, Revision, Step};
use super::secrets::SecretArgs;
use super::shrink::{self, Size};
use crate::commands::decide::{self, cluster};
use crate::commands::discovery::messages::{Directive, Greeting, Request, Standing, ask};
use crate::commands::discovery::survey::{self, Peer, Verdict};
use crate::commands::engine_operating::upgrade;
use crate::component::file;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use clap::Args;
use outboard_client::Client;
use outboard_identity::SharedSecret;
use outboard_sandbox::Digest;
use outboard_wire::FORMAT_LEVEL;
use outboard_wire::access::{MemberInfo, MemberState};
use serde_json::{Value, json};

const PAUSE: Duration = Duration::from_secs(1);
/// Time in which the other objects of a release are applied, and its rights take effect.
const APPLIED_TIMEOUT: Duration = Duration::from_secs(120);
/// After this time without a leader, a cluster counts as down.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(90);
/// The annotation of the StatefulSet that names its release.
const RELEASE: &str = "outboard/release";

/// Flags of `kubernetes apply`.
#[derive(Args, Debug)]
pub(crate) struct ApplyArgs {
    /// Name of the StatefulSet
    #[arg(long, value_name = "NAME")]
    stateful_set: String,
    /// Value of its annotation outboard/release
    #[arg(long, value_name = "HASH")]
    release: String,
    #[command(flatten)]
    record: Record,
    #[command(flatten)]
    secrets: SecretArgs,
    /// Accept this loss of a majority, and continue with the most up-to-date survivor
    #[arg(long, value_name = "LOSS")]
    recover: Option<String>,
    /// Engine that the cluster is to run [default: the one that it has]
    #[arg(long, value_name = "FILE|NAME")]
    engine: Option<String>,
    #[command(flatten)]
    checks: decide::checks::Options,
}

struct Job<'a> {
    global: &'a Global,
    args: &'a ApplyArgs,
    /// The digest of the engine in `args`.
    engine: Option<Digest>,
    api: Api,
    watch: Watch,
    began: Instant,
    has_secrets: bool,
    /// The ids of the pods when their claims were last protected.
    protected_pods: Option<Vec<String>>,
    /// Whether the StatefulSet belonged to this release at the last look, and at any.
    is_current: bool,
    was_current: bool,
    /// The names of all members that a leader has listed.
    members_seen: BTreeSet<String>,
    /// Since when all pods have answered, and none has had a leader.
    leaderless_since: Option<Instant>,
    has_ordered_recovery: bool,
}

pub(super) async fn run(global: &Global, args: &ApplyArgs, out: &mut Output) -> Result<(), CliError> {
    let (api, now) = (Api::of_this_pod()?, Instant::now());
    let mut job = Job {
        global,
        args,
        engine: None,
        api,
        watch: Watch::default(),
        began: now,
        has_secrets: false,
        protected_pods: None,
        is_current: false,
        was_current: false,
        members_seen: BTreeSet::new(),
        leaderless_since: None,
        has_ordered_recovery: false,
    };
    let (mut told, mut permitted) = (String::new(), now);
    let ended = loop {
        let why = match job.step(out).await {
            Err(error) if error.code == Code::Forbidden && permitted.elapsed() < APPLIED_TIMEOUT => error.message,
            Err(error) if admin::is_passing(&error) => {
                permitted = Instant::now();
                error.message
            }
            ended => break ended,
        };
        if why != told {
            hint!("waiting: {why}");
            job.record_status(&format!("waiting: {why}"));
            told = why;
        }
        tokio::time::sleep(PAUSE).await;
    };
    job.record_status(ended.clone().unwrap_or_else(|error| error.text(false)).trim_end());
    out.report([ended?], json!({ "$type": "applied", "release": args.release }))
}

/// The error that means: look again.
fn wait(why: impl Into<String>) -> CliError {
    CliError::new(Code::Unavailable, why)
}

impl Job<'_> {
    /// Returns a summary once nothing is left to do.
    async fn step(&mut self, out: &mut Output) -> Result<String, CliError> {
        let set = self.stateful_set()?;
        if self.is_current && !self.has_secrets {
            self.args.secrets.generate(&self.api)?;
            // A misspelled engine fails the release before any pod restarts.
            self.engine = self.args.engine.as_deref().map(file::named).transpose()?.map(|it| Digest::of(&it.bytes));
            self.has_secrets = true;
        }
        let secret = self.args.secrets.admin(&self.api)?;
        let look = self.watch.look(&self.api, &set, &secret).await?;
        self.protect_claims(&look)?;
        let size = Size { set: &self.args.stateful_set, replicas: look.pods.len() };
        let verdict = look.survey.verdict();
        if self.is_current
            && !matches!(verdict, Verdict::Split(_))
            && let Some(peer) = look.survey.peers().next()
        {
            self.args.record.set_cluster(&self.api, &peer.member.cluster)?;
        }
        match verdict {
            Verdict::Split(error) => Err(error),
            Verdict::Nothing => {
                self.roll(&look, Cluster::Unknown)?;
                self.found(&look, &secret).await
            }
            Verdict::MajorityLost { survivor, lost } if self.is_current && look.has_all_answers() => {
                self.recover(&survivor, &lost, &secret).await
            }
            Verdict::MajorityLost { survivor: peer, .. } | Verdict::Leaderless(peer) => {
                let cluster = self.without_leader(&look);
                self.roll(&look, cluster)?;
                let mut members = peer.member.view.iter().flat_map(|view| &view.members);
                Err(look.explain(&match members.find(|name| size.is_surplus(name)) {
                    Some(name) => {
                        format!("the cluster has no leader, and its member {name} has no pod: raise replicas")
                    }
                    None => "the cluster has no leader".to_owned(),
                }))
            }
            Verdict::Serving(voters) => {
                self.invite(&look, &voters[0], &secret).await?;
                let client = admin::connect(self.global, &voters, &secret).await?;
                shrink::remove_surplus(&client, size).await?;
                let members = client.members().await?;
                self.members_seen.extend(members.iter().map(|member| member.name.clone()));
                self.roll(&look, Cluster::Led(&members))?;
                if !self.is_current {
                    return Ok("a later release has taken over".to_owned());
                }
                self.check_whole(&look, &members)?;
                self.upgrade_engine(&client, out).await?;
                Ok(format!("all {} pods of the cluster {} are up to date", size.replicas, voters[0].member.cluster))
            }
        }
    }

    /// Returns the StatefulSet once its controller has seen this release, or a later one. The Job
    /// of an earlier release still finishes the rollout, because `kubectl apply` does not run a Job
    /// twice.
    fn stateful_set(&mut self) -> Result<Value, CliError> {
        let set = self.api.get(STATEFUL_SET, &self.args.stateful_set)?;
        self.is_current = set["metadata"]["annotations"][RELEASE] == *self.args.release;
        self.was_current |= self.is_current;
        let is_applied = self.was_current || self.began.elapsed() >= APPLIED_TIMEOUT;
        if !is_applied || set["status"]["observedGeneration"] != set["metadata"]["generation"] {
            return Err(wait("the StatefulSet does not have this release yet"));
        }
        if set["spec"]["replicas"] == 0 {
            return Err(wait("the StatefulSet is scaled to 0"));
        }
        Ok(set)
    }

    /// The StatefulSet creates a claim before its pod, so only a new pod can have a new claim.
    fn protect_claims(&mut self, look: &Look) -> Result<(), CliError> {
        let pods = Some(look.pod_ids());
        if self.protected_pods != pods {
            claims::protect(&self.api, &self.args.stateful_set)?;
            self.protected_pods = pods;
        }
        Ok(())
    }

    /// Only the revision can be at fault if all nodes run and none has led since the Job began.
    fn without_leader(&mut self, look: &Look) -> Cluster<'static> {
        if !look.has_all_answers() || !self.members_seen.is_empty() {
            return Cluster::Electing;
        }
        let since = self.leaderless_since.get_or_insert_with(Instant::now);
        if since.elapsed() < ELECTION_TIMEOUT { Cluster::Electing } else { Cluster::Down }
    }

    /// Succeeds once no pod is outdated.
    fn roll(&mut self, look: &Look, cluster: Cluster<'_>) -> Result<(), CliError> {
        let has_leader = matches!(cluster, Cluster::Led(_));
        match rollout::next(&look.pods, cluster) {
            Step::Done => self.watch.check_progress(look, has_leader),
            Step::Wait(why) => self.watch.check_progress(look, has_leader).and(Err(look.explain(&why))),
            Step::Replace(pods) => {
                pods.iter().try_for_each(|pod| self.watch.replace(&self.api, look, pod))?;
                Err(wait("outdated pods are being replaced"))
            }
        }
    }

    /// A pod that does not answer may have the data, so all of them must.
    async fn found(&self, look: &Look, secret: &SharedSecret) -> Result<String, CliError> {
        if !self.is_current {
            return Ok("a later release has taken over".to_owned());
        } else if look.survey.has_busy_node() || !look.has_all_answers() {
            return Err(look.explain("no node runs yet"));
        }
        self.args.record.check_founding(&self.api)?;
        if let Some((_, left)) = look.survey.0.iter().find(|(_, greeting)| greeting.standing != Standing::Empty) {
            let text = format!("{} holds the data of a node that has left an earlier cluster", left.name);
            return Err(CliError::new(Code::FolderNotEmpty, text).help("delete its volume claim and its pod"));
        }
        // Always the same pod, so that two Jobs cannot create two clusters.
        let first = look.survey.0.iter().find(|(_, greeting)| greeting.name == look.pods[0].name);
        let (address, first) = first.expect("all pods have answered");
        hint!("all pods are empty, so {} creates the cluster", first.name);
        ask::<()>(*address, secret, &Request::Order(Directive::Found { engine: self.args.engine.clone() })).await?;
        Err(wait("the cluster is new"))
    }

    async fn recover(&mut self, survivor: &Peer<'_>, lost: &[&str], secret: &SharedSecret) -> Result<String, CliError> {
        let loss = survivor.member.next_loss();
        if self.args.recover.as_ref() != Some(&loss) {
            return Err(survey::majority_lost(survivor, lost));
        }
        let name = survivor.name;
        if self.has_ordered_recovery {
            let error = CliError::new(Code::VolumesLost, format!("{name} has not recovered the cluster"));
            return Err(error.help(format!("see kubectl logs --previous {name}")));
        }
        ask::<()>(survivor.address, secret, &Request::Order(Directive::Recover { loss })).await?;
        self.has_ordered_recovery = true;
        Err(wait(format!("{name} recovers the cluster")))
    }

    /// Lets the nodes join again that an earlier release has removed, and the other survivors of
    /// the accepted loss. Those have no write that the recovered node lacks.
    async fn invite(&self, look: &Look, voter: &Peer<'_>, secret: &SharedSecret) -> Result<(), CliError> {
        let is_loss_accepted = self.args.recover == Some(voter.member.last_loss());
        for (address, Greeting { name, standing }) in look.survey.0.iter().filter(|_| self.is_current) {
            // A member that is removed while this Job runs is about to lose its pod to the next
            // release.
            let was_removed = *standing == Standing::Removed && !self.members_seen.contains(name);
            if was_removed || *standing == Standing::Fenced && is_loss_accepted {
                ask::<()>(*address, secret, &Request::Order(Directive::Rejoin)).await?;
            }
        }
        Ok(())
    }

    /// Succeeds once every pod is ready and a member.
    fn check_whole(&self, look: &Look, members: &[MemberInfo]) -> Result<(), CliError> {
        let needed = if self.watch.has_replaced_pods() { Readiness::Settled } else { Readiness::Ready };
        for pod in &look.pods {
            let member = members.iter().find(|member| member.name == pod.name);
            if !member.is_some_and(|member| matches!(member.state, MemberState::Voter | MemberState::Learner)) {
                return Err(look.explain(&format!("{} has not joined yet; its log says why", pod.name)));
            } else if pod.revision != Revision::Updated || pod.readiness < needed {
                return Err(look.explain(&format!("{} has not come back", pod.name)));
            }
        }
        Ok(())
    }

    async fn upgrade_engine(&self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let Some((target, digest)) = self.args.engine.as_ref().zip(self.engine) else { return Ok(()) };
        let status = client.status().await?;
        if cluster::engine(&status).is_some_and(|running| running.digest.0 == digest.0) {
            return Ok(());
        } else if cluster::format_level(&status) < FORMAT_LEVEL {
            return Err(wait("the engine may need the format level of this version, which a member lacks"));
        }
        upgrade::run(client, target, &self.args.checks, out).await
    }

    fn record_status(&self, status: &str) {
        if self.is_current
            && let Err(error) = self.args.record.set_status(&self.api, status)
        {
            hint!("cannot record the status: {}", error.message);
        }
    }
}

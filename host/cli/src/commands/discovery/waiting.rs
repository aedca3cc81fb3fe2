//! A node with `--peers` and without data. It asks its peers every second until it can join them,
//! or until it is told to create the cluster, and says meanwhile why it waits.

use std::path::Path;
use std::time::{Duration, Instant};

use super::args::{DiscoveryArgs, read_secret};
use super::messages::{Admission, Directive, Request, Standing, ask, greet, resolve};
use super::port::{Order, Port};
use super::resuming::Resuming;
use super::sponsor;
use super::survey::{self, Peer, Survey, Verdict};
use crate::commands::backup::resume::Mandate;
use crate::error::node::not_formed;
use crate::error::{CliError, Code};
use crate::input::signals::Signals;
use crate::node::new_node::{self, NewNode};
use crate::remote::enrol;
use outboard_identity::{ClusterId, SharedSecret};
use outboard_node::backup::archive::Location;
use outboard_node::backup::has_begun_restore;
use outboard_node::formation::{self, Leftovers};
use tokio::runtime::Runtime;

/// Pause between two rounds.
const PAUSE: Duration = Duration::from_secs(1);
/// Interval at which the node repeats why it waits.
const REMINDER: Duration = Duration::from_secs(60);
/// How long a removed node of the Helm chart waits for the order to join again. When a cluster
/// shrinks, the node's pod is deleted long before.
const REJOIN_DELAY: Duration = Duration::from_secs(3_600);

/// Whether a directory has no node that could start.
pub(crate) fn must_wait(dir: &Path) -> bool {
    !formation::holds_node(dir) || formation::leftovers(dir).is_some()
}

/// How the wait has ended.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Arrival {
    /// The directory holds a node.
    Member,
    /// A signal has arrived.
    Stopped,
}

enum Round {
    Ended(Arrival),
    Ordered(Order),
    /// It is this node's turn to restore the cluster from its archive.
    Resume(Mandate),
    Quiet,
}

pub(crate) struct Waiting<'a> {
    args: &'a DiscoveryArgs,
    node: &'a NewNode<'a>,
    cluster: Option<ClusterId>,
    timeout: Duration,
    /// Whether the node has got the order to join again.
    is_invited: bool,
    /// Set if the node restores from its own archive when there is no cluster.
    resuming: Option<Resuming>,
}

impl<'a> Waiting<'a> {
    /// `cluster` is that of `--cluster-file`. The node joins no other.
    pub(crate) fn new(
        args: &'a DiscoveryArgs,
        node: &'a NewNode<'a>,
        cluster: Option<ClusterId>,
        timeout: Duration,
    ) -> Waiting<'a> {
        Waiting { args, node, cluster, timeout, is_invited: false, resuming: None }
    }

    /// Lets the node restore the cluster from this archive if all peers are empty.
    pub(crate) fn resuming(self, archive: Option<Location>) -> Waiting<'a> {
        let takes_orders = self.args.admin_secret.is_some();
        Waiting { resuming: archive.map(|archive| Resuming::new(archive, takes_orders)), ..self }
    }

    /// `found` creates a cluster in the empty directory, with the engine that it is given, if any.
    pub(crate) fn run(
        mut self,
        runtime: &Runtime,
        port: &mut Port,
        signals: &mut Signals,
        mut found: impl FnMut(Option<&str>, Mandate) -> Result<(), CliError>,
    ) -> Result<Arrival, CliError> {
        let dir = self.node.dir;
        if formation::leftovers(dir).is_none() && !has_begun_restore(dir) {
            new_node::check_vacant(dir)?;
        }
        self.node.check_port(&self.node.founder().address)?;
        let mut told: Option<(String, Instant)> = None;
        loop {
            port.set_standing(self.standing());
            let round = async {
                let why = match self.try_to_join(port).await {
                    Ok(round) => return round,
                    Err(why) => why,
                };
                let text = why.help.map_or_else(|| why.message.clone(), |help| format!("{}; {help}", why.message));
                if told.as_ref().is_none_or(|(last, at)| *last != text || at.elapsed() >= REMINDER) {
                    tracing::warn!("this node waits: {text}");
                    told = Some((text, Instant::now()));
                }
                port.set_standing(self.standing());
                tokio::time::timeout(PAUSE, port.next_order()).await.map_or(Round::Quiet, Round::Ordered)
            };
            let outcome = runtime.block_on(async {
                tokio::select! {
                    outcome = round => outcome,
                    () = signals.next() => Round::Ended(Arrival::Stopped),
                }
            });
            match outcome {
                Round::Ended(arrival) => return Ok(arrival),
                Round::Quiet => {}
                Round::Ordered(order) => self.obey(runtime, port, order, &mut found),
                Round::Resume(mandate) => self.resume(port, mandate, &mut found),
            }
            if !must_wait(dir) {
                return Ok(Arrival::Member);
            }
        }
    }

    fn standing(&self) -> Standing {
        match formation::leftovers(self.node.dir) {
            None => Standing::Empty,
            Some(Leftovers { removed: Some(_), .. }) => Standing::Removed,
            Some(Leftovers { removed: None, .. }) => Standing::Fenced,
        }
    }

    fn resume(
        &mut self,
        port: &Port,
        mandate: Mandate,
        found: &mut impl FnMut(Option<&str>, Mandate) -> Result<(), CliError>,
    ) {
        port.set_standing(Standing::Busy);
        let mut founded = formation::clear(self.node.dir).map_err(not_formed).and_then(|()| found(None, mandate));

        // In a pod, a call of another cluster means only that it has had this address before.
        if founded.is_ok() && self.args.admin_secret.is_some() {
            founded = formation::vouch_for_founder(self.node.dir).map_err(not_formed);
        }
        if let (Err(error), Some(resuming)) = (founded, &mut self.resuming) {
            resuming.on_failure(mandate, error);
        }
    }

    fn obey(
        &mut self,
        runtime: &Runtime,
        port: &Port,
        order: Order,
        found: &mut impl FnMut(Option<&str>, Mandate) -> Result<(), CliError>,
    ) {
        let result = match (&order.directive, self.standing()) {
            (Directive::Found { engine }, Standing::Empty) => {
                port.set_standing(Standing::Busy);
                formation::clear(self.node.dir)
                    .map_err(not_formed)
                    .and_then(|()| found(engine.as_deref(), Mandate::Order))
                    .and_then(|()| formation::vouch_for_founder(self.node.dir).map_err(not_formed))
                    .and_then(|()| port.announce_member())
            }
            (Directive::Rejoin, standing @ (Standing::Fenced | Standing::Removed)) => {
                self.is_invited = true;
                if standing == Standing::Fenced {
                    formation::give_up(self.node.dir).map_err(not_formed)
                } else {
                    Ok(())
                }
            }
            (Directive::Found { .. } | Directive::Rejoin | Directive::Recover { .. }, _) => {
                return runtime.block_on(order.refuse());
            }
        };
        if let Err(error) = &result {
            tracing::error!("{}", error.message);
        }
        runtime.block_on(order.conclude(result));
    }

    /// The error says why the node has to wait.
    async fn try_to_join(&self, port: &Port) -> Result<Round, CliError> {
        let leftovers = formation::leftovers(self.node.dir);
        leftovers.iter().try_for_each(|leftovers| self.check_expendable(leftovers))?;
        let secret = read_secret(self.args.join_secret.as_deref().expect("--peers needs a secret"))?;
        let answers = greet(resolve(self.args.peers()).await, &secret).await;
        let failures: Vec<CliError> = answers.iter().filter_map(|(_, answer)| answer.clone().err()).collect();
        let survey = Survey::of(answers);
        let voters = match survey.verdict() {
            Verdict::Serving(voters) => voters,
            Verdict::Nothing => {
                let Some(resuming) = &self.resuming else { return Err(self.no_cluster(&survey, &failures)) };
                let name = self.node.name.as_deref().unwrap_or_default();
                return resuming.mandate(name, self.args.peers(), (&survey, &failures)).await.map(Round::Resume);
            }
            Verdict::Split(error) => return Err(error),
            Verdict::MajorityLost { survivor, lost } => return Err(survey::majority_lost(&survivor, &lost)),
            Verdict::Leaderless(peer) => {
                let text = format!("the cluster {} has no leader{}", peer.member.cluster, listed(&failures));
                return Err(CliError::new(Code::Unavailable, text));
            }
        };
        let (theirs, own) = (&voters[0].member.cluster, leftovers.and_then(|it| it.cluster).or(self.cluster));
        if let Some(own) = own.filter(|own| own.to_string() != *theirs)
            && !self.has_replaced(theirs, own).await?
        {
            let text = format!("the peers belong to the cluster {theirs}, and this machine has belonged to {own}");
            let help = "to join them, empty the data directory, and delete the file of --cluster-file if there is one";
            return Err(CliError::new(Code::SecondMaster, text).help(help));
        }
        let name = self.node.name.clone().unwrap_or_default();
        // The leader cannot reach a member that still reads its log.
        if survey.peers().any(|peer| peer.name == name) {
            return Err(sponsor::is_running(&name));
        }
        let address = self.node.advertised(voters[0].address);
        let Admission { token, seed } = admission(&voters, &secret, &name, &address).await?;
        port.set_standing(Standing::Busy);
        formation::clear(self.node.dir).map_err(not_formed)?;
        enrol::node(&[seed], &enrol::token(&token)?, self.node.dir, &name, |_| address.clone(), self.timeout).await?;
        Ok(Round::Ended(Arrival::Member))
    }

    /// Whether the cluster of the peers was restored from the archive of this machine's cluster.
    async fn has_replaced(&self, theirs: &str, own: ClusterId) -> Result<bool, CliError> {
        match &self.resuming {
            Some(resuming) => resuming.has_replaced(theirs, own).await,
            None => Ok(false),
        }
    }

    /// Fails unless the data may be deleted, as soon as its cluster has admitted the node again.
    fn check_expendable(&self, leftovers: &Leftovers) -> Result<(), CliError> {
        let Some(removed) = leftovers.removed else {
            let text = "it would cause a split brain, and may have writes that no other node has";
            let help = "to give them up and join again, empty its data directory; see outboard explain OB6006";
            return Err(CliError::new(Code::SecondMaster, text).help(help));
        };
        let takes_orders = self.args.admin_secret.is_some();
        if takes_orders && !self.is_invited && removed.elapsed().is_ok_and(|age| age < REJOIN_DELAY) {
            let text = "it was removed, and joins again with the next release, or an hour after its removal";
            return Err(CliError::new(Code::Removed, text));
        }
        Ok(())
    }

    fn no_cluster(&self, survey: &Survey, failures: &[CliError]) -> CliError {
        let are_empty = survey.0.iter().all(|(_, greeting)| greeting.standing == Standing::Empty);
        match self.cluster.or(self.args.cluster_id) {
            _ if survey.0.is_empty() && failures.is_empty() => {
                CliError::new(Code::Unavailable, format!("cannot resolve {}", self.args.peers().join(", ")))
            }
            Some(cluster) if are_empty && failures.is_empty() => survey::all_lost(&cluster.to_string()),
            Some(_) => CliError::new(Code::Unavailable, format!("no member answers{}", listed(failures))),
            None => CliError::new(Code::Unavailable, format!("no peer belongs to a cluster yet{}", listed(failures)))
                .help("the Job of the Helm chart creates it; elsewhere, start the first node once without --peers"),
        }
    }
}

/// Asks one voter after the other, until one decides.
async fn admission(
    voters: &[Peer<'_>],
    secret: &SharedSecret,
    name: &str,
    address: &str,
) -> Result<Admission, CliError> {
    let request = Request::Admit { name: name.to_owned(), address: address.to_owned() };
    let (last, others) = voters.split_last().expect("a cluster that serves has a voter");
    for voter in others {
        match ask(voter.address, secret, &request).await {
            Err(error) if error.code == Code::Unavailable => {}
            decided => return decided,
        }
    }
    ask(last.address, secret, &request).await
}

fn listed(failures: &[CliError]) -> String {
    let messages: Vec<&str> = failures.iter().map(|error| error.message.as_str()).collect();
    if messages.is_empty() { String::new() } else { format!(" ({})", messages.join("; ")) }
}

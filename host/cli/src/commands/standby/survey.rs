//! Asks each node by itself what it knows about the standbys.

use crate::error::{CliError, Code};
use crate::input::global::Global;
use crate::remote::session;
use outboard_client::{Client, ClientError, Context, Options};
use outboard_wire::standby::{HistoryOrder, RegionMember, StandbyReport};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::task::JoinSet;

/// Time in which a node must answer. The nodes of a lost region take all of it.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval at which to check the progress of a change.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A node that has answered.
pub(super) struct Respondent {
    pub(super) name: String,
    pub(super) address: String,
    pub(super) report: StandbyReport,
    client: Client,
}

impl Respondent {
    /// Whether the node is this member of a later incarnation, which may have given its id to another one.
    pub(super) fn is(&self, member: &RegionMember) -> bool {
        let listed = self.report.members.iter().find(|own| own.node == self.report.node);
        let has_address = self.address == member.address || listed.is_some_and(|own| own.address == member.address);
        self.report.node == member.node && has_address
    }

    /// Asks the node again.
    pub(super) async fn refresh(&mut self) -> Result<(), ClientError> {
        self.report = self.client.standby_report().await?;
        Ok(())
    }

    /// Gives the node an order. A node that restarts before its answer has left has accepted it.
    pub(super) async fn order(&self, order: HistoryOrder) -> Result<(), ClientError> {
        match self.client.order_history(order).await {
            Err(ClientError::Unknown(_)) => Ok(()),
            answer => answer,
        }
    }

    /// Waits until the node runs with this incarnation. Returns false after the timeout.
    pub(super) async fn has_restarted(&self, incarnation: u64, timeout: Duration) -> bool {
        let ask = async || self.client.standby_report().await.is_ok_and(|report| report.incarnation == incarnation);
        session::poll((timeout, POLL_INTERVAL), ask, |has_restarted| *has_restarted).await
    }
}

/// Asks the endpoints of a context, and all members that they know. The result is never empty.
pub(super) async fn survey(global: &Global, context: &Context) -> Result<Vec<Respondent>, CliError> {
    let mut asked = BTreeSet::new();
    let mut answers = JoinSet::new();
    let mut ask = |answers: &mut JoinSet<_>, address: &String| {
        if asked.insert(address.clone()) {
            let options = Options { pinned: true, timeout: ANSWER_TIMEOUT, ..session::options(global) };
            answers.spawn(ask_one(Context::new(vec![address.clone()], context.credentials.clone()), options));
        }
    };
    context.endpoints.iter().for_each(|address| ask(&mut answers, address));

    let (mut respondents, mut failure) = (BTreeMap::new(), None);
    while let Some(answer) = answers.join_next().await {
        match answer.expect("a request does not panic") {
            Ok(respondent) => {
                respondent.report.members.iter().for_each(|member| ask(&mut answers, &member.address));
                // Two incarnations may have given one id to different nodes.
                respondents.entry((respondent.report.node, respondent.report.incarnation)).or_insert(respondent);
            }
            Err(error) => failure = Some(error),
        }
    }

    match failure {
        Some(error) if respondents.is_empty() => {
            Err(CliError::from(error).help("name a node that runs, with --endpoint HOST:PORT"))
        }
        Some(_) | None => Ok(respondents.into_values().collect()),
    }
}

async fn ask_one(context: Context, options: Options) -> Result<Respondent, ClientError> {
    let client = Client::new(&context, options)?;
    let report = client.standby_report().await?;

    // A node that waits for its data does not know its name.
    let listed = report.members.iter().find(|member| member.node == report.node);
    let name = listed.map_or_else(|| format!("#{}", report.node), |member| member.name.clone());
    Ok(Respondent { name, address: context.endpoints[0].clone(), report, client })
}

/// The error for nodes that know of a promotion, while no node of the promoted cluster answers.
pub(super) fn promoted_cluster_is_silent() -> CliError {
    CliError::new(Code::Unavailable, "a standby has been promoted, but no node of its cluster answers").help(
        "name one with --endpoint HOST:PORT; if that cluster is lost for good, with all its writes: stop the old \
         nodes, delete the file superseded in their data directories, and start them",
    )
}

pub(super) fn no_standby() -> CliError {
    CliError::new(Code::Conflict, "the cluster has no standby").help("to add one: outboard token create --standby")
}

pub(super) fn names<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    Vec::from_iter(names).join(", ")
}

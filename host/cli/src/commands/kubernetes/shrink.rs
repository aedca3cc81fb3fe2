//! `kubernetes shrink`: removes members before a release deletes their pods. Afterwards it would be
//! too late for a cluster that shrinks by half or more.
//!
//! The API server says which pods exist. DNS cannot: it fails, answers from a cache, and omits the
//! pods that have no machine. So the Job succeeds only if it knows that no member loses its pod.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use super::api::{Api, STATEFUL_SET};
use super::pods::{self, Watch};
use super::record::Record;
use super::{admin, claims};
use crate::commands::discovery::messages::greet;
use crate::commands::discovery::read_secret;
use crate::commands::discovery::survey::{Survey, Verdict};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::address;
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::session::poll;
use clap::Args;
use outboard_client::Client;
use outboard_identity::SharedSecret;
use outboard_wire::access::MemberChange;
use serde_json::json;

/// How long the Job waits for a cluster that cannot spare the members yet.
const PATIENCE: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_secs(1);
const UNKNOWN_MEMBERS: &str = "no running node answers, so its members are unknown";

/// Flags of `kubernetes shrink`.
#[derive(Args, Debug)]
pub(crate) struct ShrinkArgs {
    /// Name of the StatefulSet
    #[arg(long, value_name = "NAME")]
    stateful_set: String,
    /// Number of pods that stay
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..))]
    replicas: u8,
    /// Name of the headless Service, for a Job without a service account
    #[arg(long, value_name = "HOST")]
    peers: String,
    /// File with the admin secret of the nodes; it is missing before the first release
    #[arg(long, value_name = "FILE")]
    admin_secret: PathBuf,
}

/// The pods of a StatefulSet that stay.
#[derive(Copy, Clone)]
pub(super) struct Size<'a> {
    pub(super) set: &'a str,
    pub(super) replicas: usize,
}

impl Size<'_> {
    /// Whether this is the name of a pod beyond them. Members with other names are left alone.
    pub(super) fn is_surplus(&self, name: &str) -> bool {
        let number = name.strip_prefix(self.set).and_then(|rest| rest.strip_prefix('-')?.parse::<usize>().ok());
        number.is_some_and(|number| number >= self.replicas)
    }
}

pub(super) async fn run(global: &Global, args: &ShrinkArgs, out: &mut Output) -> Result<(), CliError> {
    let size = Size { set: &args.stateful_set, replicas: args.replicas.into() };
    let api = Api::has_account().then(Api::of_this_pod).transpose()?;
    let attempt = async || match &api {
        Some(api) => attempt_with_api(global, args, size, api).await,
        None => attempt_with_dns(global, args, size).await,
    };

    // The rights of this Job are as new as its pod.
    let may_pass = |error: &CliError| admin::is_passing(error) || api.is_some() && error.code == Code::Forbidden;
    if let Err(error) = poll((PATIENCE, PAUSE), attempt, |result| !result.as_ref().is_err_and(may_pass)).await {
        let help = "the release has changed no pod; apply it again when all pods are ready, or first apply it with \
                    the earlier number of replicas";
        let error = error.with_context(&format!("the cluster cannot shrink to {} nodes", size.replicas)).help(help);
        if let Some(api) = &api
            && let Err(failure) = Record::of(size.set).set_status(api, error.text(false).trim_end())
        {
            hint!("cannot record the status: {}", failure.message);
        }
        return Err(error);
    }

    let line = format!("no member loses its pod with {} replicas", size.replicas);
    out.report([line], json!({ "$type": "shrunk", "replicas": size.replicas }))
}

async fn attempt_with_api(global: &Global, args: &ShrinkArgs, size: Size<'_>, api: &Api) -> Result<(), CliError> {
    let set = api.find(STATEFUL_SET, size.set)?;
    // Argo CD prunes before the other Job has run.
    claims::protect(api, size.set)?;

    // A cluster that is down must not hold up the release that repairs it, unless that deletes pods.
    let Some(set) = set.filter(|set| pods::replicas(set) > size.replicas) else { return Ok(()) };
    let has_cluster = Record::of(size.set).has_cluster(api)?;
    if !has_cluster && !args.admin_secret.exists() {
        return Ok(());
    }

    let secret = read_secret(&args.admin_secret)?;
    let look = Watch::default().look(api, &set, &secret).await?;
    if !tells_members(&look.survey, look.has_all_answers() || !has_cluster) {
        return Err(look.explain(UNKNOWN_MEMBERS));
    }
    remove_listed(global, size, &look.survey, &secret).await
}

/// The chart of release 0.6.0 gives this Job no service account.
async fn attempt_with_dns(global: &Global, args: &ShrinkArgs, size: Size<'_>) -> Result<(), CliError> {
    let names = address::discovery_ports(&args.peers).map_err(|why| CliError::new(Code::Usage, why))?;
    if !args.admin_secret.exists() {
        return Ok(());
    }

    let mut addresses: Vec<SocketAddr> = Vec::new();
    for name in &names {
        addresses.extend(tokio::net::lookup_host(name).await.map_err(|error| {
            let text = format!("the pods are unknown, because {name} does not resolve ({error})");
            CliError::new(Code::Unavailable, format!("{text}; the chart of this version needs no DNS for that"))
        })?);
    }

    // With two address families, each pod has two addresses.
    let ipv4 = addresses.iter().filter(|address| address.is_ipv4()).count();
    let deletes_pods = ipv4.max(addresses.len() - ipv4) > size.replicas;
    let secret = read_secret(&args.admin_secret)?;
    let survey = Survey::of(greet(addresses.iter().copied(), &secret).await);
    if deletes_pods && !tells_members(&survey, survey.0.len() == addresses.len()) {
        return Err(CliError::new(Code::Unavailable, UNKNOWN_MEMBERS));
    }
    remove_listed(global, size, &survey, &secret).await
}

/// Whether a running node lists the members, or there are none. `is_complete` says that no pod
/// outside the survey can have data.
fn tells_members(survey: &Survey, is_complete: bool) -> bool {
    survey.peers().any(|peer| peer.member.view.is_some()) || is_complete && !survey.has_busy_node()
}

/// Removes the surplus members, if the nodes know of any.
async fn remove_listed(
    global: &Global,
    size: Size<'_>,
    survey: &Survey,
    secret: &SharedSecret,
) -> Result<(), CliError> {
    let members = survey.peers().flat_map(|peer| peer.member.view.iter().flat_map(|view| &view.members));
    let names = members.map(String::as_str).chain(survey.peers().map(|peer| peer.name));
    let surplus: BTreeSet<&str> = names.filter(|name| size.is_surplus(name)).collect();
    match survey.verdict() {
        _ if surplus.is_empty() => Ok(()),
        Verdict::Serving(voters) => remove_surplus(&admin::connect(global, &voters, secret).await?, size).await,
        Verdict::Split(error) => Err(error),
        Verdict::Nothing | Verdict::Leaderless(_) | Verdict::MajorityLost { .. } => {
            let surplus = Vec::from_iter(surplus).join(", ");
            Err(CliError::new(Code::Unavailable, format!("it has no leader, and may need {surplus} to elect one")))
        }
    }
}

/// Removes one member after the other. The leader refuses a removal that leaves no majority.
pub(super) async fn remove_surplus(client: &Client, size: Size<'_>) -> Result<(), CliError> {
    let mut surplus = client.members().await?;
    surplus.retain(|member| size.is_surplus(&member.name));
    surplus.sort_by_key(|member| (member.is_reachable, member.leader));
    for member in surplus {
        let removed = client.change_members(MemberChange::Remove { node: member.node }, false, false).await;
        // Another Job may be removing the same member.
        removed.map_err(|error| CliError::new(Code::Unavailable, format!("cannot remove {}: {error}", member.name)))?;
        hint!("removed the member {}", member.name);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_later_pods_of_the_same_stateful_set_are_surplus() {
        let size = Size { set: "jobs-2", replicas: 3 };
        let names = ["jobs-2-2", "jobs-2-3", "jobs-2-14", "jobs-24", "jobs-2-far-7", "n4"];
        assert_eq!(names.map(|name| size.is_surplus(name)), [false, true, true, false, false, false]);
    }
}

//! `kubernetes shrink`: removes members before a release deletes their pods. Afterwards it would be
//! too late for a cluster that shrinks by half or more.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use super::admin;
use crate::commands::discovery::messages::{greet, resolve};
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
const RESOLVE_PATIENCE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_secs(1);

/// Flags of `kubernetes shrink`.
#[derive(Args, Debug)]
pub(crate) struct ShrinkArgs {
    /// Name of the StatefulSet
    #[arg(long, value_name = "NAME")]
    stateful_set: String,
    /// Number of pods that stay
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..))]
    replicas: u8,
    /// Name of the headless Service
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
    let peers = address::discovery_ports(&args.peers).map_err(|why| CliError::new(Code::Usage, why))?;
    if args.admin_secret.exists() {
        let secret = read_secret(&args.admin_secret)?;
        // DNS and the network policy may need a moment to learn of this pod.
        poll((RESOLVE_PATIENCE, PAUSE), async || resolve(&peers).await, |found| !found.is_empty()).await;
        let is_final = |result: &Result<(), CliError>| !result.as_ref().is_err_and(admin::is_passing);
        if let Err(error) =
            poll((PATIENCE, PAUSE), async || attempt(global, size, &peers, &secret).await, is_final).await
        {
            let help = "the release has changed no pod; wait until all pods are ready, and apply it again";
            return Err(error
                .with_context(&format!("the cluster cannot shrink to {} nodes", size.replicas))
                .help(help));
        }
    }
    let line = format!("no member is beyond the first {} pods", size.replicas);
    out.report([line], json!({ "$type": "shrunk", "replicas": size.replicas }))
}

/// A cluster that is down must not hold up the release that repairs it, unless that deletes
/// members.
async fn attempt(global: &Global, size: Size<'_>, peers: &[String], secret: &SharedSecret) -> Result<(), CliError> {
    let addresses = resolve(peers).await;
    // With two address families, each pod has two addresses.
    let ipv4 = addresses.iter().filter(|address| address.is_ipv4()).count();
    let deletes_pods = ipv4.max(addresses.len() - ipv4) > size.replicas;
    let survey = Survey::of(greet(addresses.iter().copied(), secret).await);
    let knows_members = survey.peers().any(|peer| peer.member.view.is_some());
    if deletes_pods && !knows_members && (survey.0.len() < addresses.len() || survey.has_busy_node()) {
        return Err(CliError::new(Code::Unavailable, "no running node answers, so its members are unknown"));
    }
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

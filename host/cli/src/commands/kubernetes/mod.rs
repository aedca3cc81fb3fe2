//! `kubernetes`: the two Jobs of the Helm chart. They run once for each release, and do what the
//! nodes must not or cannot do by themselves. Between releases, the nodes need neither.
//!
//! The StatefulSet's own rolling update cannot keep a majority. With `Parallel`, it deletes a pod
//! although another is down. With `OrderedReady`, it creates no pod behind one that is down, and
//! never replaces a pod with a bad image. So its strategy is `OnDelete`, and `apply` replaces the
//! pods.
//!
//! | module | job |
//! | --- | --- |
//! | `apply` | takes one step after the other, until the cluster is as the release describes it |
//! | `shrink` | removes the members whose pods a release deletes |
//! | `pods` | what the API server and the nodes say about the pods |
//! | `claims` | keeps Argo CD from deleting the volume claims, and says why one has no volume |
//! | `rollout` | decides which pod may be replaced now |
//! | `secrets`, `record` | generates Secrets, and records which cluster has run here |
//! | `admin` | an admin client, for the holder of the admin secret |
//! | `api` | the API server |
//!
//! Tests with a real API server are in `tests/processes/deploying/kubernetes`.

mod admin;
mod api;
mod apply;
mod claims;
mod pods;
mod record;
mod rollout;
mod secrets;
mod shrink;

use crate::error::{CliError, Code};
use crate::input::global::Global;
use crate::input::signals::Signals;
use crate::output::Output;
use clap::Subcommand;

/// Subcommands of `kubernetes`.
#[derive(Subcommand, Debug)]
pub(crate) enum KubernetesCommand {
    /// Create the Secrets and the cluster once, replace outdated pods one at a time, and change the
    /// engine
    Apply(Box<apply::ApplyArgs>),
    /// Remove the members whose pods a release is about to delete
    Shrink(shrink::ShrinkArgs),
}

pub(crate) async fn run(global: &Global, command: KubernetesCommand, out: &mut Output) -> Result<(), CliError> {
    // The first process of a container ignores a signal that it does not receive.
    let mut signals = Signals::new()?;
    let job = async {
        match command {
            KubernetesCommand::Apply(args) => apply::run(global, &args, out).await,
            KubernetesCommand::Shrink(args) => shrink::run(global, &args, out).await,
        }
    };
    tokio::select! {
        ended = job => ended,
        () = signals.next() => Err(CliError::new(Code::Other, "the Job was stopped").help("apply the release again")),
    }
}

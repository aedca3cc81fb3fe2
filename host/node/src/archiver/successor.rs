//! Stops a node whose cluster was taken for lost, and has been restored from its archive.
//!
//! The two clusters do not know each other's addresses, so only the archive can tell the old one. Each
//! node looks there itself, because a writer that stops would leave a majority that serves.

use crate::backup::archive::Clusters;
use crate::backup::keeper::Plan;
use crate::data_dir::fence;
use crate::error::StartError;
use crate::loop_sender::LoopMessage;
use crate::task_context::TaskContext;
use crate::threads::{blocking, thread};
use outboard_identity::ClusterId;
use outboard_state::{Halt, HaltKind};
use std::path::Path;
use std::sync::mpsc::channel;
use std::time::Duration;

/// How long a start waits for the store. A cluster must also run while its archive is down.
const START_TIMEOUT: Duration = Duration::from_secs(3);

/// Fails if the archive shows that the node must not start.
pub(crate) fn check(plan: &Plan, cluster: ClusterId, dir: &Path) -> Result<(), StartError> {
    let (plan, (sender, answer)) = (plan.clone(), channel());
    // Sending fails only after the timeout.
    thread("successor", move || drop(sender.send(reason_to_stop(&plan, cluster))));

    match answer.recv_timeout(START_TIMEOUT) {
        Ok(Some(why)) => Err(StartError::Fenced(fence::raise(dir, &why))),
        Ok(None) | Err(_) => Ok(()),
    }
}

/// Looks at the archive regularly, and halts the node once its cluster has a successor.
pub(super) async fn watch(context: &TaskContext, plan: &Plan) {
    loop {
        tokio::time::sleep(plan.survey_every()).await;

        let (plan, cluster) = (plan.clone(), context.cluster);
        if let Some(why) = blocking(move || reason_to_stop(&plan, cluster)).await {
            let reason = fence::raise(&context.dir, &why);
            return context.loop_sender.send(LoopMessage::Halt(Halt { kind: HaltKind::Fenced, reason }));
        }
    }
}

/// A store that fails gives no reason. The writer of the archive reports that failure.
fn reason_to_stop(plan: &Plan, cluster: ClusterId) -> Option<String> {
    let (successor, link) = Clusters::list(&plan.location).and_then(|all| all.successor_of(cluster)).ok()??;
    Some(format!(
        "the cluster {successor} has been restored from {} in place of this node's cluster (to keep this one \
         instead, stop that one for good and delete {})",
        plan.id.name,
        link.display()
    ))
}

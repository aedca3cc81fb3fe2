//! The order to recover from a lost majority. The node notes it in its data directory and exits,
//! and recovers at its next start. A recovery reads the whole log, and only a start may take that
//! long without being killed by a liveness probe.

use std::path::Path;

use super::port::Port;
use crate::error::CliError;
use crate::error::node::{not_formed, not_recovered};
use outboard_node::{RecoverError, RecoveryPlan, formation};

/// Returns once the node has accepted the order, and should stop. It is safe to cancel this.
pub(crate) async fn await_order(port: Option<&mut Port>, dir: &Path) {
    let Some(port) = port else { return std::future::pending().await };
    loop {
        let order = port.next_order().await;
        if !port.should_recover(&order) {
            tokio::spawn(order.refuse());
            continue;
        }
        let noted = formation::set_recovery_due(dir, true).map_err(not_formed);
        let is_noted = noted.is_ok();
        tokio::spawn(order.conclude(noted));
        if is_noted {
            return tracing::warn!("this node stops, and recovers the cluster from its own log at the next start");
        }
    }
}

/// Makes the node the only member of its cluster, if that was ordered. A recovery that is
/// interrupted begins again, and one that fails is given up.
pub(crate) fn run_if_due(dir: &Path) -> Result<(), CliError> {
    if !formation::is_recovery_due(dir) {
        return Ok(());
    }
    let recovered = RecoveryPlan::of(&[dir.to_owned()]).and_then(|plan| {
        tracing::warn!(last = %plan.leader().last, "recovering the cluster from this node's log");
        plan.apply()
    });
    formation::set_recovery_due(dir, false).map_err(not_formed)?;
    match recovered {
        // An earlier start has completed it.
        Ok(()) | Err(RecoverError::NotNeeded(_)) => Ok(()),
        Err(error) => Err(not_recovered(error)),
    }
}

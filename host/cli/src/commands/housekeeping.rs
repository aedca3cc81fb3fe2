//! What `status` tells about the engine's background work that does not get done.

use crate::commands::status::Health;
use crate::commands::time::UNHEALTHY_TIMEOUT;
use outboard_client::{Client, HousekeepingFault};
use outboard_wire::status::ClusterStatus;
use serde_json::{Value, json};

/// Asks the leader. Returns `None` without one, or if it runs an earlier release.
pub(crate) async fn of(client: &Client, status: &ClusterStatus) -> Option<Vec<HousekeepingFault>> {
    status.leader()?;
    if Health::of(status) == Health::Healthy {
        client.housekeeping_faults().await.ok()
    } else {
        tokio::time::timeout(UNHEALTHY_TIMEOUT, client.housekeeping_faults()).await.ok()?.ok()
    }
}

fn reason(fault: &HousekeepingFault) -> String {
    fault.detail.as_ref().map_or_else(|| fault.problem.clone(), |detail| format!("{}: {detail}", fault.problem))
}

pub(crate) fn warning(fault: &HousekeepingFault) -> String {
    let (engine, reason) = (&fault.engine, reason(fault));
    let what = if fault.is_timer {
        format!("timers of {engine} fail")
    } else {
        format!("the housekeeping of {engine} is stuck")
    };
    let timers = "; to see the timers: outboard timer list --failed; to give them up: outboard timer cancel --failed";
    let more = if fault.is_timer { timers } else { "" };
    format!("{what}: {reason}; the leader keeps trying; to fix the engine, run: outboard engine upgrade FILE{more}")
}

pub(crate) fn document(faults: &[HousekeepingFault]) -> Value {
    let document = |fault: &HousekeepingFault| {
        let work = if fault.is_timer { "timers" } else { "housekeeping" };
        json!({ "engine": fault.engine, "work": work, "reason": reason(fault) })
    };
    faults.iter().map(document).collect()
}

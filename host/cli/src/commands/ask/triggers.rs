//! Waits until the triggers have checked their tables after a switch of the engine.

use crate::commands::decide;
use crate::hint::hint;
use outboard_client::{Client, Consistency};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Maximum time to wait. The check continues without this command.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Time after which the operator is told what the command waits for.
const SILENCE: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Waits, and names the triggers that the cluster rebuilds because they derive something else. The
/// switch has happened, so nothing here is an error.
pub(crate) async fn await_checks(client: &Client) {
    let (began, mut is_told) = (Instant::now(), false);
    loop {
        let checks = match client.trigger_checks(Consistency::Linearizable).await {
            Ok(checks) => checks,
            Err(error) => return hint!("the state of the triggers is unknown ({error}); see `outboard trigger list`"),
        };
        if !checks.iter().any(|check| check.is_checking) || began.elapsed() > TIMEOUT {
            return checks.iter().filter_map(decide::triggers::after_switch).for_each(|line| hint!("{line}"));
        }
        if began.elapsed() > SILENCE && !std::mem::replace(&mut is_told, true) {
            hint!("the switch is done; the triggers now compare their derived tables with the keys");
        }
        sleep(POLL_INTERVAL).await;
    }
}

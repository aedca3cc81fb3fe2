//! Waits until the triggers have checked their tables after a switch of the engine.

use outboard_client::{Client, ClientError, Consistency, TriggerCheck};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the checks once all are complete, or when the time is up.
pub(crate) async fn await_checks(client: &Client, timeout: Duration) -> Result<Vec<TriggerCheck>, ClientError> {
    let began = Instant::now();
    loop {
        let checks = client.trigger_checks(Consistency::Linearizable).await?;
        if !checks.iter().any(|check| check.is_checking) || began.elapsed() > timeout {
            return Ok(checks);
        }
        sleep(POLL_INTERVAL).await;
    }
}

//! Ends an upgrade or a rollback with what the triggers find when they check their tables.

use crate::commands::{ask, decide};
use crate::hint::hint;
use outboard_client::Client;
use std::time::Duration;

/// Time after which the operator is told what the command waits for.
const SILENCE: Duration = Duration::from_secs(3);
/// Maximum time to wait after that. The check continues without this command.
const TIMEOUT: Duration = Duration::from_secs(57);

/// Waits, and names the triggers that the cluster rebuilds because they derive something else. The
/// switch has happened, so nothing here is an error.
pub(super) async fn report_checks(client: &Client) {
    let mut checks = ask::triggers::await_checks(client, SILENCE).await;
    if checks.iter().flatten().any(|check| check.is_checking) {
        hint!("the switch is done; the triggers now compare their derived tables with the keys");
        checks = ask::triggers::await_checks(client, TIMEOUT).await;
    }
    match checks {
        Ok(checks) => checks.iter().filter_map(decide::triggers::after_switch).for_each(|line| hint!("{line}")),
        Err(error) => hint!("the state of the triggers is unknown ({error}); see `outboard trigger list`"),
    }
}

//! Asks an engine which types and databases it can export and import.

use std::time::Duration;

use outboard_client::{Client, ClientError};
use outboard_wire::hooks::HookCall;

/// What an engine can export and import.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Types {
    /// Strings of database 0.
    Strings,
    /// All types and databases.
    All,
}

impl Types {
    /// Asks the active engine.
    pub async fn of(client: &Client, timeout: Duration) -> Result<Types, ClientError> {
        let command = HookCall::export_key(b"", b"").words();
        match client.select(0).command_bytes(command).idempotent(true).timeout(timeout).await {
            Ok(_) => Ok(Types::All),
            Err(ClientError::Rejected(_)) => Ok(Types::Strings),
            Err(error) => Err(error),
        }
    }
}

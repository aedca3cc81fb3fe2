//! An admin client for a Job. A voter gives it a context for the admin secret.

use std::net::SocketAddr;

use crate::commands::discovery::messages::{AdminAccess, Request, ask};
use crate::commands::discovery::survey::Peer;
use crate::error::{CliError, Code};
use crate::input::global::Global;
use crate::remote::session;
use outboard_client::{Client, Context};
use outboard_identity::{Credentials, SharedSecret};

pub(super) async fn connect(global: &Global, voters: &[Peer<'_>], secret: &SharedSecret) -> Result<Client, CliError> {
    let mut failure = CliError::new(Code::Unavailable, "no voter answers");
    for voter in voters {
        let connect = async {
            let access: AdminAccess = ask(voter.address, secret, &Request::Admin).await?;
            let credentials = Credentials::from_pem(&access.certificate, &access.key, &access.authority)?;
            let context = Context::new(endpoints(voters, access.endpoints), credentials);
            Ok(Client::connect_with(&context, session::options(global)).await?)
        };
        match connect.await {
            Ok(client) => return Ok(client),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// Returns the IP addresses at which the voters have just answered, because DNS may fail or lag. All
/// pods have the same port, which is in the `named` endpoints.
fn endpoints(voters: &[Peer<'_>], named: Vec<String>) -> Vec<String> {
    let Some(port) = named.first().and_then(|own| own.rsplit_once(':')?.1.parse().ok()) else { return named };
    voters.iter().map(|voter| SocketAddr::new(voter.address.ip(), port).to_string()).collect()
}

/// Whether the same step may succeed later.
pub(super) fn is_passing(error: &CliError) -> bool {
    matches!(error.code, Code::Unavailable | Code::Timeout | Code::Unknown | Code::AtRisk)
}

//! `client`: lists the clients of the cluster, changes their roles and revokes them.

use crate::error::CliError;
use crate::input::global::Global;
use crate::output::{Output, table};
use crate::remote::session;
use clap::Subcommand;
use outboard_client::{Client, ClientError};
use outboard_wire::access::{AnyRole, ClientEntry, Role};
use serde_json::json;

/// Subcommands of `client`.
#[derive(Subcommand, Debug)]
pub(crate) enum ClientCommand {
    /// List all clients and their roles
    List,
    /// Change the role of a client
    Role {
        /// Name of the client
        name: String,
        /// New role: reader, writer, operator, deployer, backup or admin
        role: AnyRole,
        /// Check whether the change would be accepted; change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Disconnect a client and permanently revoke its access
    Revoke {
        /// Name of the client
        name: String,
        /// Check whether the change would be accepted; change nothing
        #[arg(long)]
        dry_run: bool,
    },
}

pub(crate) async fn run(global: &Global, command: ClientCommand, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    match command {
        ClientCommand::List => list(&client, out).await,
        ClientCommand::Role { name, role, dry_run } => {
            let document = json!({ "$type": "client", "name": name, "role": role.name(), "revoked": false });
            if dry_run {
                check_change(&client.access_lists().await?.clients, &name, Some(role.listed()))?;
                return out.plan([format!("would change the role of {name} to {role}")], document);
            }
            if role == AnyRole::Backup {
                client.set_backup_role(&name).await.map_err(refused)?;
            } else {
                client.set_role(&name, role.listed()).await.map_err(refused)?;
            }
            out.report([format!("{name} now has the role {role}")], document)
        }
        ClientCommand::Revoke { name, dry_run } => {
            let document = json!({ "$type": "client", "name": name, "revoked": true });
            if dry_run {
                check_change(&client.access_lists().await?.clients, &name, None)?;
                return out.plan([format!("would revoke {name}")], document);
            }
            client.revoke_client(&name).await.map_err(refused)?;
            out.report([format!("{name} is revoked")], document)
        }
    }
}

/// Applies the rules of the cluster to a new role or, if `role` is `None`, to a revocation.
fn check_change(clients: &[ClientEntry], name: &str, role: Option<Role>) -> Result<(), CliError> {
    let conflict = |text: String| Err(refused(ClientError::Conflict(text)));
    let Some(client) = clients.iter().find(|client| client.name == name) else {
        return conflict(format!("there is no client {name}"));
    };
    if client.revoked && role.is_some() {
        return conflict(format!("{name} is revoked"));
    }
    let is_admin = |client: &&ClientEntry| client.role == Role::Admin && !client.revoked;
    let is_only = is_admin(&client) && clients.iter().filter(is_admin).count() == 1;
    if is_only && role != Some(Role::Admin) {
        return conflict(format!("{name} is the only admin: make another client an admin first"));
    }
    Ok(())
}

/// Converts a client error. For a conflict, the list of clients shows the reason.
fn refused(error: ClientError) -> CliError {
    CliError::from(error).conflict_shown_by("client list")
}

async fn list(admin: &Client, out: &mut Output) -> Result<(), CliError> {
    let clients = admin.access_lists().await?.clients;
    let backups = admin.backup_lists().await?.clients;
    let role = |client: &ClientEntry| {
        let is_backup = backups.iter().any(|backup| backup.name == client.name);
        if is_backup { AnyRole::Backup.name() } else { client.role.name() }
    };
    let rows = clients.iter().map(|it| [it.name.clone(), if it.revoked { "revoked" } else { role(it) }.to_owned()]);
    let documents = clients.iter().map(|it| json!({ "name": it.name, "role": role(it), "revoked": it.revoked }));
    let document = json!({ "$type": "clients", "clients": Vec::from_iter(documents) });
    out.report(table::titled(["CLIENT", "ROLE"], rows), document)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dry_run_is_judged_as_the_cluster_would() {
        let client = |name: &str, role, revoked| ClientEntry { name: name.into(), role, revoked };
        let clients =
            [client("admin", Role::Admin, false), client("ana", Role::Reader, false), client("eve", Role::Admin, true)];
        for (name, role, says) in [
            ("bob", Some(Role::Reader), "there is no client bob"),
            ("eve", Some(Role::Reader), "eve is revoked"),
            ("admin", Some(Role::Writer), "admin is the only admin"),
            ("admin", None, "admin is the only admin"),
        ] {
            let error = check_change(&clients, name, role).expect_err(says);
            assert!(error.message.contains(says) && error.code.exit() == 4, "{error:?}");
            assert_eq!(error.help.as_deref(), Some("outboard client list"));
        }
        for (name, role) in [("ana", None), ("ana", Some(Role::Admin)), ("eve", None), ("admin", Some(Role::Admin))] {
            assert!(check_change(&clients, name, role).is_ok(), "{name} {role:?}");
        }
    }
}

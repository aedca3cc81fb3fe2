//! ACL, and what a user with the role `reader` may do.
//!
//! A reader may run what the engine's manifest declares as a read, and the commands of the listener
//! that concern only its own connection or show something. Commands are checked when they arrive,
//! so a transaction cannot contain others.

use super::call::Call;
use super::session::Session;
use crate::access::users::{DEFAULT, Role};
use bytes::Bytes;
use outboard_resp::Writer;

pub(super) fn users(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    let users = call.listener.shared.credentials.users();
    let names: Vec<&str> = if users.is_empty() { vec![DEFAULT] } else { users.names().collect() };
    writer.array(names.len());
    names.iter().for_each(|name| writer.bulk(name));
}

pub(super) fn who_am_i(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.bulk(call.session.user.as_deref().unwrap_or(DEFAULT));
}

pub(super) fn is_reader(session: &Session) -> bool {
    session.revision.is_some_and(|revision| revision.role == Role::Reader)
}

/// Returns the error for a command that a reader may not run.
pub(super) fn no_permission(session: &Session, command: &str) -> String {
    let user = session.user.as_deref().unwrap_or(DEFAULT);
    format!("NOPERM User {user} has no permissions to run the '{}' command", command.to_ascii_lowercase())
}

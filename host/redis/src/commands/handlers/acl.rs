//! ACL: shows the users. It never shows a hash, and a user with key patterns sees only itself.

use crate::access::users::{DEFAULT, Role, Users};
use crate::commands::context::call::Call;
use bytes::Bytes;
use outboard_resp::Writer;

pub(crate) fn users(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    write_each(call, writer, |_, name| name.to_owned());
}

pub(crate) fn list(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    write_each(call, writer, rules);
}

pub(crate) fn who_am_i(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.bulk(call.session.user.as_deref().unwrap_or(DEFAULT));
}

fn write_each(call: &Call<'_>, writer: &mut Writer<'_>, describe: impl Fn(&Users, &str) -> String) {
    let users = call.listener.shared.credentials.users();
    let mut names: Vec<&str> = if users.is_empty() { vec![DEFAULT] } else { users.names().collect() };
    if let Some(only) = call.session.only_user() {
        names.retain(|name| users.revision(name.as_bytes()) == Some(only));
    }
    writer.array(names.len());
    names.iter().for_each(|name| writer.bulk(describe(&users, name)));
}

/// Describes a user with the nearest rules of Redis.
fn rules(users: &Users, name: &str) -> String {
    let password = if users.is_empty() { " nopass" } else { "" };
    let patterns = users.patterns(name.as_bytes());
    let names = patterns.map_or_else(
        || "~* &*".to_owned(),
        |patterns| format!("{patterns} resetchannels &{}", patterns.iter().collect::<Vec<_>>().join(" &")),
    );
    let role = users.revision(name.as_bytes()).map_or(Role::Writer, |revision| revision.role);
    let commands = match (role, patterns) {
        (Role::Reader, _) => "-@all +@read",
        (Role::Writer, Some(_)) => "+@all -@admin",
        (Role::Writer, None) => "+@all",
    };
    let commands = users.rules(name.as_bytes()).map_or(commands.to_owned(), |rules| match (role, patterns) {
        (Role::Reader, _) => format!("{rules} -@write -@admin"),
        (Role::Writer, Some(_)) => format!("{rules} -@admin"),
        (Role::Writer, None) => rules.to_string(),
    });
    format!("user {name} on{password} {names} {commands}")
}

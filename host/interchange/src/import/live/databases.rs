//! Finds the databases of a server that have keys, and whether its user may read them.

use std::io;

use super::info::{Database, Info};
use super::server::{Server, Value};
use crate::import::collector::Scope;

/// A server has this many databases by default. A denial beyond them ends a search.
const USUAL_COUNT: u64 = 16;

/// What a user learns about the databases of a server.
#[derive(Default)]
pub(super) struct Databases {
    /// Those with keys that the user may select.
    pub(super) readable: Vec<Database>,
    /// Those with keys that the user may not select.
    pub(super) denied: Vec<Database>,
    /// Whether INFO has listed them, with all their counters.
    pub(super) are_listed: bool,
    /// Whether the user may not select a database, and does not learn whether it has keys.
    pub(super) are_incomplete: bool,
}

impl Databases {
    /// Asks on a new connection, which is of no further use afterwards.
    pub(super) fn of(server: &mut Server) -> io::Result<Databases> {
        let Some(info) = Info::of(server, "keyspace")? else { return Databases::probe(server) };
        let mut found = Databases { are_listed: true, ..Databases::default() };
        for database in info.databases() {
            let is_denied = database.number > 0 && select(server, database.number)?.denial().is_some();
            if is_denied { &mut found.denied } else { &mut found.readable }.push(database);
        }
        Ok(found)
    }

    /// Like [`Databases::of`], but does not search for databases that the user has selected away.
    pub(super) fn within(server: &mut Server, scope: Scope) -> io::Result<Databases> {
        if scope.only.is_none() {
            return Databases::of(server);
        }
        let listed = Info::of(server, "keyspace")?.map(|info| info.databases());
        Ok(Databases { are_listed: listed.is_some(), readable: listed.unwrap_or_default(), ..Databases::default() })
    }

    /// Tries one database after the other, for a user who may not run INFO.
    fn probe(server: &mut Server) -> io::Result<Databases> {
        let mut found = Databases::default();
        for number in 0..=u64::from(u16::MAX) {
            if number > 0
                && let reply @ Value::Error(_) = select(server, number)?
            {
                // Valkey can deny single databases.
                let is_denied = reply.denial().is_some();
                found.are_incomplete |= is_denied;
                if is_denied && number < USUAL_COUNT {
                    continue;
                }
                break;
            }

            // A database is read unless it is known to be empty.
            let keys = server.ask(["DBSIZE"])?.to_number();
            if keys != Some(0) {
                found.readable.push(Database { number, keys: keys.unwrap_or(0), expiring_hashes: 0 });
            }
        }
        Ok(found)
    }
}

fn select(server: &mut Server, number: u64) -> io::Result<Value> {
    server.ask(["SELECT", &number.to_string()])
}

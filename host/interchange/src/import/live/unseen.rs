//! Finds what a server without a snapshot does not show to its user, before any key is written.

use std::io;

use super::databases::Databases;
use super::indexes::into_reply;
use super::info::Info;
use super::server::Server;
use crate::import::collector::Scope;
use crate::loss::{LeftOut, Loss};
use crate::search;

/// A key that does not exist, and that no pattern for an application's keys matches.
pub(super) const FOREIGN_KEY: &str = "\u{1}outboard import checks its rights\u{1}";

/// The built-in engines of Outboard, all of whose data an import can read.
const ENGINES_OF_KEYS: [&str; 5] = ["redis", "redis-stack", "kv", "kv-basic", "redb"];

/// Asks on a new connection.
pub(super) fn list(server: &mut Server, databases: &Databases, scope: Scope) -> io::Result<Vec<LeftOut>> {
    let others = [keys(server)?, libraries(server)?, indexes(server, scope)?];
    Ok(denied(databases).into_iter().chain(others.into_iter().flatten()).chain(tables(server)?).collect())
}

fn denied(databases: &Databases) -> Vec<LeftOut> {
    let known = databases.denied.iter().map(|database| format!("database {}", database.number));
    let unknown = databases.are_incomplete.then(|| "any keys in other databases".to_owned());
    known
        .chain(unknown)
        .map(|what| Loss::Databases.of(format!("{what}, because this user may not SELECT there")))
        .collect()
}

/// Redis lists the keys that a user may not read, and each one is then refused. Outboard hides them.
fn keys(server: &mut Server) -> io::Result<Option<LeftOut>> {
    if server.ask(["TYPE", FOREIGN_KEY])?.denial().is_none() {
        return Ok(None);
    }
    let lists_all = Info::of(server, "server")?.is_some_and(|info| info.get("outboard_version").is_none());
    Ok((!lists_all)
        .then(|| Loss::Records.of("any keys outside this user's patterns, because it lacks the ACL rule %R~*")))
}

/// A custom engine of Outboard may have data that is no key, and that no command of Redis shows.
fn tables(server: &mut Server) -> io::Result<Vec<LeftOut>> {
    let info = Info::of(server, "outboard")?.unwrap_or_default();
    let name = info.get("engine").and_then(|title| title.split(' ').next());
    let Some(engine) = name.filter(|name| !ENGINES_OF_KEYS.contains(name)) else { return Ok(Vec::new()) };
    let what = |data| format!("any {data} of the engine {engine}, which only `outboard export` copies");
    Ok(vec![Loss::Tables.of(what("tables")), Loss::Timers.of(what("timers"))])
}

fn libraries(server: &mut Server) -> io::Result<Option<LeftOut>> {
    // No library has this name, so the reply is short.
    if server.ask(["FUNCTION", "LIST", "LIBRARYNAME", "-"])?.denial().is_none() {
        return Ok(None);
    }
    let has_none = Info::of(server, "memory")?.is_some_and(|info| info.get("number_of_libraries") == Some("0"));
    let what = "any function libraries, because this user lacks the ACL rule +function|list";
    Ok((!has_none).then(|| Loss::Functions.of(what)))
}

fn indexes(server: &mut Server, scope: Scope) -> io::Result<Option<LeftOut>> {
    let names = server.ask(["FT._LIST"])?;
    if names.denial().is_some() {
        return Ok(Some(Loss::Indexes.of("any search indexes, because this user may not run FT._LIST")));
    }

    // RediSearch has indexes only in database 0.
    let first = names.into_array().and_then(|names| names.into_iter().next()?.into_bytes());
    let Some(name) = first.filter(|_| !scope.ignores(0)) else { return Ok(None) };
    let is_redisearch = search::is_of_redisearch(&into_reply(server.ask([&b"FT.INFO"[..], &name])?));
    let what = "any aliases, synonyms, PHONETIC, TEMPORARY and some parameters of HNSW of the search indexes, because \
                FT.INFO does not show them";
    Ok(is_redisearch.then(|| Loss::Indexes.of(what)))
}

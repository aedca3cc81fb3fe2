//! Finds what a server without a snapshot does not show to its user, before any key is written.

use std::io;

use super::indexes::into_reply;
use super::info::Info;
use super::server::Server;
use crate::import::collector::Scope;
use crate::loss::{LeftOut, Loss};
use crate::search;

/// Asks on a new connection, which is of no further use afterwards.
pub(super) fn list(server: &mut Server, scope: Scope) -> io::Result<Vec<LeftOut>> {
    Ok([libraries(server)?, indexes(server, scope)?, databases(server, scope)?].into_iter().flatten().collect())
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

fn databases(server: &mut Server, scope: Scope) -> io::Result<Option<LeftOut>> {
    if scope.only.is_some() || server.ask(["SELECT", "1"])?.denial().is_none() {
        return Ok(None);
    }
    let which = match Info::of(server, "keyspace")? {
        Some(info) if info.databases().iter().all(|database| database.number == 0) => return Ok(None),
        Some(_) => "the databases other than 0",
        None => "any databases other than 0",
    };
    Ok(Some(Loss::Databases.of(format!("{which}, because this user lacks the ACL rule +select"))))
}

//! Finds the index that a command names, and checks whether the user may use it and whether it is ready.
//!
//! The name of an index or an alias is a key for access rules. So a user with key patterns needs a
//! pattern that matches it, besides patterns for all prefixes of the index.

use outboard_sdk::reply::{Encoded, KeptError, encode};
use outboard_sdk::triggers::{self, Status};
use outboard_sdk::{Error, Result, Set, View};
use redis_commands as redis;

use crate::catalog;
use crate::dropping::deletion;
use crate::index::Index;
use crate::schema::{Schema, Source};

/// How long a search waits for an index that is catching up. Clients often give up after 5 seconds.
const WAIT_MS: u64 = 4_000;
/// Maximum length of the name of an index or an alias, in bytes.
pub(crate) const NAME_BYTES_MAX: usize = 1024;

const FOREIGN_ALIAS: Error =
    Error::constant("NOPERM the alias stands for an index outside the user's patterns; use the name of the index");

/// An index that the user may search.
pub(crate) struct Opened {
    /// It is also the name of its watch.
    pub(crate) name: Vec<u8>,
    pub(crate) index: Index,
    pub(crate) status: Status,
    /// Whether an earlier version of the module may have left out documents.
    needs_review: bool,
}

impl Opened {
    /// Finds an index by its name, or else by an alias.
    pub(crate) fn find(view: &View<'_>, given: &[u8]) -> Result<Option<Opened>> {
        let named = |name: Vec<u8>| Some((catalog::get(view, &name)?, name));
        let found = (given.len() <= NAME_BYTES_MAX)
            .then(|| named(given.to_vec()).or_else(|| named(catalog::resolve(view, given)?)));
        let Some((mut index, name)) = found.flatten() else { return Ok(None) };
        if name != given && !redis::may_read_key(&name) {
            return Err(FOREIGN_ALIAS);
        }
        check_access(&index.schema)?;
        index.has_deleted_keys = deletion::concerns(view, &index);
        let status = triggers::status(view, &name).expect("every index has a watch");
        Ok(Some(Opened { needs_review: index.needs_review(view), name, index, status }))
    }

    /// Finds an index that is to be altered or dropped.
    pub(crate) fn to_change(view: &View<'_>, given: &[u8]) -> Result<Option<Opened>> {
        match Opened::find(view, given)? {
            Some(Opened { name, .. }) if name != given && !redis::may_change_prefix(&name) => Err(FOREIGN_ALIAS),
            found => Ok(found),
        }
    }

    pub(crate) fn to_search(view: &View<'_>, given: &[u8]) -> Result<Opened> {
        let opened = Opened::find(view, given)?.ok_or_else(|| format!("No such index {}", Error::quote(given)))?;
        check_source(view, &opened.index.schema).map(|()| opened)
    }

    /// Whether it has all attributes of all documents.
    pub(crate) fn is_complete(&self) -> bool {
        self.status.is_caught_up() && !self.needs_review
    }

    /// The part of its catch-up that is done, from 0 to 1. Clients take 1 to mean that searches work.
    pub(crate) fn fraction(&self) -> f64 {
        if self.needs_review { 0.0 } else { self.status.fraction() }
    }

    /// Answers if the index has the needed attributes of all documents. Otherwise it lets the client
    /// wait, if that helps.
    pub(crate) fn when_ready(
        &self,
        view: &View<'_>,
        needed: impl FnOnce() -> Set<usize>,
        answer: impl FnOnce() -> Result<Encoded>,
    ) -> Result<Encoded> {
        if self.is_complete() {
            return answer();
        }
        match self.index.complete_attributes(view, &self.status).filter(|_| !self.needs_review) {
            Some(complete) if needed().iter().all(|position| *position < complete) => answer(),
            Some(_) | None => self.wait(view),
        }
    }

    /// Lets the client wait until the index has caught up, if that helps. Otherwise it fails.
    pub(crate) fn wait(&self, view: &View<'_>) -> Result<Encoded> {
        let wait = match (self.status.is_catching_up(), self.needs_review) {
            _ if !view.context().may_wait => return Err(self.incomplete()),
            (true, _) => self.status.wait(WAIT_MS),
            (false, true) => self.index.wait_for_review(WAIT_MS),
            (false, false) => return Err(self.incomplete()),
        };
        view.wait(wait);
        Ok(Encoded(encode(&KeptError(self.incomplete()))))
    }

    /// The error for an index that would give a partial answer.
    pub(crate) fn incomplete(&self) -> Error {
        let (name, status) = (Error::quote(&self.name), &self.status);
        if status.is_catching_up() {
            let progress = format!("({} %); FT.INFO shows when it is done", (100.0 * status.fraction()) as u32);
            return format!("TRYAGAIN the index {name} is catching up with existing keys {progress}").into();
        }
        if self.needs_review {
            return format!(
                "TRYAGAIN the index {name} is being checked after an upgrade; FT.INFO shows when it is done"
            )
            .into();
        }
        let (count, reason) = (status.failed, status.error.as_deref().unwrap_or_default());
        format!("ERR the index {name} lacks {count} keys, which are tried again in the background: {reason}").into()
    }
}

pub(crate) fn check_access(schema: &Schema) -> Result<()> {
    if schema.prefixes.iter().all(|prefix| redis::may_use_prefix(prefix)) {
        return Ok(());
    }
    Err("NOPERM the index covers keys outside the user's patterns; give the user a pattern for each prefix".into())
}

/// Fails if the engine cannot read the documents of an index.
pub(crate) fn check_source(view: &View<'_>, schema: &Schema) -> Result<()> {
    if schema.source == Source::Json && !view.has_command("JSON.GET") {
        return Err("ERR an index ON JSON needs the module json; install redis-stack, or drop the index".into());
    }
    Ok(())
}

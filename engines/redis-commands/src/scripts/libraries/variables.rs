//! Decides what becomes of the changes that a call has made to the variables of its library.
//!
//! A write stores them, so that every later call on any node begins with them. A read cannot, and
//! fails unless it has only filled a cache. To find that out, the call runs a second time: after a
//! cache was filled, it does the same as before and assigns nothing.
//!
//! Every call decodes all stored changes. So that a cache without bounds cannot slow its library
//! for good, a write gets the same test once they are large, and then stores only what fails the
//! test.

use outboard_sdk::{ReadAccess, Result, Store, View};

use super::stored::Callable;
use crate::scripts::Inputs;
use crate::scripts::caller::Caller;
use crate::scripts::lua::Ending;
use crate::scripts::shebang::shown;

/// Caches stop growing once the stored changes of their library have this many bytes.
const CACHES_BYTES_MAX: usize = 64 << 10;

/// Runs a function as a write.
pub(super) fn write(store: &mut Store, function: &Callable, inputs: Inputs) -> Result<Ending> {
    let view = store.view();
    let new_caller = || Caller::writing(&view, function.flags().access(), &|| function.flags().allow_oom());
    let stored = function.changes(&view);
    let is_large = stored.len() >= CACHES_BYTES_MAX;
    let mut caller = new_caller()?;
    if is_large {
        caller.begin_transcript();
    }

    let mut update = None;
    let ending = function.call(&view, &stored, inputs, caller, &mut |call, ending| {
        if matches!(ending, Ending::Failed { .. }) && !view.context().keeps_going {
            return Ok(());
        }
        let changes = call.changes(None);
        if changes.bytes == stored {
            return Ok(());
        }
        let joined = function.joined(&view)?;
        let bytes = joined.as_ref().map(|(_, renumbering)| call.changes(Some(renumbering)).bytes);

        if let Ending::Returned(reply) = ending
            && is_large
            && call.has_only_cached(new_caller()?, reply, &changes)
        {
            return Ok(());
        }
        update = Some((joined.map(|(library, _)| library), bytes.unwrap_or(changes.bytes)));
        Ok(())
    })?;

    if let Some((joined, changes)) = update {
        function.put_changes(store, joined, &changes)?;
    }
    Ok(ending)
}

/// Runs a function as a read.
pub(super) fn read(store: &View, function: &Callable, inputs: Inputs) -> Result<Ending> {
    let stored = function.changes(store);
    function.call(store, &stored, inputs, Caller::reading(store)?, &mut |call, ending| {
        let Ending::Returned(reply) = ending else { return Ok(()) };
        let changes = call.changes(None);
        if changes.bytes == stored || call.has_only_cached(Caller::reading(store)?, reply, &changes) {
            return Ok(());
        }
        let problem = format!("the function '{}' changes a variable of its library", shown(function.name()));
        Err(format!("ERR {problem}, which FCALL_RO cannot store; call it with FCALL").into())
    })
}

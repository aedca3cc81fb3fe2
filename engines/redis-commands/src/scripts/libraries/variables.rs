//! Decides what becomes of the changes that a call has made to the variables of its library.
//!
//! A write stores them, so that every later call on any node begins with them. A read cannot, and
//! fails unless it has only filled a cache.

use outboard_sdk::{ReadAccess, Result, Store, View};

use super::stored::Callable;
use crate::scripts::Inputs;
use crate::scripts::caller::Caller;
use crate::scripts::lua::{Ending, Verdict};
use crate::scripts::shebang::shown;

/// Runs a function as a write.
pub(super) fn write(store: &mut Store, function: &Callable, inputs: Inputs) -> Result<Ending> {
    let view = store.view();
    let caller = Caller::writing(&view, function.flags().access(), &|| function.flags().allow_oom())?;
    let stored = function.changes(&view);

    let mut update = None;
    let ending = function.call(&view, &stored, inputs, caller, &mut |call, ending| {
        if matches!(ending, Ending::Failed { .. }) && !view.context().keeps_going {
            return Ok(());
        }
        let changes = call.changes(None);
        if changes.are_stored_as(&stored) {
            return Ok(());
        }
        update = Some(match function.joined(&view)? {
            Some((library, renumbering)) => (Some(library), call.changes(Some(&renumbering))),
            None => (None, changes),
        });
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
    let new_caller = || Caller::reading(store);
    let mut verdict = Verdict::Cache;
    let ending = function.call(store, &stored, inputs, new_caller()?, &mut |call, ending| {
        if let Ending::Returned(reply) = ending
            && let changes = call.changes(None)
            && !changes.are_stored_as(&stored)
        {
            verdict = call.judge(&new_caller, reply, &changes)?;
        }
        Ok(())
    })?;

    let mut is_state = matches!(verdict, Verdict::State);
    if let Verdict::Suspect(inputs, position) = verdict {
        function.call(store, &stored, inputs, new_caller()?, &mut |call, ending| {
            is_state = matches!(ending, Ending::Returned(_)) && call.has_stored(position);
            Ok(())
        })?;
    }

    if is_state {
        let problem = format!("the function '{}' changes a variable of its library", shown(function.name()));
        return Err(format!("ERR {problem}, which FCALL_RO cannot store; call it with FCALL").into());
    }
    Ok(ending)
}

//! Decides what becomes of the changes that a call has made to the variables of its library.
//!
//! A write stores them, so that every later call on any node begins with them. A read cannot. It fails
//! with an error upon which the node runs it as a write: see `host/wire/src/script_writes.rs`.

use outboard_lua::Changes;
use outboard_sdk::{ReadAccess, Result, Store, View};

use super::stored::Callable;
use crate::scripts::Inputs;
use crate::scripts::caller::Caller;
use crate::scripts::lua::{Call, Ending};
use crate::scripts::shebang::shown;

/// Runs a function as a write.
pub(super) fn write(store: &mut Store, function: &Callable, inputs: Inputs) -> Result<Ending> {
    let view = store.view();
    let caller = Caller::writing(&view, function.flags().access(), &|| function.flags().allow_oom())?;
    let stored = function.changes(&view);

    let mut update = None;
    let ending = function.call(&view, &stored, inputs, caller, &mut |call, ending| {
        let Some(changes) = new_changes(&view, &call, ending, &stored) else { return Ok(()) };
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
    function.call(store, &stored, inputs, Caller::reading(store)?, &mut |call, ending| {
        if new_changes(store, &call, ending, &stored).is_none() {
            return Ok(());
        }
        let problem = format!("the function '{}' changes a variable of its library", shown(function.name()));
        Err(format!("NOTSTORED {problem}, which takes a write; call it with FCALL").into())
    })
}

/// Returns the changes after a call, unless they are the stored ones or its failure undoes them.
fn new_changes(view: &View, call: &Call, ending: &Ending, stored: &[u8]) -> Option<Changes> {
    let is_undone = matches!(ending, Ending::Failed { .. }) && !view.context().keeps_going;
    (!is_undone).then(|| call.changes(None)).filter(|changes| !changes.are_stored_as(stored))
}

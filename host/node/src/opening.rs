//! Checks for `outboard status` whether the active engine can open its tables. Instances that are
//! open already may go on working for a while, so only a fresh one can tell.

use crate::task_context::TaskContext;
use outboard_sandbox::{Applier, Sandbox};
use outboard_state::state_machine::Published;
use outboard_store::Transaction;
use outboard_wire::client::Response;

/// Answers [`outboard_wire::client::LocalRequest::EngineOpens`]. One check runs at a time, and
/// costs as much as the first read of an instance.
pub(crate) async fn check(context: &TaskContext) -> Response {
    let Ok(_turn) = context.component_turns.opening.try_acquire() else { return Response::Overloaded };
    let (published, sandbox) = (context.published.get(), context.component_store.sandbox().clone());
    crate::threads::blocking(move || open(&published, &sandbox)).await
}

fn open(published: &Published, sandbox: &Sandbox) -> Response {
    let Some(component) = published.component.clone() else { return Response::Done };
    let mut applier = Applier::new(sandbox, component, published.state.generation).with_limits(published.limits());
    match applier.open_now(&mut Transaction::new(published.view.clone())) {
        Ok(Ok(())) => Response::Done,
        // Everybody may see this reason, so it does not have the message of a panic.
        Ok(Err(failure)) => {
            Response::Failed(applier.layout_mismatch().map_or_else(|| failure.to_string(), str::to_owned))
        }
        // A fault of this machine says nothing about the engine.
        Err(fault) => Response::Invalid(fault.to_string()),
    }
}

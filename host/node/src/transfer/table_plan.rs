//! Tells an admin what an upgrade would do with the described tables, typed keys and timers.

use super::answer;
use crate::task_context::TaskContext;
use outboard_net::{BulkStream, NetError};
use outboard_replica::permission;
use outboard_state::described;
use outboard_state::stranded::{TimerRunner, timer_commands};
use outboard_wire::bulk::BulkReply;
use outboard_wire::table_change::{TablePlan, TablePlanRequest, TimerCommands};
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// Maximum time to wait for the request, and until this node has every acknowledged write.
const WAIT_MAX: Duration = Duration::from_secs(3);
/// Maximum time to search for a key of a type that the plan names.
const SEARCH_MAX: Duration = Duration::from_secs(1);

pub(super) async fn on_request(context: &TaskContext, stream: &mut BulkStream) -> Result<(), NetError> {
    let denial = permission::push_denial_reason(&context.control.borrow(), stream.from());
    if let Some(why) = denial {
        return answer(stream, BulkReply::Forbidden(why)).await;
    }
    let frame = timeout(WAIT_MAX, stream.read_frame()).await.unwrap_or(Ok(None))?;
    let planned = match TablePlanRequest::decode_with_commands(&frame.unwrap_or_default()) {
        Ok((request, commands)) => plan(context, request, commands).await,
        Err(error) => Err(error.to_string()),
    };
    answer(stream, planned.map_or_else(BulkReply::Refused, |plan| BulkReply::TablePlan(Box::new(plan)))).await
}

async fn plan(
    context: &TaskContext,
    request: TablePlanRequest,
    commands: Option<TimerCommands>,
) -> Result<TablePlan, String> {
    let Some(engine) = request.engine else {
        let tables = context.control.borrow().changes.last_tables().cloned().unwrap_or_default();
        return Ok(TablePlan { tables, ..TablePlan::default() });
    };
    context.await_read_index(WAIT_MAX).await.map_err(|reason| reason.to_string())?;
    let (published, components) = (context.published.get(), context.component_store.clone());
    let planned = tokio::task::spawn_blocking(move || {
        let (tables, commands, staged) = match request.description {
            Some(text) => (described::parse(&text), commands, None),
            None => {
                let staged = components.load(&engine.digest).ok_or("the node lacks the engine")?;
                (staged.tables().clone(), Some(timer_commands(&staged)), Some(staged))
            }
        };
        let (began, staged) = (Instant::now(), (components.sandbox(), staged.as_ref()));
        let mut plan = published.plan_tables((&engine, &tables), staged, || began.elapsed() < SEARCH_MAX)?;
        if let Some(commands) = commands {
            let new = TimerRunner::new(&engine.layout, tables, commands);
            published.plan_timers(new, &mut plan).map_err(|error| error.to_string())?;
        }
        Ok(plan)
    });
    planned.await.map_err(|error| error.to_string())?
}

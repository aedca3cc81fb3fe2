//! Tells a client how far the triggers of modules are, and which key types have keys.

use super::{answer, backup};
use crate::task_context::TaskContext;
use outboard_net::{BulkStream, NetError};
use outboard_replica::permission;
use outboard_wire::bulk::BulkReply;
use outboard_wire::modules::{ModuleReport, TriggerCheck};

pub(super) async fn on_request(
    context: &TaskContext,
    stream: &mut BulkStream,
    may_be_stale: bool,
) -> Result<(), NetError> {
    let reply = match may_see_data(context, stream) {
        Ok(sees_data) => BulkReply::Modules(report(context, may_be_stale, sees_data).await),
        Err(why) => BulkReply::Forbidden(why),
    };
    answer(stream, reply).await
}

pub(super) async fn on_checks(
    context: &TaskContext,
    stream: &mut BulkStream,
    may_be_stale: bool,
) -> Result<(), NetError> {
    let reply = match may_see_data(context, stream) {
        Ok(sees_data) => BulkReply::TriggerChecks(checks(context, may_be_stale, sees_data).await),
        Err(why) => BulkReply::Forbidden(why),
    };
    answer(stream, reply).await
}

/// The error says why the client may not ask about triggers at all.
fn may_see_data(context: &TaskContext, stream: &BulkStream) -> Result<bool, String> {
    let control = context.control.borrow();
    match permission::triggers_denial_reason(&control, stream.from()) {
        Some(why) => Err(why),
        None => Ok(permission::tables_denial_reason(&control, stream.from()).is_none()),
    }
}

async fn checks(context: &TaskContext, may_be_stale: bool, sees_data: bool) -> Result<Vec<TriggerCheck>, String> {
    let published = backup::latest(context, may_be_stale).await?;
    let mut all =
        crate::threads::blocking(move || published.trigger_checks()).await.map_err(|error| error.to_string())?;
    if !sees_data {
        all.iter_mut().flat_map(|check| &mut check.cause).for_each(String::clear);
    }
    Ok(all)
}

async fn report(context: &TaskContext, may_be_stale: bool, sees_data: bool) -> Result<ModuleReport, String> {
    let published = backup::latest(context, may_be_stale).await?;
    let mut report = crate::threads::blocking(move || published.modules()).await.map_err(|error| error.to_string())?;
    for trigger in report.triggers.iter_mut().filter(|_| !sees_data) {
        trigger.watch.iter_mut().for_each(|(_, name)| name.clear());
        trigger.error = None;
    }
    Ok(report)
}

//! Tells a client how far the triggers of modules are, and which key types have keys.

use super::{answer, backup};
use crate::task_context::TaskContext;
use outboard_net::{BulkStream, NetError};
use outboard_replica::permission;
use outboard_wire::bulk::BulkReply;
use outboard_wire::modules::ModuleReport;

pub(super) async fn on_request(
    context: &TaskContext,
    stream: &mut BulkStream,
    may_be_stale: bool,
) -> Result<(), NetError> {
    let denial = permission::triggers_denial_reason(&context.control.borrow(), stream.from());
    if let Some(why) = denial {
        return answer(stream, BulkReply::Forbidden(why)).await;
    }
    let sees_data = permission::tables_denial_reason(&context.control.borrow(), stream.from()).is_none();
    answer(stream, BulkReply::Modules(report(context, may_be_stale, sees_data).await)).await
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

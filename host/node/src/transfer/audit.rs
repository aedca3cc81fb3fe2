//! Sends a client a part of the audit trail, and records the imports that clients report.

use super::{answer, backup};
use crate::task_context::TaskContext;
use crate::threads::blocking;
use outboard_net::{BulkStream, NetError};
use outboard_replica::permission;
use outboard_state::control::audit;
use outboard_store::StoreError;
use outboard_wire::audit::{Action, Category, Outcome, Page};
use outboard_wire::bulk::BulkReply;
use outboard_wire::level::Feature;

/// Maximum number of records in a response.
const PAGE_RECORDS: usize = 1_000;

pub(super) async fn on_request(
    context: &TaskContext,
    stream: &mut BulkStream,
    may_be_stale: bool,
    after: u64,
) -> Result<(), NetError> {
    let denial = permission::audit_denial_reason(&context.control.borrow(), stream.from());
    if let Some(why) = denial {
        return answer(stream, BulkReply::Forbidden(why)).await;
    }
    answer(stream, BulkReply::Audit(page(context, may_be_stale, after).await)).await
}

async fn page(context: &TaskContext, may_be_stale: bool, after: u64) -> Result<Option<Page>, String> {
    let (published, cluster) = (backup::latest(context, may_be_stale).await?, context.cluster.to_string());
    let read = move || {
        let view = &*published.view;
        let page =
            Page { cluster, records: audit::read(view, after, PAGE_RECORDS)?, newest: published.newest_audit_record };
        Ok(published.state.has(Feature::Audit).then_some(page))
    };
    blocking(read).await.map_err(|error: StoreError| error.to_string())
}

/// Records a step of an import. Its writes are ordinary commands, so only the client knows of it.
pub(super) async fn on_import(
    context: &TaskContext,
    stream: &mut BulkStream,
    source: &str,
    outcome: Outcome,
) -> Result<(), NetError> {
    let denial = permission::import_denial_reason(&context.control.borrow(), stream.from());
    let action = Action::new(Category::Data, "import").with([source]);
    crate::audit::note(context, stream, &action, if denial.is_some() { Outcome::Denied } else { outcome });
    answer(stream, denial.map_or(BulkReply::Done, BulkReply::Forbidden)).await
}

//! The triggers and key types of the engine's modules.

use crate::backup::refusal;
use crate::call::expect_response;
use crate::client::Client;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use outboard_wire::bulk::{BulkHeader, BulkReply};
use outboard_wire::client::{Consistency, RequestBody, Response, UpdateRequest};
use outboard_wire::modules::{ModuleReport, Rebuild, TriggerCheck};

impl Client {
    /// Returns how far the triggers are, and in which forms the keys of modules' types are stored.
    /// Returns `None` if the node is of a release before 0.5.0.
    pub async fn module_report(&self, consistency: Consistency) -> Result<Option<ModuleReport>, ClientError> {
        match self.open_stream(BulkHeader::Modules { may_be_stale: consistency == Consistency::Stale }).await? {
            (BulkReply::Modules(report), _) => report.map(Some).map_err(ClientError::Unavailable),
            (BulkReply::Refused(_), _) => Ok(None),
            (other, _) => Err(refusal(other)),
        }
    }

    /// Returns how far the triggers have compared their derived tables with the keys, since the last
    /// switch of the engine. A node of a release before 0.6.0 has no such triggers.
    pub async fn trigger_checks(&self, consistency: Consistency) -> Result<Vec<TriggerCheck>, ClientError> {
        match self.open_stream(BulkHeader::TriggerChecks { may_be_stale: consistency == Consistency::Stale }).await? {
            (BulkReply::TriggerChecks(checks), _) => checks.map_err(ClientError::Unavailable),
            (BulkReply::Refused(_), _) => Ok(Vec::new()),
            (other, _) => Err(refusal(other)),
        }
    }

    /// Lets triggers start again from the keys, in the background. This takes an admin, and format
    /// level 7.
    pub async fn rebuild(&self, selection: Rebuild) -> Result<(), ClientError> {
        let request = RequestBody::Update(UpdateRequest::Rebuild(Box::new(selection)));
        let response = self.call_admin(request, RetryPolicy::Idempotent).await?;
        expect_response!(response, "a rebuild", Response::Done => ())
    }
}

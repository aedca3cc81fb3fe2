//! Changes of the engine. These calls continue when the leader changes.

use crate::call::{expect_response, unexpected_response};
use crate::client::Client;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use outboard_wire::client::{AdminRequest, LocalRequest, RequestBody, Response, Upgraded};
use outboard_wire::conversion_check::{Return, TableName};
use outboard_wire::engine_change::{ConversionProgress, EngineChange};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Interval between two requests for the progress of a conversion.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often the history is read to find out what an attempt without a response has done. The node
/// that is asked may lag behind the leader.
const HISTORY_READS: u32 = 10;

impl Client {
    /// Switches to a staged engine, given by at least four hexadecimal digits of its digest. If the
    /// tables have to be converted and checked first, this waits for that, and calls `on_progress`
    /// several times per second. If the cluster refuses the upgrade, for example because it would
    /// lose a record, the result is [`ClientError::Refused`] and the active engine stays in use.
    /// `change` is the result of [`Client::try_engine`], if that was called: the upgrade then fails
    /// if the change was cancelled meanwhile.
    ///
    /// The pause is 0 if the leader that has measured it was lost.
    pub async fn upgrade(
        &self,
        digest: &str,
        mut change: Option<u64>,
        mut on_progress: impl FnMut(ConversionProgress),
    ) -> Result<Upgraded, ClientError> {
        let switched = |last: &EngineChange| {
            let is_running = last.ended.as_ref().is_none_or(|end| end.keeps_new);
            let at = last.switched.filter(|_| is_running && last.to.engine.digest.starts_with(digest))?;
            let (from, to) = (last.from.engine.clone(), last.to.engine.clone());
            Some(Response::Upgraded(Box::new(Upgraded { from, to, index: at.index, pause_us: 0 })))
        };
        loop {
            let request = AdminRequest::EngineUpgrade { digest: digest.to_owned(), change, switches: true };
            let response = self.call_to_the_end(request, switched).await?;
            if let Response::Upgraded(upgraded) = response {
                return Ok(*upgraded);
            }
            let Response::EngineConverting(progress) = response else {
                return Err(unexpected_response("an engine upgrade", &response));
            };
            change = Some(progress.change);
            on_progress(progress);
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Prepares an upgrade like [`Client::upgrade`], but does not switch. Until [`Client::upgrade`]
    /// is called, the nodes run some of the clients' commands on the new engine as well, and report
    /// the result in their status. Returns the number of the change.
    pub async fn try_engine(
        &self,
        digest: &str,
        mut on_progress: impl FnMut(ConversionProgress),
    ) -> Result<u64, ClientError> {
        let mut change = None;
        loop {
            let progress = self.prepare_engine(digest, change).await?;
            change = Some(progress.change);
            on_progress(progress);
            if progress.is_complete {
                return Ok(progress.change);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Begins a change like [`Client::try_engine`], or asks for its progress, without waiting. If
    /// `change` was cancelled, the result is [`ClientError::Refused`] with the reason.
    pub async fn prepare_engine(&self, digest: &str, change: Option<u64>) -> Result<ConversionProgress, ClientError> {
        let request = AdminRequest::EngineUpgrade { digest: digest.to_owned(), change, switches: false };
        let response = self.call_admin(RequestBody::Admin(request), RetryPolicy::Idempotent).await?;
        expect_response!(response, "the trial of an engine", Response::EngineConverting(progress) => progress)
    }

    /// Gives up the records of these tables, and of no others, in the next step of a change: the
    /// switch, or the return to the old engine. The tables are those of the engine that runs.
    pub async fn allow_loss(&self, change: u64, is_rollback: bool, tables: &[TableName]) -> Result<(), ClientError> {
        let request = AdminRequest::EngineAllowLoss { change, is_rollback, tables: tables.to_vec() };
        let response = self.call_admin(RequestBody::Admin(request), RetryPolicy::Idempotent).await?;
        if response == Response::Done { Ok(()) } else { Err(unexpected_response("a loss of records", &response)) }
    }

    /// Ends the change of the engine that is in progress. With `keeps_new`, the cluster keeps the
    /// new engine for good. Otherwise it returns to the old one, unless that would lose a record, or
    /// cancels the change if it has not switched yet. The history of changes shows the reason.
    /// Returns the switch, if there was one.
    pub async fn end_engine_change(&self, keeps_new: bool, reason: &str) -> Result<Option<Upgraded>, ClientError> {
        self.end_with(AdminRequest::EngineChangeEnd { keeps_new, reason: reason.to_owned() }, keeps_new, |_| {}).await
    }

    /// Returns to the old engine like [`Client::end_engine_change`], which accepts the loss of fields
    /// that only the new one has. This call accepts only the losses in `seen`, as the checks in
    /// [`Client::reports`] name them. The change 0 is the current one. It needs format level 6.
    pub async fn roll_back(
        &self,
        change: u64,
        seen: &[TableName],
        reason: &str,
    ) -> Result<Option<Upgraded>, ClientError> {
        self.roll_back_with_progress(change, seen, reason, |_| {}).await
    }

    /// Like [`Client::roll_back`]. While the new engine converts the keys of modules' types that the
    /// old one could not read, it calls `on_progress` several times per second.
    pub async fn roll_back_with_progress(
        &self,
        change: u64,
        seen: &[TableName],
        reason: &str,
        on_progress: impl FnMut(ConversionProgress),
    ) -> Result<Option<Upgraded>, ClientError> {
        let request = Return { change, seen: seen.iter().copied().collect(), reason: reason.to_owned() };
        self.end_with(AdminRequest::EngineReturn(request.into()), false, on_progress).await
    }

    async fn end_with(
        &self,
        request: AdminRequest,
        keeps_new: bool,
        mut on_progress: impl FnMut(ConversionProgress),
    ) -> Result<Option<Upgraded>, ClientError> {
        let ended = |last: &EngineChange| {
            let end = last.ended.as_ref().filter(|end| end.keeps_new == keeps_new)?;
            let (from, to) = (last.to.engine.clone(), last.from.engine.clone());
            let back = Response::Upgraded(Box::new(Upgraded { from, to, index: end.at.index, pause_us: 0 }));
            Some(if keeps_new || last.switched.is_none() { Response::Done } else { back })
        };
        let mut response = self.call_to_the_end(request.clone(), ended).await?;
        while let Response::EngineConverting(progress) = response {
            on_progress(progress);
            sleep(POLL_INTERVAL).await;
            response = self.call_to_the_end(request.clone(), ended).await?;
        }
        if let Response::Upgraded(upgraded) = response {
            Ok(Some(*upgraded))
        } else if response == Response::Done {
            Ok(None)
        } else {
            Err(unexpected_response("the end of an engine change", &response))
        }
    }

    /// Lists the latest changes of the engine, the newest last.
    pub async fn engine_changes(&self) -> Result<Vec<EngineChange>, ClientError> {
        let request = RequestBody::Local(LocalRequest::EngineChanges);
        let response = self.call_admin(request, RetryPolicy::Idempotent).await?;
        expect_response!(response, "a request for the engine changes", Response::EngineChanges(changes) => changes)
    }

    /// Repeats a request whose outcome is unknown. If the cluster then refuses it, an earlier
    /// attempt may have succeeded: `done` returns its response if the last change shows that.
    async fn call_to_the_end(
        &self,
        request: AdminRequest,
        done: impl Fn(&EngineChange) -> Option<Response>,
    ) -> Result<Response, ClientError> {
        let call = || self.call_admin(RequestBody::Admin(request.clone()), RetryPolicy::Never);
        let mut result = call().await;
        let Err(unknown @ ClientError::Unknown(_)) = result.clone() else { return result };
        let deadline = Instant::now() + self.options().timeout;
        while matches!(result, Err(ClientError::Unknown(_))) && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
            result = call().await;
        }
        if matches!(result, Err(ClientError::Refused(_))) {
            for _ in 0..HISTORY_READS {
                if let Some(response) = self.engine_changes().await?.last().and_then(&done) {
                    return Ok(response);
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        result.map_err(|error| if error.is_safe_to_retry() { unknown } else { error })
    }
}

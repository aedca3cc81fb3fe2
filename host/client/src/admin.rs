//! Administration: cluster status, engines, engine upgrades and leadership transfers.

use std::time::Duration;

use crate::call::unexpected_response;
use crate::client::Client;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use outboard_wire::client::{AdminRequest, CommandInfo, EngineInfo, LocalRequest, RequestBody, Response, Upgraded};
use outboard_wire::engine_change::{ConversionProgress, EngineChange};
use outboard_wire::status::{ClusterStatus, NodeStatus};

/// Interval between two requests for the progress of a conversion.
const CONVERSION_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Client {
    /// Returns the status of the whole cluster, as gathered by the node that is asked.
    pub async fn status(&self) -> Result<ClusterStatus, ClientError> {
        self.status_within(self.options().timeout).await
    }

    /// Like [`Client::status`], with the reasons why an engine has failed, if this client may see
    /// them.
    pub async fn status_with_reasons(&self) -> Result<ClusterStatus, ClientError> {
        let request = RequestBody::Local(LocalRequest::StatusWithReasons);
        match self.call_admin(request, RetryPolicy::Idempotent).await {
            Ok(Response::Status(status)) => Ok(*status),
            Ok(other) => Err(unexpected_response("a status request", &other)),
            Err(ClientError::Forbidden(_)) => self.status().await,
            Err(error) => Err(error),
        }
    }

    /// Like [`Client::status`], with its own timeout.
    pub async fn status_within(&self, timeout: Duration) -> Result<ClusterStatus, ClientError> {
        let response =
            self.inner.call(RequestBody::Local(LocalRequest::Status), RetryPolicy::Idempotent, timeout).await?;
        if let Response::Status(status) = response {
            Ok(*status)
        } else {
            Err(unexpected_response("a status request", &response))
        }
    }

    /// Returns the status of the node that is asked; intended for a pinned client.
    pub async fn node_status(&self) -> Result<NodeStatus, ClientError> {
        let response = self.call_admin(RequestBody::Local(LocalRequest::NodeStatus), RetryPolicy::Idempotent).await?;
        if let Response::NodeStatus(status) = response {
            Ok(*status)
        } else {
            Err(unexpected_response("a status request", &response))
        }
    }

    /// Lists the engines that the cluster knows.
    pub async fn engines(&self) -> Result<Vec<EngineInfo>, ClientError> {
        let response = self.call_admin(RequestBody::Local(LocalRequest::EngineList), RetryPolicy::Idempotent).await?;
        if let Response::Engines(engines) = response {
            Ok(engines)
        } else {
            Err(unexpected_response("a request for the engine list", &response))
        }
    }

    /// Switches to a staged engine, given by at least four hexadecimal digits of its digest. If the
    /// tables have to be converted first, this waits for that, and calls `on_progress` several
    /// times per second. If the cluster refuses the upgrade, the result is [`ClientError::Refused`]
    /// and the active engine stays in use. `change` is the result of [`Client::try_engine`], if
    /// that was called: the upgrade then fails if the change was cancelled meanwhile.
    pub async fn upgrade(
        &self,
        digest: &str,
        mut change: Option<u64>,
        mut on_progress: impl FnMut(ConversionProgress),
    ) -> Result<Upgraded, ClientError> {
        loop {
            let request = AdminRequest::EngineUpgrade { digest: digest.to_owned(), change, switches: true };
            let response = self.call_admin(RequestBody::Admin(request), RetryPolicy::Never).await?;
            if let Response::Upgraded(upgraded) = response {
                return Ok(*upgraded);
            }
            let Response::EngineConverting(progress) = response else {
                return Err(unexpected_response("an engine upgrade", &response));
            };
            change = Some(progress.change);
            on_progress(progress);
            tokio::time::sleep(CONVERSION_POLL_INTERVAL).await;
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
            let request = AdminRequest::EngineUpgrade { digest: digest.to_owned(), change, switches: false };
            let response = self.call_admin(RequestBody::Admin(request), RetryPolicy::Never).await?;
            let Response::EngineConverting(progress) = response else {
                return Err(unexpected_response("the trial of an engine", &response));
            };
            change = Some(progress.change);
            on_progress(progress);
            if progress.is_complete {
                return Ok(progress.change);
            }
            tokio::time::sleep(CONVERSION_POLL_INTERVAL).await;
        }
    }

    /// Ends the change of the engine that is in progress. With `keeps_new`, the cluster keeps the
    /// new engine for good. Otherwise it returns to the old one, or cancels the change if it has
    /// not switched yet. The history of changes shows the reason. Returns the switch, if there was
    /// one.
    pub async fn end_engine_change(&self, keeps_new: bool, reason: &str) -> Result<Option<Upgraded>, ClientError> {
        let request = RequestBody::Admin(AdminRequest::EngineChangeEnd { keeps_new, reason: reason.to_owned() });
        let response = self.call_admin(request, RetryPolicy::Never).await?;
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
        if let Response::EngineChanges(changes) = response {
            Ok(changes)
        } else {
            Err(unexpected_response("a request for the engine changes", &response))
        }
    }

    /// Lists the commands of the active engine.
    pub async fn engine_commands(&self) -> Result<Vec<CommandInfo>, ClientError> {
        let request = RequestBody::Local(LocalRequest::EngineCommands);
        let response = self.call_admin(request, RetryPolicy::Idempotent).await?;
        if let Response::EngineCommands(commands) = response {
            Ok(commands)
        } else {
            Err(unexpected_response("a request for the commands", &response))
        }
    }

    /// Removes an engine that is not in use, given by at least four hexadecimal digits of its
    /// digest.
    pub async fn remove_engine(&self, digest: &str) -> Result<(), ClientError> {
        let request = RequestBody::Admin(AdminRequest::EngineRemove { digest: digest.to_owned() });
        let response = self.call_admin(request, RetryPolicy::Never).await?;
        if response == Response::Done {
            Ok(())
        } else {
            Err(unexpected_response("the removal of an engine", &response))
        }
    }

    /// Transfers leadership to the given voter, or to the most up-to-date one if `to` is `None`.
    /// Returns the new leader and its term.
    pub async fn transfer(&self, to: Option<u64>) -> Result<(u64, u64), ClientError> {
        let response =
            self.call_admin(RequestBody::Admin(AdminRequest::LeaderTransfer { to }), RetryPolicy::Never).await?;
        if let Response::Transferred { to, term } = response {
            Ok((to, term))
        } else {
            Err(unexpected_response("a leadership transfer", &response))
        }
    }

    async fn call_admin(&self, body: RequestBody, policy: RetryPolicy) -> Result<Response, ClientError> {
        self.inner.call(body, policy, self.options().timeout).await
    }
}

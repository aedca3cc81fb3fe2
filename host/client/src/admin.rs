//! Administration: cluster status, engines and leadership transfers.

use std::time::Duration;

use crate::call::{expect_response, unexpected_response};
use crate::client::Client;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use bytes::Bytes;
use outboard_wire::client::{AdminRequest, CommandInfo, EngineInfo, LocalRequest, RequestBody, Response};
use outboard_wire::command::Digest;
use outboard_wire::manifest::ModuleSpec;
use outboard_wire::passwords::WithPassword;
use outboard_wire::report::{NodeReport, ReportRequest};
use outboard_wire::status::{ClusterStatus, NodeStatus};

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
        expect_response!(response, "a status request", Response::Status(status) => *status)
    }

    /// Returns the status of the node that is asked; intended for a pinned client.
    pub async fn node_status(&self) -> Result<NodeStatus, ClientError> {
        let response = self.call_admin(RequestBody::Local(LocalRequest::NodeStatus), RetryPolicy::Idempotent).await?;
        expect_response!(response, "a status request", Response::NodeStatus(status) => *status)
    }

    /// Returns what each node that responds has seen of its engines. The list is empty if the node
    /// that is asked runs an earlier release.
    pub async fn reports(&self, request: ReportRequest) -> Result<Vec<NodeReport>, ClientError> {
        match self.call_admin(RequestBody::Local(LocalRequest::Reports(request)), RetryPolicy::Idempotent).await {
            Ok(Response::Reports(reports)) => Ok(reports),
            Ok(other) => Err(unexpected_response("a request for reports", &other)),
            Err(ClientError::Invalid(_)) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    /// Lists the engines that the cluster knows.
    pub async fn engines(&self) -> Result<Vec<EngineInfo>, ClientError> {
        let response = self.call_admin(RequestBody::Local(LocalRequest::EngineList), RetryPolicy::Idempotent).await?;
        expect_response!(response, "a request for the engine list", Response::Engines(engines) => engines)
    }

    /// Lists the modules of the active engine. Nodes of earlier releases answer with
    /// [`ClientError::Invalid`].
    pub async fn engine_modules(&self) -> Result<Vec<ModuleSpec>, ClientError> {
        let request = RequestBody::Local(LocalRequest::EngineModules);
        let response = self.call_admin(request, RetryPolicy::Idempotent).await?;
        expect_response!(response, "a request for the modules", Response::EngineModules(modules) => modules)
    }

    /// Lists the modules of a staged engine, once a node has it ready. Nodes of earlier releases answer
    /// with [`ClientError::Invalid`].
    pub async fn modules_of(&self, digest: Digest) -> Result<Vec<ModuleSpec>, ClientError> {
        let request = RequestBody::Local(LocalRequest::ModulesOf(digest));
        let response = self.call_admin(request, RetryPolicy::Idempotent).await?;
        expect_response!(response, "a request for the modules", Response::EngineModules(modules) => modules)
    }

    /// Lists the commands of the active engine.
    pub async fn engine_commands(&self) -> Result<Vec<CommandInfo>, ClientError> {
        let request = RequestBody::Local(LocalRequest::EngineCommands);
        let response = self.call_admin(request, RetryPolicy::Idempotent).await?;
        expect_response!(response, "a request for the commands", Response::EngineCommands(commands) => commands)
    }

    /// Returns whether a call of the command `name` has ended with `error` because the active
    /// engine has no such command. After a rejection, this asks for the engine's commands. If the
    /// node does not list them, as in earlier releases, [`ClientError::unknown_command`] decides.
    pub async fn lacks_command(&self, name: &str, error: &ClientError) -> bool {
        if !matches!(error, ClientError::Rejected(_)) {
            return false;
        }
        match self.engine_commands().await {
            Ok(commands) => !commands.iter().any(|command| command.name.eq_ignore_ascii_case(name)),
            Err(_) => error.unknown_command().is_some(),
        }
    }

    /// Rejects a command of Redis that may contain a password, unless the engine has it.
    pub(crate) async fn keep_passwords(&self, words: &[Bytes]) -> Result<(), ClientError> {
        let Some(secret) = WithPassword::find(words) else { return Ok(()) };
        let is_called = |command: &CommandInfo| {
            let mut words = words.iter();
            command
                .name
                .split('|')
                .all(|own| words.next().is_some_and(|word| word.eq_ignore_ascii_case(own.as_bytes())))
        };
        match Box::pin(self.engine_commands()).await {
            Ok(commands) if !commands.iter().any(is_called) => Err(ClientError::Rejected(secret.rejection())),
            // The node is of a release that does not list them.
            Ok(_) | Err(ClientError::Invalid(_)) => Ok(()),
            Err(error) => Err(error),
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

    /// Transfers leadership to the given voter, or to any if `to` is `None`, as soon as that voter
    /// could serve. Returns the new leader and its term.
    pub async fn transfer(&self, to: Option<u64>) -> Result<(u64, u64), ClientError> {
        let response =
            self.call_admin(RequestBody::Admin(AdminRequest::LeaderTransfer { to }), RetryPolicy::Never).await?;
        expect_response!(response, "a leadership transfer", Response::Transferred { to, term } => (to, term))
    }

    pub(crate) async fn call_admin(&self, body: RequestBody, policy: RetryPolicy) -> Result<Response, ClientError> {
        self.inner.call(body, policy, self.options().timeout).await
    }
}

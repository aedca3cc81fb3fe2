//! One engine command: its options, sending it, and its reply.

use outboard_wire::invocation::OwnedInvocation;
use outboard_wire::script_writes;
use std::future::IntoFuture;
use std::pin::Pin;
use std::time::Duration;

use crate::client::Client;
use crate::error::ClientError;
use crate::limits::UNCHECKED_BYTES_MAX;
use crate::retry_decision::RetryPolicy;
use crate::waiting::Waiting;
use bytes::Bytes;
use outboard_resp::Reply;
use outboard_wire::adapter::spell_as_incidental;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, Response};
use outboard_wire::commit::{ALWAYS_OUTDATED, COMMITS_MAX, Commit, Decision, lacks_room};
use outboard_wire::context::Context;

/// A command with its options. It is sent when it is awaited.
#[must_use = "a call does nothing until it is awaited"]
#[derive(Debug)]
pub struct Call<'a> {
    client: &'a Client,
    arguments: Vec<Bytes>,
    consistency: Consistency,
    idempotent: bool,
    is_incidental: bool,
    timeout: Duration,
    context: Context,
}

impl<'a> Call<'a> {
    pub(crate) fn new(client: &'a Client, arguments: Vec<Bytes>) -> Call<'a> {
        let options = client.options();
        let (consistency, timeout) = (options.consistency, options.timeout);
        let context = Context { database: client.database, ..Context::default() };
        Call { client, arguments, consistency, idempotent: false, is_incidental: false, timeout, context }
    }

    /// Declares that executing the command twice has the same effect as executing it once. This is
    /// true of a read, and of a write such as `SET k v` if nobody else writes the key. The command
    /// then needs no session.
    ///
    /// The client does not know the commands of an engine. Without this declaration, it treats
    /// every command as a write that must be executed only once. (A read-only client does not need
    /// the declaration.)
    pub fn idempotent(mut self, idempotent: bool) -> Self {
        self.idempotent = idempotent;
        self
    }

    /// Declares that no application depends on this read, as with one of a tool that shows data. It
    /// then does not stop an upgrade to an engine that lacks the command.
    pub fn incidental(mut self, is_incidental: bool) -> Self {
        self.is_incidental = is_incidental;
        self
    }

    /// Sets the consistency of a read.
    pub fn consistency(mut self, consistency: Consistency) -> Self {
        self.consistency = consistency;
        self
    }

    /// Sets the timeout of the call, retries included.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Lets a command such as BLPOP wait for data, for as long as its arguments say. Otherwise it
    /// replies at once, as in a transaction. The timeout of the call applies to each attempt. If the
    /// call is dropped while it waits, it takes nothing.
    pub fn may_wait(mut self, may_wait: bool) -> Self {
        self.context.may_wait = may_wait;
        self
    }

    /// Sends the command and returns the reply as the bytes that the engine wrote.
    pub async fn send_raw(mut self) -> Result<Bytes, ClientError> {
        self.client.keep_passwords(&self.arguments).await?;
        if self.arguments.iter().map(Bytes::len).sum::<usize>() > UNCHECKED_BYTES_MAX {
            Box::pin(self.client.check_size(&[&self.arguments])).await?;
        }
        let command = OwnedInvocation::new(self.context, std::mem::take(&mut self.arguments));
        let may_write = command.words.first().is_some_and(|name| script_writes::may_need_write(name));
        let for_log = may_write.then(|| command.clone());
        let answer = if self.context.may_wait {
            Box::pin(self.wait(command)).await
        } else {
            self.attempt(command.encode()).await
        };
        let response = match (answer, for_log) {
            (Err(ClientError::Rejected(error)), Some(read)) if script_writes::asks_for_write(&error) => {
                Box::pin(self.run_in_log(read, error)).await?
            }
            (answer, _) => answer?,
        };
        expect_response!(response, "a command", Response::Reply(bytes) => bytes)
    }

    /// Runs a read that has asked for a write with this error: see [`script_writes`].
    async fn run_in_log(&self, read: OwnedInvocation, error: String) -> Result<Response, ClientError> {
        let (body, policy) = (script_writes::in_log(read), self.client.retry_policy(false));
        match self.client.inner.call(body, policy, self.timeout).await {
            Ok(response) => Ok(response.into_only_reply().map_or_else(|other| other, Response::Reply)),
            // The role of this client cannot write.
            Err(ClientError::Forbidden(_)) => Err(ClientError::Rejected(error)),
            Err(error) => Err(error),
        }
    }

    async fn attempt(&self, mut arguments: Vec<Bytes>) -> Result<Response, ClientError> {
        if self.is_incidental {
            let read = CommandRequest { arguments: arguments.clone(), consistency: self.consistency, id: None };
            let policy = self.client.retry_policy(self.idempotent);
            match self.client.inner.call(RequestBody::IncidentalRead(read), policy, self.timeout).await {
                // The node is of an earlier release.
                Err(ClientError::Invalid(_)) => spell_as_incidental(&mut arguments),
                answer => return answer,
            }
        }
        let body = RequestBody::Command(CommandRequest { arguments, consistency: self.consistency, id: None });
        self.client.inner.call(body, self.client.retry_policy(self.idempotent), self.timeout).await
    }

    /// Makes an attempt, and runs the write that it asks for: see [`outboard_wire::commit`].
    async fn attempt_and_commit(&self, arguments: Vec<Bytes>) -> Result<Response, ClientError> {
        let send = |arguments, idempotent| {
            let body =
                RequestBody::Command(CommandRequest { arguments, consistency: Consistency::Linearizable, id: None });
            self.client.inner.call(body, self.client.retry_policy(idempotent), self.timeout)
        };
        let mut response = self.attempt(arguments.clone()).await?;
        let mut has_lacked_room = false;
        for _ in 0..COMMITS_MAX {
            let Response::Blocked(blocked) = &response else { return Ok(response) };
            let Some(commit) = Commit::of(&arguments, blocked) else { return Ok(response) };
            let written = match send(commit.write(), false).await {
                Err(ClientError::Forbidden(_)) => return self.attempt(commit.read_without_commit()).await,
                Err(ClientError::Rejected(error)) if lacks_room(&error) => {
                    if std::mem::replace(&mut has_lacked_room, true) {
                        let whole = send(commit.read_without_commit(), true).await;
                        return whole.map_err(|_| ClientError::Rejected(error));
                    }
                    response = send(commit.read_again(), true).await?;
                    continue;
                }
                written => written?,
            };
            let Response::Reply(reply) = written else { return Ok(written) };
            match commit.decide(reply) {
                Decision::Reply(reply) => return Ok(Response::Reply(reply)),
                Decision::ReadAgain => response = send(commit.read_again(), true).await?,
            }
        }
        Err(ClientError::Rejected(ALWAYS_OUTDATED.into()))
    }

    /// Repeats a command at each of its turns, until it is not blocked or its time is up.
    async fn wait(&self, command: OwnedInvocation) -> Result<Response, ClientError> {
        let blocked = match self.attempt_and_commit(command.clone().encode()).await {
            Ok(Response::Blocked(blocked)) => blocked,
            // A cluster before format level 4 has taken the context for the name. No command can
            // wait there.
            Err(error) if self.context.database == 0 && error.unknown_command().is_some() => {
                return self.attempt(OwnedInvocation::from(command.words).encode()).await;
            }
            other => return other,
        };
        let mut waiting = Waiting::new(self.client.inner.clone(), &command.encode(), *blocked);
        while waiting.next_turn().await? {
            let response = self.attempt_and_commit(waiting.waiter.retry()).await?;
            let Response::Blocked(blocked) = response else { return Ok(response) };
            waiting.waiter.on_blocked(*blocked);
        }
        Ok(Response::Reply(waiting.waiter.reply().clone()))
    }

    /// Sends the command and returns the parsed reply. This does the same as awaiting the call, but
    /// does not box the future.
    pub async fn send(self) -> Result<Reply, ClientError> {
        let bytes = self.send_raw().await?;
        Reply::parse(&bytes).map_err(|error| ClientError::Protocol(error.to_string()))
    }
}

impl Client {
    /// Returns whether, and under which condition, a request may be sent again.
    pub(crate) fn retry_policy(&self, idempotent: bool) -> RetryPolicy {
        match (idempotent, self.options().sessions) {
            (true, _) => RetryPolicy::Idempotent,
            (false, true) => RetryPolicy::Deduplicated,
            (false, false) => RetryPolicy::Never,
        }
    }
}

impl<'a> IntoFuture for Call<'a> {
    type Output = Result<Reply, ClientError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.send())
    }
}

/// Returns the error for a response whose kind does not fit the request.
pub(crate) fn unexpected_response(question: &str, response: &Response) -> ClientError {
    let kind = match response {
        Response::Reply(_) => "a reply",
        Response::Rejected(_) => "a rejection",
        Response::Failed(_) => "a failure",
        Response::NotDone(_) | Response::Overloaded => "a request to retry",
        Response::Unknown(_) => "an unknown outcome",
        Response::Invalid(_) => "an invalid-request error",
        Response::Status(_) | Response::NodeStatus(_) => "a status",
        Response::Engines(_) => "a list of engines",
        Response::EngineChanges(_) => "a list of engine changes",
        Response::Archives(_) => "a list of archives",
        Response::Queues(_) => "the state of the queues",
        Response::Standby(_) => "a report on the standbys",
        Response::Conditions(_) => "the conditions of nodes",
        Response::Taken { .. } | Response::TakenAll { .. } => "a reply for another node",
        Response::EngineModules(_) => "a list of modules",
        Response::EngineCommands(_) => "a list of commands",
        Response::EngineLogs(_) => "messages of the engine",
        Response::EngineConverting(_) => "the progress of an engine upgrade",
        Response::Upgraded(_) | Response::UpgradeRefused(_) => "the result of an upgrade",
        Response::Transferred { .. } => "the result of a leadership transfer",
        Response::Done => "a confirmation",
        Response::Replies(_) => "the replies of a transaction",
        Response::WatchFailed | Response::Watching { .. } => "the state of a watch",
        Response::SessionOpened { .. } | Response::SessionExpired | Response::ReplyEvicted => "the state of a session",
        Response::Members(_) => "a list of members",
        Response::ChangeRefused { .. } | Response::Forbidden(_) => "a refusal",
        Response::Enrolled(_) | Response::EnrolRefused(_) => "the result of an enrolment",
        Response::AccessLists(_) => "lists of tokens and clients",
        Response::Certificate { .. } => "a certificate",
        Response::Changes(_) | Response::ChangesGone { .. } => "changes of the data",
        Response::Blocked(_) | Response::Turn(_) => "the state of a blocked command",
        Response::HousekeepingFaults(_) => "the faults of housekeeping",
        Response::MemberFaults(_) => "the faults of members",
        Response::RedisUsers(_) => "the Redis users",
        Response::LogTime(_) => "the log's time",
        Response::Limits(_) => "the limits",
        Response::Reports(_) => "reports of nodes",
    };
    ClientError::Protocol(format!("unexpected response to {question}: {kind}"))
}

/// Returns the content of the only response that fits a request, or else the error that names it.
macro_rules! expect_response {
    ($response:ident, $request:literal, $fitting:pat => $content:expr) => {
        if let $fitting = $response {
            Ok($content)
        } else {
            Err($crate::call::unexpected_response($request, &$response))
        }
    };
}
pub(crate) use expect_response;

//! Transactions: several commands in one log entry, executed atomically, optionally under the
//! condition that watched keys have not changed.

use std::future::IntoFuture;
use std::pin::Pin;
use std::time::Duration;

use crate::call::{expect_response, unexpected_response};
use crate::client::Client;
use crate::error::ClientError;
use crate::limits::UNCHECKED_BYTES_MAX;
use crate::retry_decision::RetryPolicy;
use bytes::Bytes;
use outboard_resp::Reply;
use outboard_wire::client::{RequestBody, Response, TransactionRequest, UpdateRequest};
use outboard_wire::context::Context;
use outboard_wire::invocation::OwnedInvocation;

/// Commands that are executed atomically. The transaction is sent when it is awaited, and returns
/// one reply for each command.
///
/// If the engine rejects a command, the whole transaction ends as [`ClientError::Rejected`], whose
/// text names that command.
#[must_use = "a transaction does nothing until it is awaited"]
#[derive(Debug)]
pub struct Transaction<'a> {
    client: &'a Client,
    commands: Vec<OwnedInvocation>,
    database: u8,
    watch: Option<u64>,
    timeout: Duration,
}

/// A set of watched keys. It lasts until a transaction uses it ([`Transaction::if_unchanged`]), but
/// at most a day. If it is dropped unused, it expires on the cluster.
#[derive(Debug)]
#[must_use = "a watch has no effect unless a transaction uses it"]
pub struct Watch {
    number: u64,
}

impl Client {
    /// Creates an empty transaction.
    pub fn transaction(&self) -> Transaction<'_> {
        let (database, timeout) = (self.database, self.options().timeout);
        Transaction { client: self, commands: Vec::new(), database, watch: None, timeout }
    }

    /// Watches keys for writes from now on.
    pub async fn watch<K: AsRef<[u8]>>(&self, keys: impl IntoIterator<Item = K>) -> Result<Watch, ClientError> {
        self.watch_with(None, keys).await
    }

    /// Adds keys to a watch. Keys that it already has stay watched from their original time on.
    pub async fn watch_more<K: AsRef<[u8]>>(
        &self,
        watch: &Watch,
        keys: impl IntoIterator<Item = K>,
    ) -> Result<(), ClientError> {
        self.watch_with(Some(watch.number), keys).await.map(drop)
    }

    /// Ends a watch.
    pub async fn unwatch(&self, watch: Watch) -> Result<(), ClientError> {
        let body = RequestBody::Update(UpdateRequest::Unwatch { watcher: watch.number });
        let response = self.inner.call(body, RetryPolicy::Idempotent, self.options().timeout).await?;
        if response == Response::Done {
            Ok(())
        } else {
            Err(unexpected_response("a request to end a watch", &response))
        }
    }

    async fn watch_with<K: AsRef<[u8]>>(
        &self,
        watcher: Option<u64>,
        keys: impl IntoIterator<Item = K>,
    ) -> Result<Watch, ClientError> {
        let keys = keys.into_iter().map(|key| Bytes::copy_from_slice(key.as_ref())).collect();
        let body = RequestBody::Update(match self.database {
            0 => UpdateRequest::Watch { watcher, keys },
            database => UpdateRequest::WatchIn { database, watcher, keys },
        });
        let response = self.inner.call(body, RetryPolicy::Idempotent, self.options().timeout).await?;
        expect_response!(response, "a request to watch keys",
            Response::Watching { watcher: number } => Watch { number })
    }
}

impl<'a> Transaction<'a> {
    /// Adds a command; the first argument is its name. The arguments are copied. Reads can occur
    /// between writes and see the effects of the earlier ones.
    pub fn command<A: AsRef<[u8]>>(self, arguments: impl IntoIterator<Item = A>) -> Self {
        self.command_bytes(arguments.into_iter().map(|argument| Bytes::copy_from_slice(argument.as_ref())).collect())
    }

    /// Like [`Transaction::command`], without copying the arguments.
    pub fn command_bytes(mut self, arguments: Vec<Bytes>) -> Self {
        self.commands.push(OwnedInvocation::new(Context { database: self.database, ..Context::default() }, arguments));
        self
    }

    /// Selects the database of the commands that are added from now on.
    pub fn select(mut self, database: u8) -> Self {
        self.database = database;
        self
    }

    /// Executes the transaction only if no watched key has been written. Otherwise it ends as
    /// [`ClientError::WatchFailed`].
    pub fn if_unchanged(mut self, watch: Watch) -> Self {
        self.watch = Some(watch.number);
        self
    }

    /// Sets the timeout of the transaction, retries included.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sends the transaction. This does the same as awaiting it, but does not box the future.
    pub async fn send(self) -> Result<Vec<Reply>, ClientError> {
        for command in &self.commands {
            self.client.keep_passwords(&command.words).await?;
        }
        if self.commands.iter().flat_map(|command| &command.words).map(Bytes::len).sum::<usize>() > UNCHECKED_BYTES_MAX
        {
            let commands: Vec<&[Bytes]> = self.commands.iter().map(|command| &command.words[..]).collect();
            Box::pin(self.client.check_size(&commands)).await?;
        }
        let body = RequestBody::Transaction(TransactionRequest::new(self.commands, self.watch));
        let repeat = self.client.retry_policy(false);
        let response = self.client.inner.call(body, repeat, self.timeout).await?;
        let Response::Replies(replies) = response else { return Err(unexpected_response("a transaction", &response)) };
        let parsed = replies.iter().map(Reply::parse).collect::<Result<_, _>>();
        parsed.map_err(|error| ClientError::Protocol(error.to_string()))
    }
}

impl<'a> IntoFuture for Transaction<'a> {
    type Output = Result<Vec<Reply>, ClientError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.send())
    }
}

//! Asks the source questions, on another connection than that of the replica.

use std::io;
use std::sync::{Arc, Mutex};
use std::thread;

use crate::import::live::access::Access;
use crate::import::live::info::Info;
use crate::import::live::replication::Position;
use crate::import::live::server::{Denied, Server, unexpected};
use crate::import::sink::lock;
use tokio::sync::oneshot;

/// Runs a task that blocks. Unlike the threads of the runtime, this one does not delay the end of
/// the program.
pub(super) async fn on_thread<T: Send + 'static>(task: impl FnOnce() -> T + Send + 'static) -> T {
    let (sender, result) = oneshot::channel();
    thread::spawn(move || sender.send(task()).ok()); // The caller may have been cancelled.
    result.await.expect("a source doesn't panic")
}

pub(super) struct Source {
    pub(super) access: Arc<Access>,
    /// The connection, with its database, while nobody uses it.
    idle: Mutex<Option<(Server, u64)>>,
    /// Whether a task fails if the user lacks a right.
    is_strict: bool,
    /// The server's error for the latest task that has failed in this way.
    denial: Mutex<Option<String>>,
}

impl Source {
    pub(super) fn new(access: Access) -> Arc<Source> {
        Arc::new(Source { access: Arc::new(access), idle: Mutex::default(), is_strict: true, denial: Mutex::default() })
    }

    /// The same server with another connection, for tasks that can do without some rights.
    pub(super) fn lenient(&self) -> Arc<Source> {
        let access = self.access.clone();
        Arc::new(Source { access, idle: Mutex::default(), is_strict: false, denial: Mutex::default() })
    }

    /// Returns and forgets the error with which a task has failed for lack of a right.
    pub(super) fn take_denial(&self) -> Option<String> {
        lock(&self.denial).take()
    }

    /// Runs a task with a connection, in a database if it names one. This blocks.
    pub(super) fn run<T>(
        &self,
        database: Option<u64>,
        task: impl FnOnce(&mut Server) -> io::Result<T>,
    ) -> io::Result<T> {
        let idle = lock(&self.idle).take();
        let connect = || self.access.connect(&self.access.url.address).map(|server| (server, 0));
        let (mut server, selected) = idle.map_or_else(connect, Ok)?;
        let database = database.unwrap_or(selected);
        server.is_strict = self.is_strict;
        let selection = (database != selected).then(|| server.call(["SELECT", &database.to_string()]));
        let result = selection.transpose().and_then(|_| task(&mut server)).inspect_err(|error| {
            if let Some(Denied(why)) = error.get_ref().and_then(|inner| inner.downcast_ref()) {
                *lock(&self.denial) = Some(why.clone());
            }
        })?;
        *lock(&self.idle) = Some((server, database));
        Ok(result)
    }

    /// Like [`Source::run`], without blocking. An error is its description.
    pub(super) async fn ask<T: Send + 'static>(
        self: &Arc<Source>,
        database: Option<u64>,
        task: impl FnOnce(&mut Server) -> io::Result<T> + Send + 'static,
    ) -> Result<T, String> {
        let source = self.clone();
        on_thread(move || source.run(database, task).map_err(|error| source.access.describe(&error))).await
    }

    /// Closes the connection, which the server may have given up after a long rest.
    pub(super) fn disconnect(&self) {
        lock(&self.idle).take();
    }

    /// The position after the source's latest write.
    pub(super) async fn position(self: &Arc<Source>) -> Result<Position, String> {
        self.ask(None, |server| {
            let info = Info::required(server, "replication")?;
            if let Some(primary) = info.primary() {
                return Err(io::Error::other(format!("the source has become a replica of {primary}")));
            }
            let offset = info.get("master_repl_offset").and_then(|offset| offset.parse().ok());
            let (id, offset) = info.get("master_replid").zip(offset).ok_or_else(|| unexpected("INFO"))?;
            Ok(Position { id: id.to_owned(), offset })
        })
        .await
    }
}

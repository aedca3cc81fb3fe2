//! Asks the source questions, on another connection than that of the replica.

use std::io;
use std::sync::{Arc, Mutex};
use std::thread;

use crate::import::live::access::Access;
use crate::import::live::info::Info;
use crate::import::live::replication::Position;
use crate::import::live::server::{Server, unexpected};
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
}

impl Source {
    pub(super) fn new(access: Access) -> Arc<Source> {
        Arc::new(Source { access: Arc::new(access), idle: Mutex::default() })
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
        if database != selected {
            server.call(["SELECT", &database.to_string()])?;
        }
        let result = task(&mut server)?;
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
            if let Some(primary) = primary_of(&info) {
                return Err(io::Error::other(format!("the source has become a replica of {primary}")));
            }
            let offset = info.get("master_repl_offset").and_then(|offset| offset.parse().ok());
            let (id, offset) = info.get("master_replid").zip(offset).ok_or_else(|| unexpected("INFO"))?;
            Ok(Position { id: id.to_owned(), offset })
        })
        .await
    }
}

/// The address of the primary, if this section `replication` is that of a replica.
pub(super) fn primary_of(info: &Info) -> Option<String> {
    Some(format!("{}:{}", info.get("master_host")?, info.get("master_port")?))
}

//! What the tasks share that run after a copy. They all run on one thread.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use super::backlog::Backlog;
use super::effect::Databases;
use super::marks::Marks;
use super::receiver::Receiver;
use super::source::Source;
use crate::import::error::ImportError;
use crate::import::pipeline::Target;
use crate::import::progress::Progress;
use outboard_client::{Client, ClientError};

const POLL_EVERY: Duration = Duration::from_millis(2);

pub(super) struct Following<'a> {
    pub(super) source: &'a Arc<Source>,
    pub(super) receiver: &'a Receiver,
    pub(super) backlog: Arc<Backlog>,
    pub(super) client: &'a Client,
    pub(super) target: &'a Target,
    pub(super) databases: Databases,
    pub(super) progress: &'a Arc<dyn Progress>,
    pub(super) marks: RefCell<Marks>,
    /// The number of the source's writes so far.
    pub(super) writes: Cell<u64>,
    /// The number of things other than keys that the cluster lacks.
    pub(super) left_out: Cell<u64>,
}

/// Why copying or comparing keys has ended early.
pub(super) enum Setback {
    /// Another attempt may succeed.
    Passing(String),
    Final(ImportError),
}

impl From<ClientError> for Setback {
    fn from(error: ClientError) -> Setback {
        if error.is_safe_to_retry() { Setback::Passing(error.to_string()) } else { Setback::Final(error.into()) }
    }
}

impl Following<'_> {
    /// Waits until the cluster has every write that the source has taken so far.
    pub(super) async fn catch_up(&self) -> Result<(), Setback> {
        let position = self.source.position().await.map_err(Setback::Passing)?;
        if position.id != self.backlog.end().id {
            return Err(Setback::Passing("the source has restarted, or another server has its address".to_owned()));
        }
        while self.backlog.applied() < position.offset {
            tokio::time::sleep(POLL_EVERY).await;
        }
        Ok(())
    }
}

impl Drop for Following<'_> {
    fn drop(&mut self) {
        self.backlog.close();
    }
}

//! What the tasks share that run after a copy. They all run on one thread.

use std::cell::{Cell, RefCell};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::backlog::Backlog;
use super::deadlines::Deadlines;
use super::effect::Databases;
use super::libraries::Libraries;
use super::marks::Marks;
use super::receiver::Receiver;
use super::source::Source;
use super::watch::Seen;
use crate::import::collector::now_ms;
use crate::import::error::ImportError;
use crate::import::pipeline::Target;
use crate::import::progress::Progress;
use crate::import::sink::lock;
use crate::import::tally::Tally;
use outboard_client::{Client, ClientError};
use tokio::sync::watch;

const POLL_EVERY: Duration = Duration::from_millis(2);
/// What was just copied may be missing if it expires within this time, as clocks differ.
pub(super) const CLOCK_SLACK: Duration = Duration::from_secs(5);

pub(super) struct Following<'a> {
    pub(super) source: &'a Arc<Source>,
    pub(super) receiver: &'a Receiver,
    pub(super) backlog: Arc<Backlog>,
    pub(super) client: &'a Client,
    pub(super) target: &'a Target,
    pub(super) databases: Databases,
    pub(super) progress: &'a Arc<dyn Progress>,
    pub(super) marks: RefCell<Marks>,
    pub(super) deadlines: Arc<Mutex<Deadlines>>,
    pub(super) libraries: &'a Mutex<Libraries>,
    pub(super) seen: &'a Mutex<Seen>,
    /// While the cluster is held back, the offset beyond which no change is applied.
    pub(super) limit: watch::Sender<Option<u64>>,
    /// The number of the source's writes so far.
    pub(super) writes: Cell<u64>,
    /// What the copy has left out, and the things other than keys that were left out since then.
    pub(super) tally: RefCell<Tally>,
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
        let began_ms = now_ms();
        let position = self.source.position().await.map_err(Setback::Passing)?;
        if position.id != self.backlog.end().id {
            return Err(Setback::Passing("the source has restarted, or another server has its address".to_owned()));
        }
        self.wait_for(position.offset).await;
        lock(&self.deadlines).on_caught_up(began_ms);
        Ok(())
    }

    async fn wait_for(&self, offset: u64) {
        while self.backlog.applied() < offset {
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Keeps the cluster from applying any write that the source takes from now on.
    pub(super) fn hold(&self) -> Hold<'_> {
        self.limit.send_replace(Some(0));
        Hold(self)
    }
}

/// Holds the cluster back until it is dropped.
pub(super) struct Hold<'a>(&'a Following<'a>);

impl Hold<'_> {
    /// Waits until the cluster is at an offset that the source has told during the hold.
    pub(super) async fn advance_to(&self, offset: u64) {
        self.0.limit.send_replace(Some(offset));
        self.0.wait_for(offset).await;
    }
}

impl Drop for Hold<'_> {
    fn drop(&mut self) {
        self.0.limit.send_replace(None);
    }
}

impl Drop for Following<'_> {
    fn drop(&mut self) {
        self.backlog.close();
    }
}

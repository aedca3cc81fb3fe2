//! A load of increments that checks exactly-once execution: the replies show whether an increment
//! was lost or applied twice.

use crate::Cluster;
use crate::load::Load;
use outboard_client::{ClientError, Context};

/// Number of concurrent increments.
const TASKS: usize = 16;

/// Increments one key until it is stopped.
#[derive(Debug)]
pub struct Counter(Load<i64>);

/// Results of all increments.
#[derive(Debug, Default)]
pub struct Counted {
    /// Values that the increments returned.
    pub numbers: Vec<i64>,
    /// Errors, including those of increments whose outcome is unknown.
    pub errors: Vec<ClientError>,
}

impl Counter {
    /// Starts to increment a key of a cluster.
    pub fn start(cluster: &Cluster, key: &'static str) -> Counter {
        Counter::start_with(cluster.client_context(), TASKS, key)
    }

    /// Like [`Counter::start`], with a context and the number of concurrent increments.
    pub fn start_with(context: Context, tasks: usize, key: &'static str) -> Counter {
        Counter(Load::start(context, tasks, true, move |client, _, _| async move { client.incr(key).await }))
    }

    /// Waits until `count` more increments have succeeded.
    pub fn wait_for_more(&self, count: usize) {
        self.0.wait_for_more(count);
    }

    /// Stops, waits for the pending increments and returns the results.
    pub fn finish(self) -> Counted {
        let (numbers, errors) = self.0.finish();
        Counted { numbers, errors }
    }
}

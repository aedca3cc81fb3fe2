//! A load that records every acknowledged write, so that a test can check that none was lost.

use crate::Cluster;
use crate::load::Load;
use std::collections::BTreeMap;

/// Number of concurrent writes.
const TASKS: usize = 32;

/// Writes new keys until it is stopped. Each key is written once.
#[derive(Debug)]
pub struct Writer(Load<(String, String)>);

impl Writer {
    /// Starts to write to a cluster.
    pub fn start(cluster: &Cluster) -> Writer {
        Writer(Load::start(cluster.client_context(), TASKS, false, |client, task, number| async move {
            let (key, value) = (format!("written/{task}/{number}"), format!("{task} wrote {number}"));
            // A write without a response is not recorded, because it may not have been applied.
            client.command(["SET", &key, &value]).await.map(|_| (key, value))
        }))
    }

    /// Waits until `count` more writes are acknowledged.
    pub fn wait_for_more(&self, count: usize) {
        self.0.wait_for_more(count);
    }

    /// Starts no more writes; pending ones continue.
    pub fn stop(&self) {
        self.0.stop();
    }

    /// Waits for the pending writes, and asserts that all writes were acknowledged.
    pub fn finish_without_errors(self) -> BTreeMap<String, String> {
        let (acknowledged, errors) = self.0.finish();
        assert!(errors.is_empty(), "{} writes failed: {:?}", errors.len(), errors.first());
        acknowledged.into_iter().collect()
    }

    /// Waits for the pending writes and returns every acknowledged key with its value.
    pub fn finish(self) -> BTreeMap<String, String> {
        self.0.finish().0.into_iter().collect()
    }
}

//! Tells the node about the clients, for its metrics.

use crate::worker::Worker;
use outboard_wire::metrics::RedisReport;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

const REPORT_EVERY: Duration = Duration::from_secs(1);

/// Reports for all threads.
pub(crate) async fn report(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    let shared = &listener.shared;
    loop {
        listener.backend.report(RedisReport {
            clients: shared.clients.count() as u64,
            clients_max: listener.options.connections_max as u64,
            blocked: shared.blocked.blocked_count() as u64,
            accepted: shared.sum(|counters| counters.connections.get()),
            refused: shared.sum(|counters| counters.rejected.get()),
            commands: shared.sum(|counters| counters.commands.get()),
            errors: shared.sum(|counters| counters.errors.get()),
        });
        tokio::time::sleep(REPORT_EVERY).await;
    }
}

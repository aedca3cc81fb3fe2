//! Tells the node about the clients, for its metrics and its status page.

use crate::features::workload::Recent;
use crate::worker::Worker;
use outboard_wire::metrics::RedisReport;
use outboard_wire::workload::Workload;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};

const REPORT_EVERY: Duration = Duration::from_secs(1);

/// Reports for all threads.
pub(crate) async fn report(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    let shared = &listener.shared;
    let mut recent = Recent::new(Instant::now());
    loop {
        let errors = shared.sum(|counters| counters.errors.get());
        recent.add(shared.called_commands(listener.backend.manifest().as_ref()), errors, Instant::now());
        listener.backend.report_workload(Workload {
            slow_threshold: shared.slow_log.threshold(),
            stored_bytes_max: Some(shared.guards.stored_bytes_max()).filter(|bytes| *bytes > 0),
            ..recent.workload(&shared.errors_by_code(), &shared.slow_log.calls())
        });
        listener.backend.report(RedisReport {
            clients: shared.clients.count() as u64,
            clients_max: listener.options.connections_max as u64,
            blocked: shared.blocked.blocked_count() as u64,
            accepted: shared.sum(|counters| counters.connections.get()),
            refused: shared.sum(|counters| counters.rejected.get()),
            commands: shared.sum(|counters| counters.commands.get()),
            errors,
        });
        tokio::time::sleep(REPORT_EVERY).await;
    }
}

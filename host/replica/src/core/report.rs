//! The reports of the nodes on their engines. The node that receives the request asks all others,
//! as for the status.

use super::Core;
use crate::action::Action;
use crate::reply::ReplyHandle;
use crate::settings::STATUS_TIMEOUT_MS;
use outboard_raft::NodeId;
use outboard_sandbox::Component;
use outboard_wire::client::{LocalRequest, Response, ResponseFrame};
use outboard_wire::report::{NodeReport, ReportRequest};
use std::collections::BTreeMap;

/// A request for all reports that is waiting for answers.
pub(super) struct ReportQuery {
    reply: ReplyHandle,
    started_us: u64,
    /// The nodes that have not answered yet, by ticket.
    waiting: BTreeMap<u64, NodeId>,
    reports: Vec<NodeReport>,
}

impl Core {
    /// Starts to gather the reports of all nodes.
    pub(super) fn gather_reports(&mut self, request: ReportRequest, reply: ReplyHandle, out: &mut Vec<Action>) {
        // After a restart, only the engines in use are in memory. A later report has the commands.
        let unloaded =
            request.engine.filter(|digest| request.with_keys && self.component_store.loaded(digest).is_none());
        if let Some(engine) = unloaded.and_then(|digest| self.control.engine(&digest)) {
            self.engines.prepare(engine, out);
        }
        let waiting = self.ask_peers(LocalRequest::NodeReport(request), out);
        let reports = vec![self.engine_report(request)];
        self.status.report_queries.push(ReportQuery { reply, started_us: self.now.mono_us, waiting, reports });
        self.finish_report_queries();
    }

    /// Processes an answer from another node. Returns false if it is not an awaited report.
    pub(super) fn on_report_reply(&mut self, from: NodeId, ticket: u64, answer: &[u8]) -> bool {
        let mut queries = self.status.report_queries.iter_mut();
        let Some(query) = queries.find(|query| query.waiting.get(&ticket) == Some(&from)) else { return false };
        query.waiting.remove(&ticket);
        if let Ok(ResponseFrame { response: Response::Reports(reports), .. }) = ResponseFrame::decode(answer) {
            query.reports.extend(reports);
        }
        self.finish_report_queries();
        true
    }

    /// Answers the requests for which all nodes have answered, and those that have timed out.
    pub(super) fn finish_report_queries(&mut self) {
        let now_us = self.now.mono_us;
        let is_done = |query: &mut ReportQuery| {
            query.waiting.is_empty() || now_us - query.started_us >= STATUS_TIMEOUT_MS * 1_000
        };
        for query in self.status.report_queries.extract_if(.., is_done) {
            self.replies.push(query.reply, Response::Reports(query.reports));
        }
    }

    /// The report of this node.
    pub(super) fn engine_report(&self, request: ReportRequest) -> NodeReport {
        let names = |component: &Component| -> Vec<String> {
            component.manifest().commands.iter().map(|command| command.name.clone()).collect()
        };
        let with_last_call = |name: String| {
            let ago_ms = self
                .usage
                .last_call_ms(&name)
                .map(|time_ms| (self.clock.shown_us(self.now) / 1_000).saturating_sub(time_ms));
            (name, ago_ms)
        };
        let change = self.control.changes.current().map(|change| change.id);
        let requested = request.engine.and_then(|digest| self.component_store.loaded(&digest));
        NodeReport {
            node: self.raft.id().0,
            applied: self.raft.applied().0,
            uptime_ms: (self.now.mono_us - self.status.started.mono_us) / 1_000,
            tables_bytes: self.disks.tables_bytes,
            calls: self.component.iter().flat_map(|component| names(component)).map(with_last_call).collect(),
            commands: requested.map(|component| names(&component)),
            checks: self.control.changes.last_checks().filter(|_| request.with_keys).cloned(),
            checked_records: change.map_or(0, |change| self.trial.checked_records(change)),
            trial: change.and_then(|change| self.trial.counts(change)),
            repairs: self.state_check.repairs(),
        }
    }
}

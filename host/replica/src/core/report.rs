//! The reports of the nodes on their engines, and the messages of these. The node that receives the
//! request asks all others, as for the status.

use super::Core;
use crate::action::Action;
use crate::reply::ReplyHandle;
use crate::settings::STATUS_TIMEOUT_MS;
use outboard_raft::NodeId;
use outboard_sandbox::Component;
use outboard_wire::client::{LocalRequest, Response, ResponseFrame};
use outboard_wire::engine_log::LogRequest;
use outboard_wire::report::{NodeReport, ReportRequest};
use std::collections::BTreeMap;

/// A request for all reports that is waiting for answers.
pub(super) struct ReportQuery {
    reply: ReplyHandle,
    started_us: u64,
    /// The nodes that have not answered yet, by ticket.
    waiting: BTreeMap<u64, NodeId>,
    /// The answers so far, as one.
    gathered: Response,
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
        let own = Response::Reports(vec![self.engine_report(request)]);
        self.gather(LocalRequest::NodeReport(request), own, reply, out);
    }

    /// Starts to gather the engine's messages on all nodes.
    pub(super) fn gather_engine_logs(&mut self, mut request: LogRequest, reply: ReplyHandle, out: &mut Vec<Action>) {
        request.cursors.retain(|cursor| {
            self.control.directory.get(NodeId(cursor.node)).is_some() || cursor.node == self.raft.id().0
        });
        let own = self.engine_log(&request);
        self.gather(LocalRequest::NodeEngineLog(request), own, reply, out);
    }

    /// The engine's messages on this node.
    pub(super) fn engine_log(&self, request: &LogRequest) -> Response {
        let node = (self.raft.id().0, self.status.own.name.clone());
        Response::EngineLogs(vec![self.component_store.sandbox().engine_log().page(
            request,
            node,
            self.raft.applied().0,
        )])
    }

    fn gather(&mut self, request: LocalRequest, gathered: Response, reply: ReplyHandle, out: &mut Vec<Action>) {
        let waiting = self.ask_peers(request, out);
        self.status.report_queries.push(ReportQuery { reply, started_us: self.now.mono_us, waiting, gathered });
        self.finish_report_queries();
    }

    /// Processes an answer from another node. Returns false if it is not an awaited report.
    pub(super) fn on_report_reply(&mut self, from: NodeId, ticket: u64, answer: &[u8]) -> bool {
        let mut queries = self.status.report_queries.iter_mut();
        let Some(query) = queries.find(|query| query.waiting.get(&ticket) == Some(&from)) else { return false };
        query.waiting.remove(&ticket);
        match (&mut query.gathered, ResponseFrame::decode(answer).map(|frame| frame.response)) {
            (Response::Reports(all), Ok(Response::Reports(more))) => all.extend(more),
            (Response::EngineLogs(all), Ok(Response::EngineLogs(more))) => all.extend(more),
            // A node of an earlier release does not know the request.
            (_, _) => {}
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
            self.replies.push(query.reply, query.gathered);
        }
    }

    /// The report of this node.
    pub(super) fn engine_report(&self, request: ReportRequest) -> NodeReport {
        let names = |component: &Component| -> Vec<String> {
            component.manifest().listed_commands().map(|command| command.name.clone()).collect()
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

//! Runs reads of the active engine on one view, so that all of them show the same moment.

use bytes::Bytes;
use outboard_resp::Reply;
use outboard_sandbox::{Call, Moment, NodeFault, Outcome, Querier, Sandbox};
use outboard_state::state_machine::Published;
use outboard_store::{StoreError, View};
use outboard_wire::context::Context;
use outboard_wire::entry_limits::VALUE_RANGE;
use outboard_wire::invocation::OwnedInvocation;
use std::io;
use std::sync::Arc;

/// An instance of the engine, and the view that it reads.
pub(super) struct Reader {
    querier: Querier,
    view: Arc<dyn View>,
    at: Moment,
}

impl Reader {
    /// Returns `None` if the node does not have the engine.
    pub(super) fn new(sandbox: &Sandbox, published: &Published) -> Option<Reader> {
        let (component, state) = (published.component.clone()?, &published.state);
        // The limits may have been lowered since a long value was stored.
        let limits = published.limits().map(|limits| limits.with_value_bytes(*VALUE_RANGE.end()));
        Some(Reader {
            querier: Querier::new(sandbox, component, state.generation).with_limits(limits),
            view: published.view.clone(),
            at: Moment { index: state.position.index.0, time_ms: state.time_ms, seed: 0 },
        })
    }

    /// Returns the encoded reply of a command. This blocks.
    pub(super) fn read(&mut self, database: u8, words: Vec<Bytes>) -> Result<Bytes, StoreError> {
        let command = OwnedInvocation::new(Context { database, ..Context::default() }, words);
        let mut slices = Vec::new();
        let call = Call { at: self.at, command: command.view().as_slices(&mut slices) };
        match self.querier.query(self.view.clone(), call) {
            Ok(Outcome::Reply(reply)) => Ok(Bytes::from(reply)),
            Ok(Outcome::Blocked(_)) => Err(failed("the command waits")),
            Ok(Outcome::Rejected(reason)) | Err(NodeFault::Memory(reason)) => Err(failed(&reason)),
            Ok(Outcome::Failed(failure)) => Err(failed(&self.querier.explain(failure))),
            Err(NodeFault::Store(error)) => Err(error),
        }
    }

    /// Like [`Reader::read`], for a command that replies with an array.
    pub(super) fn read_array(&mut self, database: u8, words: Vec<Bytes>) -> Result<Vec<Reply>, StoreError> {
        let reply = Reply::parse(&self.read(database, words)?).ok();
        reply.and_then(Reply::into_array).ok_or_else(|| failed("the reply is not a list"))
    }
}

pub(super) fn failed(reason: &str) -> StoreError {
    StoreError::Io { operation: "exporting the keys of the engine", source: io::Error::other(reason) }
}

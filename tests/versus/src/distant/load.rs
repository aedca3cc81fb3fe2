//! The loads of `rates.rs`: SETs or GETs of random keys.

use crate::generator::{Progress, Requests};
use crate::redis::KEYS;
use crate::redis::peer::Peer;
use crate::redis::protocol::Connection;
use anyhow::Result;
use std::hash::{BuildHasher, RandomState};

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Operation {
    /// A SET, in one pipeline with its wait if the server needs one.
    Set,
    /// A SET whose wait is sent after its reply.
    SetThenWait,
    Get,
}

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) struct Load {
    pub(super) operation: Operation,
    pub(super) clients: usize,
}

/// The clients of a load on one server.
pub(super) struct Clients {
    operation: Operation,
    peer: Peer,
    /// The wait of each client that is between the reply to a SET and the reply to its wait.
    waits: Vec<Option<&'static str>>,
    random: RandomState,
    messages: u64,
}

impl Clients {
    pub(super) fn new(Load { operation, clients }: Load, peer: Peer) -> Clients {
        Clients { operation, peer, waits: vec![None; clients], random: RandomState::new(), messages: 0 }
    }
}

impl Requests for Clients {
    fn clients(&self) -> usize {
        self.waits.len()
    }

    fn send(&mut self, client: usize, connection: &mut Connection) -> Result<()> {
        self.messages += 1;
        let key = self.random.hash_one(self.messages) % KEYS;
        match (self.operation, self.waits[client]) {
            (_, Some(wait)) => connection.send(wait, None),
            (Operation::Set, None) => connection.send(&format!("SET key:{key:012} VXK"), self.peer.wait()),
            (Operation::SetThenWait, None) => connection.send(&format!("SET key:{key:012} VXK"), None),
            (Operation::Get, None) => connection.send(&format!("GET key:{key:012}"), None),
        }
    }

    fn receive(&mut self, client: usize, _: &[u8]) -> Result<Progress> {
        if self.operation == Operation::SetThenWait && self.waits[client].take().is_none() {
            self.waits[client] = self.peer.wait();
            return Ok(Progress::Continues);
        }
        Ok(Progress::Complete)
    }
}

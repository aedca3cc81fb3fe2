//! A load whose clients check every reply.

use super::Bench;
use crate::generator::{self, Progress, Requests};
use crate::redis::CLIENTS;
use crate::redis::peer::Servers;
use crate::redis::protocol::Connection;
use crate::usage::Meter;
use anyhow::{Context, Result};
use std::time::Duration;

/// Decides what the clients send, and what they must receive.
pub(super) trait Checked {
    /// Returns the next pipeline of a client. Spaces separate the words of a command.
    fn commands(&mut self, client: usize) -> Vec<String>;
    /// Checks the replies to the latest pipeline of a client.
    fn check(&mut self, client: usize, replies: &str) -> Result<()>;
}

/// The result of a turn, for whole pipelines.
pub(super) struct Turn {
    pub(super) per_second: f64,
    /// The CPU time of all servers for one pipeline, with the background work that follows.
    pub(super) cpu_us: f64,
}

pub(super) fn run(bench: &Bench, servers: &Servers, load: &mut impl Checked) -> Result<Turn> {
    let meter = Meter::start(servers.processes())?;
    let speed = generator::run(servers.port, &mut Clients(load), Duration::ZERO, Duration::from_secs(bench.seconds))?;
    Ok(Turn { per_second: speed.per_second, cpu_us: meter.read_when_settled()?.processor_us / speed.requests as f64 })
}

struct Clients<'a, L>(&'a mut L);

impl<L: Checked> Requests for Clients<'_, L> {
    fn clients(&self) -> usize {
        CLIENTS
    }

    fn send(&mut self, client: usize, connection: &mut Connection) -> Result<()> {
        connection.send_words(self.0.commands(client).iter().map(|command| command.split(' ')))
    }

    fn receive(&mut self, client: usize, replies: &[u8]) -> Result<Progress> {
        let replies = str::from_utf8(replies)?;
        self.0.check(client, replies).with_context(|| format!("the server has replied {replies:.200}"))?;
        Ok(Progress::Complete)
    }
}

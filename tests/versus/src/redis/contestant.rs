//! Measures loads on a running server.

use super::CLIENTS;
use super::bullmq::Bullmq;
use super::clients::Clients;
use super::load::{BULLMQ, HSET, LPUSH, Load, NUMBER, RPOP, ZADD};
use super::peer::{Peer, Servers};
use super::protocol::Connection;
use super::threads::Clocks;
use crate::generator::{self, Speed};
use crate::results::{CPU_US, Figures, P999_MS, RATE, figures};
use crate::usage::{Meter, settle};
use anyhow::Result;
use std::time::Duration;

/// Number of jobs in the run that warms BullMQ up and estimates its rate.
const TRIAL_JOBS: u64 = 1_000;
/// Number of elements in a command that fills a collection.
const FILL_ELEMENTS: u64 = 500;

/// A running server.
pub(super) struct Contestant<'a> {
    pub(super) peer: Peer,
    pub(super) servers: Servers,
    bullmq: Option<&'a Bullmq>,
    /// The latest rate of BullMQ, which runs a number of jobs instead of a time.
    jobs_per_second: f64,
    /// The length of the list before a turn of RPOP.
    list_length: u64,
}

impl<'a> Contestant<'a> {
    pub(super) fn new(peer: Peer, servers: Servers, bullmq: Option<&'a Bullmq>) -> Contestant<'a> {
        Contestant { peer, servers, bullmq, jobs_per_second: 0.0, list_length: RPOP.range }
    }

    /// Makes the first round of a load like the later rounds.
    pub(super) fn prepare(&mut self, load: Load) -> Result<()> {
        match (load, self.bullmq) {
            (HSET | ZADD, _) => self.add_elements(load, load.range),
            (BULLMQ, Some(bullmq)) => self.run_jobs(bullmq, TRIAL_JOBS).map(drop),
            _ => Ok(()),
        }
    }

    pub(super) fn take_turn(&mut self, load: Load, length: Duration) -> Result<Figures> {
        match (load, self.bullmq) {
            (RPOP, _) => self.run_pops(length),
            (BULLMQ, Some(bullmq)) => self.run_jobs(bullmq, self.jobs_per_second.ceil() as u64 * length.as_secs()),
            _ => self.run_commands(load, length),
        }
    }

    fn add_elements(&self, load: Load, count: u64) -> Result<()> {
        let mut connection = Connection::open(self.servers.port)?;
        for first in (0..count).step_by(FILL_ELEMENTS as usize) {
            let items =
                (first..first + FILL_ELEMENTS).map(|number| load.item.replace(NUMBER, &format!("{number:012}")));
            connection.integer(&format!("{}{}", load.head, items.collect::<String>()))?;
        }
        settle(self.servers.processes())
    }

    /// Repeats a turn with a longer list if it has emptied the list, at which the generator fails.
    fn run_pops(&mut self, length: Duration) -> Result<Figures> {
        let mut connection = Connection::open(self.servers.port)?;
        loop {
            self.add_elements(LPUSH, self.list_length.saturating_sub(connection.integer("LLEN mylist")?))?;
            let turn = self.run_commands(RPOP, length);
            if connection.integer("LLEN mylist")? > 0 {
                return turn;
            }
            self.list_length *= 2;
        }
    }

    fn run_jobs(&mut self, bullmq: &Bullmq, jobs: u64) -> Result<Figures> {
        let turn = self.with_cpu_time(|| Ok((figures([(RATE, bullmq.measure(self.servers.port, jobs)?)]), jobs)))?;
        self.jobs_per_second = turn[RATE];
        Ok(turn)
    }

    /// The rate counts the commands of a pipeline, but not its wait. A latency is for all of them.
    /// Only writes get p99.9, which shows the pauses for flushes and merges.
    fn run_commands(&self, load: Load, length: Duration) -> Result<Figures> {
        self.with_cpu_time(|| {
            let mut clients = Clients::new(load, self.peer, CLIENTS);
            let speed = generator::run(self.servers.port, &mut clients, Duration::ZERO, length)?;
            let per_second = speed.per_second * load.pipeline as f64;
            let mut turn = Speed { per_second, ..speed }.figures();
            if !load.is_get() {
                turn.insert(P999_MS.to_owned(), speed.p999_ms);
            }
            Ok((turn, speed.requests * load.pipeline as u64))
        })
    }

    /// Runs a client, which returns its figures and its number of requests. Then waits for the
    /// background work of the server, so that it does not slow down the next server's turn.
    fn with_cpu_time(&self, client: impl FnOnce() -> Result<(Figures, u64)>) -> Result<Figures> {
        let (meter, before) = (Meter::start(self.servers.processes())?, Clocks::read(self.servers.leader()));
        let (mut turn, requests) = self.servers.with_io_threads(self.peer, client)?;
        turn.extend(Clocks::read_since(self.servers.leader(), &before).per_request(requests));
        turn.insert(CPU_US.to_owned(), meter.read_when_settled()?.processor_us / requests as f64);
        Ok(turn)
    }
}

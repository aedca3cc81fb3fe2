//! The clients of one server. They load the records, run a mix, and check every read.

use super::records::{Records, VALUE_BYTES, key};
use super::ycsb::{Mix, READS_ONLY, Random};
use crate::generator::{self, Progress, Requests, Speed};
use crate::redis::protocol::Connection;
use anyhow::{Context, Result, ensure};
use std::collections::HashMap;
use std::time::Duration;

const CLIENTS: usize = 50;
/// Number of connections that load the records.
const LOADERS: u64 = 4;
/// Number of records in an MSET of the load.
const BATCH: u64 = 250;

pub(super) struct Clients<'a> {
    records: &'a Records,
    port: u16,
    wait: Option<&'static str>,
    mix: Mix,
    /// It has the same seed for every server.
    random: Random,
    /// The version of the latest update of any record.
    version: u64,
    /// The oldest version of each updated record that a read may still return.
    oldest: HashMap<u64, u64>,
    pending: [Option<Request>; CLIENTS],
}

#[derive(Copy, Clone)]
enum Request {
    Read {
        record: u64,
        oldest: u64,
    },
    /// `oldest` is the oldest version of the record that was not yet acknowledged when this update
    /// was sent. The update replaces all versions before that.
    Update {
        record: u64,
        version: u64,
        oldest: u64,
    },
}

impl<'a> Clients<'a> {
    pub(super) fn new(records: &'a Records, port: u16, wait: Option<&'static str>) -> Clients<'a> {
        let (random, oldest) = (Random::new(1), HashMap::new());
        Clients { records, port, wait, mix: READS_ONLY, random, version: 0, oldest, pending: [None; CLIENTS] }
    }

    /// Writes version 0 of every record.
    pub(super) fn load(&self) -> Result<()> {
        let load = |loader: u64| -> Result<()> {
            let mut connection = Connection::open(self.port)?;
            for first in (loader * BATCH..self.records.count).step_by((LOADERS * BATCH) as usize) {
                let batch = first..self.records.count.min(first + BATCH);
                let pairs = batch.flat_map(|record| [key(record), self.records.value(record, 0)]);
                self.write(&mut connection, "MSET", &pairs.collect::<Vec<_>>())?;
                connection.await_replies()?;
            }
            Ok(())
        };
        std::thread::scope(|scope| {
            let loaders: Vec<_> = (0..LOADERS).map(|loader| scope.spawn(move || load(loader))).collect();
            loaders.into_iter().try_for_each(|loader| loader.join().expect("the thread does not panic"))
        })
    }

    /// Runs a mix. The server must have finished the requests of the previous run.
    pub(super) fn run(&mut self, mix: Mix, length: Duration) -> Result<Speed> {
        (self.mix, self.pending) = (mix, [None; CLIENTS]);
        generator::run(self.port, self, Duration::ZERO, length)
    }

    /// Sends a write, in one pipeline with its wait if the server needs one.
    fn write(&self, connection: &mut Connection, command: &str, arguments: &[String]) -> Result<()> {
        let write: Vec<&str> = [command].into_iter().chain(arguments.iter().map(String::as_str)).collect();
        let wait = self.wait.map(|wait| wait.split(' ').collect());
        connection.send_words([write].into_iter().chain(wait).map(Vec::into_iter))
    }

    fn read(&self, record: u64) -> Request {
        Request::Read { record, oldest: self.oldest.get(&record).copied().unwrap_or(0) }
    }

    fn update(&mut self, record: u64) -> Request {
        self.version += 1;
        let concurrent = self.pending.iter().filter_map(|request| match request {
            Some(Request::Update { record: other, version, .. }) if *other == record => Some(*version),
            _ => None,
        });
        Request::Update { record, version: self.version, oldest: concurrent.min().unwrap_or(self.version) }
    }
}

impl Requests for Clients<'_> {
    fn clients(&self) -> usize {
        CLIENTS
    }

    fn send(&mut self, client: usize, connection: &mut Connection) -> Result<()> {
        let record = self.random.record(self.records.count);
        if self.random.next() % 100 < self.mix.updates_percent {
            self.pending[client] = Some(self.update(record));
            self.write(connection, "SET", &[key(record), self.records.value(record, self.version)])
        } else {
            self.pending[client] = Some(self.read(record));
            connection.send_words([["GET", &key(record)].into_iter()].into_iter())
        }
    }

    fn receive(&mut self, client: usize, replies: &[u8]) -> Result<Progress> {
        match self.pending[client].take().expect("a reply follows a request") {
            Request::Read { record, oldest } => {
                let value = replies.strip_suffix(b"\r\n").and_then(|reply| reply.last_chunk::<VALUE_BYTES>());
                let version = value.and_then(|value| self.records.version(record, value));
                let version = version
                    .with_context(|| format!("{} has a wrong value: {}", key(record), replies.escape_ascii()))?;
                ensure!(version >= oldest, "{} has version {version}, which an update has replaced", key(record));
            }
            Request::Update { record, oldest, .. } => {
                let known = self.oldest.entry(record).or_default();
                *known = oldest.max(*known);
            }
        }
        Ok(Progress::Complete)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_may_return_either_of_two_concurrent_updates_but_no_older_version() -> Result<()> {
        let records = Records::new(10);
        let mut clients = Clients::new(&records, 0, None);
        for client in [0, 1] {
            clients.pending[client] = Some(clients.update(7));
        }
        for client in [1, 0] {
            clients.receive(client, b"+OK\r\n")?;
        }
        for (record, version, is_right) in [(7, 0, false), (7, 1, true), (7, 2, true), (8, 2, false)] {
            clients.pending[0] = Some(clients.read(7));
            let reply = format!("${VALUE_BYTES}\r\n{}\r\n", records.value(record, version));
            assert_eq!(clients.receive(0, reply.as_bytes()).is_ok(), is_right, "{record}, {version}");
        }
        Ok(())
    }
}

//! The requests of a load, for the generator. A request is encoded once and only gets new digits
//! and values, because the clients share the CPUs with the servers.

use super::data::long_value;
use super::load::{LONG_VALUE, Load, NUMBER};
use super::peer::Peer;
use super::protocol::{Connection, Pipeline};
use crate::documents::VALUE_BYTES;
use crate::generator::{Progress, Requests};
use crate::random::Random;
use anyhow::Result;

pub(crate) struct Clients {
    request: Pipeline,
    /// The offset of each number in the request.
    numbers: Vec<usize>,
    range: u64,
    /// The offset of each long value in the request.
    values: Vec<usize>,
    /// The wait that a client sends after the replies to its writes, instead of with the writes.
    separate_wait: Option<&'static str>,
    /// The wait of each client that is between the replies to its writes and the reply to its wait.
    waits: Vec<Option<&'static str>>,
    /// It is unseeded, because a server can skip a write that repeats one of an earlier turn.
    random: Random,
}

impl Clients {
    pub(crate) fn new(load: Load, peer: Peer, clients: usize) -> Clients {
        let wait = peer.wait().filter(|_| !load.is_get());
        let (wait, separate_wait) = if peer == Peer::ValkeySeparateWait { (None, wait) } else { (wait, None) };
        let blank = "?".repeat(VALUE_BYTES);
        let command = format!("{}{}", load.head, load.item.replace(LONG_VALUE, &blank).repeat(load.items));
        let commands = std::iter::repeat_n(command.as_str(), load.pipeline).chain(wait);
        let request = Pipeline::new(commands.map(|command| command.split(' ')));
        let text = String::from_utf8_lossy(&request.bytes);
        let [numbers, values] = [NUMBER, &blank].map(|part| text.match_indices(part).map(|(at, _)| at).collect());
        let random = Random::unseeded();
        Clients { request, numbers, range: load.range, values, separate_wait, waits: vec![None; clients], random }
    }

    fn next_request(&mut self) -> &Pipeline {
        for &offset in &self.numbers {
            let mut number = self.random.number() % self.range;
            for digit in self.request.bytes[offset..][..NUMBER.len()].iter_mut().rev() {
                *digit = b'0' + (number % 10) as u8;
                number /= 10;
            }
        }
        for &offset in &self.values {
            self.request.bytes[offset..][..VALUE_BYTES].copy_from_slice(long_value(&mut self.random).as_bytes());
        }
        &self.request
    }
}

impl Requests for Clients {
    fn clients(&self) -> usize {
        self.waits.len()
    }

    fn send(&mut self, client: usize, connection: &mut Connection) -> Result<()> {
        match self.waits[client] {
            Some(wait) => connection.send(wait, None),
            None => connection.send_pipeline(self.next_request()),
        }
    }

    fn receive(&mut self, client: usize, _: &[u8]) -> Result<Progress> {
        self.waits[client] = self.waits[client].xor(self.separate_wait);
        Ok(if self.waits[client].is_some() { Progress::Continues } else { Progress::Complete })
    }
}

#[cfg(test)]
mod tests {
    use super::super::load::{LOADS, PIPELINED_LONG_SET, PIPELINED_SET};
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_number_is_filled_in_and_only_writes_wait() {
        for load in LOADS.into_iter().filter(|load| load.suits(Peer::Valkey)) {
            let request = Clients::new(load, Peer::Valkey, 1).next_request().bytes.escape_ascii().to_string();
            assert!(!request.contains(['#', '?', '<']), "{request}");
            assert_eq!(request.matches("WAITAOF").count(), usize::from(!load.is_get()), "{request}");
        }
    }

    #[test]
    fn long_values_differ_between_commands_and_requests() {
        let mut clients = Clients::new(PIPELINED_LONG_SET, Peer::Outboard, 1);
        clients.random = Random::default();
        let requests = [(); 2].map(|()| String::from_utf8_lossy(&clients.next_request().bytes).into_owned()).concat();
        let values: BTreeSet<&str> = requests.lines().filter(|line| line.len() == VALUE_BYTES).collect();
        assert_eq!(values.len(), 2 * PIPELINED_LONG_SET.pipeline);
    }

    #[test]
    fn a_write_with_a_separate_wait_counts_after_the_wait() -> Result<()> {
        let mut clients = Clients::new(PIPELINED_SET, Peer::ValkeySeparateWait, 1);
        for progress in [Progress::Continues, Progress::Complete, Progress::Continues] {
            assert_eq!(clients.receive(0, b"")?, progress);
        }
        Ok(())
    }
}

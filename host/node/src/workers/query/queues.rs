//! Divides short reads among their threads.
//!
//! Invariant: all reads of one client go to the same thread. Each thread moves only to newer states
//! of the tables, so the short reads of a pipeline run in order, and need not be repeated.

use outboard_raft::SplitMix64;
use outboard_replica::jobs::Query;
use outboard_wire::limits::MemoryBudget;
use outboard_wire::limits::reads::{CORES_PER_SHORT_READ_THREAD, MEMORY_PER_SHORT_READ_THREAD, SHORT_READ_THREADS_MAX};
use std::sync::mpsc::{Receiver, Sender, channel};

/// The default number of threads for short reads. Each has its own instance of the engine.
pub(crate) fn short_read_threads(cores: usize, memory: MemoryBudget) -> usize {
    let by_memory = usize::try_from(memory.total() / MEMORY_PER_SHORT_READ_THREAD).unwrap_or(usize::MAX);
    (cores / CORES_PER_SHORT_READ_THREAD).min(by_memory).clamp(1, SHORT_READ_THREADS_MAX)
}

/// The queues of the threads for short reads. Dropping them ends the threads.
pub(crate) struct QueryQueues(Vec<Sender<Vec<Query>>>);

impl QueryQueues {
    /// Creates this many queues, at least one.
    pub(crate) fn open(threads: usize) -> (QueryQueues, Vec<Receiver<Vec<Query>>>) {
        let (senders, receivers) = (0..threads.max(1)).map(|_| channel()).unzip();
        (QueryQueues(senders), receivers)
    }

    /// Gives each thread its share of the reads at once. Errors are ignored: a thread that has
    /// ended has halted the node.
    pub(crate) fn send(&self, queries: Vec<Query>) {
        if let [only] = &self.0[..] {
            return drop(only.send(queries));
        }
        let mut shares: Vec<Vec<Query>> = self.0.iter().map(|_| Vec::new()).collect();
        for query in queries {
            let thread = SplitMix64::mix(query.reply.client().number()) % self.0.len() as u64;
            shares[thread as usize].push(query);
        }
        for (queue, share) in self.0.iter().zip(shares).filter(|(_, share)| !share.is_empty()) {
            queue.send(share).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_raft::NodeId;
    use outboard_replica::reply::{PeerReply, ReplyHandle};
    use outboard_wire::client::NodeAddress;
    use std::sync::Arc;

    #[test]
    fn the_threads_follow_the_cores_as_far_as_the_memory_allows() {
        let threads = |cores, mib: u64| short_read_threads(cores, MemoryBudget::new(mib << 20));
        assert_eq!([1, 2, 4, 8, 16, 256].map(|cores| threads(cores, 65_536)), [1, 1, 2, 4, 8, 8]);
        assert_eq!([512, 1_024, 2_048].map(|mib| threads(64, mib)), [1, 2, 4]);
    }

    #[test]
    fn clients_are_spread_evenly_and_the_reads_of_each_stay_in_order_on_one_thread() {
        let (queues, threads) = QueryQueues::open(4);
        let query = |client: u64, round| {
            let own_address = Arc::new(NodeAddress { node: 1, address: String::new() });
            // The numbers of real clients are addresses in memory.
            let reply = ReplyHandle::Peer(PeerReply {
                to: NodeId(2),
                client: client * 64,
                ticket: 0,
                order: None,
                follows_log: true,
                own_address,
            });
            Query {
                command: Default::default(),
                time_ms: None,
                reply,
                received_us: round,
                deadline_us: 0,
                is_incidental: false,
            }
        };
        for rounds in [0..2, 2..3] {
            queues.send(rounds.flat_map(|round| (0..400).map(move |client| query(client, round))).collect());
        }
        for thread in threads {
            let mut reads: Vec<Query> = thread.try_iter().flatten().collect();
            assert!((3 * 70..3 * 130).contains(&reads.len()), "{} reads", reads.len());
            reads.sort_by_key(|query| query.reply.client().number());
            assert!(reads.iter().zip((0..3).cycle()).all(|(query, round)| query.received_us == round));
        }
    }
}

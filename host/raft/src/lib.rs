//! A Raft consensus core without I/O.
//!
//! [`Raft`] is the protocol state of one node. It has no network, disk, clock or threads, and no
//! dependencies. Its owner (the code that uses this crate) passes in messages, clock ticks and
//! completed writes, and [`Raft::ready`] returns the work to do next. The same inputs in the same
//! order produce the same outputs on every machine.
//!
//! # Usage
//!
//! Create a [`Raft`] from the recovered state ([`InitialState`]). Then repeat two steps:
//!
//! 1. Pass in everything that is waiting: messages ([`Raft::step`]), time ([`Raft::tick`]),
//!    completed work (the `on_...` methods) and requests ([`Raft::propose`], [`Raft::read`] and
//!    others).
//! 2. Call [`Raft::ready`] once for all of it, and do the work that it returns.
//!
//! A proposal or read has no effect before the next `ready`, so that all requests between two calls
//! share their messages.
//!
//! This example elects the only voter of a new cluster. A real owner does the work where the
//! comments are. `examples/three_nodes.rs` is a whole cluster in memory.
//!
//! ```
//! use outboard_raft::{Config, HardState, InitialState, Membership, NodeId, Raft, RoleKind};
//!
//! let config = Config::default();
//! let hard_state = HardState::default();
//! let voters = Membership::of_voters([NodeId(1)]);
//! let log = Vec::new();
//! let mut raft = Raft::new(InitialState::from_entries(NodeId(1), config, hard_state, voters, log))?;
//! raft.campaign();
//! loop {
//!     let ready = raft.ready();
//!     if ready.is_empty() {
//!         break;
//!     }
//!     // Send the messages in `ready.send`.
//!     if let Some(batch) = ready.persist {
//!         // Write `batch.hard_state` and `batch.entries`, sync, then send `batch.then_send`.
//!         raft.on_persisted(batch.id);
//!     }
//!     if let Some(last) = ready.apply.last() {
//!         // Apply `ready.apply` to the store.
//!         raft.on_applied(last.index);
//!     }
//! }
//! assert_eq!(raft.role(), RoleKind::Leader);
//! # Ok::<(), outboard_raft::InvalidState>(())
//! ```
//!
//! # Handling a `Ready`
//!
//! The fields of a [`Ready`] can be handled in parallel, within these rules. The *store* is the
//! state machine to which the owner applies committed entries.
//!
//! - `send`: send these messages at once. A leader's Appends leave while its own disk still writes
//!   the same entries.
//! - `persist`: queue the batch for the single writer of the log, in order. The writer stores the
//!   hard state and the entries; they replace everything in the log from the index of the first
//!   entry on. One sync may cover all batches that are waiting. *After* the sync, send the messages
//!   in `then_send` and report each batch with [`Raft::on_persisted`]. Never send `then_send`
//!   earlier: these messages promise that the batch is durable.
//! - `apply`: apply these entries in order and report them with [`Raft::on_applied`]. They are
//!   committed, and durable on this node. Each `Ready` has one bounded group, so call
//!   [`Raft::ready`] again until it returns an empty one.
//! - `barriers`: serve these reads as soon as the store has applied the index of the barrier.
//!   `barriers_lost`: fail these reads, because leadership was lost. Every accepted read ends in
//!   one of the two.
//! - `reads`: read these entries from the log on disk, after all batches that were returned
//!   earlier, and answer every request with [`Raft::on_log_read`]. If the entries are gone, the
//!   answer is empty.
//! - `snapshots`: stream a snapshot of the current store, together with the term in the request.
//!   Report the end with [`Raft::on_snapshot_sent`] in every case; report success only after the
//!   receiver has called [`Raft::on_snapshot_received`]. Keep the log after the snapshot until the
//!   peer has installed it, within a limit: without that log the peer needs another snapshot.
//! - `install`: replace the store by the staged snapshot, then empty the log so that it begins
//!   after the snapshot, but keep the hard state. Start only when all earlier batches are durable
//!   and nothing is being applied. Report the end with [`Raft::on_snapshot_installed`]. If the
//!   `Ready` after [`Raft::on_snapshot_received`] does not ask for the staged snapshot, delete it.
//! - `removed`: the node was removed from the cluster. Finish the work that was returned earlier,
//!   then stop the node.
//! - `readmitted`: the lost data is restored. Delete the stored [`Suspension`].
//!
//! # Restarts and lost data
//!
//! A crash between the two steps of `install` leaves a log that does not contain the position of
//! the store. Either the log ends before that index, or it has an entry of another term there,
//! which an older leader wrote; such a log may even be longer, and is wrong all the same. If a
//! start finds such a log, it must empty it so that it begins after the position of the store.
//!
//! If a start finds that durable data is missing (an empty disk of an existing node, a damaged
//! log), it must set [`InitialState::suspended`], and set it again at every start until the node is
//! `readmitted`. [`Suspension`] explains why.
//!
//! If a write or read fails, stop the node: there is no input for that. Damage to log entries is no
//! reason to stop if they need not be read from disk before the store has applied them durably.
//! While the damage affects uncommitted entries, tell the core with [`Raft::on_log_unreadable`].
//!
//! # Compaction
//!
//! When the store is durable up to an index, remove the log up to there, with [`Raft::compact`] and
//! on disk. Keep some older entries: a follower that needs removed entries has to receive a whole
//! snapshot.
//!
//! # Leases
//!
//! A read waits for a round of heartbeats, and depends on no clock. An owner that trusts its clocks
//! can skip the round with [`Raft::confirm_reads_by_lease`]. The core has no clock, so the owner
//! collects the *promises* that make up the lease.
//!
//! A node may give a promise only while it is in the leader's term and is not suspended. For as
//! long as the leader relies on the promise, the owner of that node must pass no [`Message::Vote`]
//! and no granted [`Message::VoteReply`] to [`Raft::step`], even after a restart. The node then
//! helps no candidate to win, including itself. A broken promise can cause stale reads, but it
//! never affects the log.
//!
//! # Guarantees
//!
//! - A term has at most one leader. Terms and votes are durable before another node can rely on
//!   them.
//! - A committed entry stays at its index in the log of every later leader.
//! - A node that lost data does not count towards a quorum until it can no longer break a promise.
//! - The term, the commit index, the applied index and the acknowledged index of a peer never
//!   decrease. The only exception is a peer that lost data.
//! - [`Config`] limits the entries in memory and the bytes in transit to peers, waiting to commit
//!   and waiting to be applied.
//!
//! Time is counted in ticks and randomness comes from a seed. A [`Raft`] can be cloned, compared
//! and hashed, so that a model checker can search its states.
//!
//! Leader priorities and witnesses are deliberately not supported.
//!
//! # Code map
//!
//! - `raft` has the inputs, outputs and accessors. `role` changes the role, decides on votes and
//!   asks for them; `timer` decides when.
//! - `follower` and `leader` are the other roles; `shared` is the state that all roles need.
//! - Parts of the leader: `replicate` sends entries to one peer, `membership_change` changes the
//!   members. `reads` has the reads of the leader and of the followers.
//! - `membership` has the members and counts quorums, `log` is the log as the core sees it,
//!   `suspension` handles lost data, `ready` collects the work for the owner.
//! - `deprecated` has the names of an earlier release.
//!
//! Comments cite "In Search of an Understandable Consensus Algorithm" as the paper and Diego
//! Ongaro's "Consensus: Bridging Theory and Practice" as the thesis.
//!
//! Tests: `tests/scripts/*.txt` are scenarios with the expected events,
//! `tests/cluster/simulation.rs` runs a cluster with random faults, and `src/tests/` has property
//! tests. The crate `tests/model` searches all states of small clusters, disables each safety check
//! in turn, and compares the core with another implementation.

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

mod deprecated;
mod follower;
mod leader;
mod log;
mod membership;
mod membership_change;
mod message;
mod raft;
mod reads;
mod ready;
mod replicate;
mod role;
mod shared;
mod suspension;
#[cfg(test)]
mod tests;
mod timer;
mod types;

#[allow(deprecated, reason = "for programs of release cf07655")]
pub use deprecated::{Refusal, Start};
pub use log::Terms;
pub use membership::{Membership, MembershipChange, MembershipStep};
pub use message::{Envelope, Message};
pub use raft::{Raft, StartState};
pub use reads::READS_WAITING_MAX;
pub use ready::{
    Barrier, LogAnswer, LogPurpose, LogRequest, Persist, PersistId, ReadId, Ready, SnapshotMeta, SnapshotRequest,
};
pub use shared::{InitialState, InvalidState};
pub use suspension::Suspension;
pub use timer::SplitMix64;
pub use types::{
    Config, ENTRY_OVERHEAD_BYTES, Entry, HardState, Index, NodeId, Payload, PeerProgress, PeerState, Position,
    RaftError, RoleKind, Term,
};

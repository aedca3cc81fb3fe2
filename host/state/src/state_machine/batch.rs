//! The results that a batch of entries collects until it is committed, and the part of an outcome
//! that enters the hash chain.

use super::deferral::{Deferred, Refused};
use crate::awaited::AwaitedReply;
use crate::changes::EncodedChanges;
use crate::control::content::RecordPosition;
use crate::reuse::emptied;
use outboard_raft::NodeId;
use outboard_sandbox::{Call, Done};
use outboard_store::{Transaction, View};
use outboard_wire::Blob;
use outboard_wire::access::{EnrolRejection, Enrolled};
use outboard_wire::audit::{Event, NoteBatch};
use outboard_wire::changes::{Change, Effect, KeyEvent};
use outboard_wire::client::Response;
use outboard_wire::command::{EngineRecord, Layout};
use outboard_wire::key_stats::KeyStats;
use outboard_wire::limits::ENTRY_FUEL_MAX;
use outboard_wire::returns::ReturnCounts;
use outboard_wire::status::StateHash;
use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

/// Kinds of outcomes in the hash chain. Never renumber them.
pub(super) mod outcome {
    pub(crate) const EMPTY: u8 = 0;
    pub(crate) const REPLY: u8 = 1;
    pub(crate) const REJECTED: u8 = 2;
    pub(crate) const FAILED: u8 = 3;
    pub(crate) const CONTROL: u8 = 4;
    pub(crate) const REPLIES: u8 = 5;
    pub(crate) const WATCH_BROKEN: u8 = 6;
    /// The session has answered the request, which was not executed.
    pub(crate) const ANSWERED: u8 = 7;
    /// The write has exceeded a limit without a grant, and had no effect.
    pub(crate) const DEFERRED: u8 = 8;
    /// The write was behind a deferred one, and had no effect.
    pub(crate) const SKIPPED: u8 = 9;
    /// It was not the turn of the write in its pipeline, and it had no effect.
    pub(crate) const OUT_OF_TURN: u8 = 10;
}

/// The kind of outcome for the hash chain, and the response.
pub(super) type Decided = (u8, Response);

/// The commands that the engine has run for an entry.
#[derive(Copy, Clone, Default)]
pub(super) struct Executed<'a> {
    pub(super) calls: &'a [Call<'a>],
    pub(super) done: &'a [Done],
    /// Whether the client has sent a transaction. Its messages are not among the calls.
    pub(super) is_transaction: bool,
    /// Identifies the connection, or is 0 if the entry does not.
    pub(super) writer: u64,
    /// Whether they have declared returns that count.
    pub(super) hands_out: bool,
    /// While a disk is full, the number of the job whose id they repeat.
    pub(super) job: Option<u64>,
}

/// The outcome of a write behind a deferred one. The response says that it was not executed.
pub(super) const SKIPPED: Decided = (outcome::SKIPPED, Response::Overloaded);

/// What an entry tells waiting clients.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Wake {
    /// This many clients can find something at the key with this hash.
    Key {
        /// The hash of the database and the key.
        key: u64,
        /// How many clients can find something there.
        count: u32,
    },
    /// Clients may find something at any key of this database, or of all.
    All(Option<u8>),
}

/// A batch ends after this much fuel, so that the replies to its first entries are not delayed
/// further.
const BATCH_FUEL_MAX: u64 = ENTRY_FUEL_MAX / 8;

/// Maximum number of keys that a batch writes before it ends. A scan has to skip the records that
/// the batch has deleted, and an entry is not charged for the deletions of earlier entries.
const BATCH_KEYS_MAX: usize = 512;

/// Maximum total size of the keys that one entry changes, in bytes. Beyond it, clients are told
/// that any key may have changed. The messages of an entry are limited by its own size.
const ENTRY_CHANGES_BYTES_MAX: usize = 4 << 20;

/// Memory that a batch reserves for the changes of each entry, in bytes.
const USUAL_CHANGE_BYTES: usize = 64;

/// Empty lists, whose memory one entry after another uses.
#[derive(Default)]
pub(super) struct Spare {
    pub(super) blobs: Vec<Blob<'static>>,
    pub(super) slices: Vec<&'static [u8]>,
    pub(super) events: Vec<KeyEvent<Blob<'static>>>,
}

/// The results of the entries that were applied since the last commit.
pub(crate) struct Batch {
    pub(super) txn: Transaction,
    pub(super) state_hashes: Vec<StateHash>,
    pub(super) responses: Vec<Response>,
    /// What the commands have changed, for clients that follow the changes.
    pub(super) changes: EncodedChanges,
    /// The latest entry with changes, and their size in bytes.
    entry_changes: (u64, usize),
    /// The wakes of the entries, each with its index.
    pub(super) wakes: Vec<(u64, Wake)>,
    /// The messages and wakes of the current entry's engine, for the hash chain.
    pub(super) announced: Vec<u8>,
    /// The later layouts that the current entry has reported.
    pub(super) layouts: Vec<Layout>,
    /// What the current entry adds to the audit trail: its own events, the node that has received its
    /// request, and the notes that it carries.
    pub(super) audited: Vec<Event>,
    pub(super) audited_node: Option<NodeId>,
    pub(super) notes: Option<Box<NoteBatch>>,
    pub(super) deferred: Vec<Deferred>,
    pub(super) refused: Vec<Refused>,
    pub(super) slow: Vec<(Arc<[u8]>, Duration)>,
    /// When the current entry has begun by the stopwatch, in microseconds.
    pub(super) entry_began_us: u64,
    /// The replies for which somebody waits on this node. They are left after the commit.
    pub(super) awaited: Vec<(AwaitedReply, Response)>,
    pub(super) key_stats: KeyStats,
    pub(super) returns: ReturnCounts,
    /// Whether a return has failed for the first time.
    pub(super) has_failed_return: bool,
    pub(super) control_changed: bool,
    pub(super) has_milestone: bool,
    pub(super) has_stepped_back: bool,
    pub(super) missing_engine: Option<EngineRecord>,
    /// Total size of the entries and their replies, in bytes.
    pub(super) bytes: usize,
    /// Fuel that the engine has used.
    pub(super) fuel: u64,
    /// The start of the slice whose hash the last entry asks for. The batch ends with that entry,
    /// so that all nodes hash the same state.
    pub(super) slice_start: Option<RecordPosition>,
    pub(super) spare: Spare,
}

impl Batch {
    /// Creates a batch for up to this many entries.
    pub(super) fn new(view: Arc<dyn View>, entries: usize) -> Batch {
        let entries = entries.min(BATCH_KEYS_MAX);
        // The commit adds a few records of the control state.
        let txn = Transaction::with_capacity(view, entries + 4);
        Batch {
            txn,
            state_hashes: Vec::with_capacity(entries),
            responses: Vec::with_capacity(entries),
            changes: EncodedChanges { encoded: Vec::with_capacity(entries * USUAL_CHANGE_BYTES), bytes: 0 },
            entry_changes: (0, 0),
            wakes: Vec::new(),
            announced: Vec::new(),
            layouts: Vec::new(),
            audited: Vec::new(),
            audited_node: None,
            notes: None,
            deferred: Vec::new(),
            refused: Vec::new(),
            slow: Vec::new(),
            entry_began_us: 0,
            awaited: Vec::new(),
            key_stats: KeyStats::default(),
            returns: ReturnCounts::default(),
            has_failed_return: false,
            control_changed: false,
            has_milestone: false,
            has_stepped_back: false,
            missing_engine: None,
            bytes: 0,
            fuel: 0,
            slice_start: None,
            spare: Spare::default(),
        }
    }

    /// The outcome of an entry that has changed the control state, which is then published.
    pub(super) fn changes_control(&mut self, response: Response) -> Decided {
        self.control_changed = true;
        (outcome::CONTROL, response)
    }

    /// Records what a command has changed.
    pub(super) fn add_change(&mut self, mut change: Change<Blob<'_>>) {
        let bytes = change.bytes();
        if self.entry_changes.0 != change.index {
            self.entry_changes = (change.index, 0);
        }
        self.entry_changes.1 += bytes;
        if self.entry_changes.1 > ENTRY_CHANGES_BYTES_MAX
            && matches!(change.effect, Effect::Keys(_) | Effect::Events { .. })
        {
            change.effect = Effect::AnyKey;
        } else {
            self.bytes += bytes;
        }
        self.changes.push(&change);
        if let Effect::Events { events, .. } = change.effect {
            self.spare.events = emptied(events);
        }
    }

    /// Adds the parts of a message or a wake to the hash of the current entry.
    pub(super) fn announce(&mut self, parts: &[&[u8]]) {
        for part in parts {
            self.announced.extend_from_slice(&(part.len() as u32).to_le_bytes());
            self.announced.extend_from_slice(part);
        }
    }

    /// Whether the batch should be committed, because of its size in bytes or keys or because of
    /// the fuel that it has used.
    pub(super) fn is_full(&self, bytes_max: usize) -> bool {
        let full = self.bytes + self.txn.batch_bytes() >= bytes_max;
        full || self.txn.batch_len() >= BATCH_KEYS_MAX || self.fuel >= BATCH_FUEL_MAX || self.slice_start.is_some()
    }
}

/// The part of a response that enters the hash chain: data, and codes for refusals. The text of
/// errors is not included, so that releases can word it differently.
pub(super) fn chained(response: &Response) -> Cow<'_, [u8]> {
    Cow::Borrowed(match response {
        Response::Reply(bytes) | Response::Taken { reply: bytes, .. } => bytes,
        Response::Blocked(blocked) => &blocked.reply,
        Response::Upgraded(upgraded) => &upgraded.to.digest.0,
        Response::Done | Response::Overloaded => b"",
        Response::Replies(replies) | Response::TakenAll { replies, .. } => {
            let mut all = Vec::with_capacity(replies.iter().map(|reply| size_of::<u64>() + reply.len()).sum());
            for reply in replies {
                all.extend_from_slice(&(reply.len() as u64).to_le_bytes());
                all.extend_from_slice(reply);
            }
            return Cow::Owned(all);
        }
        Response::Watching { watcher: number } | Response::SessionOpened { session: number } => {
            return Cow::Owned(number.to_le_bytes().to_vec());
        }
        Response::EngineConverting(progress) => return Cow::Owned(progress.change.to_le_bytes().to_vec()),
        Response::LogTime(time) => return Cow::Owned([time.log_ms, time.real_ms].map(u64::to_le_bytes).concat()),
        Response::Enrolled(Enrolled::Node { node, name }) => {
            return Cow::Owned([&node.to_le_bytes()[..], name.as_bytes()].concat());
        }
        Response::Enrolled(Enrolled::Client { name }) => name.as_bytes(),
        Response::Rejected(_) => &[refusal::REJECTED],
        Response::Failed(_) => &[refusal::FAILED],
        Response::Invalid(_) => &[refusal::INVALID],
        Response::WatchFailed => &[refusal::WATCH_BROKEN],
        Response::SessionExpired => &[refusal::SESSION_GONE],
        Response::ReplyEvicted => &[refusal::FORGOTTEN],
        Response::UpgradeRefused(_) => &[refusal::UPGRADE],
        Response::ChangeRefused { .. } => &[refusal::CHANGE],
        Response::EnrolRefused(why) => match why {
            EnrolRejection::UnknownToken => &[refusal::ENROLMENT, 0],
            EnrolRejection::Expired => &[refusal::ENROLMENT, 1],
            EnrolRejection::UsedUp => &[refusal::ENROLMENT, 2],
            EnrolRejection::Removed => &[refusal::ENROLMENT, 3],
            EnrolRejection::Name(_) => &[refusal::ENROLMENT, 4],
            EnrolRejection::Full(_) => &[refusal::ENROLMENT, 5],
        },
        Response::NotDone(_)
        | Response::Unknown(_)
        | Response::Status(_)
        | Response::NodeStatus(_)
        | Response::Engines(_)
        | Response::EngineChanges(_)
        | Response::EngineCommands(_)
        | Response::EngineModules(_)
        | Response::Archives(_)
        | Response::EngineLogs(_)
        | Response::Transferred { .. }
        | Response::Members(_)
        | Response::AccessLists(_)
        | Response::Forbidden(_)
        | Response::Changes(_)
        | Response::Turn(_)
        | Response::HousekeepingFaults(_)
        | Response::MemberFaults(_)
        | Response::RedisUsers(_)
        | Response::Reports(_)
        | Response::Limits(_)
        | Response::Queues(_)
        | Response::Standby(_)
        | Response::Conditions(_)
        | Response::ChangesGone { .. }
        | Response::Certificate { .. } => unreachable!("this response is never the outcome of an entry"),
    })
}

/// Codes of refusals in the hash chain. Never renumber them.
mod refusal {
    pub(super) const REJECTED: u8 = 1;
    pub(super) const FAILED: u8 = 2;
    pub(super) const INVALID: u8 = 3;
    pub(super) const WATCH_BROKEN: u8 = 4;
    pub(super) const SESSION_GONE: u8 = 5;
    pub(super) const FORGOTTEN: u8 = 6;
    pub(super) const UPGRADE: u8 = 7;
    pub(super) const CHANGE: u8 = 8;
    pub(super) const ENROLMENT: u8 = 9;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_chain_does_not_depend_on_how_a_refusal_is_worded() {
        for refuse in [Response::Rejected, Response::Failed, Response::Invalid, Response::UpgradeRefused] {
            assert_eq!(chained(&refuse("no such engine".into())), chained(&refuse("unknown engine".into())));
        }
        assert_ne!(chained(&Response::Rejected(String::new())), chained(&Response::Failed(String::new())));
    }
}

//! Invariants that are checked after every step, across all nodes and restarts.
//!
//! | check | what it compares |
//! | --- | --- |
//! | election safety | a term has at most one leader, in a single run of its process |
//! | votes | a node votes for at most one candidate per term, even if it crashes |
//! | log matching | index and term identify one entry and its predecessor |
//! | leader completeness | a new leader has every entry that was committed in an earlier term |
//! | state machine safety | every node applies the same entry at an index |
//! | monotonicity | terms and commit indexes never decrease; every applied entry is committed |
//! | hash chains | at an index, every node has the same hash of its state |
//! | engines | at an index, every node runs the same engine |
//! | durability | after a restart, everything that was reported as durable is present |
//! | sessions | no client uses another client's session |
//! | membership | a leader makes one change at a time; removed nodes stay removed |
//!
//! A leader also makes no membership change before an entry of its own term is committed, as the
//! Raft paper requires.
//!
//! `linear` checks the linearizability of the clients' history at the end, `expiry` checks the
//! lifetime of keys, `queues` checks queues with waiting clients, and `strays` checks that there are
//! never two clusters.

use outboard_node::stepped::{RunningEngine, SteppedNode};
use outboard_raft::{Entry, HardState, Index, Membership, Message, NodeId, Payload, Position, RoleKind, Term};
use outboard_wire::command::Digest;
use outboard_wire::status::StateHash;
use std::collections::BTreeMap;

/// A violated invariant.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Violation {
    /// Name of the check.
    pub check: &'static str,
    /// Description of the violation.
    pub what: String,
}

/// Name of the check that reports failed assertions of the product itself.
pub const FAILED_ASSERTION: &str = "failed assertion";

/// Result of a check.
pub type Checked = Result<(), Violation>;

/// Creates an error for a violated invariant.
pub fn violation<T>(check: &'static str, what: impl Into<String>) -> Result<T, Violation> {
    Err(Violation { check, what: what.into() })
}

/// Hash of the content of an entry.
type Fingerprint = u64;

/// State that the log of a node has reported as durable.
#[derive(Clone, Debug, Default)]
pub struct DurableLog {
    /// Term and vote.
    pub hard_state: HardState,
    /// Position of the last entry.
    pub last: Position,
}

/// Everything that the checks have observed in the cluster.
#[derive(Default)]
pub struct Checks {
    leaders: BTreeMap<Term, (NodeId, u64)>,
    votes: BTreeMap<(NodeId, Term), NodeId>,
    /// Every entry that was ever in a log, with the term of its predecessor.
    entries: BTreeMap<(Index, Term), (Fingerprint, Term)>,
    /// By index: the term of the committed entry, and the latest term in which it was committed.
    committed: BTreeMap<Index, (Term, Term)>,
    chains: BTreeMap<u64, [u8; 32]>,
    switches: BTreeMap<u64, Digest>,
    seen: BTreeMap<NodeId, Seen>,
    /// The initial membership.
    initial_members: Membership,
    /// Every membership that was ever in a log.
    memberships: BTreeMap<(Index, Term), Membership>,
}

/// State that a node last reported in its current epoch.
#[derive(Clone, Copy, Default)]
struct Seen {
    epoch: u64,
    term: Term,
    commit: Index,
    role: Option<RoleKind>,
}

impl Checks {
    /// Creates the checks for a cluster with these initial members.
    pub fn of_initial_members(initial_members: impl IntoIterator<Item = NodeId>) -> Checks {
        Checks { initial_members: Membership::of_voters(initial_members), ..Checks::default() }
    }

    /// Checks the role, term and commit index of a node after it has processed its input.
    pub fn on_state(&mut self, node: &SteppedNode, epoch: u64) -> Checked {
        let raft = node.raft();
        let id = raft.id();
        let term = raft.term();
        let commit = raft.commit();
        let role = raft.role();
        let seen = self.seen.entry(id).or_default();
        let same_epoch = seen.epoch == epoch;
        if same_epoch && (term < seen.term || commit < seen.commit) {
            let before = format!("term {}, commit {}", seen.term, seen.commit);
            return violation("monotonicity", format!("{id} went back from {before} to term {term}, commit {commit}"));
        }
        if raft.applied() > commit {
            let what = format!("{id} applied entry {}, but its commit index is {commit}", raft.applied());
            return violation("monotonicity", what);
        }
        let is_elected = role == RoleKind::Leader && !(same_epoch && seen.role == Some(role) && seen.term == term);
        let from = if same_epoch { seen.commit.max(raft.base().index) } else { raft.base().index };
        *seen = Seen { epoch, term, commit, role: Some(role) };
        self.on_commit(node, from)?;
        if is_elected { self.on_leader(node, epoch) } else { Ok(()) }
    }

    /// Returns the latest term that has had a leader.
    pub fn last_led_term(&self) -> Term {
        self.leaders.last_key_value().map_or(Term(0), |(term, _)| *term)
    }

    fn on_leader(&mut self, node: &SteppedNode, epoch: u64) -> Checked {
        let raft = node.raft();
        let id = raft.id();
        let term = raft.term();
        let (leader, leader_epoch) = *self.leaders.entry(term).or_insert((id, epoch));
        if (leader, leader_epoch) != (id, epoch) {
            let first = format!("{leader} (epoch {leader_epoch}) was elected in the same term");
            return violation("election safety", format!("{id} (epoch {epoch}) leads term {term}, but {first}"));
        }
        let base = raft.base().index;
        for (index, (entry_term, in_term)) in self.committed.range(base.next()..) {
            if *in_term < term && raft.term_at(*index) != Some(*entry_term) {
                let missing = format!("entry {index}@{entry_term}, which was committed in term {in_term}");
                let what = format!("{id} leads term {term} without {missing}; its log ends at {}", raft.last());
                return violation("leader completeness", what);
            }
        }
        Ok(())
    }

    /// Checks that the entries which a node considers committed after `from` are the same on every
    /// node.
    fn on_commit(&mut self, node: &SteppedNode, from: Index) -> Checked {
        let raft = node.raft();
        let commit = raft.commit();
        let term = raft.term();
        for index in (from.next().0..=commit.0).map(Index) {
            let Some(entry_term) = raft.term_at(index) else { continue };
            let (first, _) = *self.committed.entry(index).or_insert((entry_term, term));
            if first != entry_term {
                let what = format!("{} commits {index}@{entry_term}, but {index}@{first} is committed", raft.id());
                return violation("state machine safety", what);
            }
        }
        Ok(())
    }

    /// Checks entries that a node appended to its log.
    pub fn on_appended(&mut self, node: &SteppedNode, entries: &[Entry]) -> Checked {
        for (place, entry) in entries.iter().enumerate() {
            if node.raft().term_at(entry.index) != Some(entry.term) {
                // The entry was replaced within the same flush.
                continue;
            }
            let before = match place.checked_sub(1) {
                Some(before) if entries[before].index.next() == entry.index => Some(entries[before].term),
                Some(_) | None => node.raft().term_at(entry.index.previous()),
            };
            let before = before.expect("a log has no gaps");
            let now = (fingerprint(&entry.payload), before);
            let known = *self.entries.entry((entry.index, entry.term)).or_insert(now);
            if known != now {
                let id = node.raft().id();
                let at = entry.position();
                let what = format!("the log of {id} differs from another log at {at} or at the entry before it");
                return violation("log matching", what);
            }
            if let Payload::Membership(membership) = &entry.payload {
                self.on_membership(node, entry.position(), membership)?;
            }
        }
        Ok(())
    }

    /// Records a membership in a log, and checks it if the node is the leader.
    fn on_membership(&mut self, node: &SteppedNode, at: Position, membership: &Membership) -> Checked {
        let raft = node.raft();
        if raft.role() == RoleKind::Leader && raft.term() == at.term {
            let id = raft.id();
            let commit = raft.commit();
            if raft.term_at(commit) != Some(at.term) {
                let what = format!("{id} appends a change at {at}, but no entry of that term is committed yet");
                return violation("membership", format!("{what}; its commit index is {commit}"));
            }
            let (before_at, before) = self.membership_before(node, at.index);
            if before_at > commit {
                let what = format!("{id} appends a change at {at}, but the change at {before_at} is not committed yet");
                return violation("membership", what);
            }
            if !follows(before, membership) {
                let what = format!("{id} changes {before} to {membership} at {at} without a joint membership");
                return violation("membership", what);
            }
        }
        self.memberships.insert((at.index, at.term), membership.clone());
        Ok(())
    }

    /// Returns the newest membership in a node's log before an entry.
    fn membership_before(&self, node: &SteppedNode, index: Index) -> (Index, &Membership) {
        let raft = node.raft();
        let holds = |(at, term): (Index, Term)| {
            raft.term_at(at) == Some(term) || at <= raft.base().index && self.is_committed(at, term)
        };
        let before = self.memberships.range(..(index, Term(0))).rev().find(|(at, _)| holds(**at));
        before.map_or((Index(0), &self.initial_members), |((at, _), membership)| (*at, membership))
    }

    fn is_committed(&self, index: Index, term: Term) -> bool {
        self.committed.get(&index).is_some_and(|(committed, _)| *committed == term)
    }

    /// Returns the newest committed membership.
    pub fn membership(&self) -> &Membership {
        self.membership_at(self.last_committed())
    }

    /// Returns the entry of the newest committed membership.
    pub fn membership_since(&self) -> Index {
        let newest = self.memberships.keys().rfind(|(at, term)| self.is_committed(*at, *term));
        newest.map_or(Index(0), |(at, _)| *at)
    }

    /// Returns the committed membership as of an entry.
    pub fn membership_at(&self, index: Index) -> &Membership {
        let upto = self.memberships.range(..(index.next(), Term(0)));
        let newest = upto.rev().find(|((at, term), _)| self.is_committed(*at, *term));
        newest.map_or(&self.initial_members, |(_, membership)| membership)
    }

    /// Returns the newest committed membership and all later ones, in any log, that may still
    /// commit.
    pub fn possible_memberships(&self) -> Vec<&Membership> {
        let later = self.memberships.range((self.last_committed().next(), Term(0))..);
        std::iter::once(self.membership()).chain(later.map(|(_, membership)| membership)).collect()
    }

    /// Returns whether a node was ever a member according to any log.
    pub fn was_member(&self, node: NodeId) -> bool {
        let mut all = self.memberships.values().chain([&self.initial_members]);
        all.any(|membership| membership.members().contains(&node))
    }

    /// Checks entries that a node applied to its tables.
    pub fn on_committed(&mut self, node: &SteppedNode, entries: &[Entry]) -> Checked {
        let id = node.raft().id();
        for entry in entries {
            let term = node.raft().term();
            let (first, _) = *self.committed.entry(entry.index).or_insert((entry.term, term));
            if first != entry.term {
                let what = format!("{id} applies {}, but {}@{first} is committed", entry.position(), entry.index);
                return violation("state machine safety", what);
            }
            let print = fingerprint(&entry.payload);
            if self.entries.get(&(entry.index, entry.term)).is_some_and(|(known, _)| *known != print) {
                let what = format!("{id} applies {} with different content than other nodes", entry.position());
                return violation("state machine safety", what);
            }
        }
        Ok(())
    }

    /// Checks the hash chain of a node.
    pub fn on_state_hashes(&mut self, id: NodeId, hashes: &[StateHash]) -> Checked {
        for state in hashes {
            if *self.chains.entry(state.index).or_insert(state.hash) != state.hash {
                let what = format!("the state of {id} at entry {} differs from that of another node", state.index);
                return violation("hash chains", what);
            }
        }
        Ok(())
    }

    /// Checks the engine that runs on a node whose tables are at position `at`.
    pub fn on_running(&mut self, id: NodeId, at: Position, running: Option<RunningEngine>) -> Checked {
        let Some(RunningEngine { digest, since }) = running else { return Ok(()) };
        let first = *self.switches.entry(since).or_insert(digest);
        if first != digest {
            let what = format!("{id} switched to engine {digest} at entry {since}, but another node to {first}");
            return violation("engines", what);
        }
        let later = self.switches.range(since + 1..).next().filter(|(later, _)| **later <= at.index.0);
        if let Some((later, other)) = later {
            let what = format!("{id} still runs engine {digest} at {at}");
            return violation("engines", format!("{what}, but another node switched to {other} at entry {later}"));
        }
        Ok(())
    }

    /// Returns the engine that has run the entry with this index.
    pub fn engine_at(&self, index: u64) -> Option<Digest> {
        self.switches.range(..=index).next_back().map(|(_, digest)| *digest)
    }

    /// Checks a message that a node sends.
    pub fn on_message(&mut self, from: NodeId, to: NodeId, term: Term, message: &Message) -> Checked {
        if let Message::VoteReply { granted: true } = message {
            let first = *self.votes.entry((from, term)).or_insert(to);
            if first != to {
                return violation("votes", format!("{from} votes for {to} in term {term}, but it voted for {first}"));
            }
        }
        if let Message::Vote { .. } = message {
            let first = *self.votes.entry((from, term)).or_insert(from);
            if first != from {
                return violation("votes", format!("{from} votes for itself in term {term}, but it voted for {first}"));
            }
        }
        Ok(())
    }

    /// Forgets the votes of a node whose disk has gone back in time.
    pub fn forget_votes(&mut self, node: NodeId) {
        self.votes.retain(|(voter, _), _| *voter != node);
    }

    /// Checks that the log of a restarted node still holds everything that was reported as durable.
    pub fn on_recovered(&mut self, node: &SteppedNode, durable: &DurableLog) -> Checked {
        let wal = node.wal();
        let now = wal.hard_state();
        let before = durable.hard_state;
        let id = node.raft().id();
        let vote_kept = now.term > before.term || before.vote.is_none() || now.vote == before.vote;
        if now.term < before.term || !vote_kept {
            return violation("durability", format!("{id} reported {before:?} as durable, but starts with {now:?}"));
        }
        let last = durable.last;
        let kept = wal.position(last.index) == Some(last)
            // A later leader truncated the log in a batch that was written but not yet reported as
            // durable, so the old entries need not exist.
            || now.term > last.term
            || wal.base().index >= last.index;
        if !kept {
            let what = format!("{id} reported {last} as durable, but starts with a log that ends at {}", wal.last());
            return violation("durability", what);
        }
        Ok(())
    }

    /// Checks entries that were read back from a node's log.
    pub fn on_read_back(&self, id: NodeId, entries: &[Entry]) -> Checked {
        for entry in entries {
            let known = self.entries.get(&(entry.index, entry.term));
            if known.is_none_or(|(known, _)| *known != fingerprint(&entry.payload)) {
                let what = format!("{id} has {} with different content on its disk", entry.position());
                return violation("log matching", what);
            }
        }
        Ok(())
    }

    /// Returns the last committed index.
    pub fn last_committed(&self) -> Index {
        self.committed.last_key_value().map_or(Index(0), |(index, _)| *index)
    }

    /// Returns the number of terms that had a leader.
    pub fn terms(&self) -> usize {
        self.leaders.len()
    }
}

/// Returns whether a membership may directly follow another: any two of their majorities must share
/// a node.
fn follows(before: &Membership, after: &Membership) -> bool {
    if before.is_joint() {
        return !after.is_joint() && after.voters == before.voters;
    }
    if after.is_joint() {
        return after.outgoing == before.voters;
    }
    before.voters.symmetric_difference(&after.voters).count() <= 1
}

fn fingerprint(payload: &Payload) -> Fingerprint {
    use std::hash::{DefaultHasher, Hash, Hasher};
    let mut hasher = DefaultHasher::new();
    payload.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memberships_change_by_one_voter_or_through_a_joint_membership() {
        let of = |voters: &[u64]| Membership::of_voters(voters.iter().copied().map(NodeId));
        let joint = |from: &[u64], to: &[u64]| Membership { outgoing: of(from).voters, ..of(to) };
        assert!(follows(&of(&[1, 2, 3]), &of(&[1, 2, 3, 4])) && follows(&of(&[1, 2, 3]), &of(&[1, 2])));
        assert!(!follows(&of(&[1, 2, 3]), &of(&[1, 2, 4])), "two voters differ");
        assert!(follows(&of(&[1, 2, 3]), &joint(&[1, 2, 3], &[1, 2, 4])));
        assert!(!follows(&of(&[1, 2, 3]), &joint(&[1, 2], &[1, 2, 4])), "the outgoing voters differ from the previous");
        assert!(follows(&joint(&[1, 2, 3], &[1, 2, 4]), &of(&[1, 2, 4])));
        assert!(!follows(&joint(&[1, 2, 3], &[1, 2, 4]), &of(&[1, 2, 3])), "the final voters differ from the incoming");
    }
}

//! Lets entries cross the distance to the standbys once.
//!
//! The leader sends the Appends for all standbys to one of them, the *relay*, which passes them on.
//! Both keep a window of the latest entries that have crossed, and an Append leaves out the entries
//! that the window has. All other messages, and all answers, take the direct way.
//!
//! To Raft, this is a network that may lose an Append: the relay drops one whose entries it lacks,
//! because an earlier frame was lost. The leader then sends those entries again, and never leaves
//! out an entry twice for the same standby.

use outboard_raft::{Entry, Envelope, Index, Message, NodeId, Position, Term};
use outboard_wire::peer::PeerMessage;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Size of the entries in a window, in bytes. A standby that lags further behind the others gets its
/// own copy of each entry.
const WINDOW_BYTES_MAX: usize = 4 << 20;

/// The standby through which the leader reaches others.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct RelayRoute {
    /// The relay.
    pub via: NodeId,
    /// The standbys that it serves, including itself.
    pub to: BTreeSet<NodeId>,
}

/// Consecutive entries of the log of the leader of one term.
#[derive(Default)]
struct Window {
    term: Term,
    entries: VecDeque<Entry>,
    bytes: usize,
}

impl Window {
    fn enter(&mut self, term: Term) {
        if self.term != term {
            *self = Window { term, ..Window::default() };
        }
    }

    fn get(&self, index: Index) -> Option<&Entry> {
        let offset = index.0.checked_sub(self.entries.front()?.index.0)?;
        self.entries.get(usize::try_from(offset).ok()?)
    }

    /// Adds those of these entries that are later than all in the window.
    fn extend(&mut self, entries: &[Entry]) {
        for entry in entries {
            match self.entries.back().map(|last| last.index.next()) {
                Some(next) if entry.index < next => continue,
                Some(next) if entry.index > next => *self = Window { term: self.term, ..Window::default() },
                Some(_) | None => {}
            }
            self.bytes += entry.bytes();
            self.entries.push_back(entry.clone());
        }

        while self.bytes > WINDOW_BYTES_MAX
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes -= oldest.bytes();
        }
    }
}

/// The leader's side.
#[derive(Default)]
pub struct RelaySender {
    route: Option<RelayRoute>,
    window: Window,
    /// The last index that each standby was sent.
    sent: BTreeMap<NodeId, Index>,
}

impl RelaySender {
    /// Follows changes of the route. Without one, all messages take the direct way.
    pub fn configure(&mut self, route: Option<RelayRoute>) {
        if route != self.route {
            *self = RelaySender { route, ..RelaySender::default() };
        }
    }

    /// Returns the peer that gets a Raft message first, and the form in which it gets it.
    #[inline]
    pub fn route(&mut self, mut envelope: Envelope) -> (NodeId, PeerMessage) {
        let route = self.route.as_ref().filter(|route| route.to.contains(&envelope.to));
        let (Some(route), Message::Append { prev, entries, .. }) = (route, &mut envelope.message) else {
            return (envelope.to, PeerMessage::Raft(envelope));
        };
        self.window.enter(envelope.term);

        let after = *prev;
        let sent = self.sent.entry(envelope.to).or_default();
        let is_repeated = after.index < *sent;
        *sent = entries.last().map_or(*sent, |last| last.index.max(*sent));

        let has_crossed = |entry: &&Entry| !is_repeated && self.window.get(entry.index).is_some();
        let crossed = entries.iter().take_while(has_crossed).count();
        *prev = entries.drain(..crossed).next_back().map_or(after, |last| last.position());
        self.window.extend(entries);
        (route.via, PeerMessage::Relay { after, append: envelope })
    }
}

/// The relay's side.
#[derive(Default)]
pub(crate) struct RelayReceiver {
    window: Window,
}

impl RelayReceiver {
    /// Adds the entries behind `after` that the leader has left out of an Append. Returns `None` if
    /// this node lacks one of them.
    pub(crate) fn complete(&mut self, after: Position, mut append: Envelope) -> Option<Envelope> {
        let Message::Append { prev, entries, .. } = &mut append.message else { return None };
        self.window.enter(append.term);

        let left_out = (after.index.0..prev.index.0).map(|before| self.window.get(Index(before + 1)).cloned());
        let left_out: Option<Vec<Entry>> = left_out.collect();
        self.window.extend(entries);

        entries.splice(..0, left_out?);
        *prev = after;
        Some(append)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_raft::{Payload, SplitMix64};

    const STANDBYS: [NodeId; 3] = [NodeId(4), NodeId(5), NodeId(6)];

    fn append(to: NodeId, after: u64, count: u64) -> Envelope {
        let entry = |index: u64| {
            let payload = Payload::Command(index.to_le_bytes().repeat(128).into());
            Entry { index: Index(index), term: Term(1), payload }
        };
        let entries = (after + 1..=after + count).map(entry).collect();
        let message = Message::Append { prev: Position::new(after, 1), entries, commit: Index(after) };
        Envelope { from: NodeId(1), to, term: Term(1), message }
    }

    /// Sends 10,000 entries to each standby, in Appends of random sizes, and repeats an Append until
    /// it arrives. Returns how many entries have crossed.
    fn replicate(seed: u64, percent_lost: u64) -> usize {
        let mut random = SplitMix64::new(seed);
        let (mut sender, mut receiver) = (RelaySender::default(), RelayReceiver::default());
        sender.configure(Some(RelayRoute { via: STANDBYS[0], to: STANDBYS.into() }));

        let (mut matched, mut crossed) = ([0; 3], 0);
        while let Some(open) = matched.iter().position(|matched| *matched < 10_000) {
            let standby = Some(random.below(3) as usize).filter(|it| matched[*it] < 10_000).unwrap_or(open);
            let count = (1 + random.below(20)).min(10_000 - matched[standby]);
            let sent = append(STANDBYS[standby], matched[standby], count);

            let (via, message) = sender.route(sent.clone());
            let frame = PeerMessage::decode(&message.encode(), NodeId(1), via).expect("a valid frame");
            let PeerMessage::Relay { after, append } = frame else { panic!("{frame:?} takes the direct way") };
            crossed += append.message.bytes() / (sent.message.bytes() / count as usize);

            if random.below(100) >= percent_lost
                && let Some(arrived) = receiver.complete(after, append)
            {
                assert_eq!(arrived, sent, "seed {seed}");
                matched[standby] += count;
            }
        }
        crossed
    }

    #[test]
    fn each_entry_crosses_once_however_the_appends_of_the_standbys_are_cut() {
        assert_eq!([1, 2, 3].map(|seed| replicate(seed, 0)), [10_000; 3]);
    }

    #[test]
    fn every_standby_gets_its_entries_although_frames_are_lost() {
        for seed in 1..=3 {
            assert!(replicate(seed, 5) > 10_000);
        }
    }
}

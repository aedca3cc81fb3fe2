//! Merges the messages of all nodes into one stream, in which each appears once.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

use outboard_wire::engine_log::{Level, LogPage, LogRequest, Message, Source};

/// A message of `open` or of a conversion is not shown again for this long, in milliseconds.
const REPEAT_MS: u64 = 60_000;
/// Maximum number of such messages that are remembered.
const REPEATED_MAX: usize = 100_000;

/// An item of the stream.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) enum Item {
    /// A message, with the node that has run it if it is a read.
    Message(Message, Option<String>),
    /// Messages of writes up to this entry were dropped.
    DroppedWrites(u64),
    /// This node has dropped so many other messages.
    DroppedOthers(String, u64),
    /// This node has restarted, and has lost the messages that were not fetched yet.
    Restarted(String),
}

impl Item {
    /// Whether it is shown at this level. A notice always is.
    pub(crate) fn reaches(&self, level: Level) -> bool {
        !matches!(self, Item::Message(message, _) if message.level < level)
    }
}

/// A position in the stream.
#[derive(Default)]
pub(crate) struct Follower {
    pub(crate) request: LogRequest,
    /// When each message of `open` or of a conversion was last shown, by its hash.
    repeated: BTreeMap<u64, u64>,
    hasher: RandomState,
    /// Whether the nodes had more messages than the last request has fetched.
    pub(crate) is_behind: bool,
}

impl Follower {
    pub(crate) fn merge(&mut self, pages: Vec<LogPage>) -> Vec<Item> {
        self.is_behind = pages.iter().any(|page| page.has_more_writes || page.has_more_others);
        let mut items = Vec::from_iter(self.dropped_writes(&pages).map(Item::DroppedWrites));
        // Beyond the end of a full page, only its node may have some of the messages.
        let full = pages.iter().filter(|page| page.has_more_writes);
        let end = full.filter_map(|page| Some(page.writes.last()?.0)).min();
        let mut writes = BTreeMap::new();
        for page in pages {
            writes.extend(page.writes.into_iter().filter(|(position, _)| end.is_none_or(|end| *position <= end)));
            let cursors = &mut self.request.cursors;
            let earlier = cursors.extract_if(.., |cursor| cursor.node == page.cursor.node).last();
            cursors.push(page.cursor);
            if earlier.is_some_and(|earlier| earlier.run != page.cursor.run) {
                items.push(Item::Restarted(page.name.clone()));
            }
            if page.dropped_others > 0 {
                items.push(Item::DroppedOthers(page.name.clone(), page.dropped_others));
            }
            for message in page.others {
                if matches!(message.source, Source::Read(_)) {
                    items.push(Item::Message(message, Some(page.name.clone())));
                } else if !self.is_repeated(&message) {
                    items.push(Item::Message(message, None));
                }
            }
        }
        self.request.after = writes.last_key_value().map_or(self.request.after, |(position, _)| *position);
        items.extend(writes.into_values().map(|message| Item::Message(message, None)));
        sort(&mut items);
        items
    }

    /// The entry up to which messages are missing, unless a node still has them.
    fn dropped_writes(&self, pages: &[LogPage]) -> Option<u64> {
        let has_dropped = |page: &&LogPage| page.dropped_write > self.request.after;
        let last = pages.iter().filter(has_dropped).map(|page| page.dropped_write.index).min()?;
        // A node that has just started has dropped nothing, but it has not run these entries.
        let is_known = |page: &LogPage| {
            self.request.cursors.iter().any(|known| (known.node, known.run) == (page.cursor.node, page.cursor.run))
        };
        let has_all = |page: &LogPage| !has_dropped(&page) && page.applied >= last && is_known(page);
        (!pages.iter().any(has_all)).then_some(last)
    }

    fn is_repeated(&mut self, message: &Message) -> bool {
        let hash = self.hasher.hash_one((message.digest.0, &message.source, message.level, &message.text));
        if self.repeated.get(&hash).is_some_and(|shown_ms| shown_ms.abs_diff(message.time_ms) < REPEAT_MS) {
            return true;
        }
        if self.repeated.len() >= REPEATED_MAX {
            self.repeated.clear();
        }
        self.repeated.insert(hash, message.time_ms);
        false
    }
}

/// Puts notices first, and commands in the order of the log. Messages without an entry go before
/// the first command that is later.
pub(crate) fn sort(items: &mut [Item]) {
    let commands = items.iter().filter_map(|item| match item {
        Item::Message(message, _) => (message.index > 0).then_some((message.time_ms, message.index)),
        Item::DroppedWrites(_) | Item::DroppedOthers(..) | Item::Restarted(_) => None,
    });
    let mut times: Vec<(u64, u64)> = commands.collect();
    times.sort_unstable();
    items.sort_by_key(|item| match item {
        Item::Message(Message { source: Source::Write(_), index, .. }, _) => (*index, 1, 0),
        Item::Message(Message { source: Source::Read(_), index, time_ms, .. }, _) => (*index, 2, *time_ms),
        Item::Message(Message { time_ms, .. }, _) => {
            let earlier = times[..times.partition_point(|(command_ms, _)| command_ms < time_ms)].last();
            (earlier.map_or(0, |(_, index)| *index), 2, *time_ms)
        }
        Item::DroppedWrites(_) | Item::DroppedOthers(..) | Item::Restarted(_) => (0, 0, 0),
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_wire::command::Digest;
    use outboard_wire::engine_log::{Cursor, Position};

    fn message(index: u64, source: Source) -> Message {
        let (engine, digest, text) = ("e".to_owned(), Digest([0; 32]), "text".to_owned());
        Message { index, time_ms: index, engine, digest, source, level: Level::Info, text }
    }

    fn write(index: u64) -> Item {
        Item::Message(message(index, Source::Write("SET".into())), None)
    }

    fn page(node: u64, writes: &[u64], dropped: u64) -> LogPage {
        let at = |index| Position { index, number: 0 };
        LogPage {
            name: format!("n{node}"),
            applied: 100,
            writes: writes.iter().map(|index| (at(*index), message(*index, Source::Write("SET".into())))).collect(),
            has_more_writes: false,
            dropped_write: at(dropped),
            others: Vec::new(),
            has_more_others: false,
            dropped_others: 0,
            cursor: Cursor { node, run: 1, count: 0 },
        }
    }

    #[test]
    fn a_node_that_has_skipped_entries_hides_no_message_of_another() {
        let mut follower = Follower::default();
        let full = LogPage { has_more_writes: true, ..page(1, &[1, 2], 0) };
        assert_eq!(follower.merge(vec![full, page(2, &[9], 0)]), [write(1), write(2)]);
        assert!(follower.is_behind);
        assert_eq!(follower.merge(vec![page(1, &[3, 9], 0), page(2, &[9], 0)]), [write(3), write(9)]);
    }

    #[test]
    fn dropped_messages_are_reported_only_if_no_node_has_them() {
        let mut follower = Follower::default();
        follower.merge(vec![page(1, &[], 0), page(2, &[], 0)]);
        assert_eq!(follower.merge(vec![page(1, &[2], 1), page(2, &[1, 2], 0)]), [write(1), write(2)]);
        let pages = vec![page(1, &[7], 6), page(2, &[6, 7], 5), page(3, &[], 0)];
        assert_eq!(follower.merge(pages), [Item::DroppedWrites(5), write(6), write(7)]);
    }

    #[test]
    fn what_every_instance_logs_when_it_opens_is_shown_once() {
        let opened = message(0, Source::Open);
        let pages = [1, 2].map(|node| LogPage { others: vec![opened.clone(); 2], ..page(node, &[4], 0) });
        assert_eq!(Follower::default().merge(pages.into()), [Item::Message(opened, None), write(4)]);
    }
}

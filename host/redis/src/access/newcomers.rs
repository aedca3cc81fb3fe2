//! Newcomers: connections that have not logged in yet or, on a listener without users, have not
//! sent a valid command yet.
//!
//! Anybody can open such connections, so they are closed when others need their place. The source
//! address with the most newcomers loses one first: the one that has been idle for the longest
//! time. A client that fills the listener from one address thus displaces only its own connections.

use super::source::Source;
use crate::lock::Lock;
use std::collections::BTreeMap;

/// All newcomers, by source address.
#[derive(Debug, Default)]
pub(crate) struct Newcomers {
    /// IDs of the connections, in the order of their last activity.
    by_source: BTreeMap<Source, BTreeMap<u64, u64>>,
    next: u64,
}

/// Identifies the entry of one connection.
#[derive(Debug)]
struct Newcomer {
    source: Source,
    number: u64,
}

impl Newcomers {
    /// Adds a new connection, which has this ID.
    fn add(&mut self, source: Source, id: u64) -> Newcomer {
        self.next += 1;
        self.by_source.entry(source).or_default().insert(self.next, id);
        Newcomer { source, number: self.next }
    }

    /// Removes a connection that has logged in or ended.
    fn remove(&mut self, newcomer: &Newcomer) {
        if let Some(ids) = self.by_source.get_mut(&newcomer.source) {
            ids.remove(&newcomer.number);
            if ids.is_empty() {
                self.by_source.remove(&newcomer.source);
            }
        }
    }

    /// Records that the connection has sent something.
    fn on_activity(&mut self, newcomer: &mut Newcomer) {
        let ids = self.by_source.get_mut(&newcomer.source);
        if let Some(id) = ids.and_then(|ids| ids.remove(&newcomer.number)) {
            *newcomer = self.add(newcomer.source, id);
        }
    }

    /// Returns the number of newcomers from this source.
    pub(crate) fn count(&self, source: Source) -> usize {
        self.by_source.get(&source).map_or(0, BTreeMap::len)
    }

    /// Removes the newcomer from this source that has been idle for the longest time, and returns
    /// its ID.
    pub(crate) fn give_way(&mut self, source: Source) -> Option<u64> {
        let ids = self.by_source.get_mut(&source)?;
        let (_, id) = ids.pop_first()?;
        if ids.is_empty() {
            self.by_source.remove(&source);
        }
        Some(id)
    }

    /// Returns the source with the most newcomers.
    pub(crate) fn busiest(&self) -> Option<Source> {
        self.by_source.iter().max_by_key(|(_, ids)| ids.len()).map(|(source, _)| *source)
    }
}

/// Whether one connection is a newcomer.
#[derive(Debug)]
pub(crate) struct Standing {
    /// Set while it is one.
    entry: Option<Newcomer>,
    /// Whether the client has sent a valid command.
    pub(crate) has_commanded: bool,
}

impl Standing {
    /// Adds a new connection, which has this ID, to the newcomers.
    pub(crate) fn new(all: &Lock<Newcomers>, source: Source, id: u64) -> Standing {
        Standing { entry: Some(all.lock().add(source, id)), has_commanded: false }
    }

    /// Records that the connection has sent something.
    pub(crate) fn on_activity(&mut self, all: &Lock<Newcomers>) {
        if let Some(entry) = &mut self.entry {
            all.lock().on_activity(entry);
        }
    }

    /// Makes the connection a newcomer again, unless it still is one.
    pub(crate) fn join(&mut self, all: &Lock<Newcomers>, source: Source, id: u64) {
        self.entry.get_or_insert_with(|| all.lock().add(source, id));
    }

    /// Removes the connection from the newcomers, if it is one.
    pub(crate) fn leave(&mut self, all: &Lock<Newcomers>) {
        if let Some(entry) = self.entry.take() {
            all.lock().remove(&entry);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CROWD: Source = Source::V4([10, 0, 0, 1]);
    const OTHER: Source = Source::V4([10, 0, 0, 2]);

    #[test]
    fn the_busiest_source_gives_way_and_of_it_the_connection_that_was_idle_for_longest() {
        let mut newcomers = Newcomers::default();
        let first = newcomers.add(OTHER, 0);
        let mut crowd: Vec<Newcomer> = (1..=4).map(|id| newcomers.add(CROWD, id)).collect();
        newcomers.on_activity(&mut crowd[0]);
        newcomers.remove(&crowd[1]);
        assert_eq!((newcomers.count(CROWD), newcomers.count(OTHER)), (3, 1));
        let mut next = || {
            let source = newcomers.busiest()?;
            newcomers.give_way(source)
        };
        assert_eq!([next(), next()], [Some(3), Some(4)]);
        next();
        next();
        assert_eq!(next(), None);
        // A connection that was displaced may still report its activity and its end.
        newcomers.remove(&first);
        newcomers.on_activity(&mut crowd[0]);
        assert_eq!(newcomers.count(OTHER) + newcomers.count(CROWD), 0);
    }
}

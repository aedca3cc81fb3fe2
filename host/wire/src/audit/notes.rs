//! The events of one node that wait for an entry of the log.
//!
//! Clients can cause them at any rate, so that of each category is bounded. Events that cannot leave
//! yet are counted: with an equal one, or else without their actor and their details.

use super::{Action, Actor, Event, Origin};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The number of different events of one category that wait with their actors.
const WAITING_MAX: usize = 64;
/// After a burst, a node records one event of a category at this interval.
const INTERVAL: Duration = Duration::from_secs(5);
/// The number of records in a burst.
const BURST: u32 = 100;

/// The content of an entry with the events of one node.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct NoteBatch {
    /// The id of the node.
    pub node: u64,
    /// Set if the node may send the batch again: a number for its run, and one that rises in it.
    pub id: Option<(u64, u64)>,
    /// The events, each with how long before the time of the entry it has happened, in milliseconds.
    pub events: Vec<(Event, i64)>,
}

/// The waiting events. All threads of a node add to them.
#[derive(Default, Debug)]
pub struct Notes(Mutex<Waiting>);

#[derive(Default, Debug)]
struct Waiting {
    /// Each with the time at which it has first happened.
    events: Vec<(Event, Instant)>,
    /// When a whole burst is possible again, by category.
    rested: BTreeMap<u8, Instant>,
}

impl Notes {
    /// Adds an event that happens now.
    pub fn add(&self, mut event: Event) {
        let events = &mut self.lock().events;
        let others = events.iter().filter(|(other, _)| other.category() == event.category()).count();
        if others >= WAITING_MAX && !events.iter().any(|(other, _)| is_alike(other, &event)) {
            (event.actor, event.action) = (Actor::UNKNOWN, Action::new(event.action.category, event.action.name));
        }
        match events.iter_mut().find(|(other, _)| is_alike(other, &event)) {
            Some((other, _)) => other.count += event.count,
            None => events.push((event, Instant::now())),
        }
    }

    /// Removes the events that may be recorded at this time.
    pub fn take(&self, now: Instant) -> Vec<(Event, Instant)> {
        let Waiting { events, rested } = &mut *self.lock();
        let has_turn = |(event, _): &mut (Event, Instant)| {
            let rested = rested.entry(event.category() as u8).or_insert(now);
            let next = now.max(*rested) + INTERVAL;
            (next <= now + INTERVAL * BURST).then(|| *rested = next).is_some()
        };
        events.extract_if(.., has_turn).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether two events differ at most in the port of their actors.
fn is_alike(one: &Event, other: &Event) -> bool {
    let is_same_machine = match (one.actor.from, other.actor.from) {
        (Some(Origin::Network(one)), Some(Origin::Network(other))) => one.ip() == other.ip(),
        (one, other) => one == other,
    };
    is_same_machine
        && (one.actor.kind, &one.actor.name) == (other.actor.kind, &other.actor.name)
        && (&one.action, one.outcome) == (&other.action, other.outcome)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::{Category, Outcome};
    use std::net::{Ipv4Addr, SocketAddr};

    #[test]
    fn a_flood_of_refusals_is_counted_in_few_records_and_delays_nothing_else() {
        let (notes, start) = (Notes::default(), Instant::now());
        let backup = Action::new(Category::Copies, "backup save").by(Actor::CLUSTER, Outcome::Done);
        let mut refusals = Vec::new();
        for second in (0..1_000).step_by(5) {
            for attempt in (0..250).filter(|_| second < 100) {
                let from = SocketAddr::from((Ipv4Addr::from(second * 50 + attempt), 1));
                notes.add(Action::login().by(Actor::UNKNOWN.at(from), Outcome::Denied));
            }
            notes.add(backup.clone());
            assert!(notes.lock().events.len() <= 66);
            let mut taken = notes.take(start + Duration::from_secs(second.into()));
            assert_eq!(taken.pop().map(|(event, _)| event).as_ref(), Some(&backup));
            refusals.extend(taken);
            assert!(refusals.len() <= 100 + second as usize / 5, "at {second} s");
        }
        assert_eq!(refusals.iter().map(|(event, _)| event.count).sum::<u64>(), 5_000);
    }
}

//! Memory budgets that all connections share, and the list of connections that wait for memory.
//!
//! A connection may grow as long as it then holds at most twice as much memory as is still free. A
//! few connections that hold much thus leave memory for many that hold little, and the large ones
//! share the memory evenly, however many there are. This is the dynamic threshold of Choudhury and
//! Hahne, "Dynamic queue length thresholds for shared-memory packet switches", 1998.

use crate::lock::Lock;
use outboard_wire::limits::redis::SMALL_BYTES;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::Waker;
use std::time::{Duration, Instant};

/// How many times its budget may be in use before even [`MemoryQuota::claim_beyond`] fails.
const OVERDRAFT_FACTOR: usize = 3;

/// The memory budget for one purpose. It can be used from any thread.
#[derive(Debug)]
#[repr(align(128))]
pub(crate) struct MemoryQuota {
    bytes_max: usize,
    used: AtomicUsize,
}

/// Memory that counts as used until this is dropped. It bridges the time between checking the
/// budget and updating it, so that several threads cannot each take the same free memory.
#[must_use]
pub(crate) struct Claim<'a> {
    quota: &'a MemoryQuota,
    bytes: usize,
}

impl Claim<'_> {
    /// Returns a part of the memory, which counts in another way now.
    pub(crate) fn release(&mut self, bytes: usize) {
        self.bytes -= bytes;
        self.quota.change(bytes, 0);
    }

    /// Leaves a part of the memory to the caller. It stays used, and never counts twice.
    pub(crate) fn hand_over(&mut self, bytes: usize) {
        self.bytes -= bytes;
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.quota.change(self.bytes, 0);
    }
}

impl MemoryQuota {
    pub(crate) fn new(bytes_max: usize) -> MemoryQuota {
        MemoryQuota { bytes_max, used: AtomicUsize::new(0) }
    }

    /// Returns the memory in use, in bytes.
    pub(crate) fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// Returns whether a connection that holds `held` bytes may take `more`. Up to [`SMALL_BYTES`]
    /// are always allowed.
    pub(crate) fn allows(&self, held: usize, more: usize) -> bool {
        self.allows_at(self.used(), held, more)
    }

    fn allows_at(&self, used: usize, held: usize, more: usize) -> bool {
        let free = self.bytes_max.saturating_sub(used + more);
        held + more <= SMALL_BYTES || (held + more) / 2 <= free
    }

    /// Claims `more` bytes if the budget [allows](Self::allows) them.
    pub(crate) fn claim(&self, held: usize, more: usize) -> Option<Claim<'_>> {
        self.claim_if(more, |used| self.allows_at(used, held, more))
    }

    /// Claims this many bytes if they are free. Half of the budget is enough for any size, because
    /// no more is ever taken from other connections.
    pub(crate) fn claim_free(&self, bytes: usize) -> Option<Claim<'_>> {
        self.claim_if(bytes, |used| used + bytes.min(self.bytes_max / 2) <= self.bytes_max)
    }

    /// Claims this many bytes for something that must not be lost, even beyond the budget.
    pub(crate) fn claim_beyond(&self, bytes: usize) -> Option<Claim<'_>> {
        self.claim_if(bytes, |used| used <= self.bytes_max.saturating_mul(OVERDRAFT_FACTOR))
    }

    /// Returns how many bytes are in use beyond the budget.
    pub(crate) fn overdraft(&self) -> usize {
        self.used().saturating_sub(self.bytes_max)
    }

    /// Counts this many bytes as used, unless they are not free and the budget is nearly full.
    /// Returns whether they count.
    pub(crate) fn take_unless_short(&self, bytes: usize) -> bool {
        let fits = |used| !self.is_nearly_full_at(used) || used + bytes <= self.bytes_max;
        self.take_if(bytes, fits)
    }

    fn claim_if(&self, bytes: usize, fits: impl Fn(usize) -> bool) -> Option<Claim<'_>> {
        self.take_if(bytes, fits).then(|| Claim { quota: self, bytes })
    }

    fn take_if(&self, bytes: usize, fits: impl Fn(usize) -> bool) -> bool {
        self.used.try_update(Ordering::Relaxed, Ordering::Relaxed, |used| fits(used).then_some(used + bytes)).is_ok()
    }

    /// Returns whether this many bytes are free.
    pub(crate) fn has(&self, bytes: usize) -> bool {
        self.used() + bytes <= self.bytes_max
    }

    /// Returns how many bytes are in use beyond half of the budget.
    pub(crate) fn excess(&self) -> usize {
        self.used().saturating_sub(self.bytes_max / 2)
    }

    /// Returns how much a connection should take that does not have to: so little that many of them
    /// together leave half of the budget free.
    pub(crate) fn modest_share(&self) -> usize {
        (self.bytes_max / 2).saturating_sub(self.used()) / 8
    }

    /// Returns whether less than a quarter of the budget is free.
    pub(crate) fn is_nearly_full(&self) -> bool {
        self.is_nearly_full_at(self.used())
    }

    fn is_nearly_full_at(&self, used: usize) -> bool {
        used > self.bytes_max / 4 * 3
    }

    /// Updates the memory in use when a connection that held `before` bytes now holds `now`.
    pub(crate) fn change(&self, before: usize, now: usize) {
        if now > before {
            self.used.fetch_add(now - before, Ordering::Relaxed);
        } else if now < before {
            self.used.fetch_sub(before - now, Ordering::Relaxed);
        }
    }
}

/// How much memory a connection waits for.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Need {
    /// That of one read from its socket.
    Small,
    Large,
}

/// The connections that wait for memory. Those that need little come first. Among equals, the
/// oldest and the newest take turns: none starves, and a crowd of requests that will never be
/// completed does not hold up those that come after it.
#[derive(Debug, Default)]
pub(crate) struct WaitingList {
    queue: Lock<Queue>,
    /// Lets connections release memory without the lock while none waits.
    has_waiting: AtomicBool,
}

#[derive(Debug, Default)]
struct Queue {
    /// The connections by their [`Need`], in the order in which they began to wait.
    waiting: [BTreeMap<u64, (Instant, Waker)>; 2],
    next: u64,
    is_turn_of_newest: bool,
}

impl Queue {
    fn remove(&mut self, place: &WaitingPlace) {
        self.waiting.iter_mut().for_each(|list| drop(list.remove(&place.number)));
    }
}

/// A connection's position in the list. The connection keeps it until it has got memory.
#[derive(Debug)]
pub(crate) struct WaitingPlace {
    number: u64,
    since: Instant,
}

impl WaitingList {
    /// Registers the connection, which is woken when it is its turn to try again.
    pub(crate) fn wait(&self, place: &mut Option<WaitingPlace>, need: Need, waker: &Waker) {
        let mut queue = self.queue.lock();
        let place = place.get_or_insert_with(|| {
            queue.next += 1;
            WaitingPlace { number: queue.next, since: Instant::now() }
        });
        queue.remove(place);
        queue.waiting[need as usize].insert(place.number, (place.since, waker.clone()));
        self.has_waiting.store(true, Ordering::Relaxed);
    }

    /// Removes a connection that has got its memory or has ended, and wakes the next one.
    pub(crate) fn leave(&self, place: &mut Option<WaitingPlace>) {
        if let Some(place) = place.take() {
            let mut queue = self.queue.lock();
            queue.remove(&place);
            queue.is_turn_of_newest = !queue.is_turn_of_newest;
            drop(queue);
            self.wake_next();
        }
    }

    /// Wakes the next connection after memory has been released.
    pub(crate) fn wake_next(&self) {
        if !self.has_waiting.load(Ordering::Relaxed) {
            return;
        }
        let mut queue = self.queue.lock();
        let pop = if queue.is_turn_of_newest { BTreeMap::pop_last } else { BTreeMap::pop_first };
        let next = queue.waiting.iter_mut().find_map(pop);
        self.has_waiting.store(next.is_some(), Ordering::Relaxed);
        drop(queue);
        if let Some((_, (_, waker))) = next {
            waker.wake();
        }
    }

    /// Returns how long the oldest connection with this need has been waiting.
    pub(crate) fn longest(&self, need: Need, now: Instant) -> Duration {
        let oldest = self.queue.lock().waiting[need as usize].first_key_value().map(|(_, (since, _))| *since);
        oldest.map_or(Duration::ZERO, |since| now.saturating_duration_since(since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_that_use_all_they_can_leave_memory_for_a_small_one() {
        for greedy in [1, 2, 10, 64, 1_000] {
            let quota = MemoryQuota::new(32 << 20);
            let mut held = vec![0; greedy];
            let step = 4 << 10;
            while let Some(held) = held.iter_mut().filter(|held| quota.allows(**held, step)).min() {
                quota.change(*held, *held + step);
                *held += step;
            }
            let least = held.iter().min().expect("some");
            let most = held.iter().max().expect("some");
            assert!(most - least <= step, "{greedy} share evenly");
            let free = (32 << 20) - quota.used();
            assert!(free + 2 * step >= most / 2, "{greedy} leave {free} bytes and hold {most} each");
            assert!(quota.allows(0, free / 2) && quota.has(free));
        }
    }

    #[test]
    fn a_small_amount_is_allowed_even_if_the_quota_is_exceeded() {
        let quota = MemoryQuota::new(1 << 20);
        quota.change(0, 2 << 20);
        assert!(quota.allows(0, SMALL_BYTES) && quota.allows(SMALL_BYTES / 2, SMALL_BYTES / 2));
        assert!(!quota.allows(0, SMALL_BYTES + 1) && !quota.allows(SMALL_BYTES, 1));
        quota.change(2 << 20, 0);
        assert_eq!(quota.used(), 0);
    }

    #[test]
    fn claimed_memory_cannot_be_claimed_again_until_it_is_returned() {
        let quota = MemoryQuota::new(1 << 20);
        let claim = quota.claim(0, 600 << 10).expect("it leaves enough");
        assert!(quota.claim(0, 600 << 10).is_none() && quota.claim_free(600 << 10).is_none());
        drop(claim);
        assert!(quota.claim_free(1 << 20).is_some());
        assert_eq!(quota.used(), 0);
    }

    #[test]
    fn small_needs_come_first_and_then_the_oldest_and_the_newest_take_turns() {
        let list = WaitingList::default();
        let mut places: [Option<WaitingPlace>; 5] = Default::default();
        for (number, place) in places.iter_mut().enumerate() {
            list.wait(place, if number == 2 { Need::Small } else { Need::Large }, Waker::noop());
        }
        assert!(list.longest(Need::Small, Instant::now() + Duration::from_secs(5)) >= Duration::from_secs(5));
        let woken = |places: &[Option<WaitingPlace>]| {
            let is_listed =
                |place: &WaitingPlace| list.queue.lock().waiting.iter().any(|it| it.contains_key(&place.number));
            places.iter().position(|place| place.as_ref().is_some_and(|place| !is_listed(place)))
        };
        list.wake_next();
        // It gets no memory, and keeps its turn.
        list.wait(&mut places[2], Need::Small, Waker::noop());
        list.wake_next();
        let mut order = Vec::new();
        while let Some(number) = woken(&places) {
            order.push(number);
            list.leave(&mut places[number]);
        }
        assert_eq!(order, [2, 4, 0, 3, 1]);
    }
}

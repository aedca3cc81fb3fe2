//! Finds out which responses with [returns](outboard_wire::returns) have reached the program that asked.
//!
//! A client that can tell sets [`TELLS`] in the ids of its requests. The node sets [`NOTICE`] in the id of
//! such a response, and the client answers with frames that have the same id and a [`Notice`] of one byte.
//! A client of an earlier release tells nothing, so its response counts as taken when it is sent.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use outboard_wire::limits::REQUESTS_PER_CONNECTION_MAX;
use outboard_wire::returns::Receipt;
use tokio::sync::Notify;

/// The bit in the id of a request whose client sends notices.
pub(crate) const TELLS: u64 = 1 << 63;
/// The bit in the id of a response that asks for notices, and in those notices.
pub(crate) const NOTICE: u64 = 1 << 62;

/// How long a client may be silent after [`Notice::Arrived`] before the response counts as taken.
const SILENCE: Duration = Duration::from_secs(1);
/// Interval at which a connection looks for such silence.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// What a client tells about a response.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Notice {
    /// The program is about to get it. It may exit with it before the next notice is sent.
    Arrived = 0,
    /// The program has it.
    Taken = 1,
    /// The program no longer waits for it.
    Dropped = 2,
}

impl Notice {
    /// The id and the content of a frame, if it is a notice.
    pub(crate) fn decode(frame: &[u8]) -> Option<(u64, Notice)> {
        let (id, &[code]) = frame.split_first_chunk()? else { return None };
        let notice = [Notice::Arrived, Notice::Taken, Notice::Dropped].into_iter().find(|it| *it as u8 == code)?;
        Some((u64::from_le_bytes(*id), notice)).filter(|(id, _)| id & (TELLS | NOTICE) == TELLS | NOTICE)
    }
}

/// The responses of one connection that are under way, by their ids.
pub(crate) struct Arrivals {
    /// `None` once the connection has ended.
    expected: Mutex<Option<BTreeMap<u64, Expected>>>,
    has_arrived: Notify,
}

struct Expected {
    receipt: Receipt,
    arrived_at: Option<Instant>,
}

impl Arrivals {
    pub(crate) fn new() -> Arrivals {
        Arrivals { expected: Mutex::new(Some(BTreeMap::new())), has_arrived: Notify::new() }
    }

    /// The response to this request is about to be queued. Returns the id that it must have.
    pub(crate) fn expect(&self, id: u64, receipt: Receipt) -> u64 {
        match self.lock().as_mut() {
            Some(_) if id & TELLS == 0 => receipt.confirm(),
            // A client has no more requests in flight, unless it withholds its notices.
            Some(all) if all.len() < 2 * REQUESTS_PER_CONNECTION_MAX => {
                all.insert(id | NOTICE, Expected { receipt, arrived_at: None });
                return id | NOTICE;
            }
            Some(_) | None => {}
        }
        id
    }

    /// Handles a frame if it is a notice, and returns whether it is.
    pub(crate) fn take_notice(&self, frame: &[u8]) -> bool {
        Notice::decode(frame).map(|(id, notice)| self.on_notice(id, notice)).is_some()
    }

    fn on_notice(&self, id: u64, notice: Notice) {
        let mut all = self.lock();
        let Some(Entry::Occupied(mut expected)) = all.as_mut().map(|all| all.entry(id)) else { return };
        match notice {
            Notice::Arrived => {
                expected.get_mut().arrived_at.get_or_insert_with(Instant::now);
                self.has_arrived.notify_one();
            }
            Notice::Taken => expected.remove().receipt.confirm(),
            Notice::Dropped => drop(expected.remove()),
        }
    }

    /// Confirms the responses after whose arrival the client is silent, for as long as it runs.
    pub(crate) async fn watch(&self) {
        loop {
            self.has_arrived.notified().await;
            while self.confirm_arrived(SILENCE) {
                tokio::time::sleep(CHECK_EVERY).await;
            }
        }
    }

    /// The connection has ended, so whatever has not arrived goes back.
    pub(crate) fn end(&self) {
        self.confirm_arrived(Duration::ZERO);
        self.lock().take();
    }

    /// Confirms the responses that have arrived at least this long ago. Returns whether later ones are left.
    fn confirm_arrived(&self, age: Duration) -> bool {
        let mut all = self.lock();
        let Some(all) = all.as_mut() else { return false };
        let silent = all.extract_if(.., |_, expected| expected.arrived_at.is_some_and(|at| at.elapsed() >= age));
        silent.for_each(|(_, expected)| expected.receipt.confirm());
        all.values().any(|expected| expected.arrived_at.is_some())
    }

    fn lock(&self) -> MutexGuard<'_, Option<BTreeMap<u64, Expected>>> {
        self.expected.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

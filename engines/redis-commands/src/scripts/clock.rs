//! The microseconds that TIME returns in a script.
//!
//! The log's time has only milliseconds, and many entries share one. Scripts name things after
//! TIME, as a rate limiter does with its requests, so no two readings in the log may be equal. Each
//! is a microsecond after the last one, or at the start of the log's millisecond if that is later.
//! So the clock leaves that millisecond only after 900 readings, which take longer than that to
//! run.
//!
//! A read cannot store its readings. So that none of them is later than the next one of a write,
//! its clock stands still, as that of Redis does during any script.
//!
//! The record has the log's time of the last reading in milliseconds, and the reading. Both have 8
//! bytes, little-endian, so a new reading needs no space on a full disk.

use outboard_lua::codec::Reader;
use outboard_sdk::{Random, Store, View};

use super::catalog::{CLOCK_KEY, RING};

/// The first reading of a millisecond has one of this many endings, because some scripts choose a
/// shard or a delay by the last digits.
const FIRST_READINGS: u64 = 100;

/// The clock during one script. Its times are in microseconds since 1970.
pub(super) struct Clock {
    /// The earliest reading in the log's millisecond.
    first_micros: u64,
    last_micros: u64,
}

impl Clock {
    pub(super) fn load(view: &View) -> Clock {
        let now_ms = view.now_ms();
        let stored = view.get(RING, CLOCK_KEY).map(|record| {
            let reader = &mut Reader(&record);
            (u64::from_le_bytes(reader.array()), u64::from_le_bytes(reader.array()))
        });
        // A reading from the future is void: an admin has stepped the log's time back.
        let last_micros = stored.filter(|(time_ms, _)| *time_ms <= now_ms).map_or(0, |(_, micros)| micros);
        Clock { first_micros: 1000 * now_ms + Random::new(now_ms).below(FIRST_READINGS), last_micros }
    }

    /// Returns a time that is not before any earlier reading.
    pub(super) fn peek(&self) -> u64 {
        self.first_micros.max(self.last_micros)
    }

    /// Returns a time that is after all earlier readings.
    pub(super) fn advance(&mut self) -> u64 {
        self.last_micros = self.first_micros.max(self.last_micros + 1);
        self.last_micros
    }

    pub(super) fn save(&self, store: &mut Store) {
        let record = [store.now_ms(), self.last_micros].map(u64::to_le_bytes);
        store.put(RING, CLOCK_KEY, record.as_flattened());
    }
}

#[cfg(test)]
mod tests {
    use outboard_sdk::testing::MemoryTables;
    use outboard_sdk::{Moment, ReadAccess};

    use super::*;

    #[test]
    fn the_clock_follows_a_step_back_of_the_log() {
        let mut tables = MemoryTables::default();
        let [first, second, back] = [9_000, 9_000, 5_000].map(|time_ms| {
            let store = &mut Store::new(&mut tables, Moment { index: 1, time_ms, seed: 1 });
            let mut clock = Clock::load(&store.view());
            let micros = clock.advance();
            clock.save(store);
            micros
        });
        assert_eq!((first / 1_000, second, back / 1_000), (9_000, first + 1, 5_000));
    }
}

//! The connections that are refused on and on. After a drain they can add nothing, so that the backlog
//! shrinks.

use super::CONNECTIONS_MAX;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A connection with this many refusals is a producer. The jobs of a worker fail before that.
pub(super) const PRODUCER_REFUSALS: u8 = 64;
/// A producer that has tried to add nothing for this long is none any more, in milliseconds. It may have
/// been a job that ignores errors.
pub(super) const PRODUCER_PAUSE_MS: u64 = 10_000;

/// The connections that were refused last.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Producers(BTreeMap<u64, Refused>);

#[derive(Copy, Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
struct Refused {
    count: u8,
    /// The log's time at the last refusal, in milliseconds since 1970.
    time_ms: u64,
    /// Whether it was a producer at the last drain.
    is_barred: bool,
}

impl Producers {
    /// Whether a write of this connection is refused, whatever room there is.
    pub(super) fn bars(&mut self, connection: u64, time_ms: u64) -> bool {
        let Some(refused) = self.0.get_mut(&connection).filter(|it| it.is_barred) else { return false };
        if time_ms.saturating_sub(refused.time_ms) > PRODUCER_PAUSE_MS {
            self.forget(connection);
            return false;
        }
        refused.time_ms = time_ms;
        true
    }

    pub(super) fn count_refusal(&mut self, connection: u64, time_ms: u64) {
        if self.0.len() >= CONNECTIONS_MAX
            && !self.0.contains_key(&connection)
            && let Some((&oldest, _)) = self.0.iter().min_by_key(|(_, refused)| refused.time_ms)
        {
            self.forget(oldest);
        }

        let refused = self.0.entry(connection).or_default();
        refused.count = refused.count.saturating_add(1);
        refused.time_ms = time_ms;
    }

    pub(super) fn forget(&mut self, connection: u64) {
        self.0.remove(&connection);
    }

    /// Bars the producers, and forgets all other connections.
    pub(super) fn on_drain(&mut self) {
        // The writes that belong to no known connection may be anybody's.
        self.0.retain(|connection, refused| *connection != 0 && refused.count >= PRODUCER_REFUSALS);
        for refused in self.0.values_mut() {
            refused.is_barred = true;
        }
    }
}

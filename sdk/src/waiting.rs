//! Commands that let their client wait for data.

/// What a client waits for. A command that finds nothing passes it to `store.wait` and replies as
/// usual. The client gets that reply only after the timeout; until then it runs the command again
/// whenever `store.wake` gives it a turn. The cluster does not wait, and waiting costs it nothing.
///
/// ```
/// use outboard_sdk::{Key, Result, Store, Table, Wait, command};
///
/// outboard_sdk::engine! {
///     name: "tickets", version: "0.1.0", layout: "tickets/1",
///     tables: { TICKETS: Table<u64> = 0 },
///     commands: [give, take],
/// }
///
/// /// GIVE counter -- adds a ticket.
/// #[command(write)]
/// fn give(store: &mut Store, counter: Key) -> Result<u64> {
///     let tickets = TICKETS.get(store, &counter)?.unwrap_or(0) + 1;
///     TICKETS.put(store, &counter, &tickets);
///     store.wake(&counter, tickets);
///     Ok(tickets)
/// }
///
/// /// TAKE counter milliseconds -- takes a ticket, or waits for one.
/// #[command(write, waits)]
/// fn take(store: &mut Store, counter: Key, timeout_ms: u64) -> Result<bool> {
///     let Some(left) = TICKETS.get(store, &counter)?.unwrap_or(0).checked_sub(1) else {
///         store.wait(Wait::on([&counter], timeout_ms));
///         return Ok(false);
///     };
///     TICKETS.put(store, &counter, &left);
///     store.wake(&counter, left);
///     Ok(true)
/// }
/// # fn main() {
/// let mut bench = outboard_sdk::testing::TestEngine::new(&ENGINE);
/// assert_eq!(bench.run("TAKE desk 500"), "(false)");
/// assert_eq!(bench.tables().effects().wait(), Some(&Wait::on(["desk"], 500)));
/// # }
/// ```
#[derive(Clone, Eq, PartialEq, Debug)]
#[non_exhaustive]
pub struct Wait {
    /// The keys of the selected database at which something may appear: at most 100,000.
    pub keys: Vec<Vec<u8>>,
    /// See [`Wait::class`].
    pub class: Vec<u8>,
    /// How long the client waits, in milliseconds; 0 is forever.
    pub timeout_ms: u64,
    /// The command that the client runs at its turn; empty for the same one.
    pub retry: Vec<Vec<u8>>,
}

impl Wait {
    /// If this is the first argument of [`Wait::retry`], the next one is a number of milliseconds.
    /// The client then runs the command after that time, even if no key is woken. The command gets
    /// both arguments, and must skip them.
    pub const AFTER: &str = "!AFTER";

    /// The first word of a [`Wait::retry`] that [`Wait::commit`] has set.
    pub const COMMIT: &str = "!COMMIT";

    /// Lets the reply of a read count only after a write, as when a cursor advances. The read does
    /// the work without holding up other writes, and passes what is to be stored in `write`.
    ///
    /// The client runs `write` at once and exactly once. If that replies `false`, because the tables
    /// have changed meanwhile, the client runs the read again. If it fails, the client gets its error.
    ///
    /// If a full disk refuses the write, the client runs the read again too, so ask for as little as you
    /// can once the context [`has_waited`](crate::Context::has_waited). After a second refusal, the client
    /// runs the read without [`may_wait`](crate::Context::may_wait).
    ///
    /// The write does not have the limits of the user. So begin its name with `HOUSEKEEPING.`, which
    /// hides it, and refuse it unless the context [`has_waited`](crate::Context::has_waited). Scripts
    /// of tests run the write, but `TestEngine::call` does not.
    pub fn commit(write: Vec<Vec<u8>>) -> Wait {
        let retry = [Wait::COMMIT.into()].into_iter().chain(write).collect();
        // Only a client of an earlier release reaches this timeout.
        Wait { keys: Vec::new(), class: Vec::new(), timeout_ms: 1, retry }
    }

    /// Waits until one of these keys is woken, for at most `timeout_ms`, or forever if that is 0.
    pub fn on<K: AsRef<[u8]>>(keys: impl IntoIterator<Item = K>, timeout_ms: u64) -> Wait {
        let keys = keys.into_iter().map(|key| key.as_ref().to_vec()).collect();
        Wait { keys, class: Vec::new(), timeout_ms, retry: Vec::new() }
    }

    /// Separates clients that wait for different things at the same key. Those of one class take
    /// turns in the order of their arrival, and if one finds nothing, the others do not try.
    pub fn class(self, class: impl Into<Vec<u8>>) -> Wait {
        Wait { class: class.into(), ..self }
    }

    /// Sets the command that the client runs at its turn, with its name first. It must write if
    /// the first one does, and read otherwise.
    pub fn retry(self, command: Vec<Vec<u8>>) -> Wait {
        Wait { retry: command, ..self }
    }
}

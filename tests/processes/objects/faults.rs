//! What can go wrong between a client and an object store, and a seeded choice of it.

use outboard_sim::random::Random;

/// The kind of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Operation {
    List,
    Get,
    Put,
    Delete,
    DeleteMany,
    ListUploads,
    Start,
    Part,
    Complete,
    Abort,
    /// A request to STS.
    AssumeRole,
}

/// What the proxy does with one request.
#[derive(Clone, Debug)]
pub(crate) enum Fault {
    /// Answers with this status and error code, without asking the store.
    Refuse(u16, &'static str),
    /// Answers with this status, which headers may follow, and this body.
    Answer(&'static str, String),
    /// Resets the connection before the store has the request.
    Reset,
    /// Resets the connection after the store has acted.
    LoseAnswer,
    /// Answers 500 after the store has acted.
    FailAfter,
    /// Closes the connection, and passes the request on after so many milliseconds.
    Late(u64),
    /// Passes the request on after so many milliseconds.
    Delay(u64),
    /// Closes the connection after this percentage of the answer's body.
    Cut(usize),
    /// Sends half of the answer, and then waits until the client gives up.
    Stall,
    /// Changes a byte of the request's body.
    Damage,
    /// Divides a listing into an empty page and pages of so many objects.
    Pages(usize),
    /// Reports success where the store has refused a condition.
    IgnoreCondition,
}

/// Draws a fault after which a client must try again or go on.
pub(crate) fn transient(random: &mut Random, operation: Operation) -> Fault {
    let refusals = [(500, "InternalError"), (502, ""), (503, "SlowDown"), (429, ""), (400, "RequestTimeout")];
    match (random.below(10), operation) {
        (0..4, Operation::List) => Fault::Pages(random.between(2, 9) as usize),
        (0..3, Operation::Get) | (4, _) => Fault::Cut(random.below(100) as usize),
        (0..3, Operation::Complete) => Fault::Refuse(200, "InternalError"),
        (0, Operation::Put) => Fault::Refuse(409, "ConditionalRequestConflict"),
        (1, Operation::Put | Operation::Part) => Fault::Damage,
        (5, _) => Fault::Reset,
        (6, _) => Fault::LoseAnswer,
        (7, _) => Fault::FailAfter,
        (8, _) => Fault::Delay(random.scale(1, 400)),
        _ => {
            let &(status, code) = random.pick(&refusals);
            Fault::Refuse(status, code)
        }
    }
}

/// Bytes that do not compress.
pub(crate) fn noise(random: &mut Random, length: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(length + 8);
    while bytes.len() < length {
        bytes.extend_from_slice(&random.number().to_le_bytes());
    }
    bytes.truncate(length);
    bytes
}

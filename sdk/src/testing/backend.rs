//! What a script needs of an engine. [`TestEngine`](super::TestEngine) implements it natively, and
//! `outboard engine test` with a component in the sandbox, so that a script means the same on both.

use crate::caller::Caller;
use crate::context::Context;
use crate::store::Moment;

pub use super::driver::Driver;
pub use super::script::{Cause, ScriptError, play, scripts_in};
pub use super::script_file::script_text;

/// The name of a command and its arguments.
pub type Words = Vec<Vec<u8>>;

/// An engine with its tables.
pub trait Backend {
    /// Describes the command of the engine that these words call.
    fn kind(&self, words: &[Vec<u8>]) -> Option<Kind>;

    /// Makes the checks of a node before it runs a command. The error is the client's.
    fn admit(&self, words: &[Vec<u8>]) -> Result<(), String>;

    /// Admits and runs a command that does not write.
    fn read(&mut self, call: Call) -> Result<Done, Stop>;

    /// Admits and runs a command that writes.
    fn write(&mut self, call: Call) -> Result<Done, Stop>;

    /// Runs admitted commands as one entry of the log. The error has the position of the command
    /// that has ended it; nothing is kept then.
    fn transaction(&mut self, calls: Vec<Call>) -> Result<Vec<Done>, (usize, Stop)>;

    /// Runs a command that examines derived tables, with the highest limits, and discards all that it
    /// does. Returns `None` if the engine has no such tables, or if the command exceeds a limit.
    fn examine(&mut self, _: Call) -> Option<Result<Vec<u8>, Stop>> {
        None
    }

    /// The commands that follow have the default limits of a cluster, or else the tight ones.
    fn set_limits(&mut self, _are_full: bool) {}

    /// The commands that follow belong to this line of a script.
    fn on_line(&mut self, _number: usize) {}
}

/// How a command runs.
#[derive(Copy, Clone, Default, Debug)]
pub struct Kind {
    /// Whether it goes through the log.
    pub writes: bool,
    /// Whether it may let its client wait.
    pub waits: bool,
}

/// A command, as the engine receives it.
#[derive(Clone, Debug)]
pub struct Call {
    /// Its index, time and seed.
    pub at: Moment,
    /// What its client has chosen.
    pub context: Context,
    /// Who has sent it.
    pub caller: Option<Caller>,
    /// Its name and arguments.
    pub words: Words,
}

/// A command that has replied.
#[derive(Default, Debug)]
pub struct Done {
    /// One value in RESP3 notation.
    pub reply: Vec<u8>,
    /// Channel and text of each message.
    pub messages: Vec<[Vec<u8>; 2]>,
    /// Name and key of each event.
    pub events: Vec<[Vec<u8>; 2]>,
    /// Whom it wakes.
    pub wakes: Vec<Wake>,
    /// What its client waits for.
    pub wait: Option<Blocked>,
}

/// What a command tells waiting clients.
#[derive(Copy, Clone, Debug)]
pub enum Wake {
    /// Tells whether clients can find something at a key.
    Key {
        /// A hash of the database and the key.
        key: u64,
        /// How many clients can.
        count: u32,
    },
    /// Clients may find something at any key of this database.
    Database(u32),
}

/// What a client waits for: a [`Wait`](crate::Wait) with hashes.
#[derive(Debug)]
pub struct Blocked {
    /// The keys, as in [`Wake::Key`].
    pub keys: Vec<u64>,
    /// A hash of the class of clients that take turns; `None` for a read.
    pub class: Option<u64>,
    /// How long the client waits, in milliseconds; 0 is forever.
    pub timeout_ms: u64,
    /// The next command; empty for the same one.
    pub retry: Words,
}

/// The reason why a command has not replied.
#[derive(Debug)]
pub enum Stop {
    /// The engine or the node has rejected it with this error.
    Rejected(String),
    /// The engine has panicked or exceeded a limit.
    Failed(Failure),
    /// The test can't continue, whatever reply it expects.
    Broken(String),
}

/// A failure of the engine.
#[derive(Debug)]
pub struct Failure {
    /// The error that a Redis client gets, such as `ERR ENGINE trapped`.
    pub error: String,
    /// What the author has to know, such as the message and the line of a panic.
    pub detail: String,
}

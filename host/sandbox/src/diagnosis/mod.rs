//! Tells an author why and where a command has failed, and which functions use its fuel.
//!
//! Invariant: nothing here reaches a reply or the replicated state. The frames of a backtrace can
//! differ between nodes, and only the tools of an author know source lines.
//!
//! | module | job |
//! | --- | --- |
//! | `profile` | samples the fuel of commands |
//! | `node_log` | writes failures to the node's log, at a bounded rate |
//! | `frames` | names the functions of a backtrace, and finds the author's |
//! | `sources` | reads the debug information of a quick build |
//!
//! The tests are in `tests/sandbox/diagnosis.rs` and `tests/sandbox/profile.rs`.

mod frames;
mod node_log;
mod profile;
mod sources;

use std::fmt;

use outboard_wire::engine_log::Level;
use wasmtime::WasmBacktrace;

use crate::component::Component;
use crate::engine_log::Lines;
use crate::outcome::Failure;
use crate::reason::Reason;
pub use frames::Frame;
pub(crate) use node_log::NodeLog;
pub use profile::{FunctionFuel, Profiler};
pub(crate) use sources::Sources;

/// Maximum number of lines of a backtrace.
const SHOWN_FRAMES_MAX: usize = 12;

/// What the host knows when a call fails. Most are dropped unread, because the command runs again.
#[derive(Debug)]
pub(crate) struct Incident {
    pub(crate) reason: Reason,
    /// `None` if the engine had returned before the host noticed the mistake.
    pub(crate) backtrace: Option<WasmBacktrace>,
    /// Whether the failed call had waited in the engine's queue, so the backtrace is of a later
    /// one.
    pub(crate) is_late: bool,
}

/// Why and where an engine has failed. It quotes no keys and values.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Diagnosis {
    /// The failure of the call.
    pub failure: Failure,
    /// The cause, on one line.
    pub reason: String,
    /// Whether the engine has logged the message of a panic, which says more than the reason.
    pub is_panic: bool,
    /// The calls that led to the failure, the innermost first. Frames of libraries are left out.
    pub frames: Vec<Frame>,
    /// Whether frames are missing because the engine has no names of functions.
    pub lacks_names: bool,
    /// Whether the engine had made the failed call earlier, and the frames show where that was
    /// noticed.
    pub is_late: bool,
}

impl Incident {
    /// A mistake in what an export has returned.
    pub(crate) fn after_return(reason: Reason) -> Box<Incident> {
        Box::new(Incident { reason, backtrace: None, is_late: false })
    }

    /// Whether a replay without the queue would find a better backtrace. The place at which the
    /// fuel ends is a matter of chance anyway.
    pub(crate) fn needs_replay(&self) -> bool {
        self.is_late && self.reason != Reason::OutOfFuel
    }

    pub(crate) fn diagnose(&self, component: &Component) -> Diagnosis {
        let places = self.backtrace.as_ref().map(frames::places).unwrap_or_default();
        let frames = frames::resolve(component, &places).concat();
        Diagnosis {
            failure: self.reason.failure(),
            reason: self.reason.to_string(),
            is_panic: self.reason == Reason::Panic,
            lacks_names: frames.iter().any(|frame| frame.origin == frames::Origin::Unnamed),
            frames: frames::of_interest(frames),
            is_late: self.needs_replay(),
        }
    }
}

impl Diagnosis {
    /// The backtrace as lines of text. The frames of a recursion are folded.
    pub fn backtrace(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for same in self.frames.chunk_by(Frame::eq) {
            match same.len() {
                1 => lines.push(format!("at {}", same[0])),
                count => lines.push(format!("at {}, {count} times", same[0])),
            }
        }
        if lines.len() > SHOWN_FRAMES_MAX {
            lines.truncate(SHOWN_FRAMES_MAX);
            lines.push("and more".to_owned());
        }
        if self.is_late {
            lines.push("the engine had queued this call earlier, so the place of the mistake is unknown".to_owned());
        }
        lines
    }

    /// Completes what the failed call has logged: the message of a panic gets the backtrace, and
    /// any other failure gets a message.
    pub(crate) fn add_to(&self, lines: &mut Lines) {
        let panic = lines.pop_if(|(level, _)| self.is_panic && *level == Level::Error);
        let first = panic.map_or_else(|| self.to_string(), |(_, text)| text);
        lines.push((Level::Error, [vec![first], self.backtrace()].concat().join("\n")));
    }
}

impl fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.failure, self.reason)
    }
}

//! The engine's housekeeping: work that becomes due with time and that no client requests, such as
//! removing expired keys.
//!
//! Once a second, the leader asks the engine when its next housekeeping is due, with a read on its
//! own tables. If that time has come, it proposes a command that does a small part of the work, and
//! repeats this until nothing is due. It runs one part at a time and at most one per tick, so that
//! most of the time for applying entries is left to clients. If nothing is due, nothing is written
//! to the log.
//!
//! The two commands are a convention between Outboard and engines. `sdk/src/lib.rs` describes it.

use super::Core;
use crate::action::Action;
use crate::jobs::Query;
use crate::reply::{OwnRequest, ReplyHandle};
use bytes::Bytes;
use outboard_wire::Blob;
use outboard_wire::client::Response;
use outboard_wire::command::Command;

/// The command that returns when housekeeping is due.
const DUE: &[u8] = b"HOUSEKEEPING-DUE";
/// The command that does a part of the work and returns when the next part is due.
const RUN: &[u8] = b"HOUSEKEEPING";
/// Interval between two `HOUSEKEEPING-DUE` commands, in ticks: one second.
const CHECK_TICKS: u32 = 20;
/// Delay after a command that failed, in ticks: one minute.
const RETRY_TICKS: u32 = 1_200;

/// The leader's state of the engine's housekeeping.
#[derive(Default)]
pub(super) struct Housekeeping {
    /// Whether the last command is not answered yet.
    is_running: bool,
    /// The reply to the last command, which says when the next part is due.
    answer: Option<Response>,
    /// Ticks until the leader asks the engine again.
    wait: u32,
}

impl Housekeeping {
    /// The last command was answered. The next tick acts on that.
    pub(super) fn on_answer(&mut self, response: Response) {
        self.is_running = false;
        self.answer = Some(response);
    }
}

impl Core {
    /// Asks the engine when work is due, processes its reply, or runs the next part. Called at
    /// every tick.
    pub(super) fn run_housekeeping(&mut self, out: &mut Vec<Action>) {
        if self.housekeeping.is_running {
            return;
        }
        if let answer @ Some(_) = self.housekeeping.answer.take() {
            self.housekeeping.wait = CHECK_TICKS;
            match answer {
                Some(Response::Reply(due)) => {
                    if time_ms(&due).is_some_and(|due_ms| due_ms <= self.log_time_ms()) {
                        self.start_housekeeping();
                    }
                }
                Some(Response::Rejected(why) | Response::Failed(why)) => {
                    tracing::warn!(%why, "the engine's housekeeping failed; trying again in a minute");
                    self.housekeeping.wait = RETRY_TICKS;
                }
                // Leadership has changed, or the node is stopping.
                Some(_) | None => {}
            }
            return;
        }
        self.housekeeping.wait = self.housekeeping.wait.saturating_sub(1);
        if self.housekeeping.wait == 0 && self.is_leader() && self.supports_housekeeping() {
            let query = Query {
                arguments: vec![Bytes::from_static(DUE)],
                time_ms: Some(self.log_time_ms()),
                reply: ReplyHandle::Core(OwnRequest::Housekeeping),
                received_us: self.now.mono_us,
                deadline_us: u64::MAX,
            };
            self.run_queries(vec![query], out);
            self.housekeeping.is_running = true;
        }
    }

    /// Proposes the command that does the next part of the work.
    fn start_housekeeping(&mut self) {
        // If the proposal is refused, the engine is asked again later.
        let reply = ReplyHandle::Core(OwnRequest::Housekeeping);
        self.housekeeping.is_running = self.propose_own(Command::Engine(vec![Blob(RUN)]), reply);
    }

    /// Whether the active engine has both housekeeping commands.
    fn supports_housekeeping(&self) -> bool {
        let has = |name, writes| {
            let spec = self.component.as_ref().and_then(|component| component.command(name));
            spec.is_some_and(|spec| spec.writes == writes && spec.arguments_min == 0)
        };
        has(DUE, false) && has(RUN, true)
    }
}

/// Parses the time in a reply. Returns `None` if the reply is nil or not a number.
fn time_ms(reply: &[u8]) -> Option<u64> {
    let digits = reply.strip_prefix(b":").or_else(|| reply.strip_prefix(b"("))?.strip_suffix(b"\r\n")?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_nonnegative_integer_is_a_valid_time() {
        assert_eq!(time_ms(b":1700000000000\r\n"), Some(1_700_000_000_000));
        assert_eq!(time_ms(b"(18446744073709551615\r\n"), Some(u64::MAX));
        for other in [&b"_\r\n"[..], b":-1\r\n", b"$1\r\n7\r\n", b":7", b""] {
            assert_eq!(time_ms(other), None);
        }
    }
}

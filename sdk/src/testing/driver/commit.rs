//! Runs the write that a read asks for with [`Wait::commit`].

use super::Driver;
use crate::context::Context;
use crate::testing::backend::{Backend, Call, Done, Kind, Stop};
use crate::waiting::Wait;

/// Maximum number of commits for one command, as in a cluster.
const COMMITS_MAX: usize = 16;
/// The reply of a write that has found its read outdated.
const OUTDATED: &[u8] = b"#f\r\n";

impl Driver {
    /// Runs a read, and its commit if it has one.
    pub(super) fn read(&mut self, backend: &mut dyn Backend, mut call: Call) -> Result<Done, Stop> {
        if !call.context.may_wait {
            return backend.read(call);
        }
        for _ in 0..COMMITS_MAX {
            let mut done = backend.read(call.clone())?;
            let is_commit = |retry: &[Vec<u8>]| retry.first().is_some_and(|word| word == Wait::COMMIT.as_bytes());
            let Some(mut commit) = done.wait.take_if(|wait| is_commit(&wait.retry)) else { return Ok(done) };

            let context = Context { has_waited: true, ..call.context };
            let write = self.call(Kind { writes: true, waits: false }, context, commit.retry.split_off(1));
            let written = backend.write(Call { caller: None, ..write })?;
            if written.reply.starts_with(b"-") {
                return Ok(written);
            }
            if written.reply != OUTDATED {
                return Ok(Done { reply: done.reply, ..written });
            }
            self.report(written);
            call = Call { at: self.moment, context, ..call };
        }
        Err(Stop::Broken(format!("the read is still outdated after {COMMITS_MAX} commits")))
    }
}

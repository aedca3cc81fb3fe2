//! Compares the derived tables of a test with a rebuild.

use super::{Driver, Problem};
use crate::context::Context;
use crate::hooks::name;
use crate::store::Moment;
use crate::testing::backend::{Backend, Call, Stop};
use crate::testing::notation::show;

/// A comparison takes as long as there are keys. So for each this many keys, a script runs one more
/// write before the next one.
const KEYS_PER_WRITE: u64 = 200;

/// The last comparison.
#[derive(Default)]
pub(super) struct Compared {
    /// The index of the last entry before it, and its time.
    at: (u64, u64),
    keys: u64,
}

impl Driver {
    /// Fails if a derived table differs from a rebuild. Unless it `is_last`, it may wait for more writes.
    pub(in crate::testing) fn compare_derived(
        &mut self,
        backend: &mut dyn Backend,
        is_last: bool,
    ) -> Result<(), Problem> {
        let at = (self.moment.index, self.moment.time_ms);
        let writes = at.0 - self.compared.at.0;
        if at == self.compared.at || !is_last && writes < self.compared.keys / KEYS_PER_WRITE {
            return Ok(());
        }
        self.compared.at = at;
        let call = Call {
            at: Moment { seed: 0, ..self.moment },
            context: Context::default(),
            caller: None,
            words: vec![name::COMPARE.into()],
        };
        match backend.examine(call) {
            None => Ok(()),
            Some(Ok(reply)) => {
                self.compared.keys = show(&reply).trim_start_matches("(integer) ").parse().unwrap_or(0);
                Ok(())
            }
            Some(Err(Stop::Rejected(why) | Stop::Broken(why))) => {
                Err(Problem::Broken(why.trim_start_matches("ERR ").to_owned()))
            }
            Some(Err(Stop::Failed(failure))) => Err(Problem::Failed(failure).during("a rebuild of the derived tables")),
        }
    }
}

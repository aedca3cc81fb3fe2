//! Tells whether a read has only filled a cache in the variables of its library.
//!
//! A cache makes no difference to any reply. No program can decide that for all arguments, so the
//! function runs again in the situations in which other state shows:
//!
//! | run | the change is no cache if | example |
//! | --- | --- | --- |
//! | on the changed variables | the reply differs, or it assigns them again | `n = n + 1` |
//! | without the new fields | it fills them, and the reply differs | `t[x] = t[x] or next_id()` |
//! | with another value of a stored argument | the first value stays | `t[x] = t[x] or owner` |

use outboard_lua::libraries::math;
use outboard_lua::{Changes, Word};
use outboard_sdk::{Result, Value};

use super::function::Call;
use super::{Ending, finish};
use crate::scripts::Inputs;
use crate::scripts::caller::Caller;

/// Makes another value of an argument. With a digit, a function might do ten times the work.
const SUFFIX: &[u8] = b"~";

/// What a read has done to the variables of its library.
pub(in crate::scripts) enum Verdict {
    /// Nothing that a later call needs.
    Cache,
    State,
    /// The changes have the argument at this position, and keep it when it has another value. They are
    /// state if a call with these inputs [stores](Call::has_stored) that value, and else a coincidence.
    Suspect(Inputs, usize),
}

impl Call<'_> {
    /// Judges the `changes` of a read that has returned `reply`.
    pub(in crate::scripts) fn judge(
        mut self,
        new_caller: &dyn Fn() -> Result<Caller>,
        reply: &[u8],
        changes: &Changes,
    ) -> Result<Verdict> {
        let words = self.lua.arguments()[..self.word_count].to_vec();
        self.lua.begin_trace(changes);
        let is_same = self.run_again(new_caller()?, &words).is_some_and(|again| again == reply);
        let Some(found) = self.lua.end_trace().filter(|_| is_same && self.has_changes(changes)) else {
            return Ok(Verdict::State);
        };

        let mut verdict = Verdict::Cache;
        if let Some(position) = words.iter().position(|word| changes.have_string(*word) && !found.has_key(*word)) {
            let bytes = |word: &Word| self.lua.bytes_of_word(*word).expect("an argument is a string").to_vec();
            let mut inputs = Inputs { key_count: self.key_count, words: words.iter().map(bytes).map(Value).collect() };
            inputs.words[position].0.extend(SUFFIX);

            let mut others = words.clone();
            others[position] = self.lua.string(&inputs.words[position]).into();
            if self.run_again(new_caller()?, &others).is_none() || !self.has_changes(changes) {
                // The argument selects the entry, or the function refuses the other value.
                return Ok(Verdict::Cache);
            }
            verdict = Verdict::Suspect(inputs, position);
        }

        // A function that does not fill the fields again has another way to know that they are there.
        if let Some(evicted) = self.lua.evict(self.image, &self.restored, found)
            && self.run_again(new_caller()?, &words).is_some_and(|again| again != reply)
            && evicted.has_any(self.lua)
        {
            return Ok(Verdict::State);
        }
        Ok(verdict)
    }

    /// Whether a read has left the argument at this position in the variables.
    pub(in crate::scripts) fn has_stored(&self, position: usize) -> bool {
        self.changes(None).have_string(self.lua.arguments()[position])
    }

    fn has_changes(&self, expected: &Changes) -> bool {
        let changes = self.changes(None);
        changes.bytes == expected.bytes && changes.records == expected.records
    }

    /// Runs the function on the variables as they are now, and returns its reply unless it fails.
    fn run_again(&mut self, mut caller: Caller, words: &[Word]) -> Option<Vec<u8>> {
        let lua = &mut *self.lua;
        math::seed(lua, caller.next_seed());
        lua.keep(caller);

        let (keys, others) = words.split_at(self.key_count);
        self.arguments = [lua.array(keys.to_vec()), lua.array(others.to_vec())];
        match finish(lua, self.name, self.restored.function, &self.arguments) {
            Ok(Ending::Returned(reply)) => Some(reply),
            Ok(Ending::Failed { .. }) | Err(_) => None,
        }
    }
}

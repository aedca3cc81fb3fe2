//! The housekeeping of an extension with triggers: steps of the catch-up, which get past a trigger
//! that panics or uses up its fuel.
//!
//! A step that fails in this way leaves nothing in the tables. But the leader repeats it only after
//! a second, while it follows a good step at once. So a step that comes late makes no call, and
//! raises the *caution* instead. With more caution, steps make fewer calls. If even a single call is
//! followed by a late step, that call counts as failed, and the catch-up continues behind it.
//!
//! The record `s` has the fields of [`Pace`] in order.

use std::rc::Rc;

use super::call::Budget;
use super::definition::Part;
use super::stored::{self, TABLE};
use super::watches::{self, Watched};
use super::{bound, catch_up, deliver};
use crate::error::Result;
use crate::store::{ReadAccess, Store, View};

/// A step is late if the last one was longer ago than this, in milliseconds.
const LATE_MS: u64 = 900;
/// The number of calls in a step, by caution. The first step after a pause is always late, so one
/// late step means nothing yet.
const CALLS: [u32; 4] = [Budget::STEP.keys, Budget::STEP.keys, 16, 1];
/// After this many good steps with some caution, all calls of the step that has failed are done.
const CAUTIOUS_STEPS: u8 = 16;
/// One in this many late steps makes its calls anyway, so that a very slow cluster advances too.
const BOLD_ONE_IN: u64 = 4;

const CRASHED: &str = "the trigger has panicked or exceeded a limit; see `outboard engine logs`";

#[derive(Default)]
struct Pace {
    /// The time of the last step.
    step_ms: u64,
    caution: u8,
    /// The number of good steps with this caution.
    good_steps: u8,
    /// Which watch is the first, so that none waits for a long catch-up.
    turn: u32,
}

impl Pace {
    fn load(view: &View<'_>) -> Pace {
        let (step_ms, caution, good_steps, turn) = stored::load(view, b"s").unwrap_or_default();
        Pace { step_ms, caution, good_steps, turn }
    }

    fn save(&self, store: &mut Store<'_>) {
        store.put(TABLE, b"s", &stored::encode(&(self.step_ms, self.caution, self.good_steps, self.turn)));
    }
}

/// The watches of an extension that have work, each with its time.
fn work(view: &View<'_>, part: Part) -> Vec<(u64, Rc<Watched>)> {
    let all = watches::current(view);
    let own = all.all.iter().filter(|watch| watch.part.tables == part.tables);
    own.filter_map(|watch| Some((catch_up::due_ms(view, watch)?, watch.clone()))).collect()
}

/// When the next step is due, in milliseconds since 1970.
pub(super) fn due_ms(view: &View<'_>, part: Part) -> Option<u64> {
    let garbage_ms = (stored::has_garbage(view, part) || bound::has_garbage(view)).then(|| view.now_ms());
    garbage_ms.or_else(|| work(view, part).into_iter().map(|(due_ms, _)| due_ms).min())
}

/// Takes a step if one is due.
pub(super) fn step(store: &mut Store<'_>, part: Part) -> Result<()> {
    stored::remove_garbage(store, part);
    bound::remove_garbage(store);
    let now_ms = store.now_ms();
    let mut due: Vec<_> = work(&store.view(), part).into_iter().filter(|(due_ms, _)| *due_ms <= now_ms).collect();
    let mut pace = Pace::load(&store.view());
    let Some(first) = (pace.turn as usize).checked_rem(due.len()) else { return Ok(()) };
    due.rotate_left(first);
    let is_late = now_ms.abs_diff(pace.step_ms) > LATE_MS;
    let is_bold = pace.caution > 0 && store.moment().seed.is_multiple_of(BOLD_ONE_IN);
    deliver::delivering(|| {
        if is_late && !is_bold {
            (pace.caution, pace.good_steps) = (pace.caution + 1, 0);
            if usize::from(pace.caution) == CALLS.len() {
                pace.caution = 1;
                for (_, watch) in &due {
                    if watch.enter(store, |store| catch_up::skip(store, watch, CRASHED))? {
                        break;
                    }
                }
            }
            return Ok(());
        }
        let budget = &mut Budget { keys: CALLS[usize::from(pace.caution)], ..Budget::STEP };
        for (_, watch) in &due {
            watch.enter(store, |store| catch_up::advance(store, watch, budget))?;
        }
        pace.good_steps += 1;
        if pace.caution < 2 || pace.good_steps > CAUTIOUS_STEPS || budget.is_left() {
            (pace.caution, pace.good_steps, pace.turn) = (0, 0, pace.turn.wrapping_add(1));
        }
        Ok::<(), crate::Error>(())
    })?;
    Pace { step_ms: now_ms, ..pace }.save(store);
    Ok(())
}

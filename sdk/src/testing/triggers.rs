//! What a cluster does with triggers at a switch of the engine, on tables in memory.

use outboard_tables::{LastSwitch, Sample};

use super::TestEngine;
use super::backend::{Backend, Call, Stop};
use crate::context::Context;
use crate::engine::Engine;
use crate::store::{Moment, ReadTables, Tables};

impl TestEngine {
    /// What the triggers of the running engine derive from some keys.
    pub(super) fn sample(&mut self) -> Sample {
        let call = Call {
            at: Moment { seed: 0, ..self.driver.moment },
            context: Context::default(),
            caller: None,
            words: vec![Sample::COMMAND.into()],
        };
        match self.examine(call) {
            Some(Ok(reply)) => Sample::of_reply(&reply),
            Some(Err(Stop::Rejected(_) | Stop::Failed(_) | Stop::Broken(_))) | None => Sample::default(),
        }
    }

    /// Lets the triggers of the running engine start again unless they continue those of the engine
    /// before it, which has given this sample. Panics if an upgrade would be refused.
    pub(super) fn switch_triggers(&mut self, before: &Engine, old_sample: &Sample, is_back: bool) {
        let [old, new] = [before, self.engine].map(|engine| self.description(engine).triggers());
        self.watches = Default::default();
        let new_sample = self.sample();
        self.driver.next_entry();
        self.tables.begin();
        for trigger in old.iter().chain(&new) {
            let last = self.tables.get(trigger.table, &trigger.switch_key()).and_then(|it| LastSwitch::decode(&it));
            let has_differed = is_back && last.is_some_and(|last| last.cause.is_some());
            let is_kept = trigger.continues(&old) && trigger.continues(&new);
            if !is_kept || has_differed || old_sample.difference(&new_sample, trigger).is_some() {
                self.tables.delete(trigger.table, trigger.key.as_bytes());
            }
        }
        for trigger in new.iter().filter(|trigger| trigger.is_checked()) {
            let cause = old_sample.difference(&new_sample, trigger).map(|difference| difference.to_string());
            let switch = LastSwitch { index: self.driver.moment.index, cause };
            self.tables.put(trigger.table, &trigger.switch_key(), &switch.encode());
        }
        self.keep();
        if let Some(reason) = new_sample.refusal(old_sample).filter(|_| !is_back) {
            panic!("the upgrade is refused: {reason}");
        }
    }
}

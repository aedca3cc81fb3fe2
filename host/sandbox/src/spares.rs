//! Instances that are created before an engine is activated, and destroyed after it was replaced.
//!
//! Both map or unmap memory, which takes longer than the rest of a switch, especially on a busy
//! machine. A thread of the sandbox does this work, so that commands do not wait for it.
//!
//! The first call of an instance causes page faults, so that thread also tries the engine's `open`,
//! without tables. Every access to them traps then. If the call succeeds, it would therefore have
//! done the same with any tables.
//!
//! Invariant: after `open`, a spare instance is in the same state as one that is created when it is
//! needed.

use crate::component::Component;
use crate::host::Tables;
use crate::instance::Instance;
use crate::limits::{Limits, WARM_FUEL_PART, WARM_MEMORY_BYTES_MAX};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Maximum number of spare instances. A new one replaces the oldest.
const SPARES_MAX: usize = 2;
/// Maximum number of instances that wait to be destroyed. Further ones are destroyed at once.
const RETIRED_MAX: usize = 3;

/// The spare instances of a sandbox.
#[derive(Default)]
pub(crate) struct Spares(Mutex<State>);

#[derive(Default)]
struct State {
    wanted: Option<Arc<Component>>,
    ready: VecDeque<(Arc<Component>, Spare)>,
    #[expect(clippy::vec_box, reason = "instances arrive in boxes, which this thread frees too")]
    retired: Vec<Box<Instance>>,
}

/// An instance that has not run a command yet.
pub(crate) struct Spare {
    pub(crate) instance: Box<Instance>,
    /// Whether `open` has been called.
    pub(crate) is_open: bool,
}

impl Spare {
    fn create(component: &Component, limits: &Limits) -> Option<Spare> {
        // If this fails, it fails again when the instance is needed, and is reported then.
        let start = || Instance::start(component, 1, limits).ok();
        let is_small = |instance: &Instance| instance.memory_bytes() <= WARM_MEMORY_BYTES_MAX;
        let mut instance = start().filter(|instance| is_small(instance))?;
        let (_, opened) = instance.open(Tables::Closed, limits.open_fuel / WARM_FUEL_PART);
        let is_open = opened.is_ok() && is_small(&instance);
        Some(Spare { instance: if is_open { instance } else { start()? }, is_open })
    }
}

impl Spares {
    /// Asks for a spare instance of this component.
    pub(crate) fn request(&self, component: &Arc<Component>) {
        self.lock().wanted = Some(component.clone());
    }

    /// Removes and returns the spare instance of this component, if there is one.
    pub(crate) fn take(&self, component: &Arc<Component>) -> Option<Spare> {
        let mut state = self.lock();
        let place = state.ready.iter().position(|(ready, _)| Arc::ptr_eq(ready, component))?;
        state.ready.remove(place).map(|(_, spare)| spare)
    }

    /// Takes an instance that is no longer needed.
    pub(crate) fn retire(&self, instance: Box<Instance>) {
        let mut state = self.lock();
        if state.retired.len() < RETIRED_MAX {
            state.retired.push(instance);
        }
    }

    /// Destroys the retired instances and creates the requested one, without holding the lock.
    pub(crate) fn maintain(&self, limits: &Limits) {
        let retired = std::mem::take(&mut self.lock().retired);
        drop(retired);
        let Some(component) = self.lock().wanted.take() else { return };
        let Some(spare) = self.take(&component).or_else(|| Spare::create(&component, limits)) else { return };
        let mut state = self.lock();
        let oldest = if state.ready.len() == SPARES_MAX { state.ready.pop_front() } else { None };
        state.ready.push_back((component, spare));
        drop(state);
        drop(oldest);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use crate::{Applier, Limits, Moment, Sandbox};
    use outboard_store::{MemoryStore, Store, Transaction};

    #[test]
    fn only_an_engine_that_opens_without_its_tables_is_opened_in_advance() {
        let sandbox = Sandbox::new(Limits::default(), Some(outboard_test_engines::CACHE.into())).expect("a sandbox");
        let loops = outboard_test_engines::misbehaving(b"sticks");
        for (engine, is_open) in
            [(outboard_test_engines::CHAOS_2, true), (outboard_test_engines::CHAOS_CACHE, false), (&loops, false)]
        {
            let component = sandbox.admit(engine).expect("an engine");
            let spare = super::Spare::create(&component, sandbox.limits()).expect("an instance");
            assert_eq!(spare.is_open, is_open, "{}", component.name);
        }
    }

    #[test]
    fn a_spare_instance_is_used_once_and_with_the_tables_of_its_applier() {
        let sandbox = Sandbox::new(Limits::default(), Some(outboard_test_engines::CACHE.into())).expect("a sandbox");
        let component = sandbox.admit(outboard_embedded::KV_BASIC).expect("an engine");
        sandbox.prepare(&component);
        while sandbox.spares().lock().ready.is_empty() {
            std::thread::yield_now();
        }
        let mut txn = Transaction::new(MemoryStore::new().view());
        let mut applier = Applier::new(&sandbox, component.clone(), 7);
        applier.open_now(&mut txn).expect("no fault").expect("the engine opens");
        let at = Moment { index: 1, time_ms: 1, seed: 1 };
        applier.apply(&mut txn, at, &[b"SET", b"k", b"v"]).expect("no fault");
        assert!(sandbox.spares().take(&component).is_none());
        assert_eq!(txn.command_writes().map(|(table, ..)| table.generation()).min(), Some(7));
    }
}

//! Ends a call whose time is up or whose result is no longer wanted.
//!
//! Wasmtime's epochs could do that, but their checks slow down every write. A watched guest gets its
//! fuel in portions instead. Wasmtime calls a hook whenever the guest enters the host, which it also
//! does when its fuel is gone. The host always sees all of the fuel.
//!
//! What a guest overdraws at the end of a portion is not counted, so the entries of the log are never
//! watched. The tests are in `tests/sandbox/queries.rs`.

use wasmtime::{CallHook, Store, Trap};

/// The fuel between two checks, which lasts a few milliseconds.
const PORTION_FUEL: u64 = 1 << 24;
/// Maximum number of host calls between two checks. Each may wait for the disk.
const HOST_CALLS_MAX: u32 = 256;

/// Returns whether a call may continue.
pub(crate) type ContinueCheck = Box<dyn Fn() -> bool + Send + Sync>;

/// Watches the next calls in a store, which share `fuel`.
pub(crate) fn start<T>(store: &mut Store<T>, fuel: u64, may_continue: ContinueCheck) {
    let mut reserve = fuel.saturating_sub(PORTION_FUEL);
    let (mut withheld, mut host_calls) = (0, 0);
    store.call_hook(move |mut store, transition: CallHook| {
        let fuel = store.get_fuel()?;
        if transition.entering_host() {
            return if withheld > 0 { store.set_fuel(fuel + std::mem::take(&mut withheld)) } else { Ok(()) };
        }
        host_calls += 1;
        let is_used_up = reserve > 0 && fuel <= reserve;
        if is_used_up {
            reserve = fuel.saturating_sub(PORTION_FUEL);
        }
        if is_used_up || host_calls >= HOST_CALLS_MAX {
            host_calls = 0;
            if !may_continue() {
                return Err(Trap::Interrupt.into());
            }
        }
        withheld = reserve;
        if withheld > 0 { store.set_fuel(fuel - withheld) } else { Ok(()) }
    });
}

/// Stops watching the calls in a store.
pub(crate) fn stop<T>(store: &mut Store<T>) {
    store.call_hook(|_, _| Ok(()));
}

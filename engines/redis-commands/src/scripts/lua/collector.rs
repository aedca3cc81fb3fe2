//! Configures rilua's garbage collector.
//!
//! Each collection runs to its end at once. Between the steps of an incremental one, rilua would
//! hand out strings that it is about to free, and every change of a table would need a barrier.

use rilua::vm::gc::arena::GcRef;
use rilua::vm::value::Userdata;

use super::api::{Api, Lua, Outcome, Val};

/// A collection begins when a script has allocated twice as much as the last one has left, which
/// counts as at least this many bytes. So most scripts never collect.
const LIVE_BYTES_MIN: usize = 1 << 20;

/// Garbage that the first collection of an interpreter finds.
pub(super) struct Witness(GcRef<Userdata>);

impl Witness {
    pub(super) fn has_seen_collection(&self, lua: &Lua) -> bool {
        lua.gc.userdata.get(self.0).is_none_or(Userdata::finalized)
    }
}

pub(super) fn configure(lua: &mut Lua) -> Witness {
    lua.gc.gc_state.gc_stepmul = 0;
    lua.gc.gc_state.gc_threshold = 2 * LIVE_BYTES_MIN;
    Witness(await_collection(lua))
}

/// Leaves garbage whose finalizer runs at the end of the next collection.
fn await_collection(lua: &mut Lua) -> GcRef<Userdata> {
    let finalizer = lua.function(measure, &[]);
    let metatable = lua.record("__gc", finalizer);
    lua.gc.alloc_userdata(Userdata::with_metatable(Box::new(()), metatable))
}

/// Corrects rilua's estimate of what is left. It includes the contents of freed strings and tables,
/// so the distance between collections would double until the memory is full.
fn measure(lua: &mut Lua) -> Outcome {
    let strings: usize = lua.gc.string_arena.iter().map(|(_, string, _)| string.len()).sum();
    let tables: usize = lua.gc.tables.iter().map(|(_, table, _)| table.estimated_memory()).sum();
    lua.gc.gc_state.estimate = (lua.gc.estimate_memory() + strings + tables).max(LIVE_BYTES_MIN);
    // rilua multiplies this by 200, which can overflow 32 bits, before it counts anew.
    lua.gc.gc_state.total_bytes = 0;
    await_collection(lua);
    Ok(0)
}

/// `collectgarbage`. The options that tune the collector have no effect.
pub(super) fn collect_garbage(lua: &mut Lua) -> Outcome {
    let option = if lua.argument(1).is_nil() { b"collect".to_vec() } else { lua.text_at(1)?.to_vec() };
    let result = match &option[..] {
        b"collect" => lua.gc_step(i64::MAX).map(|_| Val::Num(0.0))?,
        b"step" => Val::Bool(lua.gc_step(i64::MAX)?),
        b"count" => Val::Num(lua.gc.total_alloc() as f64 / 1024.0),
        b"stop" | b"restart" => Val::Num(0.0),
        b"setpause" | b"setstepmul" => Val::Num(200.0),
        _ => return Err(lua.arg_error(1, &format!("invalid option '{}'", String::from_utf8_lossy(&option)))),
    };
    lua.give(result)
}

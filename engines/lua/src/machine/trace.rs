//! Watches how a call uses the objects of some [`Changes`].
//!
//! A call that has filled a cache only reads it when it runs again. A call that sets a variable for
//! later calls assigns it again, although the variable already has that value.

use std::collections::{BTreeMap, BTreeSet};

use super::Lua;
use super::heap::{Closure, Heap};
use super::image::{Changes, Original};
use super::prototype::{FIRST_CONSTANT, Instruction, op};
use super::table::TableRef;
use super::value::{Id, Val, Word};

/// An upvalue, or a table with the bits of a key.
type Place = (Original, u64);

/// A trace remembers this many of the fields that a call finds.
const FOUND_MAX: usize = 1024;

pub(super) struct Trace {
    watched: BTreeSet<Original>,
    /// The slots of the stack whose values were read from a watched place.
    sources: BTreeMap<usize, Place>,
    has_assigned: bool,
    found: Vec<(TableRef, Word)>,
}

/// The fields that a call has found in the watched tables, with keys that it has computed.
pub struct Found(pub(super) Vec<(TableRef, Word)>);

impl Found {
    /// Whether one of the fields has this key.
    pub fn has_key(&self, key: Word) -> bool {
        self.0.iter().any(|(_, own)| *own == key)
    }

    /// Whether one of the fields has a value.
    pub fn has_any(&self, lua: &Lua) -> bool {
        self.0.iter().any(|(table, key)| !lua.heap.get(*table, *key).is_nil())
    }
}

impl Lua {
    /// Begins to watch the objects of changes that this interpreter has captured. It slows calls.
    pub fn begin_trace(&mut self, changes: &Changes) {
        let watched = changes.objects.iter().copied().collect();
        self.trace =
            Some(Box::new(Trace { watched, sources: BTreeMap::new(), has_assigned: false, found: Vec::new() }));
    }

    /// Stops watching. Returns `None` if a call has assigned to the objects. Builtins do not count,
    /// nor does a value that comes from the same place, as in `x = x or 1`.
    pub fn end_trace(&mut self) -> Option<Found> {
        let trace = self.trace.take().expect("a trace has begun");
        (!trace.has_assigned).then_some(Found(trace.found))
    }
}

impl Trace {
    /// Notes an instruction of a closure before it runs. Its registers begin at the slot `base`.
    pub(super) fn note(
        &mut self,
        heap: &Heap,
        closure: Id<Closure>,
        base: usize,
        registers: &[Word],
        instruction: Instruction,
    ) {
        let Closure::Script(prototype, upvalues) = &heap.closures[closure] else { unreachable!("it has code") };
        let (a, b, c) = (instruction.a(), instruction.b(), instruction.c());
        let value = |operand: usize| match operand.checked_sub(FIRST_CONSTANT) {
            Some(constant) => prototype.constants[constant],
            None => registers[operand],
        };
        let source = |operand: usize| self.sources.get(&(base + operand)).copied().filter(|_| operand < FIRST_CONSTANT);
        let watched = |place: Place| self.watched.contains(&place.0).then_some(place);
        let upvalue = || watched((Original::Upvalue(upvalues[b].0), 0));
        let field = |table: usize, key: usize| watched((Original::Table(value(table).table()?.0), value(key).bits()));
        let assigns = |place: Option<Place>, operand: usize| {
            place.is_some() && place != source(operand) && !is_builtin(heap, value(operand))
        };

        let (slot, source) = match instruction.operation() {
            op::SET_UPVALUE => return self.has_assigned |= assigns(upvalue(), a),
            op::SET_TABLE => return self.has_assigned |= assigns(field(a, b), c),
            op::TEST | op::JUMP | op::EQUAL..=op::LESS_OR_EQUAL | op::CLOSE => return,
            op::GET_UPVALUE => (base + a, upvalue()),
            op::GET_TABLE => {
                let place = field(b, c);
                if let Some(table) = place.and(value(b).table())
                    && c < FIRST_CONSTANT
                    && !heap.get(table, value(c)).is_nil()
                    && self.found.len() < FOUND_MAX
                {
                    self.found.push((table, value(c)));
                }
                (base + a, place)
            }
            op::MOVE => (base + a, source(b)),
            op::TEST_AND_SET if value(b).is_truthy() == (c != 0) => (base + a, source(b)),
            // The first result takes the place of the function.
            op::RETURN => (base - 1, source(a)),
            _ => (base + a, None),
        };
        match source {
            Some(place) => self.sources.insert(slot, place),
            None => self.sources.remove(&slot),
        };
    }
}

fn is_builtin(heap: &Heap, value: Word) -> bool {
    match value.val() {
        Val::Table(table) => heap.tables[table].is_library(),
        Val::Function(closure) => matches!(&heap.closures[closure], Closure::Library(_, bound) if bound.is_empty()),
        Val::Null => true,
        Val::Nil | Val::Bool(_) | Val::Num(_) | Val::Str(_) | Val::Thread(_) => false,
    }
}

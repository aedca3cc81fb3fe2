//! The garbage collector: it marks what a script can reach, and frees the rest at once.
//!
//! It runs before a library function, and before an instruction that creates an object. So a
//! library function needs to keep its values on the stack only while it calls another function.

use super::Lua;
use super::calls::REGISTERS;
use super::heap::{Closure, Heap, UPVALUE_BYTES, Upvalue};
use super::prototype::Prototype;
use super::strings::{self, Event};
use super::table::TableRef;
use super::value::{Id, Val, Word};

/// A script may always allocate this many bytes between collections, so most never collect.
pub(super) const GARBAGE_BYTES_MIN: usize = 2 << 20;

/// The smallest step pays for this many of the bytes that a collection visits.
const STEP_BYTES: usize = 1 << 10;
/// Steps pay for at least this many bytes between collections.
pub(super) const CYCLE_BYTES_MIN: usize = 64 << 10;

/// The bytes that a script may allocate after a collection that has visited this many.
///
/// They grow with the work of a collection, so the fuel of all collections is linear. The contents
/// of strings are no work, so long strings are freed soon. A large heap gets a smaller share,
/// because the memory of an instance is limited.
fn garbage_bytes_max(visited_bytes: usize) -> usize {
    visited_bytes.clamp(GARBAGE_BYTES_MIN, 8 << 20).max(visited_bytes / 4)
}

impl Lua {
    /// The slots from `top` on must be unused.
    #[inline(always)]
    pub(super) fn collect_if_due(&mut self) {
        if self.heap.bytes() >= self.heap.due_bytes {
            self.collect();
            // Otherwise a loop that allocates more than its steps pay for would never end.
            self.heap.unpaid_bytes = 0;
        }
    }

    /// Counts a step of this size, and collects once the steps have paid for the work of the last
    /// collection. So their average fuel does not depend on the heap. Returns whether it collects.
    pub(crate) fn step(&mut self, size: u32) -> bool {
        let paid_bytes = (size as usize).saturating_add(1).saturating_mul(STEP_BYTES);
        self.heap.unpaid_bytes = self.heap.unpaid_bytes.saturating_sub(paid_bytes);
        let is_due = self.heap.unpaid_bytes == 0;
        if is_due {
            self.collect();
        }
        is_due
    }

    #[cold]
    pub(crate) fn collect(&mut self) {
        self.stack.truncate(self.top + 2 * REGISTERS);
        // A later collection may take these slots for registers.
        self.stack[self.top..].fill(Word::NIL);
        self.heap.collections += 1;
        let mut marker = Marker::new(&self.heap);
        let libraries = [self.globals, self.string_methods].map(|table| Val::Table(table).into());
        for word in self.stack[..self.top].iter().chain(&self.anchors).chain(&libraries) {
            marker.mark(*word);
        }
        self.open_upvalues.iter().for_each(|(_, upvalue)| marker.mark_upvalue(*upvalue));
        marker.mark_pinned();
        while let Some(object) = marker.pending.pop() {
            marker.visit(object.val());
        }
        let Marker { marks, untidy, bytes, .. } = marker;
        let heap = &mut self.heap;
        untidy.into_iter().for_each(|table| marks.tidy(heap, table));
        heap.strings.sweep(&marks.strings);
        heap.tables.sweep(&marks.tables);
        heap.closures.sweep(&marks.closures);
        heap.upvalues.sweep(&marks.upvalues);
        heap.coroutines.sweep(&marks.coroutines);
        heap.object_bytes = bytes;
        // Free places are work too. They count for less than the objects that fill them again.
        let places = marks.tables.len() + marks.closures.len() + marks.upvalues.len() + self.stack.len();
        let visited_bytes = bytes + 8 * places + strings::OVERHEAD_BYTES / 2 * marks.strings.len();
        heap.due_bytes = heap.bytes() + garbage_bytes_max(visited_bytes);
        heap.unpaid_bytes = visited_bytes.max(CYCLE_BYTES_MIN);
    }
}

/// For each place of each arena, whether the script can reach its object.
struct Marks {
    strings: Vec<bool>,
    tables: Vec<bool>,
    closures: Vec<bool>,
    upvalues: Vec<bool>,
    coroutines: Vec<bool>,
}

impl Marks {
    fn is_garbage(&self, word: Word) -> bool {
        match word.val() {
            Val::Str(string) => !self.strings[string.0 as usize],
            Val::Table(table) => !self.tables[table.0 as usize],
            Val::Function(closure) => !self.closures[closure.0 as usize],
            Val::Thread(coroutine) => !self.coroutines[coroutine.0 as usize],
            Val::Nil | Val::Bool(_) | Val::Num(_) | Val::Null => false,
        }
    }

    /// Removes what refers to garbage from a table.
    fn tidy(&self, heap: &mut Heap, table: TableRef) {
        let table = &mut heap.tables[table];
        table.array.iter_mut().filter(|value| self.is_garbage(**value)).for_each(|value| *value = Word::NIL);
        for node in &mut table.nodes {
            if self.is_garbage(node.key) {
                (node.key, node.value) = (Word::UNUSED, Word::NIL);
            } else if self.is_garbage(node.value) {
                node.value = Word::NIL;
            }
        }
    }
}

struct Marker<'a> {
    heap: &'a Heap,
    marks: Marks,
    /// Marked objects whose contents are not marked yet.
    pending: Vec<Word>,
    /// Tables that may refer to garbage: weak ones, and those with keys that have no value.
    untidy: Vec<TableRef>,
    /// The size of the marked objects, without strings.
    bytes: usize,
}

impl Marker<'_> {
    fn new(heap: &Heap) -> Marker<'_> {
        let marks = Marks {
            strings: heap.strings.first_marks(),
            tables: heap.tables.first_marks(),
            closures: heap.closures.first_marks(),
            upvalues: heap.upvalues.first_marks(),
            coroutines: heap.coroutines.first_marks(),
        };
        Marker { heap, marks, pending: Vec::new(), untidy: Vec::new(), bytes: 0 }
    }

    #[inline(always)]
    fn mark(&mut self, word: Word) {
        let mark = match word.val() {
            Val::Nil | Val::Bool(_) | Val::Num(_) | Val::Null => return,
            Val::Str(string) => return self.marks.strings[string.0 as usize] = true,
            Val::Table(table) => &mut self.marks.tables[table.0 as usize],
            Val::Function(closure) => &mut self.marks.closures[closure.0 as usize],
            Val::Thread(coroutine) => &mut self.marks.coroutines[coroutine.0 as usize],
        };
        if !std::mem::replace(mark, true) {
            self.pending.push(word);
        }
    }

    fn mark_pinned(&mut self) {
        let heap = self.heap;
        (0..heap.tables.pinned()).for_each(|index| self.mark(Val::Table(Id::new(index)).into()));
        (0..heap.closures.pinned()).for_each(|index| self.mark(Val::Function(Id::new(index)).into()));
        (0..heap.coroutines.pinned()).for_each(|index| self.mark(Val::Thread(Id::new(index)).into()));
        (0..heap.upvalues.pinned()).for_each(|index| self.mark_upvalue(Id::new(index)));
    }

    fn mark_all(&mut self, words: &[Word]) {
        words.iter().for_each(|word| self.mark(*word));
    }

    fn mark_upvalue(&mut self, upvalue: Id<Upvalue>) {
        if !std::mem::replace(&mut self.marks.upvalues[upvalue.0 as usize], true) {
            self.bytes += UPVALUE_BYTES;
            if let Upvalue::Closed(value) = self.heap.upvalues[upvalue] {
                self.mark(value);
            }
        }
    }

    fn mark_constants(&mut self, prototype: &Prototype) {
        if prototype.marked_until.get() < self.heap.collections {
            prototype.marked_until.set(self.heap.collections);
            self.bytes += prototype.bytes();
            self.mark_all(&prototype.constants);
            prototype.inner.iter().for_each(|inner| self.mark_constants(inner));
        }
    }

    fn visit(&mut self, object: Val) {
        let heap = self.heap;
        if let Val::Table(table) = object {
            self.visit_table(table);
        } else if let Val::Function(closure) = object {
            self.bytes += heap.closures[closure].bytes();
            match &heap.closures[closure] {
                Closure::Script(prototype, upvalues) => {
                    self.mark_constants(prototype);
                    upvalues.iter().for_each(|upvalue| self.mark_upvalue(*upvalue));
                }
                Closure::Library(_, upvalues) => upvalues.iter().for_each(|value| self.mark((*value).into())),
            }
        } else if let Val::Thread(coroutine) = object {
            let coroutine = &heap.coroutines[coroutine];
            self.bytes += coroutine.bytes();
            self.mark_all(&coroutine.stack);
            coroutine.upvalues.iter().for_each(|(_, upvalue)| self.mark_upvalue(*upvalue));
        }
    }

    fn visit_table(&mut self, id: TableRef) {
        let heap = self.heap;
        let table = &heap.tables[id];
        self.bytes += table.bytes();
        let (mut has_weak_keys, mut has_weak_values) = (false, false);
        if let Some(metatable) = table.metatable {
            self.mark(Val::Table(metatable).into());
            if let Val::Str(mode) = heap.tables[metatable].field(Event::Mode.name(), &heap.strings) {
                let mode = heap.strings.get(mode);
                (has_weak_keys, has_weak_values) = (mode.contains(&b'k'), mode.contains(&b'v'));
            }
        }
        let mut is_untidy = has_weak_keys || has_weak_values;
        // Strings are values, which even a weak table keeps.
        let mut mark = |word: Word, is_weak: bool| {
            if !is_weak || word.string().is_some() {
                self.mark(word);
            }
        };
        table.array.iter().for_each(|value| mark(*value, has_weak_values));
        for node in &table.nodes {
            if node.value.is_nil() {
                is_untidy |= !node.key.is_nil();
            } else {
                mark(node.key, has_weak_keys);
                mark(node.value, has_weak_values);
            }
        }
        if is_untidy {
            self.untidy.push(id);
        }
    }
}

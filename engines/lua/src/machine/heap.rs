//! The objects of an interpreter, and the count of their bytes.

use std::ops::{Index, IndexMut};
use std::rc::Rc;

use super::coroutines::{Coroutine, ThreadRef};
use super::prototype::Prototype;
use super::strings::Strings;
use super::table::{Table, TableRef};
use super::value::{Id, Val, Word};
use super::{Lua, Outcome, collector};

/// A library function. It returns the number of results that it has pushed.
pub type Function = fn(&mut Lua) -> Outcome;

/// A function with its upvalues.
pub enum Closure {
    Script(Rc<Prototype>, Box<[Id<Upvalue>]>),
    Library(Function, Box<[Val]>),
}

impl Default for Closure {
    fn default() -> Closure {
        Closure::Library(|_| unreachable!("the collector keeps what a script can reach"), Box::default())
    }
}

impl Closure {
    pub(super) fn bytes(&self) -> usize {
        match self {
            Closure::Script(_, upvalues) => 32 + 4 * upvalues.len(),
            Closure::Library(_, upvalues) => 32 + 16 * upvalues.len(),
        }
    }
}

/// A local variable that a closure uses.
#[derive(Copy, Clone)]
pub enum Upvalue {
    /// The variable is in this slot of the stack.
    Open(usize),
    Closed(Word),
}

impl Default for Upvalue {
    fn default() -> Upvalue {
        Upvalue::Closed(Word::NIL)
    }
}

pub(super) const UPVALUE_BYTES: usize = 16;

/// The objects of one type. A free place holds the type's default.
#[derive(Default)]
pub(crate) struct Arena<T> {
    objects: Vec<T>,
    free: Vec<u32>,
    /// The collector keeps this many objects at the start.
    pinned: u32,
}

impl<T: Default> Arena<T> {
    fn with_capacity(capacity: usize) -> Arena<T> {
        Arena { objects: Vec::with_capacity(capacity), free: Vec::new(), pinned: 0 }
    }

    #[inline(always)]
    pub(super) fn add(&mut self, object: T) -> Id<T> {
        if let Some(free) = self.free.pop() {
            self.objects[free as usize] = object;
            return Id::new(free);
        }
        self.objects.push(object);
        Id::new(self.objects.len() as u32 - 1)
    }

    pub(super) fn reserve(&mut self, count: usize) {
        self.objects.reserve(count);
    }

    /// The contents of all places, in order.
    #[inline(always)]
    pub(super) fn iter(&self) -> std::slice::Iter<'_, T> {
        self.objects.iter()
    }

    #[inline(always)]
    pub(super) fn pinned(&self) -> u32 {
        self.pinned
    }

    fn pin_all(&mut self) {
        self.pinned = self.objects.len() as u32;
    }

    /// The marks with which a collection begins: one for each place.
    pub(super) fn first_marks(&self) -> Vec<bool> {
        vec![false; self.objects.len()]
    }

    /// Frees the objects without a mark.
    pub(super) fn sweep(&mut self, marks: &[bool]) {
        self.objects.truncate(marks.iter().rposition(|is_marked| *is_marked).map_or(0, |last| last + 1));
        self.free.clear();
        for (at, (object, _)) in self.objects.iter_mut().zip(marks).enumerate().filter(|(_, (_, mark))| !**mark) {
            *object = T::default();
            self.free.push(at as u32);
        }
        self.free.reverse();
    }
}

impl<T> Index<Id<T>> for Arena<T> {
    type Output = T;

    #[inline(always)]
    fn index(&self, id: Id<T>) -> &T {
        &self.objects[id.0 as usize]
    }
}

impl<T> IndexMut<Id<T>> for Arena<T> {
    #[inline(always)]
    fn index_mut(&mut self, id: Id<T>) -> &mut T {
        &mut self.objects[id.0 as usize]
    }
}

pub(crate) struct Heap {
    pub(crate) strings: Strings,
    pub(crate) tables: Arena<Table>,
    pub(crate) closures: Arena<Closure>,
    pub(super) upvalues: Arena<Upvalue>,
    pub(super) coroutines: Arena<Coroutine>,
    /// The size of all objects but the strings, in bytes.
    pub(super) object_bytes: usize,
    /// The size at which the next collection is due, in bytes.
    pub(super) due_bytes: usize,
    /// The work that steps have to pay for before one of them collects, in bytes.
    pub(super) unpaid_bytes: usize,
    /// How many collections have begun.
    pub(super) collections: u32,
    /// No upvalue with a lower index has been assigned.
    pub(super) lowest_assigned_upvalue: u32,
}

impl Heap {
    pub(super) fn new(strings: Strings) -> Heap {
        Heap {
            strings,
            tables: Arena::with_capacity(16),
            closures: Arena::with_capacity(64),
            upvalues: Arena::default(),
            coroutines: Arena::default(),
            object_bytes: 0,
            due_bytes: collector::GARBAGE_BYTES_MIN,
            unpaid_bytes: collector::CYCLE_BYTES_MIN,
            collections: 0,
            lowest_assigned_upvalue: u32::MAX,
        }
    }

    /// Makes all objects so far outlast collections, and count as unchanged. None may be free.
    pub(super) fn pin_all(&mut self) {
        self.tables.objects.iter_mut().for_each(|table| table.is_changed = false);
        self.tables.pin_all();
        self.closures.pin_all();
        self.upvalues.pin_all();
        self.coroutines.pin_all();
    }

    /// The size of all objects, including garbage. It is the same on every node.
    #[inline(always)]
    pub(crate) fn bytes(&self) -> usize {
        self.object_bytes.wrapping_add(self.strings.bytes)
    }

    /// Counts memory that belongs to an object.
    pub(crate) fn charge(&mut self, bytes: usize) {
        self.object_bytes += bytes;
    }

    #[inline(always)]
    pub(crate) fn add_table(&mut self, table: Table) -> TableRef {
        self.charge(table.bytes());
        self.tables.add(table)
    }

    #[inline(always)]
    pub(crate) fn add_closure(&mut self, closure: Closure) -> Val {
        self.charge(closure.bytes());
        Val::Function(self.closures.add(closure))
    }

    #[inline(always)]
    pub(super) fn add_upvalue(&mut self, upvalue: Upvalue) -> Id<Upvalue> {
        self.charge(UPVALUE_BYTES);
        self.upvalues.add(upvalue)
    }

    pub(super) fn add_coroutine(&mut self, coroutine: Coroutine) -> ThreadRef {
        self.charge(coroutine.bytes());
        self.coroutines.add(coroutine)
    }

    /// Reads a table without regard to its metatable.
    #[inline(always)]
    pub(crate) fn get(&self, table: TableRef, key: Word) -> Word {
        self.tables[table].get(key, &self.strings)
    }

    /// Sets a key that is neither nil nor NaN, without regard to the metatable.
    #[inline(always)]
    pub(crate) fn set(&mut self, table: TableRef, key: Word, value: Word) {
        let contents = &mut self.tables[table];
        contents.is_changed = true;
        match contents.place(key, &self.strings) {
            Some(place) => *place = value,
            None => self.resizing(table, |table, strings| table.insert(key, value, strings)),
        }
    }

    /// Makes a change that may resize a table.
    #[inline(never)]
    pub(super) fn resizing(&mut self, table: TableRef, change: impl FnOnce(&mut Table, &Strings)) {
        let table = &mut self.tables[table];
        let before = table.bytes();
        change(table, &self.strings);
        self.object_bytes = self.object_bytes.wrapping_add(table.bytes()).wrapping_sub(before);
    }
}

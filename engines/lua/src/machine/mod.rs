//! A virtual machine for the instructions of Lua 5.1.
//!
//! Every WebAssembly instruction costs fuel, so values are single words, and objects are indexes
//! into arenas. Nothing depends on an address, so all nodes compute the same.
//!
//! - `value`, `strings`, `table` and `prototype` are the data. `heap` holds the objects, and
//!   `collector` frees them.
//! - `execute` runs instructions. It leaves calls to `calls`, and metamethods to `operators`.
//! - `coroutines` suspends and resumes calls, and `errors` describes what has failed and where.
//! - `library` creates the members of read-only tables when a script first uses them.
//! - `image` carries functions with their upvalues from one interpreter to others, and `spill`
//!   loads the fields of their large tables on demand.

mod calls;
mod collector;
mod coroutines;
mod errors;
mod execute;
mod heap;
mod image;
mod library;
mod operators;
mod prototype;
mod spill;
mod strings;
mod table;
mod value;

use std::any::Any;

pub(crate) use calls::ALL;
use calls::{Frame, REGISTERS};
use coroutines::Running;
pub(crate) use coroutines::ThreadRef;
pub(crate) use errors::shown_chunk_name;
pub use errors::{LuaError, Outcome, failure};
pub(crate) use heap::Closure;
pub use heap::Function;
use heap::{Heap, Upvalue};
pub use image::{Builtins, Captured, Changes, Image, Renumbering, Restored};
pub use library::{Member, Members};
pub(crate) use operators::calculate;
pub use prototype::Prototype;
pub(crate) use prototype::{FIRST_CONSTANT, LIST_BATCH, OPERAND_MAX, WIDE_OPERAND_MAX};
pub(crate) use prototype::{Instruction, Local, op, size_hint, vararg};
use spill::Spills;
pub use spill::{RecordChange, RecordChanges, Records, Volume};
pub(crate) use strings::StringRef;
pub use strings::Strings;
pub use table::{Table, TableRef};
use value::Id;
pub use value::{Val, Word};

/// An interpreter, which runs one call of a script.
pub struct Lua {
    pub(crate) heap: Heap,
    /// The registers and arguments of all active calls, including those of running coroutines.
    stack: Vec<Word>,
    /// The slot of the first argument of the running library function.
    base: usize,
    /// The slot after the last argument or result.
    top: usize,
    frames: Vec<Frame>,
    /// How many calls are nested on the stack of Rust.
    depth: u32,
    /// The upvalues that are still on the stack, in the order of their slots.
    open_upvalues: Vec<(usize, Id<Upvalue>)>,
    running: Option<Running>,
    libraries: Vec<Members>,
    /// The table of the globals.
    pub globals: TableRef,
    /// The library that has the methods of strings.
    pub string_methods: TableRef,
    /// Values that are created at most once, by [`Anchor`].
    anchors: [Word; Anchor::ALL.len()],
    /// What the embedding program keeps during the script.
    pub(crate) kept: Option<Box<dyn Any>>,
    /// `None` unless a restored table has spilled.
    spills: Option<Box<Spills>>,
    /// The state of `math.random`.
    pub(crate) random: u64,
    /// What the script has set as the pause and the step multiplier of the collector, in percent.
    pub(crate) tuning: [i32; 2],
}

/// The names of values that an interpreter has at most once. Their numbers are stored.
#[derive(Copy, Clone)]
pub(crate) enum Anchor {
    /// The iterator of `pairs`. A loop does its work without calling it.
    Pairs,
    /// The iterator of `ipairs`. A loop does its work without calling it.
    Ipairs,
    GlobalsMetatable,
    StringMetatable,
    /// The settings of `cjson`, once a script has changed them.
    JsonSettings,
}

impl Anchor {
    const ALL: [Anchor; 5] =
        [Anchor::Pairs, Anchor::Ipairs, Anchor::GlobalsMetatable, Anchor::StringMetatable, Anchor::JsonSettings];
}

impl Lua {
    /// Creates an interpreter for functions whose constants are among these strings.
    #[inline]
    pub fn new(strings: Strings, globals: Members, string_methods: Members) -> Lua {
        let mut heap = Heap::new(strings);
        let mut libraries = Vec::with_capacity(8);
        libraries.extend([globals, string_methods]);
        Lua {
            globals: heap.add_table(Table::of_library(library::GLOBALS, 16)),
            string_methods: heap.add_table(Table::of_library(library::GLOBALS + 1, 0)),
            heap,
            stack: vec![Word::NIL; REGISTERS + 128],
            base: 0,
            top: 0,
            frames: Vec::with_capacity(8),
            depth: 0,
            open_upvalues: Vec::new(),
            running: None,
            libraries,
            anchors: [Word::UNUSED; _],
            kept: None,
            spills: None,
            random: 0,
            tuning: [200; 2],
        }
    }

    /// Returns a value if it has been created.
    pub(crate) fn find_anchored(&self, anchor: Anchor) -> Option<Val> {
        let word = self.anchors[anchor as usize];
        (word != Word::UNUSED).then(|| word.val())
    }

    /// Returns a value that is created when it is first needed.
    pub(crate) fn anchored(&mut self, anchor: Anchor, create: impl FnOnce(&mut Lua) -> Val) -> Val {
        if self.anchors[anchor as usize] == Word::UNUSED {
            self.anchors[anchor as usize] = create(self).into();
        }
        self.anchors[anchor as usize].val()
    }
}

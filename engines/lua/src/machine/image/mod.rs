//! Copies of all that some functions can reach, from which other interpreters get them back.
//!
//! An *image* is made after some code has run. The globals of that code must offer no way to create
//! metatables or coroutines. The *changes* of an image are what later calls have made of it: the
//! objects that replace some of its own, and the new objects that those can reach, of any kind.
//!
//! - `capture` makes an image or its changes. `encode` writes them, and `decode` reads them.
//! - `restore` creates their objects in an interpreter.
//! - `reach` finds those that changes have cut off.
//!
//! The stored form of an image is a list of strings, and then each object after a byte for its
//! kind. A value is a [`Word`] in 8 bytes, little-endian, whose index counts the strings or the
//! objects. `codec.rs` encodes the rest.
//!
//! Changes are empty, or they have a list of strings, a list of chunks from `loadstring` with their
//! names, the settings of `cjson` as a value, a list of the numbers of the replaced objects, their
//! replacements, and the new objects. New objects and chunks count from [`FIRST_NEW`]. Other code
//! has its position in [`all_code`]. A [spilled](super::spill) table has its number, the count and
//! the bytes of its records, the lengths of its array and its nodes, a list of the records' shared
//! values, and then a table with its other fields.

mod capture;
mod decode;
mod encode;
mod reach;
mod restore;

use std::rc::Rc;

use super::coroutines::Coroutine;
use super::heap::Function;
use super::prototype::Prototype;
use super::spill::Spill;
use super::table::Table;
use super::value::{Val, Word};
use super::{Anchor, Lua};
pub use capture::{Captured, Changes, Renumbering};
pub use restore::Restored;

// The kinds of objects. Only changes have those from `TABLE_WITH_METATABLE` on.
const TABLE: u8 = 0;
const CLOSURE: u8 = 1;
const UPVALUE: u8 = 2;
const BUILTIN: u8 = 3;
const BOUND: u8 = 4;
const TABLE_WITH_METATABLE: u8 = 5;
const COROUTINE: u8 = 6;
const MEMBER: u8 = 7;
const GLOBALS: u8 = 8;
const STRING_METHODS: u8 = 9;
const ANCHORED: u8 = 10;
const SPILLED: u8 = 11;

/// The number of the first object, and of the first chunk, that changes add to an image.
const FIRST_NEW: u32 = 1 << 31;

/// Finds the values that belong to the interpreter, and not to the code that has run.
#[derive(Copy, Clone)]
pub struct Builtins {
    /// Returns the table or the function that had this name when the image was made.
    pub(crate) named: fn(&mut Lua, &[u8]) -> Val,
    pub(crate) anchored: fn(&mut Lua, Anchor) -> Val,
    /// Returns the library function that has such upvalues.
    pub(crate) bound: fn(&[Val]) -> Function,
}

/// A decoded image. It is immutable.
pub struct Image {
    objects: Vec<Object>,
    code: Vec<Rc<Prototype>>,
}

/// An object whose values, metatable, upvalues and closures are numbers of other objects.
enum Object {
    Table(Table, Links),
    /// The fields that have stayed in a spilled table.
    Spilled(Box<(Table, Links, Spill)>),
    Closure(Rc<Prototype>, Box<[u32]>),
    Upvalue(Word),
    /// A library function with upvalues.
    Bound(Box<[Word]>),
    Coroutine(Box<Coroutine>),
    Builtin(Builtin),
}

/// Where an interpreter has a table or a function of its own.
enum Builtin {
    Named(Box<[u8]>),
    Member { library: Word, name: Word },
    Globals,
    StringMethods,
    Anchored(Anchor),
}

/// Where a table refers to other objects.
#[derive(Copy, Clone, Eq, PartialEq)]
enum Links {
    None,
    /// In its values, or as its metatable.
    Values,
    /// The position of such a key depends on the index that its object gets.
    Keys,
}

/// An object of an interpreter, with its index.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd)]
pub(super) enum Original {
    Table(u32),
    Closure(u32),
    Upvalue(u32),
    Coroutine(u32),
}

impl Original {
    pub(super) fn of(value: Val) -> Option<Original> {
        match value {
            Val::Table(table) => Some(Original::Table(table.0)),
            Val::Function(closure) => Some(Original::Closure(closure.0)),
            Val::Thread(coroutine) => Some(Original::Coroutine(coroutine.0)),
            Val::Nil | Val::Bool(_) | Val::Num(_) | Val::Str(_) | Val::Null => None,
        }
    }
}

/// Lists some functions, and then all that they define at any depth.
fn all_code(functions: &[Rc<Prototype>]) -> Vec<&Rc<Prototype>> {
    let mut all = Vec::from_iter(functions);
    let mut visited = 0;
    while let Some(&function) = all.get(visited) {
        all.extend(&function.inner);
        visited += 1;
    }
    all
}

//! Values: as an enum for library functions, and as one word wherever they are stored.

use std::marker::PhantomData;

use super::coroutines::ThreadRef;
use super::heap::Closure;
use super::strings::StringRef;
use super::table::TableRef;

/// The index of an object in its arena.
pub struct Id<T>(pub(crate) u32, PhantomData<T>);

impl<T> Id<T> {
    pub(super) const fn new(index: u32) -> Id<T> {
        Id(index, PhantomData)
    }
}

impl<T> Copy for Id<T> {}

impl<T> Clone for Id<T> {
    fn clone(&self) -> Id<T> {
        *self
    }
}

impl<T> PartialEq for Id<T> {
    fn eq(&self, other: &Id<T>) -> bool {
        self.0 == other.0
    }
}

/// A value. Two are equal if `rawequal` says so.
#[derive(Copy, Clone, PartialEq)]
#[allow(missing_docs, reason = "the variants are the types of Lua")]
pub enum Val {
    Nil,
    Bool(bool),
    Num(f64),
    Str(StringRef),
    Table(TableRef),
    Function(Id<Closure>),
    Thread(ThreadRef),
    /// `cjson.null`, the only userdata.
    Null,
}

impl Val {
    /// Whether it is nil.
    pub fn is_nil(self) -> bool {
        matches!(self, Val::Nil)
    }

    pub(crate) fn is_truthy(self) -> bool {
        !matches!(self, Val::Nil | Val::Bool(false))
    }

    /// The number, if it is one.
    pub fn as_number(self) -> Option<f64> {
        if let Val::Num(number) = self { Some(number) } else { None }
    }

    pub(crate) fn as_bool(self) -> Option<bool> {
        if let Val::Bool(truth) = self { Some(truth) } else { None }
    }

    pub(crate) fn type_name(self) -> &'static str {
        match self {
            Val::Nil => "nil",
            Val::Bool(_) => "boolean",
            Val::Num(_) => "number",
            Val::Str(_) => "string",
            Val::Table(_) => "table",
            Val::Function(_) => "function",
            Val::Thread(_) => "thread",
            Val::Null => "userdata",
        }
    }
}

/// A value in 64 bits: a double, or a NaN that no arithmetic produces. The upper half of such a NaN
/// is a tag, and the lower half an index.
#[derive(Copy, Clone, Eq, PartialEq)]
pub struct Word(u64);

const STRING: u32 = 0xffff_fff0;
const TABLE: u32 = STRING + 1;
const FUNCTION: u32 = STRING + 2;
const THREAD: u32 = STRING + 3;

impl Word {
    pub(crate) const NIL: Word = Word(!0);
    const FALSE: Word = Word(!1);
    const TRUE: Word = Word(!2);
    const NULL: Word = Word(!3);
    /// Equals no value.
    pub(super) const UNUSED: Word = Word(!4);

    /// A number that is not NaN.
    #[inline(always)]
    pub(super) fn of_number(number: f64) -> Word {
        Word(number.to_bits())
    }

    #[inline(always)]
    pub(super) fn of_bool(truth: bool) -> Word {
        if truth { Word::TRUE } else { Word::FALSE }
    }

    #[inline(always)]
    fn tagged<T>(tag: u32, id: Id<T>) -> Word {
        Word(u64::from(tag) << 32 | u64::from(id.0))
    }

    #[inline(always)]
    fn id<T>(self, tag: u32) -> Option<Id<T>> {
        ((self.0 >> 32) as u32 == tag).then_some(Id::new(self.0 as u32))
    }

    /// The number, or NaN for every other value.
    #[inline(always)]
    pub(crate) fn float(self) -> f64 {
        f64::from_bits(self.0)
    }

    #[inline(always)]
    pub(crate) fn is_number(self) -> bool {
        self.0 < u64::from(STRING) << 32
    }

    /// Whether it is nil.
    #[inline(always)]
    pub fn is_nil(self) -> bool {
        self == Word::NIL
    }

    #[inline(always)]
    pub(crate) fn is_truthy(self) -> bool {
        self.0 < Word::FALSE.0
    }

    #[inline(always)]
    pub(crate) fn string(self) -> Option<StringRef> {
        self.id(STRING)
    }

    #[inline(always)]
    pub(super) fn table(self) -> Option<TableRef> {
        self.id(TABLE)
    }

    #[inline(always)]
    pub(super) fn function(self) -> Option<Id<Closure>> {
        self.id(FUNCTION)
    }

    /// Whether it is a table, a function or a coroutine.
    #[inline(always)]
    pub(super) fn is_object(self) -> bool {
        matches!((self.0 >> 32) as u32, TABLE..=THREAD)
    }

    /// Unpacks the value.
    #[inline(always)]
    pub fn val(self) -> Val {
        let index = self.0 as u32;
        match (self.0 >> 32) as u32 {
            ..STRING => Val::Num(self.float()),
            STRING => Val::Str(Id::new(index)),
            TABLE => Val::Table(Id::new(index)),
            FUNCTION => Val::Function(Id::new(index)),
            THREAD => Val::Thread(Id::new(index)),
            _ if self == Word::FALSE || self == Word::TRUE => Val::Bool(self == Word::TRUE),
            _ if self == Word::NULL => Val::Null,
            _ => Val::Nil,
        }
    }

    /// The number that stands for the address of an object.
    pub(crate) fn address(self) -> u32 {
        self.0 as u32
    }

    /// The object of the same type with another address.
    #[inline(always)]
    pub(super) fn with_address(self, address: u32) -> Word {
        Word(self.0 >> 32 << 32 | u64::from(address))
    }

    /// The form in which images store a value.
    pub(crate) fn bits(self) -> u64 {
        self.0
    }

    pub(super) fn from_bits(bits: u64) -> Word {
        Word(bits)
    }
}

impl From<Val> for Word {
    #[inline(always)]
    fn from(value: Val) -> Word {
        match value {
            Val::Nil => Word::NIL,
            Val::Bool(truth) => Word::of_bool(truth),
            // A NaN from a script's bytes could look like a tag.
            Val::Num(number) if number.is_nan() => Word::of_number(f64::NAN.copysign(number)),
            Val::Num(number) => Word::of_number(number),
            Val::Str(string) => Word::tagged(STRING, string),
            Val::Table(table) => Word::tagged(TABLE, table),
            Val::Function(function) => Word::tagged(FUNCTION, function),
            Val::Thread(thread) => Word::tagged(THREAD, thread),
            Val::Null => Word::NULL,
        }
    }
}

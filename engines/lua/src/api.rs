//! Access to the arguments of a library function, and to values. Arguments count from 1.

use std::borrow::Cow;
use std::ops::Range;
use std::rc::Rc;

use crate::machine::{Closure, Function, Prototype, Strings};
pub(crate) use crate::machine::{Lua, LuaError, Outcome, StringRef, Table, TableRef, Val, Word, failure};
use crate::numbers;

/// The most arguments and results that a library function can have together, as in Lua.
pub(crate) const VALUES_MAX: usize = 8000;

/// The deepest nesting of tables that a library follows. It fits the stack of the sandbox.
pub(crate) const NESTING_MAX: u32 = 1000;

impl Lua {
    /// The number of arguments, and of values that the function has pushed.
    #[inline(always)]
    pub fn argument_count(&self) -> usize {
        self.arguments().len()
    }

    /// Returns an argument, or nil if it is missing.
    #[inline(always)]
    pub fn argument(&self, n: usize) -> Val {
        self.arguments().get(n - 1).map_or(Val::Nil, |argument| argument.val())
    }

    /// Returns an argument, which must be there.
    #[inline(always)]
    pub(crate) fn any_at(&self, n: usize) -> Outcome<Val> {
        self.arguments().get(n - 1).map(|argument| argument.val()).ok_or_else(|| self.arg_error(n, "value expected"))
    }

    pub(crate) fn text_at(&self, n: usize) -> Outcome<Cow<'_, [u8]>> {
        self.text(self.argument(n)).ok_or_else(|| self.type_error(n, "string"))
    }

    /// Returns a string, for a function that creates values while it reads it. A number is replaced
    /// by its digits.
    pub(crate) fn string_at(&mut self, n: usize) -> Outcome<StringRef> {
        if let Val::Str(string) = self.argument(n) {
            return Ok(string);
        }
        let string = self.heap.strings.adopt(self.text_at(n)?.into_owned());
        self.arguments_mut()[n - 1] = Val::Str(string).into();
        Ok(string)
    }

    pub(crate) fn number_at(&self, n: usize) -> Outcome<f64> {
        self.number(self.argument(n)).ok_or_else(|| self.type_error(n, "number"))
    }

    pub(crate) fn integer_at(&self, n: usize) -> Outcome<i64> {
        self.number_at(n).map(numbers::truncate)
    }

    #[inline(always)]
    pub(crate) fn integer_or(&self, n: usize, default: i64) -> Outcome<i64> {
        if self.argument(n).is_nil() { Ok(default) } else { self.integer_at(n) }
    }

    #[inline(always)]
    pub(crate) fn table_at(&self, n: usize) -> Outcome<TableRef> {
        if let Val::Table(table) = self.argument(n) { Ok(table) } else { Err(self.type_error(n, "table")) }
    }

    /// Returns an argument, which must be a function.
    pub fn function_at(&self, n: usize) -> Outcome<Val> {
        if let function @ Val::Function(_) = self.argument(n) {
            Ok(function)
        } else {
            Err(self.type_error(n, "function"))
        }
    }

    /// Returns the first argument of a function that uses a table as a whole, or its array.
    #[inline(always)]
    pub(crate) fn whole_table(&mut self) -> Outcome<TableRef> {
        let table = self.table_at(1)?;
        self.load_table(table);
        Ok(table)
    }

    /// The bytes of a string.
    #[inline(always)]
    pub fn bytes(&self, value: Val) -> Option<&[u8]> {
        if let Val::Str(string) = value { Some(self.heap.strings.get(string)) } else { None }
    }

    /// Like [`Lua::bytes`], without unpacking the value.
    #[inline(always)]
    pub fn bytes_of_word(&self, word: Word) -> Option<&[u8]> {
        word.string().map(|string| self.heap.strings.get(string))
    }

    /// The bytes of a string, or the digits of a number.
    #[inline(always)]
    pub fn text(&self, value: Val) -> Option<Cow<'_, [u8]>> {
        let Val::Num(number) = value else { return self.bytes(value).map(Cow::Borrowed) };
        let mut digits = Vec::with_capacity(numbers::TEXT_BYTES_MAX);
        numbers::write_general(number, numbers::DIGITS, &mut digits);
        Some(Cow::Owned(digits))
    }

    /// The contents of a table.
    #[inline(always)]
    pub fn table(&self, table: TableRef) -> &Table {
        &self.heap.tables[table]
    }

    /// Creates a string.
    #[inline(always)]
    pub fn string(&mut self, bytes: &[u8]) -> Val {
        Val::Str(self.heap.strings.intern(bytes))
    }

    /// Creates a string without a copy.
    #[inline(always)]
    pub fn owned_string(&mut self, bytes: Vec<u8>) -> Val {
        Val::Str(self.heap.strings.adopt(bytes))
    }

    pub(crate) fn substring(&mut self, string: StringRef, range: Range<usize>) -> Val {
        Val::Str(self.heap.strings.part(string, range))
    }

    /// Creates an empty table.
    pub fn new_table(&mut self) -> TableRef {
        self.heap.add_table(Table::default())
    }

    /// Creates a table of elements that are not nil, with the size that it would have grown to.
    #[inline]
    pub fn array(&mut self, mut elements: Vec<Word>) -> Val {
        if !elements.is_empty() {
            elements.reserve_exact(elements.len().next_power_of_two() - elements.len());
            elements.resize(elements.len().next_power_of_two(), Word::NIL);
        }
        Val::Table(self.heap.add_table(Table::of_elements(elements)))
    }

    /// Creates a table with one field.
    #[inline]
    pub fn record(&mut self, name: &str, value: Val) -> TableRef {
        let table = self.heap.add_table(Table::with_sizes(0, 1));
        self.set_field(table, name, value);
        table
    }

    /// Creates a library function.
    pub fn function(&mut self, function: Function, upvalues: &[Val]) -> Val {
        self.heap.add_closure(Closure::Library(function, upvalues.into()))
    }

    /// Creates the function that runs a chunk.
    #[inline]
    pub fn main_function(&mut self, main: Rc<Prototype>) -> Val {
        self.heap.add_closure(Closure::Script(main, Box::default()))
    }

    /// Sets the metatable of any table, even of a library.
    pub fn set_metatable(&mut self, table: TableRef, metatable: TableRef) {
        self.heap.tables[table].metatable = Some(metatable);
    }

    /// All strings of the interpreter.
    pub fn strings(&self) -> &Strings {
        &self.heap.strings
    }

    /// Ends the interpreter, and returns its strings.
    #[inline]
    pub fn into_strings(self) -> Strings {
        self.heap.strings
    }

    /// Reads a field without regard to the metatable.
    #[inline]
    pub fn field(&mut self, table: TableRef, name: &str) -> Val {
        let name = self.heap.strings.intern(name.as_bytes());
        self.table(table).field(name, &self.heap.strings)
    }

    /// Sets a field without regard to the metatable.
    #[inline]
    pub fn set_field(&mut self, table: TableRef, name: &str, value: Val) {
        let name = self.string(name.as_bytes());
        self.heap.set(table, name.into(), value.into());
    }

    /// Sets an element without regard to the metatable.
    pub fn set_element(&mut self, table: TableRef, index: i64, value: Word) {
        self.heap.set(table, Val::Num(index as f64).into(), value);
    }

    /// Puts the position of the call at a level before an error that is a string or a number.
    pub(crate) fn with_position(&mut self, error: Val, level: u64) -> Val {
        let message = self.text(error).map(|text| [self.position(level).as_bytes(), &text].concat());
        message.map_or(error, |message| self.owned_string(message))
    }

    /// Keeps a value of the embedding program until the interpreter ends, in place of any other.
    pub fn keep<T: 'static>(&mut self, value: T) {
        self.kept = Some(Box::new(value));
    }

    /// The value from [`Lua::keep`], if it has this type.
    #[inline(always)]
    pub fn kept<T: 'static>(&mut self) -> Option<&mut T> {
        self.kept.as_mut()?.downcast_mut()
    }

    /// Ends a library function with one result.
    #[inline(always)]
    pub fn give(&mut self, value: Val) -> Outcome {
        self.give_all(&[value.into()])
    }

    /// Ends a library function with these results.
    #[inline]
    pub fn give_all(&mut self, values: &[Word]) -> Outcome {
        values.iter().for_each(|value| self.push(*value));
        Ok(values.len() as u32)
    }

    /// Ends a library function with a string.
    pub fn give_string(&mut self, bytes: Vec<u8>) -> Outcome {
        let string = self.owned_string(bytes);
        self.give(string)
    }
}

/// The part of a string that a function of C would see.
pub fn until_zero(bytes: &[u8]) -> &[u8] {
    std::ffi::CStr::from_bytes_until_nul(bytes).map_or(bytes, |text| text.to_bytes())
}

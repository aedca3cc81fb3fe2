//! The stored form of a compiled script.
//!
//! It is made for loading: unlike in Lua's own format, each string appears once, and goes into the
//! interpreter without a copy in between.
//!
//! The bytecode is a list of strings, the names of all variables as one text, and then the main
//! function of a script, or any number of functions of an image.
//!
//! A function has its two line numbers, four bytes of counts and flags, and lists of its
//! instructions, their lines, its constants, functions, local variables and upvalues. A list begins
//! with its length, and a name is the length of the next part of the text. Instructions and their
//! lines have 4 bytes, doubles 8, all little-endian; `codec.rs` encodes the rest.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

use crate::codec::{Reader, put_bytes, put_number};
use crate::machine::{Local, Prototype, StringRef, Strings, Val, Word};

// The first number of a constant.
const NIL: u64 = 0;
const FALSE: u64 = 1;
const TRUE: u64 = 2;
const DOUBLE: u64 = 3;
const FIRST_STRING: u64 = 4;

/// Returns the bytecode of functions whose constants are among these strings.
pub fn encode(functions: &[&Prototype], strings: &Strings) -> Vec<u8> {
    let mut encoder = Encoder::default();
    functions.iter().for_each(|function| encoder.function(function));
    let mut bytecode = Vec::new();
    put_number(&mut bytecode, encoder.strings.len() as u64);
    encoder.strings.iter().for_each(|string| put_bytes(&mut bytecode, strings.get(*string)));
    put_bytes(&mut bytecode, encoder.names.as_bytes());
    [bytecode, encoder.functions].concat()
}

#[derive(Default)]
struct Encoder {
    /// The first number of the constant for each string, by the index of the string.
    numbers: BTreeMap<u32, u64>,
    strings: Vec<StringRef>,
    names: String,
    functions: Vec<u8>,
}

impl Encoder {
    fn function(&mut self, function: &Prototype) {
        self.number(function.first_line);
        self.number(function.last_line);
        let Prototype { upvalue_count, parameter_count, vararg_flags, register_count, .. } = *function;
        self.functions.extend([upvalue_count, parameter_count, vararg_flags, register_count]);
        for words in [&function.code, &function.lines] {
            self.number(words.len() as u32);
            self.functions.extend(words.iter().flat_map(|word| word.to_le_bytes()));
        }
        self.number(function.constants.len() as u32);
        function.constants.iter().for_each(|constant| self.constant(constant.val()));
        self.number(function.inner.len() as u32);
        function.inner.iter().for_each(|inner| self.function(inner));
        self.number(function.locals.len() as u32);
        for local in &function.locals {
            self.name(&local.name);
            self.number(local.start_pc);
            self.number(local.end_pc);
        }
        self.number(function.upvalue_names.len() as u32);
        function.upvalue_names.iter().for_each(|name| self.name(name));
    }

    fn constant(&mut self, constant: Val) {
        let kind = match constant {
            Val::Nil => NIL,
            Val::Bool(false) => FALSE,
            Val::Bool(true) => TRUE,
            Val::Num(_) => DOUBLE,
            Val::Str(string) => *self.numbers.entry(string.0).or_insert_with(|| {
                self.strings.push(string);
                FIRST_STRING + self.strings.len() as u64 - 1
            }),
            Val::Table(_) | Val::Function(_) | Val::Thread(_) | Val::Null => unreachable!("it is no constant"),
        };
        put_number(&mut self.functions, kind);
        if let Val::Num(number) = constant {
            self.functions.extend(number.to_le_bytes());
        }
    }

    fn name(&mut self, name: &str) {
        self.number(name.len() as u32);
        self.names.push_str(name);
    }

    fn number(&mut self, number: u32) {
        put_number(&mut self.functions, number.into());
    }
}

/// Whether the collector has to look at the constants of a function.
#[derive(Copy, Clone, Eq, PartialEq)]
pub enum Constants {
    /// The caller [fixes](Strings::fix) their strings.
    Fixed,
    /// Their strings are freed with the function.
    Collected,
}

/// Returns the main function of bytecode from [`encode`], and creates its strings.
pub fn decode(strings: &mut Strings, bytecode: &[u8], chunk_name: &str, constants: Constants) -> Rc<Prototype> {
    decode_all(strings, bytecode, chunk_name, constants).pop().expect("a script has a main function")
}

/// Returns all functions of bytecode from [`encode`], and creates their strings.
pub fn decode_all(
    strings: &mut Strings,
    bytecode: &[u8],
    chunk_name: &str,
    constants: Constants,
) -> Vec<Rc<Prototype>> {
    let reader = &mut Reader(bytecode);
    let strings = list(reader, |reader| Val::Str(strings.intern(reader.bytes())).into());
    let names = &mut str::from_utf8(reader.bytes()).expect("names are ASCII");
    let chunk = Chunk { strings, source: chunk_name.into(), constants };
    std::iter::from_fn(|| (!reader.is_empty()).then(|| function(reader, names, &chunk))).collect()
}

/// What all functions of a script share.
struct Chunk {
    strings: Vec<Word>,
    source: Rc<str>,
    constants: Constants,
}

fn function(reader: &mut Reader, names: &mut &str, chunk: &Chunk) -> Rc<Prototype> {
    let (first_line, last_line) = (reader.number() as u32, reader.number() as u32);
    let [upvalue_count, parameter_count, vararg_flags, register_count] = reader.array();
    Rc::new(Prototype {
        code: words(reader),
        lines: words(reader),
        constants: list(reader, |reader| match reader.number() {
            NIL => Word::NIL,
            FALSE => Val::Bool(false).into(),
            TRUE => Val::Bool(true).into(),
            DOUBLE => Val::Num(f64::from_le_bytes(reader.array())).into(),
            string => chunk.strings[(string - FIRST_STRING) as usize],
        }),
        inner: list(reader, |reader| function(reader, names, chunk)),
        locals: list(reader, |reader| Local {
            name: name(reader, names),
            start_pc: reader.number() as u32,
            end_pc: reader.number() as u32,
        }),
        upvalue_names: list(reader, |reader| name(reader, names)),
        source: Rc::clone(&chunk.source),
        first_line,
        last_line,
        upvalue_count,
        parameter_count,
        vararg_flags,
        register_count,
        marked_until: Cell::new(if chunk.constants == Constants::Fixed { u32::MAX } else { 0 }),
    })
}

#[inline(always)]
fn list<T>(reader: &mut Reader, mut element: impl FnMut(&mut Reader) -> T) -> Vec<T> {
    (0..reader.number() as usize).map(|_| element(reader)).collect()
}

fn words(reader: &mut Reader) -> Vec<u32> {
    let count = reader.number() as usize;
    reader.take(4 * count).as_chunks().0.iter().map(|word| u32::from_le_bytes(*word)).collect()
}

#[inline(always)]
fn name(reader: &mut Reader, names: &mut &str) -> String {
    let (name, rest) = names.split_at(reader.number() as usize);
    *names = rest;
    name.to_owned()
}

//! The stored form of a compiled script.
//!
//! It is made for loading: unlike in Lua's own format, each string appears once, and goes into the
//! interpreter without a copy in between.
//!
//! The bytecode is a list of strings, the names of all variables as one text, and then the main
//! function of a script, or any number of functions of a library.
//!
//! A function has its two line numbers, four bytes of counts and flags, and lists of its
//! instructions, their lines, its constants, functions, local variables and upvalues. A list begins
//! with its length, and a name is the length of the next part of the text. Instructions and their
//! lines have 4 bytes, doubles 8, all little-endian; `codec.rs` encodes the rest.

use std::cell::Cell;
use std::rc::Rc;

use outboard_sdk::Map;
use rilua::vm::proto::Proto;

use super::machine::{Local, Prototype, Strings, Val, Word};
use crate::codec::{Reader, put_bytes, put_number};

/// Changes with the format, with that of images, with the records that hold them, with the version
/// of rilua, and with what `source.rs` makes of a script. It is never 0.
pub(in crate::scripts) const BYTECODE_VERSION: u8 = 3;

// The first number of a constant.
const NIL: u64 = 0;
const FALSE: u64 = 1;
const TRUE: u64 = 2;
const DOUBLE: u64 = 3;
const FIRST_STRING: u64 = 4;

pub(super) fn encode(functions: &[&Proto]) -> Vec<u8> {
    let mut encoder = Encoder::default();
    functions.iter().for_each(|function| encoder.function(function));
    let mut bytecode = Vec::new();
    put_number(&mut bytecode, encoder.numbers.len() as u64);
    bytecode.extend_from_slice(&encoder.strings);
    put_bytes(&mut bytecode, encoder.names.as_bytes());
    [bytecode, encoder.functions].concat()
}

#[derive(Default)]
struct Encoder<'a> {
    /// The position of each string in the list.
    numbers: Map<&'a [u8], u64>,
    strings: Vec<u8>,
    names: String,
    functions: Vec<u8>,
}

impl<'a> Encoder<'a> {
    fn function(&mut self, proto: &'a Proto) {
        self.number(proto.line_defined);
        self.number(proto.last_line_defined);
        self.functions.extend([proto.num_upvalues, proto.num_params, proto.is_vararg, proto.max_stack_size]);
        for words in [&proto.code, &proto.line_info] {
            self.number(words.len() as u32);
            self.functions.extend(words.iter().flat_map(|word| word.to_le_bytes()));
        }
        // The compiler leaves nil in the place of a string.
        let mut kinds: Vec<u64> = proto.constants.iter().map(|constant| kind(*constant)).collect();
        for (at, string) in &proto.string_pool {
            let next = self.numbers.len() as u64;
            let number = *self.numbers.entry(string).or_insert(next);
            if number == next {
                put_bytes(&mut self.strings, string);
            }
            kinds[*at as usize] = FIRST_STRING + number;
        }
        self.number(kinds.len() as u32);
        for (kind, constant) in kinds.into_iter().zip(&proto.constants) {
            put_number(&mut self.functions, kind);
            self.functions.extend(constant.as_number().into_iter().flat_map(f64::to_le_bytes));
        }
        self.number(proto.protos.len() as u32);
        proto.protos.iter().for_each(|inner| self.function(inner));
        self.number(proto.local_vars.len() as u32);
        for local in &proto.local_vars {
            self.name(&local.name);
            self.number(local.start_pc);
            self.number(local.end_pc);
        }
        self.number(proto.upvalue_names.len() as u32);
        proto.upvalue_names.iter().for_each(|name| self.name(name));
    }

    fn name(&mut self, name: &str) {
        self.number(name.len() as u32);
        self.names.push_str(name);
    }

    fn number(&mut self, number: u32) {
        put_number(&mut self.functions, number.into());
    }
}

fn kind(constant: rilua::Val) -> u64 {
    match (constant.as_bool(), constant.as_number()) {
        (Some(false), _) => FALSE,
        (Some(true), _) => TRUE,
        (None, Some(_)) => DOUBLE,
        (None, None) => NIL,
    }
}

/// Whether the collector has to look at the constants of a function.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Constants {
    /// The caller [fixes](Strings::fix) their strings.
    Fixed,
    Collected,
}

/// Returns the main function of bytecode from [`encode`], and creates its strings.
pub(super) fn decode(strings: &mut Strings, bytecode: &[u8], chunk_name: &str, constants: Constants) -> Rc<Prototype> {
    decode_all(strings, bytecode, chunk_name, constants).pop().expect("a script has a main function")
}

/// Returns all functions of bytecode from [`encode`], and creates their strings.
pub(super) fn decode_all(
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

//! Reads the stored form of an image, and that of its changes.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use super::{ANCHORED, BOUND, BUILTIN, CLOSURE, COROUTINE, GLOBALS, MEMBER, SPILLED, STRING_METHODS};
use super::{Builtin, FIRST_NEW, Image, Links, Object, TABLE, TABLE_WITH_METATABLE, UPVALUE, all_code};
use crate::bytecode::{self, Constants};
use crate::codec::Reader;
use crate::machine::Anchor;
use crate::machine::calls::Frame;
use crate::machine::coroutines::{Coroutine, Status};
use crate::machine::heap::Heap;
use crate::machine::prototype::Prototype;
use crate::machine::spill::{Spill, Volume};
use crate::machine::strings::Strings;
use crate::machine::table::{Node, Sizes, Table, TableRef};
use crate::machine::value::{Id, Val, Word};

/// The decoded changes of an image. They belong to the interpreter that has their strings.
pub(super) struct Overlay {
    pub(super) replaced: BTreeMap<u32, Object>,
    pub(super) added: Vec<Object>,
    pub(super) json_settings: Word,
}

impl Image {
    /// Reads [`Captured::bytes`](super::Captured::bytes), and creates their strings. The caller
    /// fixes those.
    pub fn decode(bytes: &[u8], strings: &mut Strings, code: Vec<Rc<Prototype>>) -> Image {
        let mut decoder = Decoder::new(bytes, strings);
        let objects = decoder.all_objects(&|number| Rc::clone(&code[number as usize]));
        Image { objects, code }
    }

    /// Reads changes, and creates their strings.
    #[inline]
    pub(super) fn decode_changes(&self, bytes: &[u8], heap: &mut Heap) -> Overlay {
        if bytes.is_empty() {
            return Overlay { replaced: BTreeMap::new(), added: Vec::new(), json_settings: Word::UNUSED };
        }
        let mut decoder = Decoder::new(bytes, &mut heap.strings);
        let chunks = decoder.list(|decoder| {
            let name = String::from_utf8_lossy(decoder.reader.bytes());
            let chunk = bytecode::decode(&mut heap.strings, decoder.reader.bytes(), &name, Constants::Collected);
            heap.charge(chunk.total_bytes());
            chunk
        });
        let json_settings = decoder.word();
        let numbers = decoder.list(Decoder::number);

        let code = LazyCell::new(|| all_code(&self.code));
        let mut objects = decoder.all_objects(&|number| match number.checked_sub(FIRST_NEW) {
            Some(position) => Rc::clone(&chunks[position as usize]),
            None => Rc::clone(code[number as usize]),
        });
        let added = objects.split_off(numbers.len());
        Overlay { replaced: numbers.into_iter().zip(objects).collect(), added, json_settings }
    }
}

struct Decoder<'a> {
    reader: Reader<'a>,
    strings: Vec<Word>,
}

impl<'a> Decoder<'a> {
    /// Reads the list of strings with which the bytes begin.
    fn new(bytes: &'a [u8], strings: &mut Strings) -> Decoder<'a> {
        let mut reader = Reader(bytes);
        let strings = (0..reader.number()).map(|_| Val::Str(strings.intern(reader.bytes())).into()).collect();
        Decoder { reader, strings }
    }

    fn all_objects(&mut self, code: &dyn Fn(u32) -> Rc<Prototype>) -> Vec<Object> {
        std::iter::from_fn(|| (!self.reader.is_empty()).then(|| self.object(code))).collect()
    }

    fn object(&mut self, code: &dyn Fn(u32) -> Rc<Prototype>) -> Object {
        let [kind] = self.reader.array();
        match kind {
            TABLE => self.table(None),
            TABLE_WITH_METATABLE => {
                let metatable = Id::new(self.number());
                self.table(Some(metatable))
            }
            SPILLED => {
                let number = self.number();
                let volume = Volume { records: self.number(), bytes: self.number() };
                let sizes = Sizes { elements: self.number(), nodes: self.number() };
                let spill = Spill { number, volume, sizes, shared: self.list(Decoder::word) };
                let Object::Table(table, links) = self.object(code) else { unreachable!("a table follows") };
                Object::Spilled(Box::new((table, links, spill)))
            }
            CLOSURE => {
                let prototype = code(self.number());
                let upvalues = (0..prototype.upvalue_count).map(|_| self.number()).collect();
                Object::Closure(prototype, upvalues)
            }
            UPVALUE => Object::Upvalue(self.word()),
            BOUND => Object::Bound(self.list(Decoder::word).into()),
            COROUTINE => Object::Coroutine(Box::new(self.coroutine())),
            BUILTIN => Object::Builtin(Builtin::Named(self.reader.bytes().into())),
            MEMBER => Object::Builtin(Builtin::Member { library: self.word(), name: self.word() }),
            GLOBALS => Object::Builtin(Builtin::Globals),
            STRING_METHODS => Object::Builtin(Builtin::StringMethods),
            ANCHORED => Object::Builtin(Builtin::Anchored(Anchor::ALL[self.number() as usize])),
            _ => unreachable!("an image has no object of the kind {kind}"),
        }
    }

    fn table(&mut self, metatable: Option<TableRef>) -> Object {
        let array = self.list(Decoder::word).into();
        let nodes = self.list(|it| Node { key: it.word(), value: it.word(), next: it.number().wrapping_sub(1) }).into();
        let table = Table { array, nodes, free_end: self.number(), metatable, ..Table::default() };

        let mut values = table.array.iter().copied().chain(table.nodes.iter().map(|node| node.value));
        let links = if table.nodes.iter().any(|node| node.key.is_object()) {
            Links::Keys
        } else if metatable.is_some() || values.any(Word::is_object) {
            Links::Values
        } else {
            Links::None
        };
        Object::Table(table, links)
    }

    fn coroutine(&mut self) -> Coroutine {
        Coroutine {
            status: if self.reader.array() == [1] { Status::Suspended } else { Status::Dead },
            stack: self.list(Decoder::word),
            frames: self.list(|decoder| Frame {
                closure: Id::new(decoder.number()),
                at: decoder.number() as usize,
                base: decoder.number() as usize,
                pc: decoder.number() as usize,
                wanted: (decoder.number() as usize).wrapping_sub(1),
                tail_calls: decoder.number(),
            }),
            upvalues: self.list(|decoder| (decoder.number() as usize, Id::new(decoder.number()))),
        }
    }

    #[inline(always)]
    fn list<T>(&mut self, mut element: impl FnMut(&mut Decoder<'a>) -> T) -> Vec<T> {
        (0..self.number()).map(|_| element(self)).collect()
    }

    #[inline(always)]
    fn number(&mut self) -> u32 {
        self.reader.number() as u32
    }

    #[inline(always)]
    fn word(&mut self) -> Word {
        let word = Word::from_bits(u64::from_le_bytes(self.reader.array()));
        word.string().map_or(word, |string| self.strings[string.0 as usize])
    }
}

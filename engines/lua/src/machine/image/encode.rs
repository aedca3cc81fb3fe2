//! Writes the stored form of objects, for an image or for its changes.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::{ANCHORED, BOUND, BUILTIN, CLOSURE, COROUTINE, GLOBALS, MEMBER, SPILLED, STRING_METHODS};
use super::{FIRST_NEW, Original, TABLE, TABLE_WITH_METATABLE, UPVALUE};
use crate::bytecode;
use crate::codec::{put_bytes, put_number};
use crate::machine::Lua;
use crate::machine::coroutines::{Coroutine, Status};
use crate::machine::heap::Closure;
use crate::machine::prototype::Prototype;
use crate::machine::spill::{Repeats, Spill, Splitter};
use crate::machine::table::Table;
use crate::machine::value::{Id, Val, Word};

/// Numbers things in the order in which they are first seen.
pub(super) struct Numbering<T> {
    numbers: BTreeMap<T, u32>,
    pub(super) seen: Vec<T>,
}

impl<T: Copy + Ord> Numbering<T> {
    fn new() -> Numbering<T> {
        Numbering { numbers: BTreeMap::new(), seen: Vec::new() }
    }

    fn number(&mut self, thing: T) -> u32 {
        *self.numbers.entry(thing).or_insert_with(|| {
            self.seen.push(thing);
            self.seen.len() as u32 - 1
        })
    }
}

/// The numbers of what an image already has.
#[derive(Copy, Clone)]
pub(super) struct Known<'a> {
    pub(super) objects: &'a BTreeMap<Original, u32>,
    pub(super) code: &'a dyn Fn(*const Prototype) -> Option<u32>,
}

pub(super) struct Encoder<'a> {
    lua: &'a Lua,
    builtins: &'a [(Val, &'a str)],
    /// `None` for an image.
    known: Option<Known<'a>>,
    strings: Numbering<u32>,
    pub(super) objects: Numbering<Original>,
    pub(super) repeats: Repeats,
    /// The numbers of the known objects that were seen.
    pub(super) referenced: Vec<u32>,
    /// `None` if no table spills.
    pub(super) splitter: Option<Splitter<'a>>,
    /// The order of the addresses is never used.
    prototypes: Numbering<*const Prototype>,
    /// The prototypes, by their numbers.
    pub(super) code: Vec<Rc<Prototype>>,
    pub(super) out: Vec<u8>,
}

impl<'a> Encoder<'a> {
    pub(super) fn new(lua: &'a Lua, builtins: &'a [(Val, &'a str)], known: Option<Known<'a>>) -> Encoder<'a> {
        Encoder {
            lua,
            builtins,
            known,
            strings: Numbering::new(),
            objects: Numbering::new(),
            repeats: Repeats::default(),
            referenced: Vec::new(),
            splitter: None,
            prototypes: Numbering::new(),
            code: Vec::new(),
            out: Vec::new(),
        }
    }

    /// Returns the stored form of changes that replace the objects with these numbers.
    pub(super) fn changes(&mut self, json_settings: Word, replaced: &[(u32, Original)]) -> Vec<u8> {
        if replaced.is_empty() && json_settings == Word::UNUSED {
            return Vec::new();
        }
        self.word(json_settings);
        self.number(replaced.len() as u32);
        replaced.iter().for_each(|(number, _)| self.number(*number));
        replaced.iter().for_each(|(_, original)| self.object(*original));
        self.all_seen();

        let mut bytes = self.strings();
        put_number(&mut bytes, self.code.len() as u64);
        for chunk in &self.code {
            put_bytes(&mut bytes, chunk.source.as_bytes());
            put_bytes(&mut bytes, &bytecode::encode(&[chunk.as_ref()], &self.lua.heap.strings));
        }
        bytes.append(&mut self.out);
        bytes
    }

    /// Encodes the objects that have got numbers, and all that they can reach.
    pub(super) fn all_seen(&mut self) {
        let mut count = 0;
        while let Some(original) = self.objects.seen.get(count) {
            self.object(*original);
            count += 1;
        }
    }

    /// Returns the list of the strings that have got numbers.
    pub(super) fn strings(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        put_number(&mut bytes, self.strings.seen.len() as u64);
        self.strings.seen.iter().for_each(|index| put_bytes(&mut bytes, self.lua.heap.strings.get(Id::new(*index))));
        bytes
    }

    fn object(&mut self, original: Original) {
        let heap = &self.lua.heap;
        match original {
            Original::Table(index) => match &heap.tables[Id::new(index)] {
                table if table.is_library() => self.builtin(Val::Table(Id::new(index))),
                table => match self.splitter.as_mut().and_then(|splitter| splitter.split(Id::new(index))) {
                    Some((spill, staying)) => self.spilled(&spill, &staying),
                    None => self.table(table),
                },
            },
            Original::Closure(index) => match &heap.closures[Id::new(index)] {
                Closure::Script(prototype, upvalues) => {
                    self.out.push(CLOSURE);
                    self.prototype(prototype);
                    upvalues.iter().for_each(|upvalue| self.reference(Original::Upvalue(upvalue.0)));
                }
                Closure::Library(_, upvalues) if upvalues.is_empty() => self.builtin(Val::Function(Id::new(index))),
                Closure::Library(_, upvalues) => {
                    self.out.push(BOUND);
                    self.number(upvalues.len() as u32);
                    upvalues.iter().for_each(|value| self.word((*value).into()));
                }
            },
            Original::Upvalue(index) => {
                self.out.push(UPVALUE);
                self.word(self.lua.upvalue_value(index));
            }
            Original::Coroutine(index) => self.coroutine(&heap.coroutines[Id::new(index)]),
        }
    }

    /// Keeps the position of every key, because scripts can see it.
    fn table(&mut self, table: &Table) {
        match table.metatable {
            None => self.out.push(TABLE),
            Some(metatable) => {
                self.out.push(TABLE_WITH_METATABLE);
                self.reference(Original::Table(metatable.0));
            }
        }
        self.words(&table.array);
        self.number(table.nodes.len() as u32);
        for node in &table.nodes {
            self.word(node.key);
            self.word(node.value);
            self.number(node.next.wrapping_add(1));
        }
        self.number(table.free_end);
    }

    fn spilled(&mut self, spill: &Spill, staying: &Table) {
        self.out.push(SPILLED);
        let Spill { number, volume, sizes, .. } = *spill;
        for number in [number, volume.records, volume.bytes, sizes.elements, sizes.nodes] {
            self.number(number);
        }
        self.words(&spill.shared);
        self.table(staying);
    }

    fn coroutine(&mut self, coroutine: &Coroutine) {
        self.out.extend([COROUTINE, (coroutine.status == Status::Suspended).into()]);
        self.words(&coroutine.stack);

        self.number(coroutine.frames.len() as u32);
        for frame in &coroutine.frames {
            self.reference(Original::Closure(frame.closure.0));
            for number in [frame.at, frame.base, frame.pc, frame.wanted.wrapping_add(1)] {
                self.number(number as u32);
            }
            self.number(frame.tail_calls);
        }

        self.number(coroutine.upvalues.len() as u32);
        for (slot, upvalue) in &coroutine.upvalues {
            self.number(*slot as u32);
            self.reference(Original::Upvalue(upvalue.0));
        }
    }

    fn builtin(&mut self, value: Val) {
        let lua = self.lua;
        if let Some((_, name)) = self.builtins.iter().find(|(known, _)| *known == value) {
            self.out.push(BUILTIN);
            put_bytes(&mut self.out, name.as_bytes());
        } else if value == Val::Table(lua.globals) {
            self.out.push(GLOBALS);
        } else if value == Val::Table(lua.string_methods) {
            self.out.push(STRING_METHODS);
        } else if let Some(anchor) = lua.anchors.iter().position(|anchored| anchored.val() == value) {
            self.out.extend([ANCHORED, anchor as u8]);
        } else {
            let mut libraries = lua.heap.tables.iter().zip(0..).filter(|(table, _)| table.is_library());
            let member = libraries.find_map(|(library, index)| {
                let (name, _) = library.fields().find(|(_, member)| *member == value)?;
                Some([Val::Table(Id::new(index)), name])
            });
            self.out.push(MEMBER);
            member
                .expect("a script gets every other builtin from a library")
                .into_iter()
                .for_each(|it| self.word(it.into()));
        }
    }

    fn prototype(&mut self, prototype: &Rc<Prototype>) {
        let address = Rc::as_ptr(prototype);
        let number = self.known.and_then(|known| (known.code)(address)).unwrap_or_else(|| {
            let position = self.prototypes.number(address);
            self.code.resize(self.prototypes.seen.len(), Rc::clone(prototype));
            self.first_number() + position
        });
        self.number(number);
    }

    fn reference(&mut self, original: Original) {
        let number = self.number_of(original);
        self.number(number);
    }

    fn number_of(&mut self, original: Original) -> u32 {
        if let Some(number) = self.known.and_then(|known| known.objects.get(&original)) {
            self.referenced.push(*number);
            return *number;
        }
        let count = self.objects.seen.len();
        let position = self.objects.number(original);
        if self.known.is_some() && self.objects.seen.len() == count {
            self.repeats.objects.insert(original);
        }
        self.first_number() + position
    }

    fn first_number(&self) -> u32 {
        if self.known.is_some() { FIRST_NEW } else { 0 }
    }

    fn number(&mut self, number: u32) {
        put_number(&mut self.out, number.into());
    }

    fn words(&mut self, words: &[Word]) {
        self.number(words.len() as u32);
        words.iter().for_each(|word| self.word(*word));
    }

    fn word(&mut self, word: Word) {
        let word = self.renumbered(word);
        self.out.extend(word.bits().to_le_bytes());
    }

    pub(super) fn renumbered(&mut self, word: Word) -> Word {
        if let Some(string) = word.string() {
            let count = self.strings.seen.len();
            let number = self.strings.number(string.0);
            if self.known.is_some() && self.strings.seen.len() == count {
                *self.repeats.strings.entry(string.0).or_default() += 1;
            }
            return word.with_address(number);
        }
        Original::of(word.val()).map_or(word, |original| word.with_address(self.number_of(original)))
    }
}

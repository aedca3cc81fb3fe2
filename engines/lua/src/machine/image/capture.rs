//! Encodes the objects of an interpreter as an image, or as the changes of one.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use super::{ANCHORED, BOUND, BUILTIN, CLOSURE, COROUTINE, GLOBALS, MEMBER, STRING_METHODS};
use super::{FIRST_NEW, Image, Object, Original, Restored, TABLE, TABLE_WITH_METATABLE, UPVALUE, all_code};
use crate::bytecode;
use crate::codec::{put_bytes, put_number};
use crate::machine::coroutines::{Coroutine, Status};
use crate::machine::heap::{Closure, Upvalue};
use crate::machine::prototype::Prototype;
use crate::machine::table::Table;
use crate::machine::value::{Id, Val, Word};
use crate::machine::{Anchor, Lua};

/// The stored form of an image, without its code.
pub struct Captured {
    /// The strings and the objects.
    pub bytes: Vec<u8>,
    /// The number of the object of each root.
    pub roots: Vec<u32>,
    /// What [`Image::decode`] needs, in this order.
    pub prototypes: Vec<Rc<Prototype>>,
    objects: Vec<Original>,
}

/// The changes of an image.
#[derive(Default)]
pub struct Changes {
    /// The stored form, which is empty if nothing has changed.
    pub bytes: Vec<u8>,
    pub(in crate::machine) objects: Vec<Original>,
}

/// The numbers that the objects and the code of an image have in a larger one.
pub struct Renumbering {
    objects: Vec<u32>,
    code: Vec<u32>,
}

impl Renumbering {
    /// Both images must come from one interpreter, and `whole` must have all roots of `part`.
    pub fn between(part: &Captured, whole: &Captured) -> Renumbering {
        let objects = BTreeMap::from_iter(whole.objects.iter().zip(0..));
        let code = BTreeMap::from_iter(all_code(&whole.prototypes).into_iter().map(Rc::as_ptr).zip(0..));
        Renumbering {
            objects: part.objects.iter().map(|object| objects[object]).collect(),
            code: all_code(&part.prototypes).into_iter().map(|function| code[&Rc::as_ptr(function)]).collect(),
        }
    }
}

impl Lua {
    /// Makes the image of these functions. No call may be active.
    pub fn capture_image(&self, roots: &[Val], builtins: &[(Val, &str)]) -> Captured {
        let mut encoder = Encoder::new(self, builtins, None);
        let roots = roots.iter().map(|root| encoder.renumbered((*root).into()).address()).collect();
        encoder.all_seen();

        let mut bytes = encoder.strings();
        bytes.append(&mut encoder.out);
        Captured { bytes, roots, prototypes: encoder.code, objects: encoder.objects.seen }
    }

    /// Returns all changes of a restored image, including those with which it was restored.
    ///
    /// A variable counts as unchanged if it has one of the names in `ignored`, and the value beside
    /// that name. With a `renumbering`, the result belongs to the larger image.
    pub fn capture_changes(
        &self,
        image: &Image,
        restored: &Restored,
        ignored: &[(&str, Val)],
        renumbering: Option<&Renumbering>,
    ) -> Changes {
        let is_changed = |(number, original): &(u32, Original)| {
            self.differs(image, restored, *number, *original) && !self.is_ignored(*original, ignored)
        };
        let replaced: Vec<(u32, Original)> = restored.originals(image).filter(is_changed).collect();
        let json_settings = self.anchors[Anchor::JsonSettings as usize];
        if replaced.is_empty() && json_settings == Word::UNUSED {
            return Changes::default();
        }

        let object_number = |number: u32| renumbering.map_or(number, |it| it.objects[number as usize]);
        let code_number = |number: u32| renumbering.map_or(number, |it| it.code[number as usize]);
        let objects = restored.originals(image).map(|(number, original)| (original, object_number(number)));
        let objects = BTreeMap::from_iter(objects);
        let code = LazyCell::new(|| BTreeMap::from_iter(all_code(&image.code).into_iter().map(Rc::as_ptr).zip(0..)));
        let known = Known { objects: &objects, code: &|function| code.get(&function).copied().map(code_number) };

        let mut encoder = Encoder::new(self, &[], Some(known));
        encoder.word(json_settings);
        encoder.number(replaced.len() as u32);
        replaced.iter().for_each(|(number, _)| encoder.number(object_number(*number)));
        replaced.iter().for_each(|(_, original)| encoder.object(*original));
        encoder.all_seen();

        let mut bytes = encoder.strings();
        put_number(&mut bytes, encoder.code.len() as u64);
        for chunk in &encoder.code {
            put_bytes(&mut bytes, chunk.source.as_bytes());
            put_bytes(&mut bytes, &bytecode::encode(&[chunk.as_ref()], &self.heap.strings));
        }
        bytes.append(&mut encoder.out);
        let objects = replaced.into_iter().map(|(_, original)| original).chain(encoder.objects.seen).collect();
        Changes { bytes, objects }
    }

    /// Whether the copy of an object may differ from what the image has under this number.
    fn differs(&self, image: &Image, restored: &Restored, number: u32, original: Original) -> bool {
        match (&image.objects[number as usize], original) {
            (Object::Table(..), Original::Table(index)) => {
                self.heap.tables[Id::new(index)].is_changed || restored.is_replaced(number)
            }
            (Object::Upvalue(old), Original::Upvalue(index)) => {
                restored.copy_of(*old) != Some(self.upvalue_value(index))
            }
            (Object::Bound(old), Original::Closure(index)) => {
                let Closure::Library(_, new) = &self.heap.closures[Id::new(index)] else {
                    unreachable!("it is a copy")
                };
                !old.iter().copied().eq(new.iter().map(|value| Word::from(*value)))
            }
            _ => false,
        }
    }

    fn is_ignored(&self, original: Original, ignored: &[(&str, Val)]) -> bool {
        let Original::Upvalue(index) = original else { return false };
        let Some((name, _)) = ignored.iter().find(|(_, value)| *value == self.upvalue_value(index).val()) else {
            return false;
        };
        self.heap.closures.iter().any(|closure| match closure {
            Closure::Script(prototype, upvalues) => {
                upvalues.iter().zip(&prototype.upvalue_names).any(|(upvalue, own)| upvalue.0 == index && own == name)
            }
            Closure::Library(..) => false,
        })
    }

    /// The value of an upvalue. It is still on the stack if its function has failed.
    fn upvalue_value(&self, index: u32) -> Word {
        match self.heap.upvalues[Id::new(index)] {
            Upvalue::Open(slot) => self.stack[slot],
            Upvalue::Closed(value) => value,
        }
    }
}

/// Numbers things in the order in which they are first seen.
struct Numbering<T> {
    numbers: BTreeMap<T, u32>,
    seen: Vec<T>,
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
struct Known<'a> {
    objects: &'a BTreeMap<Original, u32>,
    code: &'a dyn Fn(*const Prototype) -> Option<u32>,
}

struct Encoder<'a> {
    lua: &'a Lua,
    builtins: &'a [(Val, &'a str)],
    /// `None` for an image.
    known: Option<Known<'a>>,
    strings: Numbering<u32>,
    objects: Numbering<Original>,
    /// The order of the addresses is never used.
    prototypes: Numbering<*const Prototype>,
    /// The prototypes, by their numbers.
    code: Vec<Rc<Prototype>>,
    out: Vec<u8>,
}

impl<'a> Encoder<'a> {
    fn new(lua: &'a Lua, builtins: &'a [(Val, &'a str)], known: Option<Known<'a>>) -> Encoder<'a> {
        let (strings, objects, prototypes) = (Numbering::new(), Numbering::new(), Numbering::new());
        Encoder { lua, builtins, known, strings, objects, prototypes, code: Vec::new(), out: Vec::new() }
    }

    /// Encodes the objects that have got numbers, and all that they can reach.
    fn all_seen(&mut self) {
        let mut count = 0;
        while let Some(original) = self.objects.seen.get(count) {
            self.object(*original);
            count += 1;
        }
    }

    /// Returns the list of the strings that have got numbers.
    fn strings(&self) -> Vec<u8> {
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
                table => self.table(table),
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
        let known = self.known.and_then(|known| known.objects.get(&original).copied());
        known.unwrap_or_else(|| self.first_number() + self.objects.number(original))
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

    fn renumbered(&mut self, word: Word) -> Word {
        if let Some(string) = word.string() {
            return word.with_address(self.strings.number(string.0));
        }
        Original::of(word.val()).map_or(word, |original| word.with_address(self.number_of(original)))
    }
}

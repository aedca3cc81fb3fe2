//! Copies of all that some functions can reach, from which other interpreters get them back.
//!
//! An image is made after some code has run. It can hold neither metatables nor coroutines, so the
//! globals of that code must offer no way to create them.
//!
//! Its stored form is a list of strings, and then each object after a byte for its kind. A value is
//! a [`Word`] in 8 bytes, little-endian, whose index counts the strings or the objects of the image.
//! `codec.rs` encodes the rest.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::Lua;
use super::heap::{Closure, Function, Upvalue};
use super::prototype::Prototype;
use super::strings::Strings;
use super::table::{Node, Table, TableRef};
use super::value::{Id, Val, Word};
use crate::codec::{Reader, put_bytes, put_number};

// The kinds of objects.
const TABLE: u8 = 0;
const CLOSURE: u8 = 1;
const UPVALUE: u8 = 2;
const BUILTIN: u8 = 3;
const ITERATOR: u8 = 4;

/// Finds the values that belong to the interpreter, and not to the code that has run.
#[derive(Copy, Clone)]
pub struct Builtins {
    /// Returns the table or the function that had this name when the image was made.
    pub named: fn(&mut Lua, &[u8]) -> Val,
    /// The function of all that have no name. Their upvalues are strings and numbers.
    pub iterator: Function,
}

/// A decoded image. It is immutable.
pub struct Image {
    objects: Vec<Object>,
}

enum Object {
    Table(Table, Links),
    /// With the numbers of its upvalues.
    Closure(Rc<Prototype>, Box<[u32]>),
    Upvalue(Word),
    Builtin(Box<[u8]>),
    Iterator(Box<[Val]>),
}

/// Where a table refers to other objects.
#[derive(Copy, Clone, Eq, PartialEq)]
enum Links {
    None,
    Values,
    /// The position of such a key depends on the index that its object gets.
    Keys,
}

fn is_object(word: Word) -> bool {
    word.table().is_some() || word.function().is_some()
}

/// An object of the interpreter that an image is made of.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd)]
enum Original {
    Table(u32),
    Closure(u32),
    Upvalue(u32),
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

/// The stored form of an image, without its code.
pub struct Captured {
    /// The strings and the objects.
    pub bytes: Vec<u8>,
    /// The number of the object of each root.
    pub roots: Vec<u32>,
    /// What [`Image::decode`] needs, in this order.
    pub prototypes: Vec<Rc<Prototype>>,
}

struct Encoder<'a> {
    lua: &'a Lua,
    builtins: &'a [(Val, &'a str)],
    strings: Numbering<u32>,
    objects: Numbering<Original>,
    /// The order of the addresses is never used.
    prototypes: Numbering<*const Prototype>,
    /// The prototypes, by their numbers.
    code: Vec<Rc<Prototype>>,
    out: Vec<u8>,
}

impl Lua {
    /// Makes the image of these functions. No call may be active.
    pub fn capture_image(&self, roots: &[Val], builtins: &[(Val, &str)]) -> Captured {
        let (strings, objects, prototypes) = (Numbering::new(), Numbering::new(), Numbering::new());
        let mut encoder = Encoder { lua: self, builtins, strings, objects, prototypes, code: vec![], out: Vec::new() };
        let roots = roots.iter().map(|root| encoder.renumbered((*root).into()).address()).collect();
        let mut count = 0;
        while let Some(original) = encoder.objects.seen.get(count) {
            encoder.object(*original);
            count += 1;
        }
        let mut bytes = Vec::new();
        put_number(&mut bytes, encoder.strings.seen.len() as u64);
        encoder.strings.seen.iter().for_each(|index| put_bytes(&mut bytes, self.heap.strings.get(Id::new(*index))));
        bytes.append(&mut encoder.out);
        Captured { bytes, roots, prototypes: encoder.code }
    }
}

impl Encoder<'_> {
    fn object(&mut self, original: Original) {
        let heap = &self.lua.heap;
        match original {
            Original::Table(index) => match &heap.tables[Id::new(index)] {
                table if table.is_plain() => self.table(table),
                _ => self.builtin(Val::Table(Id::new(index))),
            },
            Original::Closure(index) => match &heap.closures[Id::new(index)] {
                Closure::Script(prototype, upvalues) => {
                    self.out.push(CLOSURE);
                    put_number(&mut self.out, self.prototypes.number(Rc::as_ptr(prototype)).into());
                    self.code.resize(self.prototypes.seen.len(), Rc::clone(prototype));
                    for upvalue in upvalues {
                        put_number(&mut self.out, self.objects.number(Original::Upvalue(upvalue.0)).into());
                    }
                }
                Closure::Library(_, upvalues) if upvalues.is_empty() => self.builtin(Val::Function(Id::new(index))),
                Closure::Library(_, upvalues) => {
                    self.out.push(ITERATOR);
                    put_number(&mut self.out, upvalues.len() as u64);
                    upvalues.iter().for_each(|value| self.word((*value).into()));
                }
            },
            Original::Upvalue(index) => {
                let Upvalue::Closed(value) = heap.upvalues[Id::new(index)] else { unreachable!("no call is active") };
                self.out.push(UPVALUE);
                self.word(value);
            }
        }
    }

    /// Keeps the position of every key, because scripts can see it.
    fn table(&mut self, table: &Table) {
        self.out.push(TABLE);
        put_number(&mut self.out, table.array.len() as u64);
        table.array.iter().for_each(|element| self.word(*element));
        put_number(&mut self.out, table.nodes.len() as u64);
        for node in &table.nodes {
            self.word(node.key);
            self.word(node.value);
            put_number(&mut self.out, node.next.wrapping_add(1).into());
        }
        put_number(&mut self.out, table.free_end.into());
    }

    fn builtin(&mut self, value: Val) {
        let (_, name) = self.builtins.iter().find(|(known, _)| *known == value).expect("every builtin has a name");
        self.out.push(BUILTIN);
        put_bytes(&mut self.out, name.as_bytes());
    }

    fn word(&mut self, word: Word) {
        let word = self.renumbered(word);
        self.out.extend(word.bits().to_le_bytes());
    }

    fn renumbered(&mut self, word: Word) -> Word {
        word.with_address(match word.val() {
            Val::Str(string) => self.strings.number(string.0),
            Val::Table(table) => self.objects.number(Original::Table(table.0)),
            Val::Function(closure) => self.objects.number(Original::Closure(closure.0)),
            Val::Thread(_) => unreachable!("the code of a library has no coroutines"),
            Val::Nil | Val::Bool(_) | Val::Num(_) | Val::Null => return word,
        })
    }
}

impl Image {
    /// Reads [`Captured::bytes`], and creates their strings. The caller fixes those.
    pub fn decode(bytes: &[u8], strings: &mut Strings, prototypes: &[Rc<Prototype>]) -> Image {
        let reader = &mut Reader(bytes);
        let strings: Vec<Word> =
            (0..reader.number()).map(|_| Val::Str(strings.intern(reader.bytes())).into()).collect();
        let word = |reader: &mut Reader| {
            let word = Word::from_bits(u64::from_le_bytes(reader.array()));
            word.string().map_or(word, |string| strings[string.0 as usize])
        };
        let mut objects = Vec::new();
        while !reader.is_empty() {
            objects.push(match reader.array() {
                [TABLE] => decode_table(reader, word),
                [CLOSURE] => {
                    let prototype = &prototypes[reader.number() as usize];
                    let upvalues = (0..prototype.upvalue_count).map(|_| reader.number() as u32).collect();
                    Object::Closure(Rc::clone(prototype), upvalues)
                }
                [UPVALUE] => Object::Upvalue(word(reader)),
                [BUILTIN] => Object::Builtin(reader.bytes().into()),
                [ITERATOR] => Object::Iterator((0..reader.number()).map(|_| word(reader).val()).collect()),
                [kind] => unreachable!("an image has no object of the kind {kind}"),
            });
        }
        Image { objects }
    }

    /// Creates the function with this number, and what it can reach, in an interpreter that has the
    /// image's strings. The other objects cost nothing.
    pub fn restore(&self, lua: &mut Lua, root: u32, builtins: Builtins) -> Val {
        let mut copier = Copier { image: self, lua, builtins, made: vec![0; self.objects.len()], pending: Vec::new() };
        let function = Val::Function(Id::new(copier.object(root)));
        while let Some((number, index)) = copier.pending.pop() {
            match &self.objects[number as usize] {
                Object::Table(table, links) => copier.link(Id::new(index), table, *links),
                Object::Upvalue(value) => {
                    let value = copier.word(*value);
                    copier.lua.heap.upvalues[Id::new(index)] = Upvalue::Closed(value);
                }
                Object::Closure(..) | Object::Builtin(_) | Object::Iterator(_) => unreachable!("it is complete"),
            }
        }
        function
    }
}

fn decode_table(reader: &mut Reader, word: impl Fn(&mut Reader) -> Word) -> Object {
    let array = (0..reader.number()).map(|_| word(reader)).collect();
    let node = |reader: &mut Reader| Node {
        key: word(reader),
        value: word(reader),
        next: (reader.number() as u32).wrapping_sub(1),
    };
    let nodes = (0..reader.number()).map(|_| node(reader)).collect();
    let table = Table { array, nodes, free_end: reader.number() as u32, ..Table::default() };
    let links = if table.nodes.iter().any(|node| is_object(node.key)) {
        Links::Keys
    } else if table.array.iter().copied().chain(table.nodes.iter().map(|node| node.value)).any(is_object) {
        Links::Values
    } else {
        Links::None
    };
    Object::Table(table, links)
}

/// Copies objects without recursion, because they can be nested to any depth. It never collects.
struct Copier<'a> {
    image: &'a Image,
    lua: &'a mut Lua,
    builtins: Builtins,
    /// For each object, 0 or the index of its copy plus 1.
    made: Vec<u32>,
    /// The numbers of the objects whose copies still refer to the image, and the indexes of those.
    pending: Vec<(u32, u32)>,
}

impl Copier<'_> {
    #[inline(always)]
    fn word(&mut self, word: Word) -> Word {
        if is_object(word) { word.with_address(self.object(word.address())) } else { word }
    }

    /// Returns the index of an object's copy.
    fn object(&mut self, number: u32) -> u32 {
        if let Some(index) = self.made[number as usize].checked_sub(1) {
            return index;
        }
        let (heap, address) = (&mut self.lua.heap, |value: Val| Word::from(value).address());
        let (index, is_pending) = match &self.image.objects[number as usize] {
            Object::Table(table, Links::Keys) => {
                (heap.add_table(Table::with_sizes(table.array.len(), table.nodes.len())).0, true)
            }
            Object::Table(table, links) => (heap.add_table(table.clone()).0, *links == Links::Values),
            Object::Upvalue(value) => (heap.add_upvalue(Upvalue::Closed(*value)).0, is_object(*value)),
            Object::Closure(prototype, upvalues) => {
                let upvalues = upvalues.iter().map(|upvalue| Id::new(self.object(*upvalue))).collect();
                (address(self.lua.heap.add_closure(Closure::Script(Rc::clone(prototype), upvalues))), false)
            }
            Object::Builtin(name) => (address((self.builtins.named)(self.lua, name)), false),
            Object::Iterator(upvalues) => (address(self.lua.function(self.builtins.iterator, upvalues)), false),
        };
        self.made[number as usize] = index + 1;
        if is_pending {
            self.pending.push((number, index));
        }
        index
    }

    fn link(&mut self, copy: TableRef, table: &Table, links: Links) {
        for (at, element) in table.array.iter().enumerate() {
            self.lua.heap.tables[copy].array[at] = self.word(*element);
        }
        for (at, node) in table.nodes.iter().enumerate().filter(|(_, node)| !node.value.is_nil()) {
            let value = self.word(node.value);
            if links == Links::Keys {
                let key = self.word(node.key);
                self.lua.heap.set(copy, key, value);
            } else {
                self.lua.heap.tables[copy].nodes[at].value = value;
            }
        }
    }
}

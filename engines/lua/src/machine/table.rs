//! Tables: an array for the keys from 1 on, and nodes with chained collisions for all others.
//!
//! Sizes and positions follow the rules of Lua 5.1, because scripts can see them: in the order of
//! `pairs` and `cjson.encode`, and in the length of a table with holes.

use super::strings::{StringRef, Strings};
use super::value::{Id, Val, Word};

/// A table of an interpreter.
pub type TableRef = Id<Table>;

/// Ends a chain.
const END: u32 = u32::MAX;

/// An array has at most 2 to the power of this many elements.
const ARRAY_BITS_MAX: usize = 26;

#[derive(Copy, Clone)]
pub(super) struct Node {
    /// Stays when the value becomes nil, so that a traversal can go on from it.
    pub(super) key: Word,
    pub(super) value: Word,
    pub(super) next: u32,
}

const FREE: Node = Node { key: Word::NIL, value: Word::NIL, next: END };

/// What the keys are that a table does not have.
#[derive(Copy, Clone, Default, Eq, PartialEq)]
pub(super) enum Absent {
    #[default]
    Nil,
    /// They may be members of the library with this number.
    Library(u8),
    /// They may be [stored apart](super::spill).
    Spilled,
}

/// The lengths of the two parts of a table.
#[derive(Copy, Clone, Default)]
pub(super) struct Sizes {
    pub(super) elements: u32,
    pub(super) nodes: u32,
}

/// The contents of a table.
#[derive(Clone, Default)]
pub struct Table {
    pub(crate) array: Box<[Word]>,
    /// Their number is 0 or a power of two.
    pub(super) nodes: Box<[Node]>,
    /// No node from this one on is free.
    pub(super) free_end: u32,
    pub(crate) metatable: Option<TableRef>,
    pub(super) absent: Absent,
    /// Whether [`Table::next`] goes by the chains and not by the nodes. The order of the keys then
    /// survives when the table is made again without some of them.
    pub(super) goes_by_chains: bool,
    /// Whether it has been written to since it was created or pinned.
    pub(crate) is_changed: bool,
}

impl Table {
    pub(crate) fn with_sizes(elements: usize, fields: usize) -> Table {
        let mut table = Table { array: vec![Word::NIL; elements].into(), ..Table::default() };
        table.replace_nodes(fields);
        table
    }

    #[inline]
    pub(crate) fn of_elements(elements: Vec<Word>) -> Table {
        Table { array: elements.into(), ..Table::default() }
    }

    /// Creates a table with at least these sizes, whose layout does not depend on the order of the
    /// fields.
    pub(super) fn of_fields(mut fields: Vec<(Word, Word)>, sizes: Sizes, strings: &Strings) -> Table {
        // The elements come first, in ascending order.
        fields.sort_unstable_by_key(|(key, _)| (element_position(*key), rank(*key, strings)));
        let (mut elements, mut in_array) = (sizes.elements as usize, 0);
        while let Some((key, _)) = fields.get(in_array).filter(|(key, _)| element_position(*key) <= elements) {
            elements = elements.max(element_position(*key) + 1);
            in_array += 1;
        }

        let mut table = Table::with_sizes(elements, (fields.len() - in_array).max(sizes.nodes as usize));
        fields.into_iter().for_each(|(key, value)| table.put(key, value, strings));
        table
    }

    pub(super) fn sizes(&self) -> Sizes {
        Sizes { elements: self.array.len() as u32, nodes: self.nodes.len() as u32 }
    }

    pub(super) fn of_library(number: u8, fields: usize) -> Table {
        Table { absent: Absent::Library(number), ..Table::with_sizes(0, fields) }
    }

    pub(crate) fn is_library(&self) -> bool {
        matches!(self.absent, Absent::Library(_))
    }

    /// Whether a missing key simply has the value nil, and can be set.
    #[inline(always)]
    pub(super) fn is_plain(&self) -> bool {
        self.metatable.is_none() && self.absent == Absent::Nil
    }

    /// Whether the table has room for keys outside of its array.
    pub fn has_nodes(&self) -> bool {
        !self.nodes.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        // The sizes on WebAssembly.
        32 + 8 * self.array.len() + 32 * self.nodes.len()
    }

    #[inline(always)]
    pub(super) fn get(&self, key: Word, strings: &Strings) -> Word {
        if let Some(element) = self.array.get(element_position(key)) {
            return *element;
        }
        self.find(key, strings).map_or(Word::NIL, |at| self.nodes[at].value)
    }

    pub(crate) fn field(&self, name: StringRef, strings: &Strings) -> Val {
        self.find(Val::Str(name).into(), strings).map_or(Word::NIL, |at| self.nodes[at].value).val()
    }

    /// The value of an integer key.
    #[inline(always)]
    pub fn element(&self, index: i64) -> Word {
        if (index as u64).wrapping_sub(1) < self.array.len() as u64 {
            return self.array[(index as usize).wrapping_sub(1)];
        }
        self.find_scalar(Word::of_number(index as f64)).map_or(Word::NIL, |at| self.nodes[at].value)
    }

    /// The place of a key's value, if it has one.
    #[inline(always)]
    pub(super) fn place(&mut self, key: Word, strings: &Strings) -> Option<&mut Word> {
        let position = element_position(key);
        if position < self.array.len() {
            return Some(&mut self.array[position]);
        }
        self.find(key, strings).map(|at| &mut self.nodes[at].value)
    }

    #[inline(always)]
    fn find(&self, key: Word, strings: &Strings) -> Option<usize> {
        if self.nodes.is_empty() {
            return None;
        }
        match key.string() {
            Some(string) => self.follow(key, self.string_position(string, strings)),
            None if key.is_nil() => None,
            None => self.find_scalar(key),
        }
    }

    /// 0 and -0 are the same key, which keeps the sign that it had first.
    fn find_scalar(&self, key: Word) -> Option<usize> {
        let first = self.scalar_position(key);
        let other_zero = || (key.float() == 0.0).then(|| self.follow(Word::of_number(-key.float()), first))?;
        self.follow(key, first).or_else(other_zero)
    }

    #[inline(always)]
    fn follow(&self, key: Word, mut at: usize) -> Option<usize> {
        loop {
            let node = self.nodes.get(at)?;
            if node.key == key {
                return Some(at);
            }
            at = node.next as usize;
        }
    }

    /// The node at which the chain of a key begins.
    #[inline(always)]
    fn main_position(&self, key: Word, strings: &Strings) -> usize {
        key.string().map_or_else(|| self.scalar_position(key), |string| self.string_position(string, strings))
    }

    #[inline(always)]
    fn string_position(&self, string: StringRef, strings: &Strings) -> usize {
        strings.key_hash(string) as usize & self.nodes.len().wrapping_sub(1)
    }

    fn scalar_position(&self, key: Word) -> usize {
        let mask = self.nodes.len().wrapping_sub(1);
        if key.is_number() {
            let bits = without_negative_zero(key).float().to_bits();
            (bits as u32).wrapping_add((bits >> 32) as u32) as usize % (mask | 1)
        } else if let Val::Bool(truth) = key.val() {
            usize::from(truth) & mask
        } else {
            key.address() as usize % (mask | 1)
        }
    }

    /// Adds a key that has no [place](Table::place), and is neither nil nor NaN.
    #[inline(always)]
    pub(super) fn insert(&mut self, key: Word, value: Word, strings: &Strings) {
        if !self.add_node(key, value, strings) {
            self.grow_and_put(key, value, strings);
        }
    }

    #[inline(never)]
    fn grow_and_put(&mut self, key: Word, value: Word, strings: &Strings) {
        let (elements, fields) = self.sizes_with(key);
        self.resize(elements, fields, strings);
        self.put(key, value, strings);
    }

    /// Adds a new key for which there is room.
    #[inline(always)]
    fn put(&mut self, key: Word, value: Word, strings: &Strings) {
        match self.array.get_mut(element_position(key)) {
            Some(element) => *element = value,
            None => assert!(self.add_node(key, value, strings), "a resized table has room for all keys"),
        }
    }

    /// Returns whether there was a node for the key.
    #[inline(always)]
    fn add_node(&mut self, key: Word, value: Word, strings: &Strings) -> bool {
        if self.nodes.is_empty() {
            return false;
        }
        let main = self.main_position(key, strings);
        let occupant = self.nodes[main];
        if occupant.value.is_nil() {
            self.nodes[main] = Node { key, value, ..occupant };
            return true;
        }
        let Some(free) = self.nodes[..self.free_end as usize].iter().rposition(|node| node.key.is_nil()) else {
            return false;
        };
        self.free_end = free as u32;
        let mut previous = self.main_position(occupant.key, strings);
        if previous == main {
            self.nodes[free] = Node { key, value, next: occupant.next };
            self.nodes[main].next = free as u32;
        } else {
            // The occupant belongs to another chain, and makes way.
            while self.nodes[previous].next as usize != main {
                previous = self.nodes[previous].next as usize;
            }
            self.nodes[previous].next = free as u32;
            self.nodes[free] = occupant;
            self.nodes[main] = Node { key, value, next: END };
        }
        true
    }

    /// The number of elements and of fields with a further key. The array gets the largest power of
    /// two that is more than half full.
    fn sizes_with(&self, new_key: Word) -> (usize, usize) {
        let is_named = |node: &Node| !node.key.is_number() && !node.value.is_nil();
        if self.array.is_empty() && !new_key.is_number() && self.nodes.iter().all(is_named) {
            return (0, self.nodes.len() + 1);
        }
        let length = self.array.len();
        let appends = self.nodes.is_empty() && element_position(new_key) == length && length < 1 << ARRAY_BITS_MAX;
        if appends && !self.array.contains(&Word::NIL) {
            return ((length + 1).next_power_of_two(), 0);
        }
        // For each power of two, the integer keys up to it and above the one before.
        let mut counts = [0u32; ARRAY_BITS_MAX + 1];
        let (mut integers, mut others, mut start) = (0, 0, 0);
        for (bits, count) in counts.iter_mut().enumerate() {
            if start == self.array.len() {
                break;
            }
            let end = self.array.len().min(1 << bits);
            *count = self.array[start..end].iter().fold(0, |sum: u32, it| sum.wrapping_add(u32::from(!it.is_nil())));
            (integers, start) = (integers + *count, end);
        }
        let mut count_key = |key: Word| match element_position(key) {
            position if position < 1 << ARRAY_BITS_MAX => {
                counts[(usize::BITS - position.leading_zeros()) as usize] += 1;
                integers += 1;
            }
            _ => others += 1,
        };
        self.nodes.iter().filter(|node| !node.value.is_nil()).for_each(|node| count_key(node.key));
        count_key(new_key);
        let (mut elements, mut in_array, mut sum) = (0, 0, 0);
        for (bits, count) in counts.iter().enumerate().take_while(|(bits, _)| (1 << bits) / 2 < integers) {
            sum += count;
            if *count > 0 && sum > (1 << bits) / 2 {
                (elements, in_array) = (1 << bits, sum);
            }
        }
        (elements, (others + integers - in_array) as usize)
    }

    /// Lengthens the array for the elements of a constructor.
    pub(super) fn reserve(&mut self, elements: usize, strings: &Strings) {
        if elements > self.array.len() {
            self.resize(elements, self.nodes.len(), strings);
        }
    }

    #[inline(always)]
    fn resize(&mut self, elements: usize, fields: usize, strings: &Strings) {
        let old_nodes = self.replace_nodes(fields);
        if elements != self.array.len() {
            let mut array = std::mem::take(&mut self.array).into_vec();
            for (position, value) in array.iter().enumerate().skip(elements).filter(|(_, value)| !value.is_nil()) {
                self.put(Word::of_number(position as f64 + 1.0), *value, strings);
            }
            array.reserve_exact(elements.saturating_sub(array.len()));
            array.resize(elements, Word::NIL);
            self.array = array.into();
        }
        for node in old_nodes.iter().rev().filter(|node| !node.value.is_nil()) {
            self.put(node.key, node.value, strings);
        }
    }

    #[inline(always)]
    fn replace_nodes(&mut self, fields: usize) -> Box<[Node]> {
        let nodes: Box<[Node]> =
            if fields == 0 { Box::default() } else { vec![FREE; fields.next_power_of_two()].into() };
        self.free_end = nodes.len() as u32;
        std::mem::replace(&mut self.nodes, nodes)
    }

    /// An index whose element is not nil while the next one is, or 0.
    pub(crate) fn length(&self) -> i64 {
        if self.array.last().is_some_and(|last| last.is_nil()) {
            let (mut present, mut absent) = (0, self.array.len());
            while absent.wrapping_sub(present) > 1 {
                let middle = present.wrapping_add(absent) / 2;
                if self.array[middle.wrapping_sub(1)].is_nil() { absent = middle } else { present = middle }
            }
            return present as i64;
        }
        if self.nodes.is_empty() { self.array.len() as i64 } else { self.length_in_nodes() }
    }

    fn length_in_nodes(&self) -> i64 {
        let mut present = self.array.len() as i64;
        let mut absent = present + 1;
        while !self.element(absent).is_nil() {
            (present, absent) = (absent, 2 * absent);
            if absent > i64::from(i32::MAX - 2) {
                return (1..).take_while(|index| !self.element(*index).is_nil()).count() as i64;
            }
        }
        while absent - present > 1 {
            let middle = (present + absent) / 2;
            if self.element(middle).is_nil() { absent = middle } else { present = middle }
        }
        present
    }

    /// The key and value that follow a key, or two nils at the end. `None` if the key is unknown.
    pub(crate) fn next(&self, key: Word, strings: &Strings) -> Option<(Word, Word)> {
        let (position, elements) = (element_position(key), self.array.len());
        let mut first_node = 0;
        if key.is_nil() || position < elements {
            for position in if key.is_nil() { 0 } else { position + 1 }..elements {
                if !self.array[position].is_nil() {
                    return Some((Word::of_number(position as f64 + 1.0), self.array[position]));
                }
            }
        } else if self.goes_by_chains {
            return Some(self.next_by_chains(Some(key), strings));
        } else {
            first_node = self.find(key, strings)? + 1;
        }
        if self.goes_by_chains {
            return Some(self.next_by_chains(None, strings));
        }
        let node = self.nodes[first_node..].iter().find(|node| !node.value.is_nil()).unwrap_or(&FREE);
        Some((node.key, node.value))
    }

    /// The field after a key, which need not exist any more. Keys follow their main positions, and
    /// then their ranks.
    #[cold]
    fn next_by_chains(&self, after: Option<Word>, strings: &Strings) -> (Word, Word) {
        let after = after.map(|key| (self.main_position(key, strings), rank(key, strings)));
        for main in after.map_or(0, |(main, _)| main)..self.nodes.len() {
            let chain = std::iter::successors(self.nodes.get(main), |node| self.nodes.get(node.next as usize));
            let own = chain.filter(|node| !node.value.is_nil() && self.main_position(node.key, strings) == main);
            let later = own.filter(|node| Some((main, rank(node.key, strings))) > after);
            if let Some(node) = later.min_by_key(|node| rank(node.key, strings)) {
                return (node.key, node.value);
            }
        }
        (Word::NIL, Word::NIL)
    }

    /// The keys and values outside of the array, in the order of `pairs`.
    pub(crate) fn fields(&self) -> impl Iterator<Item = (Val, Val)> {
        self.nodes.iter().filter(|node| !node.value.is_nil()).map(|node| (node.key.val(), node.value.val()))
    }

    /// All keys and values, in the order of `pairs`.
    pub fn entries(&self) -> impl Iterator<Item = (Val, Val)> {
        let elements = self.array.iter().enumerate().filter(|(_, value)| !value.is_nil());
        elements.map(|(position, value)| (Val::Num(position as f64 + 1.0), value.val())).chain(self.fields())
    }

    /// The number of [entries](Table::entries).
    pub fn count(&self) -> usize {
        self.array.iter().filter(|value| !value.is_nil()).count() + self.fields().count()
    }
}

/// Orders keys. All but objects have the same rank in every interpreter.
fn rank(key: Word, strings: &Strings) -> (Option<&[u8]>, u64) {
    key.string().map_or((None, without_negative_zero(key).bits()), |string| (Some(strings.get(string)), 0))
}

/// The position that a key has in an array that is long enough, or one that no array has.
#[inline(always)]
fn element_position(key: Word) -> usize {
    if !key.is_number() {
        return u32::MAX as usize;
    }
    let index = key.float() as i32;
    (if f64::from(index) == key.float() { index.wrapping_sub(1) as u32 } else { u32::MAX }) as usize
}

#[inline(always)]
fn without_negative_zero(key: Word) -> Word {
    if key == Word::of_number(-0.0) { Word::of_number(0.0) } else { key }
}

//! Removes what a call has put into a cache, so that another call has to compute it again.

use std::collections::BTreeMap;

use super::{Image, Object, Restored};
use crate::machine::table::Table;
use crate::machine::value::{Id, Word};
use crate::machine::{Found, Lua};

impl Lua {
    /// Removes those of the `found` fields that calls have added to restored tables. Returns them if
    /// the calls have left another change from which they may get other values.
    pub fn evict(&mut self, image: &Image, restored: &Restored, Found(found): Found) -> Option<Found> {
        let mut tables = BTreeMap::new();
        let mut has_other_change = false;
        for (object, index) in restored.objects(image) {
            match object {
                Object::Table(before, _) => _ = tables.insert(index, before),
                Object::Spilled(spilled) => _ = tables.insert(index, &spilled.0),
                Object::Upvalue(before) => has_other_change |= differ(*before, self.upvalue_value(index)),
                Object::Closure(..) | Object::Bound(_) | Object::Coroutine(_) | Object::Builtin(_) => {}
            }
        }

        let mut evicted = Vec::new();
        for (table, key) in found {
            let was_absent = |before: &&Table| before.get(key, &self.heap.strings).is_nil();
            if !key.is_object() && tables.get(&table.0).is_some_and(was_absent) && !self.had_record(table, key) {
                self.heap.set(table, key, Word::NIL);
                evicted.push((table, key));
            }
        }

        let is_changed = |(index, before): (&u32, &&Table)| {
            let now = &self.heap.tables[Id::new(*index)];
            let mut fields = now.entries();
            now.is_changed
                && fields.any(|(key, value)| differ(before.get(key.into(), &self.heap.strings), value.into()))
        };
        (!evicted.is_empty() && (has_other_change || tables.iter().any(is_changed))).then_some(Found(evicted))
    }
}

/// Compares a value of an image with one of an interpreter, and takes any two objects for equal.
fn differ(before: Word, now: Word) -> bool {
    before != now && !(before.is_object() && now.is_object())
}

impl Restored {
    /// Every object as it was restored, with the index of its copy.
    fn objects<'a>(&'a self, image: &'a Image) -> impl Iterator<Item = (&'a Object, u32)> {
        let own = (0..).zip(&image.objects).map(|(number, it)| self.overlay.replaced.get(&number).unwrap_or(it));
        own.chain(&self.overlay.added).zip(&self.made).filter_map(|(object, made)| Some((object, made.checked_sub(1)?)))
    }
}

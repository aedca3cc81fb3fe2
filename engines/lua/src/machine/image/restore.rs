//! Creates the objects of an image and of its changes in a new interpreter.

use std::rc::Rc;

use super::decode::Overlay;
use super::{Builtin, Builtins, FIRST_NEW, Image, Links, Object, Original};
use crate::machine::calls::Frame;
use crate::machine::coroutines::Coroutine;
use crate::machine::heap::{Closure, Upvalue};
use crate::machine::spill::{Records, Spill, Spills};
use crate::machine::table::{Absent, Table, TableRef};
use crate::machine::value::{Id, Val, Word};
use crate::machine::{Anchor, Lua};

/// What an interpreter has got from an image.
pub struct Restored {
    /// The function that was asked for.
    pub function: Val,
    /// For each object of the image, and then for each new one, 0 or the index of its copy plus 1.
    made: Vec<u32>,
    /// The builtins among them, with their numbers.
    builtins: Vec<(u32, Val)>,
    /// The numbers of the objects that the changes have replaced, in order.
    replaced: Vec<u32>,
    /// Whether there is a coroutine or an iterator, which change without a mark.
    has_unmarked: bool,
    json_settings: Word,
}

impl Restored {
    /// Whether a call can have changed a restored object, or the settings of `cjson`.
    #[inline]
    pub fn may_have_changed(&self, lua: &Lua) -> bool {
        let heap = &lua.heap;
        self.has_unmarked
            || lua.spills.as_ref().is_some_and(|spills| spills.has_loaded_table)
            || heap.lowest_assigned_upvalue < heap.upvalues.pinned()
            || heap.tables.iter().take(heap.tables.pinned() as usize).any(|it| it.is_changed && !it.is_library())
            || lua.anchors[Anchor::JsonSettings as usize] != self.json_settings
    }

    /// The copies of the image's own objects, with the numbers of those.
    pub(super) fn originals<'a>(&'a self, image: &'a Image) -> impl Iterator<Item = (u32, Original)> + 'a {
        (0..).zip(image.objects.iter().zip(&self.made)).filter_map(|(number, (object, made))| {
            let index = made.checked_sub(1)?;
            let original = match object {
                Object::Table(..) | Object::Spilled(_) => Original::Table(index),
                Object::Closure(..) | Object::Bound(_) => Original::Closure(index),
                Object::Upvalue(_) => Original::Upvalue(index),
                Object::Coroutine(_) => Original::Coroutine(index),
                Object::Builtin(_) => Original::of(self.builtins.iter().find(|(own, _)| *own == number)?.1)?,
            };
            Some((number, original))
        })
    }

    pub(super) fn is_replaced(&self, number: u32) -> bool {
        self.replaced.binary_search(&number).is_ok()
    }

    /// What a value of the image is in the interpreter, unless it is an object without a copy.
    pub(super) fn copy_of(&self, word: Word) -> Option<Word> {
        if !word.is_object() {
            return Some(word);
        }
        Some(word.with_address(self.made[word.address() as usize].checked_sub(1)?))
    }
}

impl Image {
    /// Creates the function with this number, what it can reach, and all that `changes` hold. The
    /// other objects cost nothing. The interpreter must have the image's strings, and must not
    /// have run yet. Its collector keeps the copies, because other functions may reach them.
    ///
    /// It keeps `records` if the changes have spilled tables.
    pub fn restore(
        &self,
        lua: &mut Lua,
        root: u32,
        changes: &[u8],
        records: &dyn Fn() -> Box<dyn Records>,
        builtins: Builtins,
    ) -> Restored {
        let overlay = self.decode_changes(changes, &mut lua.heap);
        let restored = Restored {
            function: Val::Nil,
            made: vec![0; self.objects.len() + overlay.added.len()],
            builtins: Vec::new(),
            replaced: overlay.replaced.keys().copied().collect(),
            has_unmarked: false,
            json_settings: Word::UNUSED,
        };
        let (pending, spills) = (Vec::new(), Vec::new());
        let mut copier = Copier { image: self, overlay: &overlay, lua, builtins, restored, pending, spills };

        let function = Val::Function(Id::new(copier.object(root)));
        let json_settings = copier.word(overlay.json_settings);
        overlay.replaced.keys().for_each(|number| _ = copier.object(*number));
        while let Some((object, index)) = copier.pending.pop() {
            copier.complete(object, index);
        }

        let Copier { restored, spills, .. } = copier;
        let restored = Restored { function, json_settings, ..restored };
        if !spills.is_empty() {
            lua.spills = Some(Box::new(Spills::new(records(), spills)));
        }
        lua.anchors[Anchor::JsonSettings as usize] = json_settings;
        lua.heap.pin_all();
        restored
    }
}

/// Copies objects without recursion, because they can be nested to any depth. It never collects.
struct Copier<'a> {
    image: &'a Image,
    overlay: &'a Overlay,
    lua: &'a mut Lua,
    builtins: Builtins,
    restored: Restored,
    /// The objects whose copies are not complete, and the indexes of those.
    pending: Vec<(&'a Object, u32)>,
    spills: Vec<(TableRef, Spill)>,
}

impl Copier<'_> {
    #[inline(always)]
    fn word(&mut self, word: Word) -> Word {
        if word.is_object() { word.with_address(self.object(word.address())) } else { word }
    }

    /// Returns the index of an object's copy.
    fn object(&mut self, number: u32) -> u32 {
        let (image, overlay) = (self.image, self.overlay);
        let added = number.checked_sub(FIRST_NEW).map(|position| position as usize);
        let position = added.map_or(number as usize, |added| image.objects.len() + added);
        if let Some(index) = self.restored.made[position].checked_sub(1) {
            return index;
        }
        let object = match added {
            Some(added) => &overlay.added[added],
            None if overlay.replaced.is_empty() => &image.objects[position],
            None => overlay.replaced.get(&number).unwrap_or(&image.objects[position]),
        };

        let (heap, address) = (&mut self.lua.heap, |value: Val| Word::from(value).address());
        let (index, is_pending) = match object {
            Object::Table(table, Links::Keys) => {
                (heap.add_table(Table::with_sizes(table.array.len(), table.nodes.len())).0, true)
            }
            Object::Table(table, links) => (heap.add_table(table.clone()).0, *links == Links::Values),
            Object::Spilled(_) => (heap.add_table(Table::default()).0, true),
            Object::Upvalue(value) => (heap.add_upvalue(Upvalue::Closed(*value)).0, value.is_object()),
            Object::Closure(prototype, upvalues) => {
                let upvalues = upvalues.iter().map(|upvalue| Id::new(self.object(*upvalue))).collect();
                (address(self.lua.heap.add_closure(Closure::Script(Rc::clone(prototype), upvalues))), false)
            }
            Object::Bound(upvalues) => (address(self.bound(upvalues)), false),
            Object::Coroutine(_) => (heap.coroutines.add(Coroutine::default()).0, true),
            Object::Builtin(builtin) => (address(self.builtin(number, builtin)), false),
        };
        self.restored.made[position] = index + 1;
        if is_pending {
            self.pending.push((object, index));
        }
        index
    }

    #[cold]
    fn bound(&mut self, upvalues: &[Word]) -> Val {
        self.restored.has_unmarked = true;
        let upvalues: Vec<Val> = upvalues.iter().map(|upvalue| self.word(*upvalue).val()).collect();
        self.lua.function((self.builtins.bound)(&upvalues), &upvalues)
    }

    #[cold]
    fn builtin(&mut self, number: u32, builtin: &Builtin) -> Val {
        let value = match builtin {
            Builtin::Named(name) => (self.builtins.named)(self.lua, name),
            Builtin::Member { library, name } => {
                let library = Id::new(self.object(library.address()));
                self.lua.raw_get(library, name.val())
            }
            Builtin::Globals => Val::Table(self.lua.globals),
            Builtin::StringMethods => Val::Table(self.lua.string_methods),
            Builtin::Anchored(anchor) => (self.builtins.anchored)(self.lua, *anchor),
        };
        self.restored.builtins.push((number, value));
        value
    }

    /// Gives a copy the copies of the objects that it refers to.
    fn complete(&mut self, object: &Object, index: u32) {
        match object {
            Object::Table(table, links) => self.link(Id::new(index), table, *links),
            Object::Spilled(spilled) => self.spilled(Id::new(index), spilled),
            Object::Upvalue(value) => {
                let value = self.word(*value);
                self.lua.heap.upvalues[Id::new(index)] = Upvalue::Closed(value);
            }
            Object::Coroutine(coroutine) => {
                let copy = self.coroutine(coroutine);
                self.lua.heap.charge(copy.bytes());
                self.lua.heap.coroutines[Id::new(index)] = copy;
            }
            Object::Closure(..) | Object::Bound(_) | Object::Builtin(_) => unreachable!("it is complete"),
        }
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
        if let Some(metatable) = table.metatable {
            let metatable = Id::new(self.object(metatable.0));
            self.lua.complete(metatable);
            self.lua.set_metatable(copy, metatable);
        }
    }

    #[cold]
    fn spilled(&mut self, copy: TableRef, (table, links, spill): &(Table, Links, Spill)) {
        let contents = match links {
            Links::Keys => Table::with_sizes(table.array.len(), table.nodes.len()),
            Links::None | Links::Values => table.clone(),
        };
        self.lua.heap.resizing(copy, |copy, _| *copy = Table { absent: Absent::Spilled, ..contents });
        self.link(copy, table, *links);

        let shared = spill.shared.iter().map(|object| self.word(*object)).collect();
        self.spills.push((copy, Spill { shared, ..*spill }));
    }

    #[cold]
    fn coroutine(&mut self, coroutine: &Coroutine) -> Coroutine {
        self.restored.has_unmarked = true;
        let Coroutine { status, stack, frames, upvalues } = coroutine;
        Coroutine {
            status: *status,
            stack: stack.iter().map(|word| self.word(*word)).collect(),
            frames: frames.iter().map(|it| Frame { closure: Id::new(self.object(it.closure.0)), ..*it }).collect(),
            upvalues: upvalues.iter().map(|(slot, upvalue)| (*slot, Id::new(self.object(upvalue.0)))).collect(),
        }
    }
}

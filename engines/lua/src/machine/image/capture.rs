//! Decides which objects of an interpreter form an image, or the changes of one.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use super::encode::{Encoder, Known};
use super::{Image, Object, Original, Restored, all_code};
use crate::machine::heap::{Closure, Upvalue};
use crate::machine::prototype::Prototype;
use crate::machine::spill::{RecordChanges, Splitter};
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
    /// What has become of the fields that are stored apart.
    pub records: RecordChanges,
}

impl Changes {
    /// Whether they equal the changes with this stored form, with which the image was restored.
    pub fn are_stored_as(&self, bytes: &[u8]) -> bool {
        self.bytes == bytes && self.records.is_empty()
    }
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
        if replaced.is_empty() && json_settings == Word::UNUSED && self.spills.is_none() {
            return Changes::default();
        }

        let object_number = |number: u32| renumbering.map_or(number, |it| it.objects[number as usize]);
        let code_number = |number: u32| renumbering.map_or(number, |it| it.code[number as usize]);
        let objects = restored.originals(image).map(|(number, original)| (original, object_number(number)));
        let objects = BTreeMap::from_iter(objects);
        let code = LazyCell::new(|| BTreeMap::from_iter(all_code(&image.code).into_iter().map(Rc::as_ptr).zip(0..)));
        let known = Known { objects: &objects, code: &|function| code.get(&function).copied().map(code_number) };

        let mut replaced =
            Vec::from_iter(replaced.into_iter().map(|(number, original)| (object_number(number), original)));
        let mut whole = Encoder::new(self, &[], Some(known));
        let mut bytes = whole.changes(json_settings, &replaced);

        // After `cache = {}`, the records of the image's own table must go.
        if let Some(spills) = &self.spills {
            let shared = spills.shared().filter_map(|value| Original::of(value.val())).map(|object| objects[&object]);
            let numbers = replaced.iter().map(|(number, _)| *number).collect();
            let is_reached = image.reached(&numbers, whole.referenced.iter().copied().chain(shared));
            replaced.retain(|(number, _)| is_reached[*number as usize]);
        }

        // Only now is it known which objects a single place refers to, so that they can spill with it.
        let mut records = RecordChanges::default();
        if let Some(splitter) = Splitter::new(self, bytes.len(), &objects, whole.repeats) {
            let mut divided = Encoder::new(self, &[], Some(known));
            divided.splitter = Some(splitter);
            bytes = divided.changes(json_settings, &replaced);
            records = divided.splitter.expect("it has got one").finish();
        }

        Changes { bytes, records }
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
    pub(super) fn upvalue_value(&self, index: u32) -> Word {
        match self.heap.upvalues[Id::new(index)] {
            Upvalue::Open(slot) => self.stack[slot],
            Upvalue::Closed(value) => value,
        }
    }
}

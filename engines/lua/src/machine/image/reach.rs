//! Finds the objects of an image that its functions can still reach after some changes.

use std::collections::BTreeSet;

use super::{Image, Links, Object};
use crate::machine::value::Word;

impl Image {
    /// Returns for each object whether it can be reached. The `replaced` objects no longer refer to
    /// what they did in the image, and the changes refer to the `referenced` ones.
    pub(super) fn reached(&self, replaced: &BTreeSet<u32>, referenced: impl Iterator<Item = u32>) -> Vec<bool> {
        // An image does not know which of its functions were registered.
        let functions = (0..).zip(&self.objects).filter(|(_, it)| matches!(it, Object::Closure(..) | Object::Bound(_)));
        let mut pending: Vec<u32> = functions.map(|(number, _)| number).chain(referenced).collect();

        let mut is_reached = vec![false; self.objects.len()];
        while let Some(number) = pending.pop() {
            if std::mem::replace(&mut is_reached[number as usize], true) || replaced.contains(&number) {
                continue;
            }
            match &self.objects[number as usize] {
                Object::Table(_, Links::None) | Object::Builtin(_) => {}
                Object::Table(table, _) => {
                    pending.extend(numbers(table.array.iter().copied()));
                    pending.extend(numbers(table.nodes.iter().flat_map(|node| [node.key, node.value])));
                }
                Object::Closure(_, upvalues) => pending.extend(upvalues),
                Object::Upvalue(value) => pending.extend(numbers([*value])),
                Object::Bound(values) => pending.extend(numbers(values.iter().copied())),
                Object::Spilled(_) | Object::Coroutine(_) => unreachable!("only changes have them"),
            }
        }
        is_reached
    }
}

/// The numbers of the objects among some values of an image.
fn numbers(values: impl IntoIterator<Item = Word>) -> impl Iterator<Item = u32> {
    values.into_iter().filter(|value| value.is_object()).map(Word::address)
}

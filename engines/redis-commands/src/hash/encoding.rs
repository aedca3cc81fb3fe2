//! How a hash is stored.
//!
//! The body of a small hash is the byte 0 and its [`Packed`] fields. That of a large one is the
//! byte 1 and the number of its fields, which are in a [`dictionary`]. In the layout `redis/2`, the
//! byte is 2 once a value has had a part of its own. A hash never returns to an earlier form.

use std::collections::BTreeSet;

use outboard_sdk::{Random, Result};

use crate::codec::{Reader, put_number};
use crate::elements::dictionary::{self, Stored, Values};
use crate::elements::{Packed, Sample, pick};
use crate::keyspace::{Collection, Kind, Parts, PartsMut};

/// A random field of a large hash is one of this many after a random position. The first alone
/// would be as likely as the gap before it is wide.
const SAMPLE_WINDOW: u64 = 16;

pub(crate) enum Hash {
    Small(Packed),
    Large { len: u64, values: Values },
}

impl Default for Hash {
    fn default() -> Hash {
        Hash::Small(Packed::default())
    }
}

impl Collection for Hash {
    const KIND: Kind = Kind::Hash;

    fn decode(body: &mut Reader<'_>) -> Hash {
        match body.array() {
            [0] => Hash::Small(Packed::decode(body)),
            [1] => Hash::Large { len: body.number(), values: Values::Short },
            _ => Hash::Large { len: body.number(), values: Values::MayBeLong },
        }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Hash::Small(packed) => {
                out.push(0);
                packed.encode(out);
            }
            Hash::Large { len, values } => {
                out.push(if *values == Values::Short { 1 } else { 2 });
                put_number(out, *len);
            }
        }
    }

    fn is_gone(&self) -> bool {
        self.len() == 0
    }
}

impl Hash {
    pub(crate) fn is_large(&self) -> bool {
        matches!(self, Hash::Large { .. })
    }

    pub(crate) fn len(&self) -> u64 {
        match self {
            Hash::Small(packed) => packed.len(),
            Hash::Large { len, .. } => *len,
        }
    }

    pub(super) fn get(&self, parts: &Parts<'_>, field: &[u8]) -> Option<Vec<u8>> {
        match self {
            Hash::Small(packed) => packed.get(field).map(<[u8]>::to_vec),
            Hash::Large { values, .. } => dictionary::look_up(parts, field, *values).into_value(parts),
        }
    }

    pub(super) fn contains(&self, parts: &Parts<'_>, field: &[u8]) -> bool {
        match self {
            Hash::Small(packed) => packed.get(field).is_some(),
            Hash::Large { values, .. } => dictionary::look_up(parts, field, *values).exists(),
        }
    }

    /// Visits all fields and their values.
    pub(crate) fn for_each(&self, parts: Parts<'_>, visit: &mut dyn FnMut(&[u8], &[u8])) {
        match self {
            Hash::Small(packed) => packed.iter().for_each(|(field, value)| visit(field, value)),
            Hash::Large { .. } => {
                let pairs = dictionary::stored_from(parts, 0).map(|stored| stored.into_pair(&parts));
                pairs.for_each(|(field, value)| visit(&field, &value));
            }
        }
    }

    /// Visits all fields, without reading long values.
    pub(super) fn for_each_field(&self, parts: Parts<'_>, visit: &mut dyn FnMut(&[u8])) {
        match self {
            Hash::Small(packed) => packed.iter().for_each(|(field, _)| visit(field)),
            Hash::Large { .. } => dictionary::stored_from(parts, 0).for_each(|stored| visit(&stored.field(&parts))),
        }
    }

    /// Sets a field. Returns true if it is new.
    pub(super) fn insert(&mut self, parts: &mut PartsMut<'_, '_>, field: &[u8], value: &[u8]) -> bool {
        match self {
            Hash::Small(packed) if Packed::can_hold(field.len() + value.len()) => {
                let is_new = packed.insert(field, value);
                if packed.is_too_large() {
                    *self = Hash::large(parts, packed);
                }
                is_new
            }
            Hash::Small(packed) => {
                *self = Hash::large(parts, packed);
                self.insert(parts, field, value)
            }
            Hash::Large { len, values } => {
                let lookup = dictionary::look_up(&parts.read(), field, *values);
                let is_new = !lookup.exists();
                if lookup.put(parts, value) == Values::MayBeLong {
                    *values = Values::MayBeLong;
                }
                *len += u64::from(is_new);
                is_new
            }
        }
    }

    fn large(parts: &mut PartsMut<'_, '_>, packed: &Packed) -> Hash {
        packed.iter().for_each(|(field, value)| _ = dictionary::put_new(parts, field, value));
        Hash::Large { len: packed.len(), values: Values::Short }
    }

    /// Removes a field. Returns true if it existed.
    pub(super) fn remove(&mut self, parts: &mut PartsMut<'_, '_>, field: &[u8]) -> bool {
        match self {
            Hash::Small(packed) => packed.remove(field),
            Hash::Large { len, values } => {
                let existed = dictionary::look_up(&parts.read(), field, *values).remove(parts);
                *len -= u64::from(existed);
                existed
            }
        }
    }

    /// Visits random fields, and their values if the sample asks for them.
    pub(super) fn sample(
        &self,
        parts: Parts<'_>,
        sample: &Sample,
        random: &mut Random,
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<()> {
        let size = sample.size(self.len())?;
        if let Hash::Small(packed) = self {
            let picked = pick(packed.iter(), &sample.ranks(random, self.len())?, |pair| pair);
            picked.into_iter().for_each(|(field, value)| visit(field, value));
            return Ok(());
        }
        let load = |stored: Stored| match sample.with_values {
            true => stored.into_pair(&parts),
            false => (stored.field(&parts), Vec::new()),
        };
        if self.len() <= SAMPLE_WINDOW * (size as u64 + 1) {
            // Reading all fields is cheaper than seeking so many.
            let picked = pick(dictionary::stored_from(parts, 0), &sample.ranks(random, self.len())?, load);
            picked.into_iter().for_each(|(field, value)| visit(&field, &value));
            return Ok(());
        }
        let (mut seen, mut left) = (BTreeSet::new(), size);
        while left > 0 {
            let (field, value) = load(random_field(parts, random));
            if sample.may_repeat() || seen.insert(field.clone()) {
                visit(&field, &value);
                left -= 1;
            }
        }
        Ok(())
    }
}

/// Picks a field of a dictionary that has more than [`SAMPLE_WINDOW`] fields.
fn random_field(parts: Parts<'_>, random: &mut Random) -> Stored {
    let mut around = dictionary::stored_from(parts, Sample::position(random)).chain(dictionary::stored_from(parts, 0));
    around.nth(random.below(SAMPLE_WINDOW) as usize).expect("a large hash has as many fields as it has counted")
}

//! How a hash is stored.
//!
//! The body of a small hash is the byte 0 and its [`Packed`] fields. That of a large one is the
//! byte 1 and the number of its fields, which are in a [`dictionary`]. A hash never becomes small
//! again.

use std::collections::BTreeSet;

use outboard_sdk::{Pair, Random, Result};

use crate::codec::{Reader, put_number};
use crate::elements::{Packed, Sample, dictionary};
use crate::keyspace::{Collection, Kind, Parts, PartsMut};

/// A random field of a large hash is one of this many after a random position. The first alone
/// would be as likely as the gap before it is wide.
const SAMPLE_WINDOW: u64 = 16;

pub(crate) enum Hash {
    Small(Packed),
    Large { len: u64 },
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
            _ => Hash::Large { len: body.number() },
        }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(u8::from(self.is_large()));
        match self {
            Hash::Small(packed) => packed.encode(out),
            Hash::Large { len } => put_number(out, *len),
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
            Hash::Large { len } => *len,
        }
    }

    pub(super) fn get(&self, parts: &Parts<'_>, field: &[u8]) -> Option<Vec<u8>> {
        match self {
            Hash::Small(packed) => packed.get(field).map(<[u8]>::to_vec),
            Hash::Large { .. } => dictionary::get(parts, field),
        }
    }

    /// Visits all fields and their values.
    pub(crate) fn for_each(&self, parts: Parts<'_>, visit: &mut dyn FnMut(&[u8], &[u8])) {
        match self {
            Hash::Small(packed) => packed.iter().for_each(|(field, value)| visit(field, value)),
            Hash::Large { .. } => dictionary::iter_from(parts, 0).for_each(|(field, value)| visit(&field, &value)),
        }
    }

    /// Sets a field. Returns true if it is new.
    pub(super) fn insert(&mut self, parts: &mut PartsMut<'_, '_>, field: &[u8], value: &[u8]) -> bool {
        match self {
            Hash::Small(packed) => {
                let is_new = packed.insert(field, value);
                if packed.is_too_large() {
                    packed.iter().for_each(|(field, value)| dictionary::put(parts, field, value));
                    *self = Hash::Large { len: packed.len() };
                }
                is_new
            }
            Hash::Large { len } => {
                let is_new = dictionary::insert(parts, field, value);
                *len += u64::from(is_new);
                is_new
            }
        }
    }

    /// Removes a field. Returns true if it existed.
    pub(super) fn remove(&mut self, parts: &mut PartsMut<'_, '_>, field: &[u8]) -> bool {
        match self {
            Hash::Small(packed) => packed.remove(field),
            Hash::Large { len } => {
                let existed = dictionary::remove(parts, field);
                *len -= u64::from(existed);
                existed
            }
        }
    }

    /// Visits random fields and their values.
    pub(super) fn sample(
        &self,
        parts: Parts<'_>,
        sample: &Sample,
        random: &mut Random,
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<()> {
        let size = sample.size(self.len())?;
        if self.is_large() && self.len() > SAMPLE_WINDOW * (size as u64 + 1) {
            let (mut seen, mut left) = (BTreeSet::new(), size);
            while left > 0 {
                let (field, value) = random_field(parts, random);
                if sample.may_repeat() || seen.insert(field.clone()) {
                    visit(&field, &value);
                    left -= 1;
                }
            }
            return Ok(());
        }
        // Reading all fields is cheaper than seeking so many.
        let ranks = sample.ranks(random, self.len())?;
        let mut chosen: Vec<Option<Pair>> = vec![None; self.len() as usize];
        ranks.iter().for_each(|rank| chosen[*rank as usize] = Some(Pair::default()));
        let mut places = chosen.iter_mut();
        self.for_each(parts, &mut |field, value| {
            if let Some(Some(place)) = places.next() {
                *place = (field.to_vec(), if sample.with_values { value.to_vec() } else { Vec::new() });
            }
        });
        ranks.iter().flat_map(|rank| &chosen[*rank as usize]).for_each(|(field, value)| visit(field, value));
        Ok(())
    }
}

/// Picks a field of a dictionary that has more than [`SAMPLE_WINDOW`] fields.
fn random_field(parts: Parts<'_>, random: &mut Random) -> Pair {
    let mut around = dictionary::iter_from(parts, Sample::position(random)).chain(dictionary::iter_from(parts, 0));
    around.nth(random.below(SAMPLE_WINDOW) as usize).expect("a large hash has as many fields as it has counted")
}

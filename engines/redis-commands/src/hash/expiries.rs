//! How the expiries of a hash's fields are stored.
//!
//! A [`Tree`] orders them: its keys are an expiry (8 bytes, big-endian) and the field. So the
//! fields that have expired are its first ones, and counting them costs O(log n). A large hash also
//! has a part for each expiry, under the field's [side name](dictionary::side_name). A small one
//! searches the tree instead.

use std::iter::Peekable;

use outboard_sdk::{Map, Pair};

use crate::compare::equal;
use crate::elements::dictionary::{self, Stored};
use crate::keyspace::{FieldTimes, Parts, PartsMut};
use crate::tree::Tree;
use outboard_lua::codec::Reader;

const TIME_BYTES: usize = 8;

/// Whether a field with this expiry exists. Like a key, it still does in that millisecond.
pub(crate) fn is_live(expires_ms: Option<u64>, now_ms: u64) -> bool {
    expires_ms.is_none_or(|expires_ms| now_ms <= expires_ms)
}

fn time(bytes: &[u8]) -> u64 {
    u64::from_be_bytes(Reader(bytes).array())
}

fn tree_key(expires_ms: u64, field: &[u8]) -> Vec<u8> {
    [&expires_ms.to_be_bytes(), field].concat()
}

/// The expiries of a hash, including those that have passed and whose fields are still stored.
pub(super) struct Expiries {
    tree: Tree,
    first_ms: u64,
    last_ms: u64,
    /// Whether the hash is large, so that each expiry has a part.
    has_parts: bool,
}

impl Expiries {
    pub(super) fn new(has_parts: bool) -> Expiries {
        Expiries { tree: Tree::default(), first_ms: u64::MAX, last_ms: 0, has_parts }
    }

    /// Reads what follows [`FieldTimes::FORM`], up to the form of the fields.
    pub(super) fn decode(body: &mut Reader<'_>) -> Expiries {
        let FieldTimes { first_ms, last_ms, .. } = FieldTimes::decode(body);
        Expiries { tree: Tree::decode(body), first_ms, last_ms, has_parts: body.0[0] != 0 }
    }

    /// Appends the expiries of a hash that stores this many fields.
    pub(super) fn encode(&self, fields: u64, out: &mut Vec<u8>) {
        FieldTimes { first_ms: self.first_ms, last_ms: self.last_ms, all_expire: self.len() == fields }.encode(out);
        self.tree.encode(out);
    }

    pub(super) fn len(&self) -> u64 {
        self.tree.len()
    }

    /// Estimates the stored bytes from this many expiries. A part takes about as much as its key in
    /// the tree.
    pub(super) fn estimated_bytes(&self, parts: Parts<'_>, samples: u64) -> u64 {
        self.tree.estimated_bytes(parts, samples) * (1 + u64::from(self.has_parts))
    }

    pub(super) fn any_has_passed(&self, now_ms: u64) -> bool {
        self.first_ms < now_ms
    }

    pub(super) fn all_have_passed(&self, now_ms: u64) -> bool {
        self.last_ms < now_ms
    }

    /// The number of expiries that have passed.
    pub(super) fn passed(&self, parts: &Parts<'_>) -> u64 {
        self.tree.rank(parts, &parts.now_ms().to_be_bytes())
    }

    /// Iterates over the fields that have expired, the oldest first.
    pub(super) fn expired_fields<'a>(&'a self, parts: Parts<'a>) -> impl Iterator<Item = Vec<u8>> {
        self.tree.range(parts, 0..self.passed(&parts), false).map(|(mut key, _)| key.split_off(TIME_BYTES))
    }

    pub(super) fn get(&self, parts: &Parts<'_>, field: &[u8]) -> Option<u64> {
        if self.has_parts {
            return parts.get(&dictionary::side_name(field)).as_deref().map(time);
        }
        self.tree.find_map(*parts, |key| equal(&key[TIME_BYTES..], field).then(|| time(key)))
    }

    /// Returns all expiries of a small hash.
    pub(super) fn by_field(&self, parts: Parts<'_>) -> Map<Vec<u8>, u64> {
        let mut all = Map::new();
        for (key, _) in self.tree.range(parts, 0..self.len(), false) {
            all.insert(key[TIME_BYTES..].to_vec(), time(&key));
        }
        all
    }

    /// Gives each expiry its part, because the hash has become large.
    pub(super) fn add_parts(&mut self, parts: &mut PartsMut<'_, '_>) {
        for (field, expires_ms) in self.by_field(parts.read()) {
            parts.put(&dictionary::side_name(&field), &expires_ms.to_be_bytes());
        }
        self.has_parts = true;
    }

    /// Sets or removes the expiry of a field, and returns the one that it had.
    pub(super) fn set(&mut self, parts: &mut PartsMut<'_, '_>, field: &[u8], new_ms: Option<u64>) -> Option<u64> {
        let old_ms = self.get(&parts.read(), field);
        if old_ms == new_ms {
            return old_ms;
        }
        if let Some(old_ms) = old_ms {
            self.tree.remove(parts, &tree_key(old_ms, field));
            self.on_removed(&parts.read(), old_ms);
        }
        if let Some(new_ms) = new_ms {
            self.tree.insert(parts, &tree_key(new_ms, field), b"");
            (self.first_ms, self.last_ms) = (self.first_ms.min(new_ms), self.last_ms.max(new_ms));
        }
        if self.has_parts {
            let name = dictionary::side_name(field);
            match new_ms {
                Some(new_ms) => parts.put(&name, &new_ms.to_be_bytes()),
                None => parts.remove(&name),
            }
        }
        old_ms
    }

    /// Removes the earliest expiries, and passes their fields to a function.
    pub(super) fn take_first(
        &mut self,
        parts: &mut PartsMut<'_, '_>,
        count: u64,
        on_remove: &mut dyn FnMut(&mut PartsMut<'_, '_>, &[u8]),
    ) {
        self.tree.take_keys(parts, 0..count, &mut |parts, key| {
            if self.has_parts {
                parts.remove(&dictionary::side_name(&key[TIME_BYTES..]));
            }
            on_remove(parts, &key[TIME_BYTES..]);
        });
        self.on_removed(&parts.read(), self.first_ms);
    }

    fn on_removed(&mut self, parts: &Parts<'_>, removed_ms: u64) {
        if self.tree.is_empty() {
            *self = Expiries::new(self.has_parts);
            return;
        }
        if removed_ms == self.first_ms {
            self.first_ms = u64::from_be_bytes(self.tree.key_start(parts, 0));
        }
        if removed_ms == self.last_ms {
            self.last_ms = u64::from_be_bytes(self.tree.key_start(parts, self.len() - 1));
        }
    }
}

/// Reads the expiries of a large hash alongside its fields, which costs less than a lookup for each.
pub(super) struct Alongside<'a> {
    parts: Parts<'a>,
    records: Peekable<Box<dyn Iterator<Item = Pair> + 'a>>,
}

impl<'a> Alongside<'a> {
    /// Begins at the position of a field.
    pub(super) fn new(parts: Parts<'a>, position: u64) -> Alongside<'a> {
        let records: Box<dyn Iterator<Item = Pair>> = Box::new(dictionary::side_parts_from(parts, position));
        Alongside { parts, records: records.peekable() }
    }

    /// Returns the expiry of a field. The positions of the fields must not descend.
    pub(super) fn expiry(&mut self, stored: &Stored) -> Option<u64> {
        while self.records.next_if(|(name, _)| dictionary::position_of(name) < stored.position()).is_some() {}
        let (name, bytes) =
            self.records.peek().filter(|(name, _)| dictionary::position_of(name) == stored.position())?;
        let wanted = stored.side_name();
        // Several fields can have one position.
        if *name == wanted { Some(time(bytes)) } else { self.parts.get(&wanted).as_deref().map(time) }
    }
}

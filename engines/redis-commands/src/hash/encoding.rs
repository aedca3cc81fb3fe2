//! How a hash is stored.
//!
//! The body of a [`small`] hash is the byte 0 and its [`Packed`] fields. That of a large one is the
//! byte 1 and the number of its fields, which are in a [`dictionary`]. In the layout `redis/2`, the
//! byte is 2 once a value has had a part of its own. A hash never returns to an earlier form.
//!
//! While a field has an expiry, [`FieldTimes`] and the tree of the [`Expiries`] precede all this,
//! which also needs the layout `redis/2`. A field that has expired stays stored until `sweep.rs` or
//! a write removes it. The methods that read leave it out; those that write do not tell it apart.

use std::borrow::Cow;
use std::collections::BTreeSet;

use outboard_sdk::{Random, Result};

use super::expiries::{Alongside, Expiries, is_live};
use super::small;
use crate::elements::dictionary::{self, Stored, Values};
use crate::elements::{Packed, Sample, pick};
use crate::keyspace::{Collection, FieldTimes, Kind, Parts, PartsMut, sweep};
use outboard_lua::codec::{Reader, put_number};

/// A random field of a large hash is one of this many after a random position. The first alone
/// would be as likely as the gap before it is wide.
const SAMPLE_WINDOW: u64 = 16;

/// Receives a field, its value and its expiry.
pub(crate) type VisitWithExpiry<'f> = &'f mut dyn FnMut(&[u8], &[u8], Option<u64>);

enum Form {
    Small(Packed),
    Large { len: u64, values: Values },
}

pub(crate) struct Hash {
    form: Form,
    /// `None` unless a stored field has an expiry.
    expiries: Option<Box<Expiries>>,
}

impl Default for Hash {
    fn default() -> Hash {
        Hash { form: Form::Small(Packed::default()), expiries: None }
    }
}

impl Collection for Hash {
    const KIND: Kind = Kind::Hash;

    fn decode(body: &mut Reader<'_>) -> Hash {
        let form = match body.array() {
            [0] => Form::Small(Packed::decode(body)),
            [1] => Form::Large { len: body.number(), values: Values::Short },
            [FieldTimes::FORM] => return Hash::decode_with_expiries(body),
            _ => Form::Large { len: body.number(), values: Values::MayBeLong },
        };
        Hash { form, expiries: None }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        if let Some(expiries) = &self.expiries {
            expiries.encode(self.stored_fields(), out);
        }
        match &self.form {
            Form::Small(packed) => {
                out.push(0);
                packed.encode(out);
            }
            Form::Large { len, values } => {
                out.push(if *values == Values::Short { 1 } else { 2 });
                put_number(out, *len);
            }
        }
    }

    fn is_gone(&self) -> bool {
        self.stored_fields() == 0
    }
}

impl Hash {
    #[cold]
    fn decode_with_expiries(body: &mut Reader<'_>) -> Hash {
        let expiries = Some(Box::new(Expiries::decode(body)));
        Hash { expiries, ..Hash::decode(body) }
    }

    pub(crate) fn is_large(&self) -> bool {
        matches!(self.form, Form::Large { .. })
    }

    /// The number of fields, including those that have expired and are not removed yet.
    pub(crate) fn stored_fields(&self) -> u64 {
        match &self.form {
            Form::Small(packed) => packed.len(),
            Form::Large { len, .. } => *len,
        }
    }

    /// Estimates the bytes of the parts from this many fields.
    pub(crate) fn estimated_bytes(&self, parts: Parts<'_>, samples: u64) -> u64 {
        let fields = match self.form {
            Form::Small(_) => 0,
            Form::Large { len, .. } => dictionary::estimated_bytes(parts, len, samples),
        };
        fields + self.expiries.as_ref().map_or(0, |expiries| expiries.estimated_bytes(parts, samples))
    }

    /// The number of expiries, including those that have passed.
    pub(crate) fn stored_expiries(&self) -> u64 {
        self.expiries.as_ref().map_or(0, |expiries| expiries.len())
    }

    pub(crate) fn len(&self, parts: &Parts<'_>) -> u64 {
        self.stored_fields() - self.overdue(parts).map_or(0, |expiries| expiries.passed(parts))
    }

    /// Whether a field exists that is going to expire.
    pub(crate) fn has_expiries(&self, parts: &Parts<'_>) -> bool {
        self.expiries.as_ref().is_some_and(|expiries| !expiries.all_have_passed(parts.now_ms()))
    }

    /// Returns the expiries if one of them has passed.
    #[inline(always)]
    fn overdue(&self, parts: &Parts<'_>) -> Option<&Expiries> {
        self.expiries.as_deref().filter(|expiries| expiries.any_has_passed(parts.now_ms()))
    }

    /// Whether a field has expired and is still stored.
    #[inline(always)]
    pub(super) fn has_expired(&self, parts: &Parts<'_>, field: &[u8]) -> bool {
        self.overdue(parts).is_some_and(|expiries| !is_live(expiries.get(parts, field), parts.now_ms()))
    }

    /// Returns the expiry of a stored field, even if it has passed.
    pub(super) fn expiry(&self, parts: &Parts<'_>, field: &[u8]) -> Option<u64> {
        self.expiries.as_ref()?.get(parts, field)
    }

    #[inline(always)]
    pub(super) fn get(&self, parts: &Parts<'_>, field: &[u8]) -> Option<Vec<u8>> {
        match &self.form {
            _ if self.has_expired(parts, field) => None,
            Form::Small(packed) => packed.get(field).map(<[u8]>::to_vec),
            Form::Large { values, .. } => dictionary::look_up(parts, field, *values).into_value(parts),
        }
    }

    pub(super) fn contains(&self, parts: &Parts<'_>, field: &[u8]) -> bool {
        match &self.form {
            _ if self.has_expired(parts, field) => false,
            Form::Small(packed) => packed.get(field).is_some(),
            Form::Large { values, .. } => dictionary::look_up(parts, field, *values).exists(),
        }
    }

    /// Returns the fields of a small hash without those that have expired.
    fn live_packed<'p>(&self, parts: Parts<'_>, packed: &'p Packed) -> Cow<'p, Packed> {
        let without_expired = |expiries: &Expiries| Cow::Owned(packed.without(expiries.expired_fields(parts)));
        self.overdue(&parts).map_or(Cow::Borrowed(packed), without_expired)
    }

    /// Iterates over the records of a large hash without those that have expired.
    fn live_records<'a>(&self, parts: Parts<'a>) -> impl Iterator<Item = Stored> + use<'a> {
        let mut expiries = self.overdue(&parts).map(|_| Alongside::new(parts, 0));
        dictionary::stored_from(parts, 0).filter(move |stored| {
            expiries.as_mut().is_none_or(|expiries| is_live(expiries.expiry(stored), parts.now_ms()))
        })
    }

    /// Iterates over the records of a large hash from a position on, with their expiries. Those
    /// that have expired are among them, so that the caller can bound its work.
    pub(crate) fn records_from<'a>(
        &self,
        parts: Parts<'a>,
        position: u64,
    ) -> impl Iterator<Item = (Stored, Option<u64>)> + use<'a> {
        let mut expiries = self.expiries.as_ref().map(|_| Alongside::new(parts, position));
        dictionary::stored_from(parts, position).map(move |stored| {
            let expires_ms = expiries.as_mut().and_then(|expiries| expiries.expiry(&stored));
            (stored, expires_ms)
        })
    }

    /// Visits all fields and their values.
    pub(crate) fn for_each(&self, parts: Parts<'_>, visit: &mut dyn FnMut(&[u8], &[u8])) {
        match &self.form {
            Form::Small(packed) => {
                self.live_packed(parts, packed).iter().for_each(|(field, value)| visit(field, value));
            }
            Form::Large { .. } => {
                let pairs = self.live_records(parts).map(|stored| stored.into_pair(&parts));
                pairs.for_each(|(field, value)| visit(&field, &value));
            }
        }
    }

    /// Visits all fields with their values and expiries.
    pub(crate) fn for_each_with_expiry(&self, parts: Parts<'_>, visit: VisitWithExpiry<'_>) {
        if !self.is_large() {
            let expiries = self.expiries.as_ref().map(|expiries| expiries.by_field(parts)).unwrap_or_default();
            return self.for_each(parts, &mut |field, value| visit(field, value, expiries.get(field).copied()));
        }
        for (stored, expires_ms) in self.records_from(parts, 0).filter(|(_, ms)| is_live(*ms, parts.now_ms())) {
            let (field, value) = stored.into_pair(&parts);
            visit(&field, &value, expires_ms);
        }
    }

    /// Visits all fields, without reading long values.
    pub(super) fn for_each_field(&self, parts: Parts<'_>, visit: &mut dyn FnMut(&[u8])) {
        match &self.form {
            Form::Small(packed) => self.live_packed(parts, packed).iter().for_each(|(field, _)| visit(field)),
            Form::Large { .. } => self.live_records(parts).for_each(|stored| visit(&stored.field(&parts))),
        }
    }

    /// Sets a field and its expiry. A time that is not in the future removes the field.
    pub(crate) fn put(&mut self, parts: &mut PartsMut<'_, '_>, field: &[u8], value: &[u8], expires_ms: Option<u64>) {
        if expires_ms.is_some_and(|expires_ms| expires_ms <= parts.read().now_ms()) {
            self.remove(parts, field);
        } else {
            self.insert(parts, field, value);
            self.set_expiry(parts, field, expires_ms);
        }
    }

    /// Sets the value of a field, which keeps its expiry. Returns true if it is new.
    pub(super) fn insert(&mut self, parts: &mut PartsMut<'_, '_>, field: &[u8], value: &[u8]) -> bool {
        match &mut self.form {
            Form::Small(packed) if small::can_hold(parts.read().view(), field, value) => {
                let is_new = packed.insert(field, value);
                if !small::stays(parts.read().view(), packed, field, value) {
                    self.make_large(parts);
                }
                is_new
            }
            Form::Small(_) => {
                self.make_large(parts);
                self.insert(parts, field, value)
            }
            Form::Large { len, values } => {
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

    fn make_large(&mut self, parts: &mut PartsMut<'_, '_>) {
        let Form::Small(packed) = &self.form else { return };
        packed.iter().for_each(|(field, value)| _ = dictionary::put_new(parts, field, value));
        self.form = Form::Large { len: packed.len(), values: Values::Short };
        if let Some(expiries) = &mut self.expiries {
            expiries.add_parts(parts);
        }
    }

    /// Sets or removes the expiry of a stored field, and returns the one that it had.
    pub(super) fn set_expiry(&mut self, parts: &mut PartsMut<'_, '_>, field: &[u8], ms: Option<u64>) -> Option<u64> {
        if self.expiries.is_none() && ms.is_some() {
            parts.report_second_layout();
            self.expiries = Some(Box::new(Expiries::new(self.is_large())));
        }
        let old_ms = self.expiries.as_mut()?.set(parts, field, ms);
        self.expiries.take_if(|expiries| expiries.len() == 0);
        old_ms
    }

    /// Removes a field. Returns true if it was stored.
    pub(super) fn remove(&mut self, parts: &mut PartsMut<'_, '_>, field: &[u8]) -> bool {
        let existed = match &mut self.form {
            Form::Small(packed) => packed.remove(field),
            Form::Large { len, values } => {
                let existed = dictionary::look_up(&parts.read(), field, *values).remove(parts);
                *len -= u64::from(existed);
                existed
            }
        };
        if existed && self.expiries.is_some() {
            self.set_expiry(parts, field, None);
        }
        existed
    }

    /// Removes the fields that have expired, the oldest first, until their weight reaches the
    /// limit. Returns that weight, which is 1 for a short field.
    pub(super) fn remove_expired(&mut self, parts: &mut PartsMut<'_, '_>, limit: u32) -> u32 {
        let Hash { form, expiries: Some(expiries) } = self else { return 0 };
        let (mut count, mut weight) = (0, 0);
        for field in expiries.expired_fields(parts.read()) {
            // Only a lookup tells whether a record refers to other parts, and it reads the value.
            let read_bytes = match *form {
                Form::Large { values, .. } if dictionary::is_removed_by_lookup(&field, values) => {
                    dictionary::look_up(&parts.read(), &field, values).record_bytes()
                }
                Form::Small(_) | Form::Large { .. } => 0,
            };
            (count, weight) = (count + 1, weight + sweep::weight(8 * field.len() + 2 * read_bytes));
            if weight >= limit {
                break;
            }
        }
        if let Form::Small(packed) = form {
            *packed = packed.without(expiries.expired_fields(parts.read()).take(count as usize));
        }
        expiries.take_first(parts, count, &mut |parts, field| {
            if let Form::Large { len, values } = form {
                dictionary::remove_existing(parts, field, *values);
                *len -= 1;
            }
        });
        self.expiries.take_if(|expiries| expiries.len() == 0);
        weight
    }

    /// Visits random fields, and their values if the sample asks for them.
    pub(super) fn sample(
        &self,
        parts: Parts<'_>,
        sample: &Sample,
        random: &mut Random,
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<()> {
        let len = self.len(&parts);
        let size = sample.size(len)?;
        if let Form::Small(packed) = &self.form {
            let packed = self.live_packed(parts, packed);
            let picked = pick(packed.iter(), &sample.ranks(random, len)?, |pair| pair);
            picked.into_iter().for_each(|(field, value)| visit(field, value));
            return Ok(());
        }
        let load = |stored: Stored| match sample.with_values {
            true => stored.into_pair(&parts),
            false => (stored.field(&parts), Vec::new()),
        };
        if len <= SAMPLE_WINDOW * (size as u64 + 1) {
            // Reading all fields is cheaper than seeking so many.
            let picked = pick(self.live_records(parts), &sample.ranks(random, len)?, load);
            picked.into_iter().for_each(|(field, value)| visit(&field, &value));
            return Ok(());
        }
        let (mut seen, mut left) = (BTreeSet::new(), size);
        while left > 0 {
            let (field, value) = load(random_field(parts, random));
            if !self.has_expired(&parts, &field) && (sample.may_repeat() || seen.insert(field.clone())) {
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

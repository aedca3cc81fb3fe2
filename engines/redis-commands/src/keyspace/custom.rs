//! The keys whose type a module defines. `redis` keeps, copies and removes them without the module.
//!
//! The body of such a record has these fields:
//!
//! | Field     | Content                                                                        |
//! |-----------|--------------------------------------------------------------------------------|
//! | [`Form`]  | the type's name after its length, the encoding, a hash (4 bytes, little-endian) |
//! | parts     | the bytes of the names and values of all named parts                           |
//! | long part | the numbered part that holds a value of more than 1 MiB, or 0                  |
//! | value     | the length of that part, or else the value itself                              |
//!
//! The name of a part is the byte 1 and the name that the module has given it.
//!
//! Each database counts its keys by form, so that a new engine can tell at once whether it reads
//! all of them. The counts are in the table of its state, under the byte 254 and the form. None is 0.
//! The node reads the counts and the forms of records too (`sdk/tables/src/key_form.rs`).

use std::borrow::Cow;

use outboard_sdk::{Error, Result, Store, View, triggers};

use super::layout::{DatabaseTables, Kind, Record, VALUE_BYTES_MAX, report_third_layout};
use super::{Database, Owner, Parts, Slot};
use outboard_lua::codec::{Reader, put_bytes, put_number};

/// Maximum length of the name of a type, in bytes.
const NAME_BYTES_MAX: usize = 64;
/// Maximum length of a part, and of a value that lies in its key's record, in bytes.
const PART_BYTES_MAX: usize = 1 << 20;
/// Maximum length of the name of a part, in bytes.
const PART_NAME_BYTES_MAX: usize = 1 << 10;
/// A write of more bytes of parts than this first removes garbage.
const LARGE_WRITE_BYTES: usize = 64 << 10;

/// The first byte of the name of a named part.
pub(crate) const NAMED: u8 = 1;
/// The first byte of the key of a count. No other key in the table of the state begins with it.
const COUNTS: u8 = 254;

/// What a module must know to read a value.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) struct Form<'a> {
    /// The name that TYPE returns, unless the module has renamed the type.
    pub(crate) name: &'a str,
    pub(crate) encoding: u32,
    /// A hash of the fields.
    pub(crate) hash: u32,
}

impl<'a> Form<'a> {
    /// Whether the name has 1 to 64 letters, digits, dashes and underscores, and TYPE does not
    /// return it for another key.
    pub(crate) const fn is_valid(&self) -> bool {
        let (mut bytes, mut kinds) = (self.name.as_bytes(), Kind::ALL.as_slice());
        while let [b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_', rest @ ..] = bytes {
            bytes = rest;
        }
        while let [kind, rest @ ..] = kinds
            && !kind.name().eq_ignore_ascii_case(self.name)
        {
            kinds = rest;
        }
        let is_free = kinds.is_empty() && !self.name.eq_ignore_ascii_case("none");
        bytes.is_empty() && matches!(self.name.len(), 1..=NAME_BYTES_MAX) && is_free
    }

    /// The error for a value of this form that the engine cannot read.
    pub(crate) fn unreadable(self) -> Error {
        let Form { name, encoding, .. } = self;
        Error::new(format!(
            "ERR another version of its module has written this {name}, in an encoding {encoding} that this engine \
             does not read"
        ))
    }

    fn encode(self, out: &mut Vec<u8>) {
        put_bytes(out, self.name.as_bytes());
        put_number(out, self.encoding.into());
        out.extend_from_slice(&self.hash.to_le_bytes());
    }

    fn count_key(self) -> Vec<u8> {
        let mut key = vec![COUNTS];
        self.encode(&mut key);
        key
    }

    fn decode(reader: &mut Reader<'a>) -> Form<'a> {
        let name = str::from_utf8(reader.bytes()).expect("the name of a type is text");
        Form { name, encoding: reader.number() as u32, hash: u32::from_le_bytes(reader.array()) }
    }

    /// The form of a record, if a module defines its type.
    pub(crate) fn of(record: &'a Record) -> Option<Form<'a>> {
        (record.kind == Kind::Custom).then(|| Form::decode(&mut Reader(record.body())))
    }
}

/// The body of a record of [`Kind::Custom`].
pub(crate) struct Custom<'a> {
    pub(crate) form: Form<'a>,
    /// The length of the encoded value.
    pub(crate) value_bytes: u64,
    /// The length of the names and values of all named parts.
    pub(crate) part_bytes: u64,
    owner: Owner,
    long_part: u64,
    short: &'a [u8],
}

impl<'a> Custom<'a> {
    pub(crate) fn of(record: &'a Record) -> Custom<'a> {
        debug_assert_eq!(record.kind, Kind::Custom);
        let mut reader = Reader(record.body());
        let (form, part_bytes, long_part) = (Form::decode(&mut reader), reader.number(), reader.number());
        let value_bytes = if long_part == 0 { reader.0.len() as u64 } else { reader.number() };
        Custom { form, value_bytes, part_bytes, owner: record.owner, long_part, short: reader.0 }
    }

    /// The encoded value. It is borrowed if it is the end of the record.
    pub(crate) fn value(&self, view: View<'_>) -> Cow<'a, [u8]> {
        match self.long_part {
            0 => Cow::Borrowed(self.short),
            number => Cow::Owned(Parts::new(view, self.owner).numbered(number)),
        }
    }

    /// The bytes that lie outside of the record.
    pub(crate) fn bytes_of_parts(&self) -> u64 {
        self.part_bytes + self.value_bytes - self.short.len() as u64
    }
}

/// Named parts to set or to remove.
pub(crate) type PartChanges = Vec<(Vec<u8>, PartChange)>;

/// The new content of a part.
pub(crate) struct PartChange {
    /// `None` removes the part.
    pub(crate) bytes: Option<Vec<u8>>,
    pub(crate) before: Before,
}

impl PartChange {
    pub(crate) fn to(bytes: Vec<u8>) -> PartChange {
        PartChange { bytes: Some(bytes), before: Before::Unread }
    }
}

/// What a command knows about the stored part, which can save a lookup.
#[derive(Copy, Clone, Default)]
pub(crate) enum Before {
    #[default]
    Unread,
    /// Its length, or `None` if it is missing.
    Read(Option<usize>),
}

/// The new content of a key.
pub(crate) struct Write<'a> {
    /// If the engine has the type, it must read this form. Otherwise it could not open its tables again.
    pub(crate) form: Form<'a>,
    /// The encoded value. `None` keeps that of the key, and needs `keeps_parts`.
    pub(crate) value: Option<&'a [u8]>,
    pub(crate) expires_ms: Option<u64>,
    /// Whether the parts of the key stay. It must have the same type then, if it exists.
    pub(crate) keeps_parts: bool,
    pub(crate) parts: PartChanges,
}

impl Write<'_> {
    fn check(&self) -> Result<()> {
        let name = self.form.name;
        if self.value.is_some_and(|value| value.len() > VALUE_BYTES_MAX) {
            return Err(format!("ERR value is too long: one of the type {name} has at most 256 MiB").into());
        }
        self.parts.iter().try_for_each(|(name, new)| check_part(name, new.bytes.as_deref().unwrap_or_default()))
    }
}

/// Fails if a named part is too long to be stored.
pub(crate) fn check_part(name: &[u8], bytes: &[u8]) -> Result<()> {
    const TOO_LONG: Error = Error::constant("ERR a part of a value has at most 1 MiB, and its name 1 KiB");
    if name.len() <= PART_NAME_BYTES_MAX && bytes.len() <= PART_BYTES_MAX { Ok(()) } else { Err(TOO_LONG) }
}

/// Stores a value in a slot, without an event. After an error, nothing has changed. `is_seen` says
/// whether the triggers of the type get the change.
pub(crate) fn write(database: &mut Database<'_, '_>, slot: &mut Slot<'_>, new: Write<'_>, is_seen: bool) -> Result<()> {
    let record = written(database, slot.record(), new)?;
    database.replace(slot, record, is_seen);
    Ok(())
}

/// Writes the parts of a value, and returns the record that must replace the `old` one.
#[inline]
pub(crate) fn written(database: &mut Database<'_, '_>, old: Option<&Record>, new: Write<'_>) -> Result<Record> {
    new.check()?;
    let old = old.filter(|record| new.keeps_parts && record.kind == Kind::Custom).map(Custom::of);
    let (mut owner, mut part_bytes, mut long_part, mut value_bytes, mut short) =
        old.map_or_else(Default::default, |old| (old.owner, old.part_bytes, old.long_part, old.value_bytes, old.short));
    let written_bytes = new.parts.iter().flat_map(|(_, new)| &new.bytes).map(Vec::len).sum();
    if written_bytes > LARGE_WRITE_BYTES {
        database.make_room(written_bytes);
    }
    let mut parts = database.parts(&mut owner);
    for (name, PartChange { bytes, before }) in &new.parts {
        let stored_name = [&[NAMED], &name[..]].concat();
        let before = match *before {
            Before::Read(length) => length,
            Before::Unread => parts.read().get(&stored_name).map(|stored| stored.len()),
        };
        let size = |length: Option<usize>| length.map_or(0, |length| (name.len() + length) as u64);
        part_bytes = part_bytes + size(bytes.as_ref().map(Vec::len)) - size(before);
        match bytes {
            Some(value) => parts.put(&stored_name, value),
            None if before.is_some() => parts.remove(&stored_name),
            None => {}
        }
    }
    if let Some(value) = new.value {
        if long_part != 0 {
            parts.remove_numbered(long_part);
        }
        (long_part, short) = if value.len() > PART_BYTES_MAX { (parts.add_pieces(value), &[][..]) } else { (0, value) };
        value_bytes = value.len() as u64;
    }
    Ok(Record::new(Kind::Custom, new.expires_ms, owner, 2 * NAME_BYTES_MAX + short.len(), |out| {
        new.form.encode(out);
        put_number(out, part_bytes);
        put_number(out, long_part);
        if long_part == 0 { out.extend_from_slice(short) } else { put_number(out, value_bytes) }
    }))
}

/// Must be called with the old and the new record of a key, if one of them has a module's type.
#[inline(never)]
pub(super) fn on_replaced(store: &mut Store<'_>, key: &[u8], records: [Option<&Record>; 2], is_seen: bool) {
    let [from, to] = records.map(|record| Form::of(record?));
    if let Some(to) = to.filter(|_| is_seen) {
        triggers::changed_with_type(store, key, to.name);
    }
    if from != to {
        from.filter(|_| is_seen).inspect(|from| triggers::changed_with_type(store, key, from.name));
        recount(store, from, to);
    }
}

fn recount(store: &mut Store<'_>, from: Option<Form<'_>>, to: Option<Form<'_>>) {
    let table = DatabaseTables::of(store.context().database).state;
    for (form, change) in [(from, -1), (to, 1)] {
        let Some(form) = form else { continue };
        let key = form.count_key();
        let before = store.get(table, &key).map_or(0, |count| Reader(&count).number());
        if before == 0 {
            report_third_layout(store);
        }
        match before.checked_add_signed(change).expect("every key of a module's type is counted") {
            0 => store.remove(table, &key),
            count => {
                let mut bytes = Vec::new();
                put_number(&mut bytes, count);
                store.put(table, &key, &bytes);
            }
        }
    }
}

/// Whether a key of the selected database has this form.
pub(crate) fn has_keys(view: View<'_>, form: Form<'_>) -> bool {
    view.get(DatabaseTables::of(view.context().database).state, &form.count_key()).is_some()
}

/// The forms that a type has in the selected database, each with its number of keys.
pub(crate) fn counts<'a>(view: View<'a>, name: &'a str) -> impl Iterator<Item = (Form<'a>, u64)> {
    let mut prefix = vec![COUNTS];
    put_bytes(&mut prefix, name.as_bytes());
    view.prefixed(DatabaseTables::of(view.context().database).state, &prefix).map(move |(key, count)| {
        let Form { encoding, hash, .. } = Form::decode(&mut Reader(&key[1..]));
        (Form { name, encoding, hash }, Reader(&count).number())
    })
}

//! Lists keys with their whole values, page by page, in the order of databases and keys.

use outboard_sdk::{Command, Error, Result, Value, View, command, commands};

use super::modules::{self, Position, Wanted};
use super::{Piece, Place};
use crate::hash::{self, Hash};
use crate::keyspace::{self, Collection, DATABASES, DatabaseTables, Kind, Parts, Record};
use crate::list::List;
use crate::numbers::format_double;
use crate::output::Output;
use crate::scripts::libraries;
use crate::set::Set;
use crate::sorted_set::SortedSet;
use crate::{long_string, stream};
use outboard_lua::codec::Reader;

pub(super) const COMMANDS: &[Command] = commands![export];

/// A page ends after this many keys and elements.
const PAGE_ITEMS: usize = 4_096;
/// A page ends when it has reached this size, in bytes.
const PAGE_BYTES: usize = 1 << 20;
/// Maximum length of a string that is exported as one word, in bytes. Every engine takes such an
/// argument.
const WORD_BYTES_MAX: u64 = 1 << 20;

/// The database of a cursor among the libraries of functions, which come before all keys.
const OF_LIBRARIES: u32 = u32::MAX;

/// The first cursor of an export that wants all keys of modules' types as Redis saves them.
const FIRST_FOR_RDB: &[u8] = b"rdb";
/// The bit of the second number of a later cursor of such an export.
const FOR_RDB: u64 = 1 << 32;

/// Where a page begins. It is encoded as four numbers of 8 bytes, the key and the bytes of the
/// position; empty at the start. The upper half of the first number is the length of those bytes.
#[derive(Clone, Default)]
struct Cursor {
    database: u32,
    /// The number of the key's next piece.
    piece: u64,
    place: Place,
    key: Vec<u8>,
    /// In a key of a module's type, the bytes of the [`Position`]. Its checksum is in `place`.
    part: Vec<u8>,
    is_for_rdb: bool,
}

impl Cursor {
    fn decode(bytes: &[u8]) -> Option<Cursor> {
        if bytes.is_empty() || bytes == FIRST_FOR_RDB {
            return Some(Cursor { is_for_rdb: !bytes.is_empty(), ..Cursor::default() });
        }
        let (numbers, names) = bytes.split_at_checked(32)?;
        let mut reader = Reader(numbers);
        let [first, piece, section, position] = std::array::from_fn(|_| u64::from_be_bytes(reader.array()));
        let is_for_rdb = piece & FOR_RDB != 0;
        let (database, piece) = (first as u32, u32::try_from(piece & !FOR_RDB).ok()?.into());
        let (key, part) = names.split_at(names.len().checked_sub((first >> 32) as usize)?);
        let place = Place { section, position };
        Some(Cursor { database, piece, place, key: key.to_vec(), part: part.to_vec(), is_for_rdb })
    }

    fn encode(&self) -> Vec<u8> {
        let first = (self.part.len() as u64) << 32 | u64::from(self.database);
        let second = if self.is_for_rdb { self.piece | FOR_RDB } else { self.piece };
        let numbers = [first, second, self.place.section, self.place.position];
        [numbers.map(u64::to_be_bytes).as_flattened(), &self.key, &self.part].concat()
    }

    /// Writes the next piece of a key of a module's type, and returns the place of the one after it.
    fn fill(&mut self, piece: &mut Piece, view: View<'_>, record: &Record, wanted: Wanted) -> Result<Option<Place>> {
        let checksum = (self.place.section == 1).then_some(self.place.position);
        let from = (self.piece > 0).then(|| Position { checksum, bytes: std::mem::take(&mut self.part) });
        let next = modules::fill(piece, view, (&self.key, record), wanted, from.as_ref())?;
        let Some(Position { checksum, bytes }) = next else { return Ok(None) };
        self.part = bytes;
        Ok(Some(Place { section: checksum.is_some().into(), position: checksum.unwrap_or(0) }))
    }
}

/// The pieces of a reply.
struct Page {
    out: Output,
    pieces: usize,
    /// How many more keys and elements it may have.
    items_left: usize,
    bytes: usize,
    wanted: Wanted,
}

impl Page {
    /// Adds the pieces of a key from the cursor on. Returns the cursor if they do not all fit.
    fn add(&mut self, view: View<'_>, record: &Record, mut at: Cursor) -> Result<Option<Cursor>> {
        loop {
            if self.items_left == 0 || self.bytes >= PAGE_BYTES {
                return Ok(Some(at));
            }
            self.items_left -= 1;
            self.bytes += at.key.len() + record.body().len();
            if !keyspace::is_visible(&view, &at.key, record) || modules::is_loading(record) {
                return Ok(None);
            }
            let mut piece = Piece::new(view, record.kind.name());
            let next = if record.kind == Kind::Custom {
                at.fill(&mut piece, view, record, self.wanted)?
            } else {
                fill(&mut piece, view, record, at.place)
            };
            self.out.array(8).value(u64::from(at.database)).bulk(&at.key).bulk(piece.kind).value(record.expires_ms);
            self.out.value(piece.length).value(at.piece).value(u64::from(next.is_some()));
            self.pieces += 1;
            self.items_left = self.items_left.saturating_sub(piece.elements);
            self.bytes += piece.encoded.len();
            self.out.array(piece.words).append(piece.encoded);
            let Some(next) = next else { return Ok(None) };
            (at.piece, at.place) = (at.piece + 1, next);
        }
    }
}

/// HOUSEKEEPING-EXPORT ALL|DATABASE|KEY prefix cursor -- the next cursor or nil, and pieces of the
/// values whose keys have a prefix, or of one key. The first cursor is empty, or `rdb` to get keys
/// with parts as Redis saves them. `outboard export` runs it.
///
/// A piece is an array: database, key, kind, expiry or nil, length of the value, number of the
/// piece, 1 if more follow, and the words.
#[command(read, name = "HOUSEKEEPING-EXPORT")]
fn export(store: &View, scope: Value, prefix: Value, cursor: Value) -> Result<Output> {
    crate::limits::refuse("HOUSEKEEPING-EXPORT")?;
    let mut start = Cursor::decode(&cursor).ok_or(Error::constant("ERR invalid cursor"))?;
    let mut context = store.context();
    let is_for_rdb = start.is_for_rdb;
    let wanted = match is_for_rdb {
        false => Wanted::Stored,
        true if scope.eq_ignore_ascii_case(b"KEY") => Wanted::Dump,
        true => Wanted::Snapshot,
    };
    let mut page = Page { out: Output::new(store), pieces: 0, items_left: PAGE_ITEMS, bytes: 0, wanted };
    let next = match &scope.to_ascii_uppercase()[..] {
        b"KEY" => {
            // One piece is enough to show a value.
            page.items_left = 1;
            let record = store.get(DatabaseTables::of(context.database).keys, &prefix).map(Record::decode);
            (start.database, start.key) = (context.database, prefix.0);
            record.map_or(Ok(None), |record| page.add(*store, &record, start))?
        }
        b"DATABASE" => add_database(&mut page, *store, &prefix, &start)?,
        b"ALL" => {
            let is_first = cursor.is_empty() || *cursor == *FIRST_FOR_RDB;
            if prefix.is_empty() && (is_first || start.database == OF_LIBRARIES) {
                start = add_libraries(&mut page, *store, &start.key).unwrap_or_default();
            }
            let next = (start.database..DATABASES).find_map(|database| {
                context.database = database;
                add_database(&mut page, store.with_context(context), &prefix, &start).transpose()
            });
            next.transpose()?.or((start.database == OF_LIBRARIES && prefix.is_empty()).then_some(start))
        }
        _ => return Err(Error::SYNTAX),
    };
    let next = next.map(|next| Cursor { is_for_rdb, ..next }.encode());
    Ok(Output::new(store).array(2).value(next).array(page.pieces).append(page.out).done())
}

/// Adds the libraries from one on. Returns where to continue if they do not all fit.
fn add_libraries(page: &mut Page, view: View<'_>, first: &[u8]) -> Option<Cursor> {
    libraries::names(&view, first).find_map(|name| {
        if page.items_left == 0 || page.bytes >= PAGE_BYTES {
            return Some(Cursor { database: OF_LIBRARIES, key: name, ..Cursor::default() });
        }
        let source = libraries::source(&view, &name);
        page.out.array(8).value(0).bulk(&name).bulk("library").nil().value(source.len() as u64).value(0).value(0);
        page.out.array(1).bulk(&source);
        (page.pieces, page.items_left, page.bytes) = (page.pieces + 1, page.items_left - 1, page.bytes + source.len());
        None
    })
}

/// Adds the keys of the selected database. Returns where to continue if they do not all fit.
fn add_database(page: &mut Page, view: View<'_>, prefix: &[u8], start: &Cursor) -> Result<Option<Cursor>> {
    let database = view.context().database;
    let first = if database == start.database { prefix.max(&start.key) } else { prefix };
    let records = view.pages(DatabaseTables::of(database).keys, first, None);
    let next = records.take_while(|(key, _)| key.starts_with(prefix)).find_map(|(key, bytes)| {
        let continues = database == start.database && key == start.key;
        let at = if continues { start.clone() } else { Cursor { database, key, ..Cursor::default() } };
        page.add(view, &Record::decode(bytes), at).transpose()
    });
    next.transpose()
}

/// Writes the piece of a value that begins at a place, and returns the place of the next one.
pub(super) fn fill(piece: &mut Piece, view: View<'_>, record: &Record, place: Place) -> Option<Place> {
    let (parts, body) = (Parts::new(view, record.owner), &mut Reader(record.body()));
    match record.kind {
        Kind::String | Kind::LongString => return fill_string(piece, view, record, place),
        Kind::Hash => return fill_hash(piece, &Hash::decode(body), parts, place),
        Kind::Stream => return stream::export(piece, body, parts, place),
        Kind::Custom => unreachable!("the key of a module's type has no places"),
        Kind::List => {
            let list = List::decode(body);
            piece.length = list.len();
            list.visit_from(parts, place.position, &mut |element| {
                piece.admits().then(|| _ = piece.word(element)).is_some()
            });
        }
        Kind::Set => {
            let set = Set::decode(body);
            piece.length = set.len();
            for member in set.members_from(parts, place.position) {
                if !piece.admits() {
                    break;
                }
                piece.word(&member);
            }
        }
        Kind::SortedSet => {
            let set = SortedSet::decode(body);
            piece.length = set.len();
            for (member, score) in set.range(parts, place.position.min(set.len())..set.len(), false) {
                if !piece.admits() {
                    break;
                }
                piece.word(format_double(score).as_bytes()).word(&member);
            }
        }
    }
    piece.next_rank(place, piece.length)
}

/// The position in a string is an offset.
fn fill_string(piece: &mut Piece, view: View<'_>, record: &Record, place: Place) -> Option<Place> {
    let length = long_string::len(record);
    piece.length = length;
    if length <= WORD_BYTES_MAX {
        piece.word(&long_string::read(view, record, 0..length));
        return None;
    }
    piece.kind = "bitmap";
    piece.text(&length);
    for (offset, bytes) in long_string::pieces(view, record, place.position..length) {
        if !piece.admits() {
            return Some(Place { position: offset, ..place });
        }
        piece.text(&offset).word(&bytes);
    }
    None
}

/// The position in a large hash is that of a field. Fields that share it belong to one piece. Those
/// that have expired count towards its size, so it can be empty.
fn fill_hash(piece: &mut Piece, hash: &Hash, parts: Parts<'_>, place: Place) -> Option<Place> {
    let has_expiries = hash.has_expiries(&parts);
    let add = |piece: &mut Piece, field: &[u8], value: &[u8], expires_ms| {
        piece.word(field).word(value);
        if has_expiries {
            piece.optional(expires_ms);
        }
    };
    piece.length = hash.len(&parts);
    if has_expiries {
        piece.kind = "expiring_hash";
    }
    if !hash.is_large() {
        piece.elements = piece.length as usize;
        hash.for_each_with_expiry(parts, &mut |field, value, expires_ms| add(piece, field, value, expires_ms));
        return None;
    }
    let mut last = None;
    for (stored, expires_ms) in hash.records_from(parts, place.position) {
        let position = stored.position();
        if last.replace(position) != Some(position) && !piece.admits() {
            return Some(Place { position, ..place });
        }
        if hash::is_live(expires_ms, parts.now_ms()) {
            let (field, value) = stored.into_pair(&parts);
            add(piece, &field, &value, expires_ms);
        }
    }
    None
}

//! Translates between the interface `values` and the words that the hooks for exports and imports
//! use. The words of a record are those of its fields in turn, and a list takes all that are left.

use crate::bindings::exports::outboard::engine::key_export::{Page, Piece};
use crate::bindings::outboard::engine::values::{
    Bitmap, ByteRange, Consumer, Content, Entry, EntryId, ExpiringField, Field, Group, Message, ModuleForm,
    ModuleParts, ModuleValue, PendingEntry, RdbValue, ScoredMember, StreamEntries, StreamGroup, StreamPending,
    StreamProducers,
};

/// Reads a reply in place. A tree of its values would make an export much slower.
struct Reader<'a> {
    rest: &'a [u8],
    /// The number of words that the current piece still has.
    words: u64,
}

impl<'a> Reader<'a> {
    fn line(&mut self) -> Option<(u8, &'a [u8])> {
        let end = self.rest.iter().position(|byte| *byte == b'\r')?;
        self.rest.split_off(..end + 2)?[..end].split_first().map(|(sign, line)| (*sign, line))
    }

    fn array(&mut self) -> Option<u64> {
        self.line().filter(|(sign, _)| matches!(sign, b'*' | b'~')).and_then(|(_, length)| number(length))
    }

    /// A string or the digits of a number. Nil is empty.
    fn scalar(&mut self) -> Option<&'a [u8]> {
        match self.line()? {
            (b'$', length) => {
                let bytes = self.rest.split_off(..number(length)?.try_into().ok()?)?;
                self.rest.split_off(..2).map(|_| bytes)
            }
            (b'+' | b':' | b'(' | b'_', line) => Some(line),
            _ => None,
        }
    }

    fn word(&mut self) -> Option<&'a [u8]> {
        self.words = self.words.checked_sub(1)?;
        self.scalar()
    }

    fn piece(&mut self) -> Option<Piece> {
        self.words = self.array().filter(|length| *length == 8)?;
        let (database, key, kind) = (u64::read(self)?.try_into().ok()?, Words::read(self)?, self.word()?);
        let (expires_ms, length, number) = (Words::read(self)?, Words::read(self)?, Words::read(self)?);
        let has_more = u64::read(self)? == 1;
        self.words = self.array()?;
        let content = content(kind, self).filter(|_| self.words == 0)?;
        Some(Piece { database, key, expires_ms, length, number, has_more, content })
    }
}

fn number(digits: &[u8]) -> Option<u64> {
    let add = |sum: u64, digit: &u8| sum.checked_mul(10)?.checked_add(char::from(*digit).to_digit(10)?.into());
    digits.iter().try_fold(0, add).filter(|_| !digits.is_empty())
}

/// Parses the reply of the hook for exports.
pub(super) fn page(reply: &[u8]) -> Option<Page> {
    let mut reader = Reader { rest: reply, words: 0 };
    reader.array().filter(|length| *length == 2)?;
    let next = Some(reader.scalar()?.to_vec()).filter(|next| !next.is_empty());
    Some(Page { next, pieces: (0..reader.array()?).map(|_| reader.piece()).collect::<Option<_>>()? })
}

trait Words: Sized {
    fn read(reader: &mut Reader<'_>) -> Option<Self>;
    fn write(self, out: &mut Vec<Vec<u8>>);
}

/// Implements [`Words`] for types that have one word.
macro_rules! single {
    ($($type:ty: |$word:ident| $read:expr, |$value:ident| $write:expr;)*) => {$(
        impl Words for $type {
            fn read(reader: &mut Reader<'_>) -> Option<Self> {
                let $word = reader.word()?;
                $read
            }

            fn write(self, out: &mut Vec<Vec<u8>>) {
                let $value = self;
                out.push($write);
            }
        }
    )*};
}

single! {
    Vec<u8>: |word| Some(word.to_vec()), |bytes| bytes;
    String: |word| String::from_utf8(word.to_vec()).ok(), |text| text.into();
    u64: |word| number(word), |number| number.to_string().into();
    Option<u64>: |word| if word.is_empty() { Some(None) } else { number(word).map(Some) },
        |number| number.map_or_else(Vec::new, |number| number.to_string().into());
    EntryId: |word| entry_id(word), |id| format!("{}-{}", id.ms, id.sequence).into();
}

fn entry_id(word: &[u8]) -> Option<EntryId> {
    let mut parts = word.splitn(2, |byte| *byte == b'-');
    Some(EntryId { ms: number(parts.next()?)?, sequence: parts.next().map_or(Some(0), number)? })
}

impl<T: Words> Words for Vec<T> {
    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        std::iter::from_fn(|| (reader.words > 0).then(|| T::read(reader))).collect()
    }

    fn write(self, out: &mut Vec<Vec<u8>>) {
        self.into_iter().for_each(|element| element.write(out));
    }
}

/// The fields of an entry follow the number of their words.
impl Words for Entry {
    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let (id, words) = (Words::read(reader)?, u64::read(reader).filter(|words| words.is_multiple_of(2))?);
        Some(Entry { id, fields: (0..words / 2).map(|_| Words::read(reader)).collect::<Option<_>>()? })
    }

    fn write(self, out: &mut Vec<Vec<u8>>) {
        self.id.write(out);
        (2 * self.fields.len() as u64).write(out);
        self.fields.write(out);
    }
}

macro_rules! records {
    ($($type:ident { $($field:ident),* })*) => {$(
        impl Words for $type {
            fn read(reader: &mut Reader<'_>) -> Option<Self> {
                Some($type { $($field: Words::read(reader)?),* })
            }

            fn write(self, out: &mut Vec<Vec<u8>>) {
                $(self.$field.write(out);)*
            }
        }
    )*};
}

records! {
    Field { name, value }
    ExpiringField { name, value, expires_ms }
    ScoredMember { score, member }
    ByteRange { offset, data }
    Bitmap { length, ranges }
    StreamEntries { last_id, max_deleted_id, added, entries }
    Group { name, last_id, entries_read }
    Consumer { name, seen_ms, active_ms }
    PendingEntry { id, consumer, delivered_ms, deliveries }
    StreamGroup { group, consumers }
    StreamPending { group, entries }
    Message { producer, name, id }
    StreamProducers { duration_s, size_max, added, duplicates, messages }
    ModuleForm { type_name, encoding, fields_hash }
    ModuleValue { form, value }
    ModuleParts { form, parts }
    RdbValue { type_name, version, fields }
}

macro_rules! kinds {
    ($($variant:ident $kind:literal),*) => {
        fn content(kind: &[u8], reader: &mut Reader<'_>) -> Option<Content> {
            $(if kind == $kind.as_bytes() { return Words::read(reader).map(Content::$variant); })*
            None
        }

        /// Returns the arguments of the hook for imports.
        pub(super) fn arguments(key: Vec<u8>, content: Content) -> Vec<Vec<u8>> {
            let mut out = vec![key];
            match content {
                $(Content::$variant(value) => {
                    out.push($kind.into());
                    value.write(&mut out);
                })*
            }
            out
        }
    };
}

kinds! {
    String "string", Bitmap "bitmap", List "list", Set "set", Hash "hash", ExpiringHash "expiring_hash",
    SortedSet "zset", Stream "stream", StreamGroup "stream_group", StreamPending "stream_pending", Library "library",
    StreamProducers "stream_producers", ModuleValue "module_value", ModuleParts "module_parts", RdbValue "rdb_value"
}

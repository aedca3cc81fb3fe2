//! The types of the interfaces `values` and `key-export`, and their words in requests and replies.
//! The words of a record are those of its fields in turn, and a list takes all that are left.

use outboard_resp::{Protocol, Writer};
use wasmtime::component::{ComponentType, Lift, Lower};

type Input<'a> = &'a [&'a [u8]];
type Output<'a> = dyn FnMut(&[u8]) + 'a;
/// The error is that of the client.
type Read<T> = Result<T, &'static str>;

pub(super) const SYNTAX: &str = "ERR syntax error";

trait Words: Sized {
    fn read(words: &mut Input<'_>) -> Read<Self>;
    fn write(&self, out: &mut Output<'_>);
}

/// Implements [`Words`] for types that have one word.
macro_rules! single {
    ($($type:ty: |$word:ident| $read:expr, |$value:ident| $write:expr;)*) => {$(
        impl Words for $type {
            fn read(words: &mut Input<'_>) -> Read<Self> {
                let $word = *words.split_off_first().ok_or(SYNTAX)?;
                $read
            }

            fn write(&self, out: &mut Output<'_>) {
                let $value = self;
                out($write);
            }
        }
    )*};
}

single! {
    Vec<u8>: |word| Ok(word.to_vec()), |bytes| bytes;
    String: |word| String::from_utf8(word.to_vec()).or(Err(SYNTAX)), |text| text.as_bytes();
    u64: |word| number(word), |number| number.to_string().as_bytes();
    Option<u64>: |word| if word.is_empty() { Ok(None) } else { number(word).map(Some) },
        |number| number.map_or_else(String::new, |number| number.to_string()).as_bytes();
    EntryId: |word| entry_id(word).or(Err("ERR Invalid stream ID specified as stream command argument")),
        |id| format!("{}-{}", id.ms, id.sequence).as_bytes();
}

fn number(word: &[u8]) -> Read<u64> {
    str::from_utf8(word).ok().and_then(|digits| digits.parse().ok()).ok_or("ERR value is out of range")
}

fn entry_id(word: &[u8]) -> Read<EntryId> {
    let mut parts = word.splitn(2, |byte| *byte == b'-');
    Ok(EntryId { ms: number(parts.next().unwrap_or(word))?, sequence: parts.next().map_or(Ok(0), number)? })
}

impl<T: Words> Words for Vec<T> {
    fn read(words: &mut Input<'_>) -> Read<Self> {
        std::iter::from_fn(|| (!words.is_empty()).then(|| T::read(words))).collect()
    }

    fn write(&self, out: &mut Output<'_>) {
        self.iter().for_each(|element| element.write(out));
    }
}

#[derive(ComponentType, Lift, Lower)]
#[component(record)]
pub(super) struct EntryId {
    ms: u64,
    sequence: u64,
}

#[derive(ComponentType, Lift, Lower)]
#[component(record)]
pub(super) struct Entry {
    id: EntryId,
    fields: Vec<Field>,
}

/// The fields of an entry follow the number of their words.
impl Words for Entry {
    fn read(words: &mut Input<'_>) -> Read<Self> {
        let (id, count) = (Words::read(words)?, usize::try_from(u64::read(words)?).or(Err(SYNTAX))?);
        Ok(Entry { id, fields: Words::read(&mut words.split_off(..count).ok_or(SYNTAX)?)? })
    }

    fn write(&self, out: &mut Output<'_>) {
        self.id.write(out);
        (2 * self.fields.len() as u64).write(out);
        self.fields.write(out);
    }
}

/// Defines records. A field is followed by its name in the contract if that differs.
macro_rules! records {
    ($($record:ident { $($field:ident $($name:literal)?: $type:ty),* })*) => {$(
        #[derive(ComponentType, Lift, Lower)]
        #[component(record)]
        pub(super) struct $record {
            $($(#[component(name = $name)])? $field: $type),*
        }

        impl Words for $record {
            fn read(words: &mut Input<'_>) -> Read<Self> {
                Ok($record { $($field: Words::read(words)?),* })
            }

            fn write(&self, out: &mut Output<'_>) {
                $(self.$field.write(out);)*
            }
        }
    )*};
}

records! {
    Field { name: Vec<u8>, value: Vec<u8> }
    ExpiringField { name: Vec<u8>, value: Vec<u8>, expires_ms "expires-ms": Option<u64> }
    ScoredMember { score: String, member: Vec<u8> }
    ByteRange { offset: u64, data: Vec<u8> }
    Bitmap { length: u64, ranges: Vec<ByteRange> }
    Stream { last_id "last-id": EntryId, max_deleted_id "max-deleted-id": EntryId, added: u64, entries: Vec<Entry> }
    Group { name: Vec<u8>, last_id "last-id": EntryId, entries_read "entries-read": Option<u64> }
    Consumer { name: Vec<u8>, seen_ms "seen-ms": u64, active_ms "active-ms": Option<u64> }
    PendingEntry { id: EntryId, consumer: Vec<u8>, delivered_ms "delivered-ms": u64, deliveries: u64 }
    StreamGroup { group: Group, consumers: Vec<Consumer> }
    StreamPending { group: Group, entries: Vec<PendingEntry> }
    Message { producer: Vec<u8>, name: Vec<u8>, id: EntryId }
    StreamProducers {
        duration_s "duration-s": u64, size_max "size-max": u64, added: u64, duplicates: u64, messages: Vec<Message>
    }
    ModuleForm { type_name "type-name": String, encoding: u64, fields_hash "fields-hash": u64 }
    ModuleValue { form: ModuleForm, value: Vec<u8> }
    ModuleParts { form: ModuleForm, parts: Vec<Field> }
    RdbValue { type_name "type-name": String, version: u64, fields: Vec<u8> }
}

/// A variant `content`.
pub(super) trait Content: Sized {
    fn parse(kind: &str, words: Input<'_>) -> Read<Self>;
    /// Writes the words, and returns the kind.
    fn write(&self, out: &mut Output<'_>) -> &'static str;
}

/// Defines a variant from its cases, each with its name in the contract and its kind in words.
macro_rules! content {
    ($content:ident: $($variant:ident($type:ty) $name:literal $kind:literal)*) => {
        #[derive(ComponentType, Lift, Lower)]
        #[component(variant)]
        pub(super) enum $content {
            $(#[component(name = $name)] $variant($type)),*
        }

        impl Content for $content {
            fn parse(kind: &str, mut words: Input<'_>) -> Read<$content> {
                let content = match kind {
                    $($kind => $content::$variant(Words::read(&mut words)?),)*
                    _ => return Err(SYNTAX),
                };
                if words.is_empty() { Ok(content) } else { Err(SYNTAX) }
            }

            fn write(&self, out: &mut Output<'_>) -> &'static str {
                match self {
                    $($content::$variant(value) => {
                        value.write(out);
                        $kind
                    })*
                }
            }
        }
    };
}

/// Defines the variant of the contract, and those of earlier engines, which lack the last cases.
macro_rules! contents {
    ($($case:tt)*) => {
        content! { EarlyContent: $($case)* }
        content! { PlainContent: $($case)* StreamProducers(StreamProducers) "stream-producers" "stream_producers" }
        content! {
            WitContent: $($case)* StreamProducers(StreamProducers) "stream-producers" "stream_producers"
            ModuleValue(ModuleValue) "module-value" "module_value"
            ModuleParts(ModuleParts) "module-parts" "module_parts"
            RdbValue(RdbValue) "rdb-value" "rdb_value"
        }
    };
}

contents! {
    String(Vec<u8>) "string" "string"
    Bitmap(Bitmap) "bitmap" "bitmap"
    List(Vec<Vec<u8>>) "list" "list"
    Set(Vec<Vec<u8>>) "set" "set"
    Hash(Vec<Field>) "hash" "hash"
    ExpiringHash(Vec<ExpiringField>) "expiring-hash" "expiring_hash"
    SortedSet(Vec<ScoredMember>) "sorted-set" "zset"
    Stream(Stream) "stream" "stream"
    StreamGroup(StreamGroup) "stream-group" "stream_group"
    StreamPending(StreamPending) "stream-pending" "stream_pending"
    Library(Vec<u8>) "library" "library"
}

#[derive(ComponentType, Lift)]
#[component(record)]
pub(super) struct Piece<C> {
    database: u32,
    key: Vec<u8>,
    #[component(name = "expires-ms")]
    expires_ms: Option<u64>,
    length: u64,
    number: u64,
    #[component(name = "has-more")]
    has_more: bool,
    content: C,
}

#[derive(ComponentType, Lift)]
#[component(record)]
pub(super) struct WitPage<C> {
    pieces: Vec<Piece<C>>,
    next: Option<Vec<u8>>,
}

impl<C: Content> WitPage<C> {
    pub(super) fn write(self, out: &mut Writer<'_>) {
        out.array(2);
        write_cursor(self.next, out);
        out.array(self.pieces.len());
        let mut words = Vec::new();
        for Piece { database, key, expires_ms, length, number, has_more, content } in self.pieces {
            let mut count = 0;
            words.clear();
            let kind = content.write(&mut |word| {
                count += 1;
                Writer::new(&mut words, Protocol::Resp3).bulk(word);
            });
            // A long value would be in memory three times.
            drop(content);
            out.array(8);
            out.integer(database.into());
            out.bulk(key);
            out.bulk(kind);
            for number in [expires_ms, Some(length), Some(number), Some(has_more.into())] {
                write_number(number, out);
            }
            out.array(count);
            out.raw(&words);
        }
    }
}

/// Writes an integer or nil. A time beyond the integers is as good as the last one.
pub(super) fn write_number(number: Option<u64>, out: &mut Writer<'_>) {
    match number {
        Some(number) => out.integer(number.try_into().unwrap_or(i64::MAX)),
        None => out.nil(),
    }
}

pub(super) fn write_cursor(cursor: Option<Vec<u8>>, out: &mut Writer<'_>) {
    match cursor {
        Some(cursor) => out.bulk(cursor),
        None => out.nil(),
    }
}

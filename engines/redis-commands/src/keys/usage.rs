//! MEMORY USAGE: the bytes of the records that hold a key, before their compression.
//!
//! It adds up all parts of a value if they are few. Otherwise it estimates them from some elements,
//! so its work is bounded for a key of any size.

use outboard_lua::codec::Reader;
use outboard_sdk::{Error, Key, Result, View, command};

use crate::hash::Hash;
use crate::keyspace::custom::Custom;
use crate::keyspace::{self, Collection, Kind, Parts, Record};
use crate::list::List;
use crate::long_string;
use crate::rest::Rest;
use crate::set::Set;
use crate::sorted_set::SortedSet;
use crate::stream::Stream;

/// What a key takes beside its name and its record, in bytes.
const KEY_BYTES: u64 = 32;

/// The number of elements from which a size is estimated without SAMPLES, and at most.
const SAMPLES_DEFAULT: u64 = 256;
const SAMPLES_MAX: u64 = 10_000;

/// The command adds up one part for each sample, within these bounds.
const PARTS_MIN: u64 = 256;
const PARTS_MAX: u64 = 100_000;
/// It stops earlier once it has read this many bytes for each of these parts, or in all.
const BYTES_PER_PART: u64 = 4 << 10;
const BYTES_MAX: u64 = 64 << 20;

/// MEMORY USAGE key [SAMPLES count] -- the bytes that a key and its value take before compression,
/// or nil. The size of a large value is estimated from 256 or count of its elements; 0 is the most
/// exact.
#[command(read, name = "MEMORY|USAGE")]
pub(super) fn usage(store: &View, key: Key, options: Rest<0>) -> Result<Option<u64>> {
    let (Rest(mut args), mut samples) = (options, SAMPLES_DEFAULT);
    while let Some(word) = args.keyword() {
        if word != b"SAMPLES" {
            return Err(Error::SYNTAX);
        }
        samples = match args.option::<i64>()? {
            ..0 => return Err(Error::SYNTAX),
            0 => u64::MAX,
            count => count.unsigned_abs(),
        };
    }

    let Some(record) = keyspace::peek(store, &key) else { return Ok(None) };
    Ok(Some(KEY_BYTES + (key.len() + record.bytes().len()) as u64 + bytes_of_parts(*store, &record, samples)))
}

fn bytes_of_parts(view: View<'_>, record: &Record, samples: u64) -> u64 {
    if record.owner.number == 0 {
        return 0;
    }
    if record.kind == Kind::Custom {
        return Custom::of(record).bytes_of_parts();
    }

    let parts = Parts::new(view, record.owner);
    let parts_max = samples.clamp(PARTS_MIN, PARTS_MAX);
    let bytes_max = BYTES_MAX.min(parts_max * BYTES_PER_PART);
    let mut bytes = 0;
    for (count, (name, value)) in (1..).zip(parts.all_from(b"")) {
        bytes += (name.len() + value.len()) as u64;
        if count > parts_max || bytes > bytes_max {
            return bytes.max(estimate(parts, record, samples.min(SAMPLES_MAX)));
        }
    }
    bytes
}

fn estimate(parts: Parts<'_>, record: &Record, samples: u64) -> u64 {
    let body = &mut Reader(record.body());
    match record.kind {
        Kind::LongString => long_string::estimated_bytes(parts, record, samples),
        Kind::List => List::decode(body).estimated_bytes(parts, samples),
        Kind::Set => Set::decode(body).estimated_bytes(parts, samples),
        Kind::SortedSet => SortedSet::decode(body).estimated_bytes(parts, samples),
        Kind::Hash => Hash::decode(body).estimated_bytes(parts, samples),
        Kind::Stream => Stream::decode(body).estimated_bytes(parts, samples),
        Kind::String | Kind::Custom => unreachable!("its record has its size"),
    }
}

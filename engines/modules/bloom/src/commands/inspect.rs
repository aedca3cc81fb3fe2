//! Commands that describe a filter.

use outboard_sdk::reply::{Encoded, encode, write_map_header};
use outboard_sdk::{Command, Key, Protocol, Reply, Result, SimpleString, Value, View, command, commands};

use super::{NOT_FOUND, read};
use crate::filter::{Filter, flag};
use crate::sizing::Size;

pub(crate) const COMMANDS: &[Command] = commands![card, info, debug];

/// What RedisBloom adds to the size of the bits for a filter and for each layer, in bytes.
const FILTER_OVERHEAD_BYTES: u64 = 32;
const LAYER_OVERHEAD_BYTES: u64 = 64;

/// BF.CARD key -- returns the number of items that were new when they were added.
#[command(read, name = "BF.CARD")]
fn card(store: &View, key: Key) -> Result<i64> {
    Ok(read(store, &key)?.map_or(0, |(filter, _)| filter.items.cast_signed()))
}

/// BF.INFO key [CAPACITY | SIZE | FILTERS | ITEMS | EXPANSION] -- returns facts about a filter.
#[command(read, name = "BF.INFO")]
fn info(store: &View, key: Key, option: Option<Value>) -> Result<Encoded> {
    let (filter, _) = read(store, &key)?.ok_or(NOT_FOUND)?;
    let facts = facts(&filter);
    let Some(option) = option else { return Ok(as_map(&facts)) };
    let chosen = facts.into_iter().find(|fact| option.eq_ignore_ascii_case(fact.option));
    let fact = chosen.ok_or("Invalid information value")?;
    Ok(if store.context().protocol == Protocol::Resp3 { as_map(&[fact]) } else { Encoded(encode(&[fact.value])) })
}

/// One entry in the reply of `BF.INFO`.
struct Fact {
    option: &'static [u8],
    label: SimpleString,
    value: Option<i64>,
}

fn facts(filter: &Filter) -> [Fact; 5] {
    let layers = filter.layers.len() as u64;
    let capacity = filter.layers.iter().map(|layer| layer.size.capacity).fold(0, u64::wrapping_add);
    let bytes = filter.bytes() + FILTER_OVERHEAD_BYTES + layers * LAYER_OVERHEAD_BYTES;
    let expansion = (!filter.has(flag::NON_SCALING)).then_some(filter.expansion.into());
    let fact = |option: &'static [u8], label, value: Option<u64>| Fact {
        option,
        label: SimpleString(label),
        value: value.map(u64::cast_signed),
    };
    [
        fact(b"CAPACITY", "Capacity", Some(capacity)),
        fact(b"SIZE", "Size", Some(bytes)),
        fact(b"FILTERS", "Number of filters", Some(layers)),
        fact(b"ITEMS", "Number of items inserted", Some(filter.items)),
        fact(b"EXPANSION", "Expansion rate", expansion),
    ]
}

/// A `Map` would sort the labels, but clients rely on their order.
fn as_map(facts: &[Fact]) -> Encoded {
    let mut out = Vec::new();
    write_map_header(&mut out, facts.len());
    for fact in facts {
        fact.label.write(&mut out);
        fact.value.write(&mut out);
    }
    Encoded(out)
}

/// BF.DEBUG key -- returns the number of items, and a line about each layer.
#[command(read, name = "BF.DEBUG")]
fn debug(store: &View, key: Key) -> Result<Vec<String>> {
    let (filter, _) = read(store, &key)?.ok_or(NOT_FOUND)?;
    let width = if filter.has(flag::HASH_64) { 64 } else { 32 };
    let mut lines = vec![format!("size:{}", filter.items)];
    for layer in &filter.layers {
        let Size { capacity, error_rate, hashes, bytes, .. } = layer.size;
        lines.push(format!(
            "bytes:{bytes} bits:{} hashes:{hashes} hashwidth:{width} capacity:{capacity} size:{} ratio:{}",
            layer.size.bits(),
            layer.items,
            format_rate(error_rate),
        ));
    }
    Ok(lines)
}

/// Formats a number between 0 and 1 like `%g` in C: with at most six digits, and with an exponent
/// if it is below 0.0001.
fn format_rate(rate: f64) -> String {
    let trimmed = |digits: &str| digits.trim_end_matches('0').trim_end_matches('.').to_owned();
    let scientific = format!("{rate:.5e}");
    let (digits, exponent) = scientific.split_once('e').expect("the format has an exponent");
    let places: usize = exponent.trim_start_matches('-').parse().expect("an exponent is a number");
    if places > 4 { format!("{}e-{places:02}", trimmed(digits)) } else { trimmed(&format!("{rate:.*}", places + 5)) }
}

//! Commands that add items, and create a filter if the key is missing.

use outboard_sdk::reply::KeptError;
use outboard_sdk::{Args, ArgumentSpec, Command, FromArgs, Key, OneOrMore, Reply, Result, Store, Value};
use outboard_sdk::{command, commands};
use redis_commands::key_types::Entry;

use super::{NOT_FOUND, edit};
use crate::filter::{Filter, Full, Parameters};
use crate::settings::{CAPACITY, ERROR_RATE, EXPANSION, parse_capacity, parse_error_rate, parse_expansion};

pub(crate) const COMMANDS: &[Command] = commands![add, madd, insert];

/// BF.ADD key item -- adds an item, and returns whether it is new.
#[command(write, name = "BF.ADD")]
fn add(store: &mut Store, key: Key, item: Value) -> Result<bool> {
    let mut entry = edit(store, &key)?;
    if entry.value.is_none() {
        entry = create(store, &key, &Creation::default())?;
    }
    let filter = entry.value.as_mut().ok_or(NOT_FOUND)?;
    let is_new = filter.add(&mut entry.parts, &item)?;
    if is_new {
        entry.save("bf.add")?;
    }
    Ok(is_new)
}

/// BF.MADD key item [item ...] -- adds items, and returns for each whether it is new.
#[command(write, name = "BF.MADD")]
fn madd(store: &mut Store, key: Key, items: OneOrMore<Value>) -> Result<Vec<Outcome>> {
    add_all(store, &key, &Creation::default(), &items, "bf.madd")
}

/// BF.INSERT key [CAPACITY capacity] [ERROR rate] [EXPANSION factor] [NOCREATE] [NONSCALING] ITEMS
/// item [item ...] -- adds items like BF.MADD. The options apply if the key is missing.
#[command(write, name = "BF.INSERT")]
fn insert(store: &mut Store, key: Key, arguments: Insertion) -> Result<Vec<Outcome>> {
    add_all(store, &key, &arguments.creation, &arguments.items, "bf.insert")
}

/// The reply for one item. An error does not undo the items before it.
struct Outcome(std::result::Result<bool, Full>);

impl Reply for Outcome {
    fn write(&self, out: &mut Vec<u8>) {
        match self.0 {
            Ok(is_new) => is_new.write(out),
            Err(full) => KeptError(full.into()).write(out),
        }
    }
}

fn add_all(store: &mut Store, key: &[u8], creation: &Creation, items: &[Value], event: &str) -> Result<Vec<Outcome>> {
    let mut entry = edit(store, key)?;
    if entry.value.is_none() && !creation.is_forbidden {
        entry = create(store, key, creation)?;
    }
    let filter = entry.value.as_mut().ok_or(NOT_FOUND)?;
    let mut outcomes = Vec::with_capacity(items.len());
    for item in items {
        let outcome = filter.add(&mut entry.parts, item);
        outcomes.push(Outcome(outcome));
        // As in RedisBloom, the remaining items get no reply.
        if outcome == Err(Full::NonScaling) {
            break;
        }
    }
    if outcomes.iter().any(|outcome| outcome.0 == Ok(true)) {
        entry.save(event)?;
    }
    Ok(outcomes)
}

/// Opens a missing key with a new filter. Only this case pays for reading the settings.
fn create<'a>(store: &'a mut Store, key: &'a [u8], creation: &Creation) -> Result<Entry<'a, Filter>> {
    let default_expansion = EXPANSION.get(store);
    let expansion = creation.expansion.unwrap_or(default_expansion);
    let filter = Filter::new(Parameters {
        error_rate: creation.error_rate.unwrap_or_else(|| ERROR_RATE.get(store)),
        capacity: creation.capacity.unwrap_or_else(|| CAPACITY.get(store)),
        expansion,
        // As in RedisBloom, no option makes a filter scale while the setting is 0.
        scales: !creation.is_non_scaling && expansion > 0 && default_expansion > 0,
    })?;
    let mut entry = edit(store, key)?;
    entry.value = Some(filter);
    Ok(entry)
}

/// The options for a missing key.
#[derive(Default)]
struct Creation {
    is_forbidden: bool,
    error_rate: Option<f64>,
    capacity: Option<u32>,
    expansion: Option<u32>,
    is_non_scaling: bool,
}

/// The arguments of `BF.INSERT` after its key.
struct Insertion {
    creation: Creation,
    items: OneOrMore<Value>,
}

impl FromArgs for Insertion {
    const SPEC: ArgumentSpec = ArgumentSpec::ONE.repeated(2);

    fn from_args(args: &mut Args) -> Result<Insertion> {
        let mut creation = Creation::default();
        loop {
            // RedisBloom looks only at these letters, so clients may abbreviate the options.
            match args.take()?.to_ascii_uppercase()[..] {
                [b'I', ..] => return Ok(Insertion { creation, items: OneOrMore::from_args(args)? }),
                [b'C', ..] => creation.capacity = Some(parse_capacity(&args.take()?).or(Err("Bad capacity"))?),
                [b'E', b'R', ..] => {
                    creation.error_rate = Some(parse_error_rate(&args.take()?).or(Err("Bad error rate"))?);
                }
                [b'E', ..] => creation.expansion = Some(parse_expansion(&args.take()?).or(Err("Bad expansion"))?),
                [b'N', _, b'C', ..] => creation.is_forbidden = true,
                [b'N', ..] => creation.is_non_scaling = true,
                _ => return Err("Unknown argument received".into()),
            }
        }
    }
}

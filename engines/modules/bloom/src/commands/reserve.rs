//! The command that creates an empty filter.

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Command, Error, Key, Result, Store, Value, command, commands};

use crate::FILTER;
use crate::filter::{Filter, Parameters};
use crate::settings::{EXPANSION, Invalid, parse_capacity, parse_error_rate, parse_expansion};

pub(crate) const COMMANDS: &[Command] = commands![reserve];

const OPTION_WORDS_MAX: usize = 3;

/// BF.RESERVE key error_rate capacity [EXPANSION factor] [NONSCALING] -- creates an empty filter.
#[command(write, name = "BF.RESERVE")]
fn reserve(store: &mut Store, key: Key, error_rate: Value, capacity: Value, options: Vec<Value>) -> Result<()> {
    let parameters = parse(store, &key, &error_rate, &capacity, &options)?;
    if FILTER.exists(store, &key)? {
        return Err("ERR item exists".into());
    }
    FILTER.put(store, &key, &Filter::new(parameters)?, "bf.reserve")
}

/// Like RedisBloom, this ignores words that it does not know, and also takes a key named
/// `nonscaling` for the option.
fn parse(store: &Store, key: &[u8], error_rate: &[u8], capacity: &[u8], options: &[Value]) -> Result<Parameters> {
    if options.len() > OPTION_WORDS_MAX {
        return Err(Error::wrong_count("BF.RESERVE"));
    }
    let error_rate = parse_error_rate(error_rate).map_err(|invalid| refusal("error rate", invalid))?;
    let capacity = parse_capacity(capacity).map_err(|invalid| refusal("capacity", invalid))?;

    let position = |name: &[u8]| options.iter().position(|word| word.eq_ignore_ascii_case(name));
    let mut expansion = EXPANSION.get(store);
    let may_scale = expansion > 0 && position(b"NONSCALING").is_none() && !key.eq_ignore_ascii_case(b"NONSCALING");
    if let Some(index) = position(b"EXPANSION") {
        let factor = options.get(index + 1).ok_or("ERR no expansion")?;
        if !may_scale && parse_i64(factor).is_some_and(|factor| factor != 0) {
            return Err("Nonscaling filters cannot expand".into());
        }
        expansion = parse_expansion(factor).map_err(|invalid| refusal("expansion", invalid))?;
    }
    Ok(Parameters { error_rate, capacity, expansion, scales: may_scale && expansion > 0 })
}

fn refusal(parameter: &str, invalid: Invalid) -> Error {
    Error::new(match invalid {
        Invalid::NotANumber => format!("ERR bad {parameter}"),
        Invalid::OutOfRange(range) => format!("ERR {parameter} must be in the range {range}"),
    })
}

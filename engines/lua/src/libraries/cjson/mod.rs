//! The library `cjson` and its settings, which last until the script ends.

mod decode;
mod encode;

use crate::api::{Lua, NESTING_MAX, Outcome, Slot, Val};
use crate::machine::Member::{self, Computed, Function, Text};
use crate::machine::Members;
use crate::numbers;

/// The members of the library.
pub const LIBRARY: Members = &[
    ("encode", Function(encode)),
    ("decode", Function(decode)),
    ("null", Computed(|_| Val::Null)),
    ("new", Function(new)),
    ("encode_sparse_array", Function(sparse_array)),
    ("encode_max_depth", Function(|lua| one_number(lua, i32::MAX, |all| &mut all.encode_depth_max))),
    ("decode_max_depth", Function(|lua| one_number(lua, i32::MAX, |all| &mut all.decode_depth_max))),
    ("encode_number_precision", Function(|lua| one_number(lua, numbers::DIGITS as i32, |all| &mut all.digits))),
    ("encode_keep_buffer", Function(|lua| one_choice(lua, 2, |all| &mut all.keeps_buffer))),
    ("encode_invalid_numbers", Function(|lua| one_choice(lua, 3, |all| &mut all.encodes_invalid))),
    ("decode_invalid_numbers", Function(|lua| one_choice(lua, 2, |all| &mut all.decodes_invalid))),
    ("_NAME", Text("cjson")),
    ("_VERSION", Text("2.1.0")),
];

#[derive(Copy, Clone, Eq, PartialEq)]
enum Choice {
    Off,
    On,
    Null,
}

#[derive(Copy, Clone)]
struct Settings {
    /// Whether an array that is too sparse becomes an object, and not an error.
    converts_sparse: Choice,
    /// An array is too sparse if it is this many times longer than it has values; 0 is never.
    sparse_ratio: u32,
    /// An array up to this length is never too sparse.
    sparse_safe: u32,
    encode_depth_max: u32,
    decode_depth_max: u32,
    digits: u32,
    /// Has no effect.
    keeps_buffer: Choice,
    /// What becomes of infinity and NaN.
    encodes_invalid: Choice,
    /// Whether numbers that JSON does not have are accepted.
    decodes_invalid: Choice,
}

const DEFAULTS: Settings = Settings {
    converts_sparse: Choice::Off,
    sparse_ratio: 2,
    sparse_safe: 10,
    encode_depth_max: NESTING_MAX,
    decode_depth_max: NESTING_MAX,
    digits: numbers::DIGITS as u32,
    keeps_buffer: Choice::On,
    encodes_invalid: Choice::Off,
    decodes_invalid: Choice::On,
};

/// The settings of `cjson`, and then those of each copy that `cjson.new` has made.
fn all_settings(lua: &mut Lua) -> &mut Vec<Settings> {
    if lua.kept::<Vec<Settings>>(Slot::Json).is_none() {
        lua.keep(Slot::Json, vec![DEFAULTS]);
    }
    lua.kept(Slot::Json).expect("they exist now")
}

/// The settings of the running function. One of a copy has the number of that as its upvalue.
fn settings(lua: &mut Lua) -> &mut Settings {
    let copy = lua.upvalues().first().and_then(|copy| copy.as_number()).unwrap_or(0.0);
    &mut all_settings(lua)[copy as usize]
}

fn new(lua: &mut Lua) -> Outcome {
    let (table, copy) = (lua.new_table(), Val::Num(all_settings(lua).len() as f64));
    all_settings(lua).push(DEFAULTS);
    for (name, member) in LIBRARY {
        let value = if let Member::Function(run) = member { lua.function(*run, &[copy]) } else { member.create(lua) };
        lua.set_field(table, name, value);
    }
    lua.give(Val::Table(table))
}

fn expect_one_argument(lua: &Lua) -> Outcome<()> {
    if lua.argument_count() == 1 { Ok(()) } else { Err(lua.arg_error(1, "expected 1 argument")) }
}

fn encode(lua: &mut Lua) -> Outcome {
    expect_one_argument(lua)?;
    let settings = *settings(lua);
    lua.give_string(encode::encode(lua, settings, lua.argument(1))?)
}

fn decode(lua: &mut Lua) -> Outcome {
    expect_one_argument(lua)?;
    let (settings, text) = (*settings(lua), lua.text_at(1)?.to_vec());
    let value = decode::decode(lua, settings, &text)?;
    lua.give(value)
}

/// Makes missing arguments nil, so that results can follow them.
fn expect_at_most(lua: &mut Lua, count: usize) -> Outcome<()> {
    if lua.argument_count() > count {
        return Err(lua.arg_error(count + 1, "found too many arguments"));
    }
    (lua.argument_count()..count).for_each(|_| lua.push(Val::Nil));
    Ok(())
}

fn sparse_array(lua: &mut Lua) -> Outcome {
    expect_at_most(lua, 3)?;
    choice(lua, 2, |all| &mut all.converts_sparse)?;
    number(lua, 2, 0, i32::MAX, |all| &mut all.sparse_ratio)?;
    number(lua, 3, 0, i32::MAX, |all| &mut all.sparse_safe)?;
    Ok(3)
}

fn one_number(lua: &mut Lua, max: i32, setting: fn(&mut Settings) -> &mut u32) -> Outcome {
    expect_at_most(lua, 1)?;
    number(lua, 1, 1, max, setting)
}

fn one_choice(lua: &mut Lua, choices: usize, setting: fn(&mut Settings) -> &mut Choice) -> Outcome {
    expect_at_most(lua, 1)?;
    choice(lua, choices, setting)
}

/// Changes a setting to argument `n` unless that is nil, and pushes the setting.
fn number(lua: &mut Lua, n: usize, min: i32, max: i32, setting: fn(&mut Settings) -> &mut u32) -> Outcome {
    let current = *setting(settings(lua));
    let wanted = lua.integer_or(n, current.into())? as i32;
    if !(min..=max).contains(&wanted) {
        return Err(lua.arg_error(1, &format!("expected integer between {min} and {max}")));
    }
    *setting(settings(lua)) = wanted as u32;
    lua.give(Val::Num(wanted.into()))
}

/// Changes a setting to the first argument unless that is nil, and pushes the setting. It can have
/// the first `choices` values of [`Choice`].
fn choice(lua: &mut Lua, choices: usize, setting: fn(&mut Settings) -> &mut Choice) -> Outcome {
    const NAMES: [(&str, Choice); 3] = [("off", Choice::Off), ("on", Choice::On), ("null", Choice::Null)];
    let wanted = match lua.argument(1).as_bool() {
        Some(truth) => NAMES[usize::from(truth)].1,
        None if lua.argument(1).is_nil() => *setting(settings(lua)),
        None => {
            let given = String::from_utf8_lossy(&lua.text_at(1)?).into_owned();
            let found = NAMES[..choices].iter().find(|(name, _)| *name == given);
            found.ok_or_else(|| lua.arg_error(1, &format!("invalid option '{given}'")))?.1
        }
    };
    *setting(settings(lua)) = wanted;
    if wanted == Choice::Null { lua.give_string("null".into()) } else { lua.give(Val::Bool(wanted == Choice::On)) }
}

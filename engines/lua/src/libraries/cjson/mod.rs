//! The library `cjson` and its settings.

mod decode;
mod encode;

use crate::api::{Lua, NESTING_MAX, Outcome, Val, Word};
use crate::machine::Member::{self, Computed, Function, Text};
use crate::machine::{self, Anchor, Members};
use crate::numbers;

/// The members of the library. Their positions are stored in the changes of images.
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

/// Settings are kept as the numbers of an array, so that images carry them like any variable.
impl Settings {
    fn numbers(self) -> [u32; 9] {
        [
            self.converts_sparse as u32,
            self.sparse_ratio,
            self.sparse_safe,
            self.encode_depth_max,
            self.decode_depth_max,
            self.digits,
            self.keeps_buffer as u32,
            self.encodes_invalid as u32,
            self.decodes_invalid as u32,
        ]
    }

    fn from_numbers(numbers: &[Word]) -> Settings {
        let number = |at: usize| numbers[at].float() as u32;
        let choice = |at: usize| [Choice::Off, Choice::On, Choice::Null][number(at) as usize];
        Settings {
            converts_sparse: choice(0),
            sparse_ratio: number(1),
            sparse_safe: number(2),
            encode_depth_max: number(3),
            decode_depth_max: number(4),
            digits: number(5),
            keeps_buffer: choice(6),
            encodes_invalid: choice(7),
            decodes_invalid: choice(8),
        }
    }
}

fn new_settings(lua: &mut Lua) -> Val {
    lua.array(DEFAULTS.numbers().map(|number| Word::from(Val::Num(number.into()))).into())
}

/// The settings of the running function. One of a copy has them as its first upvalue.
fn settings(lua: &mut Lua) -> Settings {
    let own = lua.upvalues().first().copied();
    let Some(Val::Table(array)) = own.or(lua.find_anchored(Anchor::JsonSettings)) else { return DEFAULTS };
    Settings::from_numbers(&lua.table(array).array)
}

fn change(lua: &mut Lua, change: impl FnOnce(&mut Settings)) {
    let old = settings(lua);
    let mut new = old;
    change(&mut new);
    if new.numbers() == old.numbers() {
        return;
    }

    let own = lua.upvalues().first().copied();
    let array = own.unwrap_or_else(|| lua.anchored(Anchor::JsonSettings, new_settings));
    let Val::Table(array) = array else { unreachable!("settings are an array") };
    for (index, number) in (1..).zip(new.numbers()) {
        lua.set_element(array, index, Val::Num(number.into()).into());
    }
}

fn new(lua: &mut Lua) -> Outcome {
    let (table, settings) = (lua.new_table(), new_settings(lua));
    for (position, (name, member)) in LIBRARY.iter().enumerate() {
        let upvalues = [settings, Val::Num(position as f64)];
        let value = if let Member::Function(run) = member { lua.function(*run, &upvalues) } else { member.create(lua) };
        lua.set_field(table, name, value);
    }
    lua.give(Val::Table(table))
}

/// The function of a copy that has this position in the library, which is its second upvalue.
pub(super) fn function_of_copy(position: usize) -> machine::Function {
    let (_, Member::Function(function)) = LIBRARY[position] else { unreachable!("only functions have upvalues") };
    function
}

fn expect_one_argument(lua: &Lua) -> Outcome<()> {
    if lua.argument_count() == 1 { Ok(()) } else { Err(lua.arg_error(1, "expected 1 argument")) }
}

fn encode(lua: &mut Lua) -> Outcome {
    expect_one_argument(lua)?;
    let settings = settings(lua);
    lua.load_deeply(lua.argument(1));
    lua.give_string(encode::encode(lua, settings, lua.argument(1))?)
}

fn decode(lua: &mut Lua) -> Outcome {
    expect_one_argument(lua)?;
    let (settings, text) = (settings(lua), lua.text_at(1)?.to_vec());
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
    let current = *setting(&mut settings(lua));
    let wanted = lua.integer_or(n, current.into())? as i32;
    if !(min..=max).contains(&wanted) {
        return Err(lua.arg_error(1, &format!("expected integer between {min} and {max}")));
    }
    change(lua, |all| *setting(all) = wanted as u32);
    lua.give(Val::Num(wanted.into()))
}

/// Changes a setting to the first argument unless that is nil, and pushes the setting. It can have
/// the first `choices` values of [`Choice`].
fn choice(lua: &mut Lua, choices: usize, setting: fn(&mut Settings) -> &mut Choice) -> Outcome {
    const NAMES: [(&str, Choice); 3] = [("off", Choice::Off), ("on", Choice::On), ("null", Choice::Null)];
    let wanted = match lua.argument(1).as_bool() {
        Some(truth) => NAMES[usize::from(truth)].1,
        None if lua.argument(1).is_nil() => *setting(&mut settings(lua)),
        None => {
            let given = String::from_utf8_lossy(&lua.text_at(1)?).into_owned();
            let found = NAMES[..choices].iter().find(|(name, _)| *name == given);
            found.ok_or_else(|| lua.arg_error(1, &format!("invalid option '{given}'")))?.1
        }
    };
    change(lua, |all| *setting(all) = wanted);
    if wanted == Choice::Null { lua.give_string("null".into()) } else { lua.give(Val::Bool(wanted == Choice::On)) }
}

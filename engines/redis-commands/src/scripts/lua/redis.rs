//! The library `redis`, which Valkey also calls `server`.

use outboard_lua::Member::{Computed, Function, Number, Text, Unlisted};
use outboard_lua::{Lua, LuaError, Member, Members, Outcome, Val, numbers, short, until_zero};
use outboard_sdk::Protocol;
use outboard_sdk::log::{self, Level};

use super::replies;
use crate::numbers::format_double;
use crate::scripts::Sha;
use crate::scripts::caller::{self, Caller, Failure};

pub(super) const LIBRARY: Members = &[
    ("call", Function(call)),
    ("pcall", Function(protected_call)),
    ("error_reply", Function(error_reply)),
    ("status_reply", Function(status_reply)),
    ("sha1hex", Function(sha1_hex)),
    LOG,
    ("setresp", Function(set_resp)),
    ("set_repl", Function(set_repl)),
    ("acl_check_cmd", Function(acl_check_cmd)),
    LEVELS[0],
    LEVELS[1],
    LEVELS[2],
    LEVELS[3],
    ("REPL_NONE", Number(0.0)),
    ("REPL_AOF", Number(1.0)),
    ("REPL_SLAVE", Number(2.0)),
    ("REPL_REPLICA", Number(2.0)),
    ("REPL_ALL", Number(3.0)),
    VERSION[0],
    VERSION[1],
    VERSION[2],
    VERSION[3],
    VERSION[4],
    ("replicate_commands", Function(|lua| lua.give(Val::Bool(true)))),
    ("breakpoint", Function(|lua| lua.give(Val::Bool(false)))),
    ("debug", Function(|_| Ok(0))),
];

/// The functions of libraries lack the last three members.
pub(super) const LIBRARY_OF_FUNCTIONS: Members = LIBRARY.split_at(LIBRARY.len() - 3).0;

// The members that a library also has while it is loaded.
pub(super) const LOG: (&str, Member) = ("log", Function(write_log));
pub(super) const LEVELS: Members = &[
    ("LOG_DEBUG", Number(0.0)),
    ("LOG_VERBOSE", Number(1.0)),
    ("LOG_NOTICE", Number(2.0)),
    ("LOG_WARNING", Number(3.0)),
];
pub(super) const VERSION: Members = &[
    ("REDIS_VERSION", Text(caller::REDIS_VERSION)),
    ("REDIS_VERSION_NUM", Number(caller::REDIS_VERSION_NUMBER as f64)),
    // Only Valkey has these. The engine lacks a few options of its later versions.
    ("SERVER_NAME", Unlisted(&Text("valkey"))),
    ("VALKEY_VERSION", Unlisted(&Text("7.2.5"))),
    ("VALKEY_VERSION_NUM", Unlisted(&Number(0x07_02_05 as f64))),
];

/// The global `server`, which is the same table as the global `redis`.
pub(super) const SERVER: (&str, Member) = (
    "server",
    Computed(|lua| {
        let name = lua.string(b"redis");
        lua.raw_get(lua.globals, name)
    }),
);

pub(super) fn caller(lua: &mut Lua) -> &mut Caller {
    lua.kept().expect("a script has a caller")
}

fn call(lua: &mut Lua) -> Outcome {
    match run_command(lua) {
        Ok(reply) => lua.give(reply),
        Err(error) => Err(LuaError::Raised(error)),
    }
}

fn protected_call(lua: &mut Lua) -> Outcome {
    match call(lua) {
        Err(LuaError::Raised(error)) => lua.give(error),
        outcome => outcome,
    }
}

/// Runs the command in the arguments. Returns its reply, or a table with its error.
#[inline(always)]
fn run_command(lua: &mut Lua) -> Result<Val, Val> {
    let words = words(lua).map_err(|problem| error_table(lua, problem))?;
    let caller = caller(lua);
    let protocol = caller.protocol();
    match caller.call(words) {
        Ok(reply) => {
            let value = replies::to_value(lua, &mut &reply[..], protocol);
            if reply[0] == b'-' { Err(value) } else { Ok(value) }
        }
        Err(Failure::Refused(problem)) => Err(replies::command_error(lua, format!("ERR {problem}").as_bytes())),
        Err(Failure::Replied(error)) => Err(replies::command_error(lua, error.text().as_bytes())),
    }
}

#[inline(always)]
fn words(lua: &Lua) -> Result<Vec<Vec<u8>>, &'static str> {
    const NO_WORD: &str = "Lua redis lib command arguments must be strings or integers";
    if lua.argument_count() == 0 {
        return Err("Please specify at least one argument for this redis lib call");
    }
    let mut words = Vec::with_capacity(lua.argument_count());
    for argument in lua.arguments() {
        words.push(match lua.bytes_of_word(*argument) {
            Some(bytes) => short::to_vec(bytes),
            None => number_word(argument.val().as_number().ok_or(NO_WORD)?),
        });
    }
    Ok(words)
}

/// Unlike `tostring`, this keeps all digits.
#[inline(never)]
fn number_word(number: f64) -> Vec<u8> {
    match numbers::exact(number) {
        Some(integer) if integer.unsigned_abs() <= 1 << 62 => {
            let mut digits = Vec::with_capacity(numbers::TEXT_BYTES_MAX);
            numbers::write_integer(integer, &mut digits);
            digits
        }
        _ if number.is_nan() => "-nan".into(),
        _ => format_double(number).into(),
    }
}

fn error_table(lua: &mut Lua, problem: &str) -> Val {
    let text = lua.string(format!("ERR {problem}").as_bytes());
    Val::Table(lua.record("err", text))
}

pub(super) fn refuse(lua: &mut Lua, problem: &str) -> LuaError {
    LuaError::Raised(error_table(lua, problem))
}

/// Returns a table whose only field is made from the only argument, a string.
fn give_reply(lua: &mut Lua, field: &str, convert: fn(&[u8]) -> Vec<u8>) -> Outcome {
    let table = match lua.bytes(lua.argument(1)).filter(|_| lua.argument_count() == 1).map(convert) {
        Some(text) => {
            let text = lua.string(&text);
            Val::Table(lua.record(field, text))
        }
        None => error_table(lua, "wrong number or type of arguments"),
    };
    lua.give(table)
}

fn status_reply(lua: &mut Lua) -> Outcome {
    give_reply(lua, "ok", <[u8]>::to_vec)
}

/// The first word of the text is the error's code. A single word gets the code `ERR`.
fn error_reply(lua: &mut Lua) -> Outcome {
    give_reply(lua, "err", |text| {
        let text = until_zero(text.strip_prefix(b"-").unwrap_or(text));
        let (code, mut message) = match text.iter().position(|byte| *byte == b' ') {
            Some(space) => (&text[..space], &text[space + 1..]),
            None => (&b"ERR"[..], text),
        };
        while let [b'\r' | b'\n', rest @ ..] | [rest @ .., b'\r' | b'\n'] = message {
            message = rest;
        }
        [code, b" ", message].concat()
    })
}

fn sha1_hex(lua: &mut Lua) -> Outcome {
    if lua.argument_count() != 1 {
        return Err(refuse(lua, "wrong number of arguments"));
    }
    let sha = Sha::of(&lua.text(lua.argument(1)).unwrap_or_default());
    lua.give_string(sha.0.into())
}

fn write_log(lua: &mut Lua) -> Outcome {
    let level = match lua.number(lua.argument(1)).map(numbers::truncate) {
        _ if lua.argument_count() < 2 => return Err(refuse(lua, "redis.log() requires two arguments or more.")),
        None => return Err(refuse(lua, "First argument must be a number (log level).")),
        Some(level @ 0..=3) => [Level::Trace, Level::Debug, Level::Info, Level::Warn][level as usize],
        Some(_) => return Err(refuse(lua, "Invalid debug level.")),
    };
    let parts: Vec<_> = (2..=lua.argument_count()).filter_map(|n| lua.text(lua.argument(n))).collect();
    log::write(level, &String::from_utf8_lossy(&parts.join(&b' ')));
    Ok(0)
}

/// The only argument as an integer, or 0 if it is no number.
fn only_integer(lua: &mut Lua, function: &str) -> Outcome<i64> {
    if lua.argument_count() != 1 {
        return Err(refuse(lua, &format!("redis.{function}() requires one argument.")));
    }
    Ok(lua.number(lua.argument(1)).map_or(0, numbers::truncate))
}

fn set_resp(lua: &mut Lua) -> Outcome {
    let protocol = match only_integer(lua, "setresp")? {
        2 => Protocol::Resp2,
        3 => Protocol::Resp3,
        _ => return Err(refuse(lua, "RESP version must be 2 or 3.")),
    };
    caller(lua).set_protocol(protocol);
    Ok(0)
}

/// Has no effect: every node has every write.
fn set_repl(lua: &mut Lua) -> Outcome {
    match only_integer(lua, "set_repl")? {
        0..=3 => Ok(0),
        _ => Err(refuse(lua, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")),
    }
}

/// Checks the key patterns of the user, which is all that the engine knows of it.
fn acl_check_cmd(lua: &mut Lua) -> Outcome {
    let words = words(lua).map_err(|problem| refuse(lua, problem))?;
    if !caller(lua).exists(&words) {
        return Err(refuse(lua, "Invalid command passed to redis.acl_check_cmd()"));
    }
    let is_permitted = caller(lua).is_permitted(&words);
    lua.give(Val::Bool(is_permitted))
}

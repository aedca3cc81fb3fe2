//! What the code of a library can use while it is loaded: `redis.register_function`, `redis.log`,
//! the version of Redis, and the methods of strings. `server` is another name for `redis`.

use outboard_lua::Member::{Computed, Function, Library};
use outboard_lua::libraries::string;
use outboard_lua::{Builtins, Lua, Members, Outcome, TableRef, Val, failure, until_zero};
use outboard_sdk::Set;

use super::redis;
use crate::scripts::shebang::{self, Flags};

pub(super) const GLOBALS: Members = &[("redis", Computed(api)), redis::SERVER];

const API: Members = &[
    ("register_function", Function(register_function)),
    redis::LOG,
    redis::LEVELS[0],
    redis::LEVELS[1],
    redis::LEVELS[2],
    redis::LEVELS[3],
    redis::VERSION[0],
    redis::VERSION[1],
    redis::VERSION[2],
    redis::VERSION[3],
    redis::VERSION[4],
];

/// Finds what [`builtins`] has named, in the interpreter of a call.
pub(super) const BUILTINS: Builtins = Builtins::new(builtin);

/// A function, as its library has declared it.
pub(in crate::scripts) struct Registered {
    pub(in crate::scripts) name: Vec<u8>,
    pub(in crate::scripts) description: Option<Vec<u8>>,
    pub(in crate::scripts) flags: Flags,
}

/// The functions that a library has registered so far.
pub(super) struct Registry {
    functions: Vec<Registered>,
    /// In lower case, because FCALL ignores the case.
    names: Set<Vec<u8>>,
    /// An array on the stack, where the collector sees it.
    callbacks: TableRef,
}

impl Registry {
    pub(super) fn new(lua: &mut Lua) -> Registry {
        let callbacks = lua.new_table();
        lua.push(Val::Table(callbacks));
        Registry { functions: Vec::new(), names: Set::new(), callbacks }
    }

    /// Returns the functions, and the callback of each.
    pub(super) fn take(lua: &mut Lua) -> (Vec<Registered>, Vec<Val>) {
        let registry: &mut Registry = lua.kept().expect("a library is being loaded");
        let (functions, callbacks) = (std::mem::take(&mut registry.functions), registry.callbacks);
        let callbacks = (1..=functions.len() as i64).map(|index| lua.table(callbacks).element(index).val()).collect();
        (functions, callbacks)
    }
}

/// As in Redis, a missing member is reported like a missing global.
fn api(lua: &mut Lua) -> Val {
    let missing = lua.function(
        |lua| match lua.text(lua.argument(2)) {
            Some(name) => {
                let name = String::from_utf8_lossy(&name);
                Err(failure(format!("Script attempted to access nonexistent global variable '{name}'")))
            }
            None => Err(failure("Second argument to luaProtectedTableError must be a string or number")),
        },
        &[],
    );
    let metatable = lua.record("__index", missing);
    // A call can reach this table through an upvalue, and has `getmetatable`.
    lua.set_field(metatable, "__metatable", Val::Bool(false));
    let api = Library(API).create(lua);
    let Val::Table(table) = api else { unreachable!("a library is a table") };
    lua.set_metatable(table, metatable);
    api
}

/// The names of all tables and functions that the code of a library can get from the interpreter.
pub(super) fn builtins(lua: &mut Lua) -> Vec<(Val, &'static str)> {
    let (globals, string_methods) = (lua.globals, lua.string_methods);
    let mut member = |table: TableRef, name: &'static str| {
        let key = lua.string(name.as_bytes());
        (lua.raw_get(table, key), name)
    };
    let (api @ Val::Table(table), name) = member(globals, "redis") else { unreachable!("it is a table") };
    let mut builtins = vec![(api, name)];
    builtins.extend(API.iter().map(|(name, _)| member(table, name)));
    builtins.extend(string::LIBRARY.iter().map(|(name, _)| member(string_methods, name)));
    builtins
}

fn builtin(lua: &mut Lua, name: &[u8]) -> Val {
    if name == b"redis" {
        return api(lua);
    }
    if let Some((_, member)) = API.iter().find(|(known, _)| known.as_bytes() == name) {
        return member.create(lua);
    }
    let name = lua.string(name);
    lua.raw_get(lua.string_methods, name)
}

fn register_function(lua: &mut Lua) -> Outcome {
    match register(lua) {
        Ok(()) => Ok(0),
        Err(problem) => Err(redis::refuse(lua, problem)),
    }
}

fn register(lua: &mut Lua) -> Result<(), &'static str> {
    const NOT_LOADING: &str = "redis.register_function can only be called on FUNCTION LOAD command";
    lua.kept::<Registry>().ok_or(NOT_LOADING)?;
    let (function, callback) = match lua.argument_count() {
        1 => named_arguments(lua)?,
        2 => positional_arguments(lua)?,
        _ => return Err("wrong number of arguments to redis.register_function"),
    };
    shebang::check_name(&function.name)?;
    let registry: &mut Registry = lua.kept().ok_or(NOT_LOADING)?;
    if !registry.names.insert(function.name.to_ascii_lowercase()) {
        return Err("Function already exists in the library");
    }
    registry.functions.push(function);
    let (callbacks, count) = (registry.callbacks, registry.functions.len());
    lua.set_element(callbacks, count as i64, callback.into());
    Ok(())
}

fn positional_arguments(lua: &Lua) -> Result<(Registered, Val), &'static str> {
    let name = lua.text(lua.argument(1)).ok_or("first argument to redis.register_function must be a string")?;
    let callback = lua.function_at(2).map_err(|_| "second argument to redis.register_function must be a function")?;
    Ok((Registered { name: name.into_owned(), description: None, flags: Flags::default() }, callback))
}

fn named_arguments(lua: &Lua) -> Result<(Registered, Val), &'static str> {
    let Val::Table(table) = lua.argument(1) else {
        return Err("calling redis.register_function with a single argument is only applicable to Lua table \
                    (representing named arguments).");
    };
    let (mut name, mut description, mut callback, mut flags) = (None, None, None, Flags::default());
    for (key, value) in lua.table(table).entries() {
        let key = lua.text(key).ok_or("named argument key given to redis.register_function is not a string")?;
        let text = |problem| lua.text(value).map(|text| Some(text.into_owned())).ok_or(problem);
        match (&until_zero(&key).to_ascii_lowercase()[..], value) {
            (b"function_name", _) => {
                name = text("function_name argument given to redis.register_function must be a string")?;
            }
            (b"description", _) => {
                description = text("description argument given to redis.register_function must be a string")?;
            }
            (b"callback", Val::Function(_)) => callback = Some(value),
            (b"callback", _) => return Err("callback argument given to redis.register_function must be a function"),
            (b"flags", Val::Table(list)) => flags = read_flags(lua, list).ok_or("unknown flag given")?,
            (b"flags", _) => {
                return Err("flags argument to redis.register_function must be a table representing function flags");
            }
            _ => return Err("unknown argument given to redis.register_function"),
        }
    }
    let name = name.ok_or("redis.register_function must get a function name argument")?;
    let callback = callback.ok_or("redis.register_function must get a callback argument")?;
    Ok((Registered { name, description, flags }, callback))
}

fn read_flags(lua: &Lua, list: TableRef) -> Option<Flags> {
    let mut names = (1..).map(|index| lua.table(list).element(index).val()).take_while(|name| !name.is_nil());
    names.try_fold(Flags::default(), |flags, name| flags.with(&until_zero(lua.bytes(name)?).to_ascii_lowercase()))
}

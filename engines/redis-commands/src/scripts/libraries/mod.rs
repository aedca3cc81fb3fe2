//! Libraries of functions: FUNCTION, FCALL and FCALL_RO.
//!
//! A user with key patterns sees and changes only the libraries whose names match them, and the
//! names of the functions that it registers must match too. So it can neither replace the code that
//! another application calls, nor take a name before that does. It can call every function.
//!
//! - `stored` keeps the libraries in tables, and `fields` the fields of their large Lua tables.
//! - `variables` runs a function, and keeps what it changes in its library.
//! - `change` checks what is loaded, and then stores it.
//! - `payload` dumps and restores them in the format of Redis.

mod change;
mod fields;
mod payload;
mod stored;
mod variables;

use outboard_sdk::args::parse_i64;
use outboard_sdk::glob::Glob;
use outboard_sdk::reply::Encoded;
use outboard_sdk::{Args, Command, Error, ReadAccess, Result, SimpleString, Store, Value, View};
use outboard_sdk::{command, commands};

use super::shebang::{Access, shown};
use super::{Inputs, NOT_BUSY, WRITES_IN_READ, help, reads, reply, reply_of_read};
use crate::limits;
use crate::output::Output;
use crate::rest::Rest;
use change::{Change, Policy};
use payload::{function_dump, function_restore};
use stored::{Callable, Function};
pub(crate) use stored::{LIBRARIES, names, source};

pub(crate) const COMMANDS: &[Command] = commands![
    fcall,
    fcall_ro,
    function_load,
    function_delete,
    function_flush,
    function_list,
    function_stats,
    function_dump,
    function_restore,
    function_kill,
    function_help,
];

/// The only engine, as replies name it.
const LUA: &str = "LUA";

/// FCALL function numkeys [key ...] [arg ...] -- runs a function of a library as one transaction.
#[command(write)]
fn fcall(store: &mut Store, name: Value, key_count: Value, words: Vec<Value>) -> Result<Encoded> {
    reads::reported(name, |name| {
        let (mut function, inputs) = prepare(&store.view(), &name, &key_count, words)?;
        function.update(store);
        let ending = variables::write(store, &function, inputs)?;
        reply(store, ending)
    })
}

/// FCALL_RO function numkeys [key ...] [arg ...] -- runs a function that has the flag no-writes.
#[command(read)]
fn fcall_ro(store: &View, name: Value, key_count: Value, words: Vec<Value>) -> Result<Encoded> {
    reads::reported(name, |name| {
        let (function, inputs) = prepare(store, &name, &key_count, words)?;
        if function.flags().access() != Access::NoWrites {
            return Err(WRITES_IN_READ);
        }
        reply_of_read(variables::read(store, &function, inputs)?)
    })
}

fn prepare(store: &View, name: &[u8], key_count: &[u8], words: Vec<Value>) -> Result<(Callable, Inputs)> {
    let function = Function::find(store, name).ok_or(Error::constant("ERR Function not found"))?;
    let key_count = parse_i64(key_count).ok_or(Error::constant("ERR Bad number of keys provided"))?;
    let inputs = Inputs::counted(key_count, words)?;
    Ok((function.prepare(store)?, inputs))
}

/// FUNCTION LOAD [REPLACE] code -- stores a library of functions, and returns its name.
#[command(write, name = "FUNCTION|LOAD")]
fn function_load(store: &mut Store, words: Rest<1>) -> Result<Vec<u8>> {
    let (change, name) = loading(&store.view(), words.0)?;
    change.apply(store)?;
    Ok(name)
}

/// Returns the change that FUNCTION LOAD makes, and the name of its library.
fn loading(store: &View, mut words: Args) -> Result<(Change, Vec<u8>)> {
    let mut policy = Policy::Create;
    let mut source = words.take()?;
    while !words.is_empty() {
        if !source.eq_ignore_ascii_case(b"REPLACE") {
            return Err(format!("ERR Unknown option given: {}", shown(&source)).into());
        }
        (policy, source) = (Policy::Replace, words.take()?);
    }
    let mut change = Change::new(policy);
    let name = change.add(store, source)?;
    Ok((change, name))
}

/// FUNCTION DELETE library -- removes a library with its functions.
#[command(write, frees, name = "FUNCTION|DELETE")]
fn function_delete(store: &mut Store, name: Value) -> Result<()> {
    limits::check_name(&name)?;
    if !stored::exists(&store.view(), &name) {
        return Err("ERR Library not found".into());
    }
    stored::remove(store, &name);
    Ok(())
}

/// FUNCTION FLUSH [ASYNC | SYNC] -- removes all libraries.
#[command(write, frees, name = "FUNCTION|FLUSH")]
fn function_flush(store: &mut Store, options: Vec<Value>) -> Result<()> {
    match &options[..] {
        [] => {}
        [mode] if mode.eq_ignore_ascii_case(b"ASYNC") || mode.eq_ignore_ascii_case(b"SYNC") => {}
        [_] => return Err("ERR FUNCTION FLUSH only supports SYNC|ASYNC option".into()),
        _ => return Err(too_many_arguments("flush")),
    }
    stored::remove_own(store);
    Ok(())
}

/// Fails like a command that would change a library or a function whose name the user lacks.
pub(crate) fn check_names(store: &View, command: &Command, mut words: Vec<Vec<u8>>) -> Result<()> {
    let arguments = words.split_off(words.len().min(2));
    match (command.name, &arguments[..]) {
        ("FUNCTION|DELETE", [name]) => limits::check_name(name),
        ("FUNCTION|LOAD", _) => loading(store, Args::new(command.name, arguments.into_iter())).map(drop),
        ("FUNCTION|RESTORE", [dump, options @ ..]) => {
            payload::restoring(store, dump, &options.iter().cloned().map(Value).collect::<Vec<_>>()).map(drop)
        }
        _ => Ok(()),
    }
}

fn too_many_arguments(subcommand: &str) -> Error {
    format!("ERR unknown subcommand or wrong number of arguments for '{subcommand}'. Try FUNCTION HELP.").into()
}

/// FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE] -- describes the libraries and their functions.
#[command(read, name = "FUNCTION|LIST")]
fn function_list(store: &View, options: Rest<0>) -> Result<Output> {
    let (pattern, with_code) = list_options(options.0)?;
    let is_selected = |name: &Vec<u8>| pattern.as_ref().is_none_or(|glob| glob.matches(&name.to_ascii_lowercase()));
    let names: Vec<Vec<u8>> = stored::visible(store).filter(is_selected).collect();
    let mut out = Output::new(store);
    out.array(names.len());
    for name in names {
        let functions = stored::listing(store, &name);
        out.map(3 + usize::from(with_code)).bulk("library_name").bulk(&name).bulk("engine").bulk(LUA);
        out.bulk("functions").array(functions.len());
        for function in functions {
            out.map(3).bulk("name").bulk(function.name).bulk("description").value(function.description);
            out.bulk("flags").set(function.flags.names().count());
            function.flags.names().for_each(|flag| _ = out.value(SimpleString(flag)));
        }
        if with_code {
            out.bulk("library_code").bulk(source(store, &name));
        }
    }
    Ok(out)
}

/// Returns the pattern, for names in lower case, and whether the code is wanted.
fn list_options(mut words: Args) -> Result<(Option<Glob>, bool)> {
    let (mut pattern, mut with_code) = (None, false);
    while let Ok(word) = words.take() {
        if !with_code && word.eq_ignore_ascii_case(b"WITHCODE") {
            with_code = true;
        } else if pattern.is_none() && word.eq_ignore_ascii_case(b"LIBRARYNAME") {
            let text = words.take().map_err(|_| "ERR library name argument was not given")?;
            pattern = Some(Glob::new(&text.to_ascii_lowercase()));
        } else {
            return Err(format!("ERR Unknown argument {}", shown(&word)).into());
        }
    }
    Ok((pattern, with_code))
}

/// FUNCTION STATS -- counts the libraries and the functions. It never shows a running function.
#[command(read, name = "FUNCTION|STATS")]
fn function_stats(store: &View) -> Result<Output> {
    let (libraries, functions) = stored::counts(store);
    let mut out = Output::new(store);
    out.map(2).bulk("running_script").nil().bulk("engines").map(1).bulk(LUA);
    Ok(out.map(2).bulk("libraries_count").value(libraries).bulk("functions_count").value(functions).done())
}

/// FUNCTION KILL -- always replies NOTBUSY, because a function that runs too long fails by itself.
#[command(read, name = "FUNCTION|KILL")]
fn function_kill(_store: &View) -> Result<()> {
    Err(NOT_BUSY)
}

/// FUNCTION HELP -- lists the subcommands of FUNCTION.
#[command(read, name = "FUNCTION|HELP")]
fn function_help(_store: &View) -> Result<Vec<SimpleString>> {
    Ok(help("FUNCTION <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", COMMANDS))
}

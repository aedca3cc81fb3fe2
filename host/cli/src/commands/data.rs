//! `get`, `put`, `del` and `call`: each sends one command to the engine.

use std::ffi::OsString;

use crate::error::{CliError, Code, upgrade_help};
use crate::hint::{self, hint};
use crate::input::Encoding;
use crate::input::global::Global;
use crate::output::{Format, Output, json, reply};
use crate::remote::session;
use crate::remote::value::{self, Collection, Found};
use bytes::Bytes;
use clap::Args;
use outboard_client::{Client, ClientError, Reply};
use outboard_interchange::encoding::show;
use outboard_wire::limits::VALUE_BYTES_MAX;
use serde_json::{Value, json};

/// Flags of `get`.
#[derive(Args, Debug)]
pub(crate) struct GetArgs {
    /// Key; - reads it from stdin, @FILE from a file
    key: OsString,
    #[command(flatten)]
    encoding: Encoding,
}

/// Flags of `put`.
#[derive(Args, Debug)]
pub(crate) struct PutArgs {
    /// Key; - reads it from stdin, @FILE from a file
    key: OsString,
    /// Value; - reads it from stdin, @FILE from a file
    value: OsString,
    /// Write only if the key currently has this value
    #[arg(long, value_name = "VALUE")]
    if_value: Option<OsString>,
    /// Write only if the key does not exist
    #[arg(long, conflicts_with = "if_value")]
    if_absent: bool,
    #[command(flatten)]
    encoding: Encoding,
}

/// Flags of `del`.
#[derive(Args, Debug)]
pub(crate) struct DelArgs {
    /// Keys; - reads a key from stdin, @FILE from a file
    #[arg(required = true)]
    keys: Vec<OsString>,
    #[command(flatten)]
    encoding: Encoding,
}

/// Flags of `call`.
#[derive(Args, Debug)]
pub(crate) struct CallArgs {
    /// Name and arguments of the command; put -- before arguments that start with a dash
    #[arg(required = true, allow_negative_numbers = true)]
    command: Vec<OsString>,
    /// Retry if a response is lost; only for commands that are harmless to apply twice
    #[arg(long)]
    idempotent: bool,
    #[command(flatten)]
    encoding: Encoding,
}

pub(crate) async fn get(global: &Global, args: GetArgs, out: &mut Output) -> Result<(), CliError> {
    let key = args.encoding.key(&args.key)?;
    let client = session::client(global).await?;
    let value = match value::read(&client, &key).await {
        Ok(Found::Plain(value)) => value,
        Ok(Found::Collection(collection)) => return show_collection(&collection.shortened(), out),
        Err(error) => return Err(engine_error(&client, "get", "GET", error).await),
    };
    if value.is_nil() {
        return Err(CliError::new(Code::KeyNotFound, format!("the key {} does not exist", show(&key))));
    }
    print(&value, || json!({ "$type": "value", "key": json::bytes(&key), "value": reply::value(&value) }), out)
}

fn show_collection(collection: &Collection, out: &mut Output) -> Result<(), CliError> {
    let Collection { first, .. } = collection;
    let value = match first.header.last().filter(|_| first.module_type().is_some()) {
        Some(stored) => json::bytes(first.module_text().as_ref().unwrap_or(stored)),
        None => first.elements_to_json(),
    };
    let key = json::bytes(&first.key);
    let more = json!({ "$type": "value", "key": key, "value": value, "more": collection.is_cut() });
    print(&collection.to_reply(), || json::merged(collection.document(), more), out)?;
    if out.format().is_json() {
        return Ok(());
    }
    out.flush()?;
    if collection.is_cut() {
        // The output is incomplete, so this is not a mere hint.
        let all = format!("outboard scan --values -o jsonl {}", show(&first.key));
        hint::say(&format!("{}; only the beginning is shown. For all of it: {all}", collection.title()));
    } else {
        hint!("{}", collection.title());
    }
    Ok(())
}

pub(crate) async fn put(global: &Global, args: PutArgs, out: &mut Output) -> Result<(), CliError> {
    let key = Bytes::from(args.encoding.key(&args.key)?);
    let value = Bytes::from(args.encoding.value(&args.value)?);
    let expected = args.if_value.as_ref().map(|text| args.encoding.value(text)).transpose()?.map(Bytes::from);
    let word = Bytes::from_static;
    let command = match (&expected, args.if_absent) {
        (Some(expected), _) => vec![word(b"CAS"), key.clone(), expected.clone(), value],
        (None, true) => vec![word(b"SET"), key.clone(), value, word(b"NX")],
        (None, false) => vec![word(b"SET"), key.clone(), value],
    };
    let client = session::client(global).await?;
    let is_conditional = expected.is_some() || args.if_absent;
    let longest = command.iter().map(Bytes::len).max().unwrap_or(0);
    let answer = client.command_bytes(command).await;
    client.close().await;
    let answer = match answer {
        Ok(answer) => answer,
        Err(error) => return Err(not_put(&client, longest, is_conditional, error).await),
    };
    check_written(&key, expected.is_some(), args.if_absent, &answer)?;
    out.report(["OK"], json!({ "$type": "written", "key": json::bytes(&key) }))
}

pub(crate) async fn del(global: &Global, args: DelArgs, out: &mut Output) -> Result<(), CliError> {
    let mut command = vec![b"DEL".to_vec()];
    for key in &args.keys {
        command.push(args.encoding.key(key)?);
    }
    let client = session::client(global).await?;
    let answer = client.command(command).await;
    client.close().await;
    let removed = match answer {
        Ok(answer) => answer.as_integer().unwrap_or_default(),
        Err(error) => return Err(engine_error(&client, "del", "DEL", error).await),
    };
    out.report([removed.to_string()], json!({ "$type": "removed", "count": removed }))
}

pub(crate) async fn call(global: &Global, args: CallArgs, out: &mut Output) -> Result<(), CliError> {
    let mut command = vec![args.command[0].as_encoded_bytes().to_vec()];
    for argument in &args.command[1..] {
        command.push(args.encoding.read(argument)?);
    }
    let client = session::client(global).await?;
    let answer = client.command(command).idempotent(args.idempotent).may_wait(true).await;
    client.close().await;
    let answer = answer?;
    print(&answer, || json!({ "$type": "reply", "reply": reply::value(&answer) }), out)
}

/// Returns an error if the reply says that a conditional write was not made.
fn check_written(key: &[u8], if_value: bool, if_absent: bool, answer: &Reply) -> Result<(), CliError> {
    let shown = show(key);
    if if_value && answer.as_integer() != Some(1) {
        let why = if answer.is_nil() { "the key does not exist" } else { "its value differs from the expected one" };
        return Err(CliError::new(Code::ValueDiffers, format!("{shown} was not written: {why}"))
            .help(format!("outboard get {shown}")));
    }
    if if_absent && answer.is_nil() {
        return Err(CliError::new(Code::KeyExists, format!("{shown} was not written: it already exists"))
            .help(format!("outboard get {shown}")));
    }
    Ok(())
}

/// Prints a reply of the engine, or the document that has it.
fn print(reply: &Reply, document: impl FnOnce() -> Value, out: &mut Output) -> Result<(), CliError> {
    match out.format() {
        Format::Text => out.data(reply::text(reply)),
        Format::Raw => out.bytes(&reply::raw(reply)),
        Format::Json | Format::Jsonl => out.document(&document()),
    }
}

/// Converts the error of a `put` whose longest argument has this many bytes.
async fn not_put(client: &Client, longest: usize, is_conditional: bool, error: ClientError) -> CliError {
    match (&error, is_conditional) {
        (ClientError::Rejected(text), _) if is_too_long(client, longest).await => {
            CliError::new(Code::InvalidRequest, text.trim_start_matches("ERR ")).help("outboard explain OB2006")
        }
        (ClientError::Rejected(text), true) if !text.starts_with("WRONGTYPE") && upgrade_help(&error).is_none() => {
            CliError::from(error).help("conditional writes need an engine that supports them, such as kv")
        }
        (_, true) => error.into(),
        (_, false) => engine_error(client, "put", "SET", error).await,
    }
}

/// Whether the running engine refuses an argument of this many bytes. A node of an earlier release
/// does not know the request, and has the fixed limit.
async fn is_too_long(client: &Client, bytes: usize) -> bool {
    let exceeds = |bytes_max| bytes > bytes_max;
    bytes > VALUE_BYTES_MAX
        && client.argument_bytes_max().await.map_or_else(|it| matches!(it, ClientError::Invalid(_)), exceeds)
}

/// Converts an error of the engine. `get`, `put` and `del` need the commands of the kv engines,
/// which another engine may not have.
async fn engine_error(client: &Client, verb: &str, command: &str, error: ClientError) -> CliError {
    let lacks = client.lacks_command(command, &error).await;
    let help = format!("the running engine does not support {verb}; see outboard engine inspect running");
    CliError::from(error).help_if(lacks, help)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::args::{Cli, Command};
    use clap::Parser;

    #[test]
    fn a_conditional_write_that_did_not_happen_is_a_failed_precondition() {
        let exit = |if_value, if_absent, answer: Reply| {
            check_written(b"k", if_value, if_absent, &answer).err().map(|error| error.code.text())
        };
        assert_eq!(exit(true, false, Reply::Integer(1)), None);
        assert_eq!(exit(true, false, Reply::Integer(0)), Some("OB4001"));
        assert_eq!(exit(true, false, Reply::Nil), Some("OB4001"));
        assert_eq!(exit(false, true, Reply::Nil), Some("OB4002"));
        assert_eq!(exit(false, true, Reply::Text(Bytes::from_static(b"OK"))), None);
    }

    #[test]
    fn a_call_takes_negative_numbers_and_global_flags_behind_it() {
        let cli =
            Cli::try_parse_from(["outboard", "call", "incrby", "n", "-5", "-o", "json", "--", "-x"]).expect("flags");
        assert_eq!(cli.global.output, Format::Json);
        let Command::Call(args) = cli.command else { panic!("call was asked for") };
        assert_eq!(args.command, ["incrby", "n", "-5", "-x"].map(OsString::from));
    }

    #[test]
    fn the_documented_message_of_a_failed_condition() {
        let error = check_written(b"user/42", true, false, &Reply::Integer(0)).expect_err("differs");
        assert_eq!(
            error.text(false),
            "error[OB4001]: user/42 was not written: its value differs from the expected one\n  \
             help: outboard get user/42\n"
        );
    }
}

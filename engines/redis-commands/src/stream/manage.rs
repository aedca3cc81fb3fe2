//! XGROUP.

use outboard_sdk::{Args, Command, Error, Key, Result, Store, Value, View, command, commands};

use super::group::{Consumer, Group};
use super::id::Id;
use super::pending::Changes;
use super::{Stream, help, no_group, subcommand_syntax};
use crate::keyspace::{Database, Open};
use crate::output::Output;
use crate::rest::Rest;

pub(super) const COMMANDS: &[Command] = commands![create, set_id, destroy, create_consumer, delete_consumer, show_help];

const KEY_IS_REQUIRED: Error = Error::constant(
    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option \
     to create an empty stream automatically.",
);

/// `[MKSTREAM] [ENTRIESREAD count]`
#[derive(Default)]
struct Options {
    may_create: bool,
    entries_read: Option<u64>,
    has_too_many_words: bool,
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Subcommand {
    Create,
    SetId,
}

impl Subcommand {
    fn syntax_error(self) -> Error {
        subcommand_syntax("XGROUP", if self == Subcommand::Create { "CREATE" } else { "SETID" })
    }

    fn options(self, mut args: Args) -> Result<Options> {
        let mut options = Options { has_too_many_words: args.len() > 3, ..Options::default() };
        while let Some(word) = args.keyword() {
            match &word[..] {
                b"MKSTREAM" if self == Subcommand::Create => options.may_create = true,
                b"ENTRIESREAD" if !args.is_empty() => match args.option::<i64>()? {
                    ..-1 => return Err("ERR value for ENTRIESREAD must be positive or -1".into()),
                    count => options.entries_read = u64::try_from(count).ok(),
                },
                _ => return Err(self.syntax_error()),
            }
        }
        Ok(options)
    }
}

/// Opens a stream that must exist, and looks up a group.
fn find<'k>(database: &mut Database<'_, '_>, key: &'k [u8], name: &[u8]) -> Result<(Open<'k, Stream>, Option<Group>)> {
    let open = Some(database.collection::<Stream>(key)?).filter(Open::exists).ok_or(KEY_IS_REQUIRED)?;
    let (stream, parts) = open.read(database);
    let group = stream.group(parts, name);
    Ok((open, group))
}

fn existing<'k>(database: &mut Database<'_, '_>, key: &'k [u8], name: &[u8]) -> Result<(Open<'k, Stream>, Group)> {
    let (open, group) = find(database, key, name)?;
    Ok((open, group.ok_or_else(|| no_group(key, name))?))
}

/// XGROUP CREATE key group id|$ [MKSTREAM] [ENTRIESREAD count] -- creates a consumer group that
/// delivers the entries after an id; $ is the last one. MKSTREAM creates a missing stream.
#[command(write, name = "XGROUP|CREATE")]
fn create(store: &mut Store, key: Key, name: Value, id: Value, rest: Rest<0>) -> Result<()> {
    let options = Subcommand::Create.options(rest.0)?;
    let mut database = Database::open(store);
    let mut open = database.collection::<Stream>(&key)?;
    if !open.exists() && !options.may_create {
        return Err(KEY_IS_REQUIRED);
    }
    if options.has_too_many_words {
        return Err(Subcommand::Create.syntax_error());
    }
    let (stream, mut parts) = open.edit(&mut database);
    let id = if id.0 == b"$" { stream.last_id } else { Id::parse(&id)? };
    if stream.group(parts.read(), &name).is_some() {
        return Err("BUSYGROUP Consumer Group name already exists".into());
    }
    stream.add_group(&mut parts, &name, id, options.entries_read);
    database.save(&mut open, "xgroup-create");
    Ok(())
}

/// XGROUP SETID key group id|$ [ENTRIESREAD count] -- sets the id after which a group delivers.
#[command(write, frees, name = "XGROUP|SETID")]
fn set_id(store: &mut Store, key: Key, name: Value, id: Value, rest: Rest<0>) -> Result<()> {
    let options = Subcommand::SetId.options(rest.0)?;
    let mut database = Database::open(store);
    let (mut open, mut group) = existing(&mut database, &key, &name)?;
    if options.has_too_many_words {
        return Err(Subcommand::SetId.syntax_error());
    }
    let (stream, mut parts) = open.edit(&mut database);
    group.last_id = if id.0 == b"$" { stream.last_id } else { Id::parse_bound(&id, 0)? };
    group.entries_read = options.entries_read;
    group.save(&mut parts, None, Changes::default());
    database.save(&mut open, "xgroup-setid");
    database.store.wake(&key, u64::MAX);
    Ok(())
}

/// XGROUP DESTROY key group -- removes a group with its consumers. Returns 1 if it existed.
#[command(write, frees, name = "XGROUP|DESTROY")]
fn destroy(store: &mut Store, key: Key, name: Value) -> Result<u64> {
    let mut database = Database::open(store);
    let (mut open, Some(group)) = find(&mut database, &key, &name)? else { return Ok(0) };
    let (stream, mut parts) = open.edit(&mut database);
    stream.remove_group(&mut parts, &name, group);
    database.save(&mut open, "xgroup-destroy");
    database.store.wake(&key, u64::MAX);
    Ok(1)
}

/// XGROUP CREATECONSUMER key group consumer -- adds a consumer. Returns 1 if it is new.
#[command(write, name = "XGROUP|CREATECONSUMER")]
fn create_consumer(store: &mut Store, key: Key, group: Value, name: Value) -> Result<u64> {
    Consumer::check_name(&name)?;
    let now_ms = store.now_ms();
    let mut database = Database::open(store);
    let (mut open, mut group) = existing(&mut database, &key, &group)?;
    let (_, mut parts) = open.edit(&mut database);
    let (consumer, true) = group.meet(&mut parts, &name, now_ms) else { return Ok(0) };
    group.save(&mut parts, Some(consumer), Changes::default());
    database.save(&mut open, "xgroup-createconsumer");
    Ok(1)
}

/// XGROUP DELCONSUMER key group consumer -- removes a consumer. Its entries are no longer pending;
/// returns their number.
#[command(write, frees, name = "XGROUP|DELCONSUMER")]
fn delete_consumer(store: &mut Store, key: Key, group: Value, name: Value) -> Result<u64> {
    let mut database = Database::open(store);
    let (mut open, mut group) = existing(&mut database, &key, &group)?;
    let (_, mut parts) = open.edit(&mut database);
    let Some(consumer) = group.consumer(parts.read(), &name) else { return Ok(0) };
    let pending = consumer.pending.len();
    group.remove_consumer(&mut parts, consumer);
    group.save(&mut parts, None, Changes::default());
    database.save(&mut open, "xgroup-delconsumer");
    Ok(pending)
}

/// XGROUP HELP -- describes the subcommands of XGROUP.
#[command(read, name = "XGROUP|HELP")]
fn show_help(store: &View) -> Result<Output> {
    Ok(help(&mut Output::new(store), COMMANDS))
}

//! The commands, and the trigger that keeps the indexes up to date.

use outboard_sdk::call::AnyReply;
use outboard_sdk::reply::Encoded;
use outboard_sdk::triggers::{self, Change, Event, Watch};
use outboard_sdk::{Args, Error, FromArgs, Key, OneOrMore, ReadAccess, Result, Set, Store, Value, View, command, hook};
use redis_commands as redis;

use crate::aggregate::{Aggregation, Pipeline};
use crate::dropping::{self, retired};
use crate::index::Index;
use crate::opened::{NAME_BYTES_MAX, Opened, check_access, check_source};
use crate::options::{take_if, unsupported};
use crate::request::Request;
use crate::results::Answer;
use crate::schema::{Schema, Source};
use crate::{catalog, cursors, info};

/// Maximum number of aliases of a database.
const ALIASES_MAX: usize = 1024;

/// What TYPE returns for a JSON document.
const JSON_TYPE: &str = "ReJSON-RL";

const UNKNOWN_INDEX: Error = Error::constant("Unknown index name");

fn check_name(name: &[u8]) -> Result<()> {
    if name.len() > NAME_BYTES_MAX {
        return Err(format!("ERR the name of an index has at most {NAME_BYTES_MAX} bytes").into());
    }
    Ok(())
}

/// FT.CREATE index [ON HASH|JSON] [PREFIX count prefix ...] [STOPWORDS count word ...] SCHEMA field
/// [AS name] TAG|NUMERIC|TEXT|GEO|VECTOR [option ...] ... -- creates an index of the selected database.
#[command(write, name = "FT.CREATE")]
pub(crate) fn create(store: &mut Store, name: Key, schema: Schema) -> Result<()> {
    check_access(&schema)?;
    check_name(&name)?;
    if catalog::get(&store.view(), &name).is_some() {
        return Err("Index already exists".into());
    }
    check_paths(&store.view(), &name, &schema)?;
    let index = match retired::revive(store, &name, &schema) {
        Some(index) => index,
        None => build(store, &name, &schema)?,
    };
    catalog::put(store, &name, &index);
    Ok(())
}

/// Creates an empty index, which then catches up with the keys. Retired indexes make room for it.
fn build(store: &mut Store<'_>, name: &[u8], schema: &Schema) -> Result<Index> {
    loop {
        let index = triggers::add(store, Watch::new(name, &schema.prefixes))
            .and_then(|()| Index::create(store, name, schema.clone()));
        if index.is_ok() || !retired::remove_oldest(store) {
            return index;
        }
    }
}

/// FT.ALTER index SCHEMA ADD field [AS name] type [option ...] ... -- adds fields to an index.
#[command(write, name = "FT.ALTER")]
pub(crate) fn alter(store: &mut Store, name: Key, words: OneOrMore<Vec<u8>>) -> Result<()> {
    let Opened { name, mut index, status, .. } = Opened::to_change(&store.view(), &name)?.ok_or(UNKNOWN_INDEX)?;
    let args = &mut Args::new("FT.ALTER", words.0.into_iter());
    if take_if(args, "SKIPINITIALSCAN") {
        return Err(unsupported("SKIPINITIALSCAN", "an index covers all keys with its prefixes"));
    }
    if !take_if(args, "SCHEMA") || !take_if(args, "ADD") {
        return Err("ERR ALTER must be followed by SCHEMA ADD".into());
    }
    let has_present_layout = index.schema.additions.is_some();
    let old_attributes = index.schema.attributes.len();
    index.schema.add_attributes(args)?;
    check_paths(&store.view(), &name, &index.schema)?;
    if has_present_layout {
        index.grow(store, &name, &status, old_attributes);
    } else {
        index.empty(store);
        triggers::add(store, Watch::new(&name, &index.schema.prefixes))?;
    }
    catalog::put(store, &name, &index);
    Ok(())
}

/// Lets JSON.GET parse the paths of a schema. What `key` holds does not matter.
fn check_paths(view: &View<'_>, key: &[u8], schema: &Schema) -> Result<()> {
    if schema.source == Source::Hash {
        return Ok(());
    }
    check_source(view, schema)?;
    let paths: Vec<&Vec<u8>> = schema.attributes.iter().map(|attribute| &attribute.path).collect();
    view.call::<()>(("JSON.GET", key, paths))
        .or_else(|error| if error == Error::WRONG_TYPE { Ok(()) } else { Err(error) })
}

/// FT.SEARCH index query [NOCONTENT] [WITHSCORES] [RETURN count field ...] [SORTBY field [ASC|DESC]]
/// [LIMIT offset count] [PARAMS count name value ...] [DIALECT number] -- the number of matching
/// documents, and the first ones.
#[command(read, waits, name = "FT.SEARCH")]
pub(crate) fn search(store: &View, name: Key, query: Value, request: Request) -> Result<Encoded> {
    let opened = Opened::to_search(store, &name)?;
    let query = request.common.query(&query, &opened.index.schema, request.sort_by.is_none())?;
    let answer = Answer::new(*store, &opened.index, &query, &request)?;
    opened.when_ready(store, || answer.attributes(), || answer.run())
}

/// FT.AGGREGATE index query [LOAD count field ...] [APPLY expression AS name] [FILTER expression]
/// [GROUPBY count property ... [REDUCE function count argument ... [AS name]] ...]
/// [SORTBY count property ...] [LIMIT offset count] [WITHCURSOR [COUNT count] [MAXIDLE ms]] --
/// transforms and groups the matching documents.
#[command(read, waits, name = "FT.AGGREGATE")]
pub(crate) fn aggregate(store: &View, name: Key, query: Value, request: Aggregation) -> Result<Encoded> {
    let opened = Opened::to_search(store, &name)?;
    let parsed = request.common.query(&query, &opened.index.schema, false)?;
    let pipeline = Pipeline::new(*store, &opened.index, &parsed, &request)?;
    let answer = || match &request.paging {
        Some(paging) => cursors::open(store, &opened, &pipeline, &query, paging),
        None => pipeline.run(),
    };
    opened.when_ready(store, || pipeline.attributes(), answer)
}

/// FT.INFO index -- the definition of an index, its size, and how far it has caught up.
#[command(read, name = "FT.INFO")]
pub(crate) fn describe(store: &View, name: Key) -> Result<AnyReply> {
    Ok(info::reply(*store, &Opened::find(store, &name)?.ok_or(UNKNOWN_INDEX)?))
}

/// FT._LIST -- the names of the indexes of the selected database that the user may search.
#[command(read, finds_keys, name = "FT._LIST")]
pub(crate) fn list(store: &View) -> Result<Set<Vec<u8>>> {
    Ok(catalog::names(store).filter(|name| redis::may_read_key(name) && Opened::find(store, name).is_ok()).collect())
}

/// FT.ALIASADD alias index -- gives an index a further name.
#[command(write, name = "FT.ALIASADD")]
pub(crate) fn add_alias(store: &mut Store, alias: Key, name: Key) -> Result<()> {
    set_alias(store, &alias, &name, false)
}

/// FT.ALIASUPDATE alias index -- lets an alias stand for this index, whether it exists or not.
#[command(write, name = "FT.ALIASUPDATE")]
pub(crate) fn update_alias(store: &mut Store, alias: Key, name: Key) -> Result<()> {
    set_alias(store, &alias, &name, true)
}

fn set_alias(store: &mut Store<'_>, alias: &[u8], name: &[u8], may_exist: bool) -> Result<()> {
    let view = &store.view();
    check_name(alias)?;
    Opened::find(view, alias)?;
    Opened::find(view, name)?.filter(|it| it.name == name).ok_or("Unknown index name (or name is an alias itself)")?;
    match catalog::resolve(view, alias) {
        Some(_) if !may_exist => return Err("Alias already exists".into()),
        None if catalog::alias_count(view) >= ALIASES_MAX => {
            return Err(format!("ERR a database has at most {ALIASES_MAX} aliases; remove one with FT.ALIASDEL").into());
        }
        Some(_) | None => catalog::put_alias(store, alias, name),
    }
    Ok(())
}

/// FT.ALIASDEL alias -- removes an alias, but not its index.
#[command(write, frees, name = "FT.ALIASDEL")]
pub(crate) fn remove_alias(store: &mut Store, alias: Key) -> Result<()> {
    let view = &store.view();
    Opened::find(view, &alias)?.and_then(|_| catalog::resolve(view, &alias)).ok_or("Alias does not exist")?;
    catalog::remove_alias(store, &alias);
    Ok(())
}

/// Fails like a command about an index with keys that the user lacks.
#[hook(check_access)]
pub(crate) fn dry_run(store: &View, words: OneOrMore<Vec<u8>>) -> Result<()> {
    let [command, name, options @ ..] = &words.0[..] else { return Ok(()) };
    match &command.to_ascii_uppercase()[..] {
        b"FT.CREATE" => check_access(&Schema::from_args(&mut Args::new("FT.CREATE", Vec::from(options).into_iter()))?),
        b"FT.DROPINDEX" => {
            let option = options.first().map_or(&[][..], Vec::as_slice);
            Opened::to_change(store, name)?.map_or(Ok(()), |opened| dropping::check_access(&opened.index, option))
        }
        b"FT.ALTER" => Opened::to_change(store, name).map(drop),
        b"FT.SEARCH" | b"FT.AGGREGATE" | b"FT.HYBRID" | b"FT.INFO" | b"FT.ALIASDEL" => {
            Opened::find(store, name).map(drop)
        }
        b"FT.ALIASADD" | b"FT.ALIASUPDATE" => words.0[1..].iter().try_for_each(|it| Opened::find(store, it).map(drop)),
        // The name of the index follows the subcommand.
        b"FT.CURSOR" => options.first().map_or(Ok(()), |name| Opened::find(store, name).map(drop)),
        _ => Ok(()),
    }
}

/// The trigger of all watches.
pub(crate) fn follow(store: &mut Store, change: &Change) -> Result<()> {
    let live = catalog::get(&store.view(), change.watch);
    let is_retired = live.is_none();
    let index = live.or_else(|| catalog::get_retired(&store.view(), change.watch)).expect("every watch has an index");
    match change.event {
        Event::Changed(_) | Event::Expired | Event::Existing => match update(store, &index, change) {
            Ok(()) => {}
            // An index that has been dropped must not refuse a write.
            Err(_) if is_retired => retired::remove(store, change.watch, &index),
            Err(error) => return Err(error),
        },
        Event::Reset | Event::Swapped => index.reset(store),
        Event::Flushed if is_retired => retired::remove(store, change.watch, &index),
        Event::Flushed => {
            catalog::remove(store, change.watch);
            index.remove(store, change.watch);
        }
    }
    Ok(())
}

/// Passes a key to an index. An error rejects the write. For a key that is already stored, it makes
/// searches fail until the index can take the key.
fn update(store: &mut Store<'_>, index: &Index, change: &Change) -> Result<()> {
    if let Err(error) = check_source(&store.view(), &index.schema) {
        // A document that cannot be read now would still be missing when the module returns.
        if redis::ENGINE.read::<String>(store, ("TYPE", change.key))? == JSON_TYPE {
            return Err(error);
        }
        index.forget(store, change.key);
        return Ok(());
    }

    index.update(store, change.key).map_err(|error| {
        let reason = error.text().strip_prefix("ERR ").unwrap_or(error.text());
        format!("ERR the index {} cannot take the document: {reason}", Error::quote(change.watch)).into()
    })
}

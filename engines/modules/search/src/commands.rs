//! The commands, and the trigger that keeps the indexes up to date.
//!
//! Each index has a watch of the same name. The name is a [`Key`], so a user with key patterns
//! needs a pattern that matches it, besides patterns for all prefixes of the index.

use outboard_sdk::call::AnyReply;
use outboard_sdk::reply::{Encoded, KeptError, encode};
use outboard_sdk::triggers::{self, Change, Event, Status, Watch};
use outboard_sdk::{Args, Error, FromArgs, Key, OneOrMore, ReadAccess, Result, Set, Store, Value, View, command, hook};
use redis_commands as redis;

use crate::index::Index;
use crate::query::Query;
use crate::request::Request;
use crate::results::Answer;
use crate::schema::{Schema, Source};
use crate::search::Search;
use crate::term::EVERY_DOCUMENT;
use crate::{catalog, info};

/// How long a search waits for an index that is catching up. Clients often give up after 5 seconds.
const WAIT_MS: u64 = 4_000;
/// Maximum number of documents that FT.DROPINDEX deletes. Other writes wait meanwhile.
const DELETED_DOCUMENTS_MAX: u64 = 50_000;
/// Maximum length of the name of an index, in bytes.
const NAME_BYTES_MAX: usize = 1024;

/// What TYPE returns for a JSON document.
const JSON_TYPE: &str = "ReJSON-RL";

const UNKNOWN_INDEX: Error = Error::constant("Unknown index name");

/// Returns an index that the user may use, and how far it has caught up.
fn open(view: &View<'_>, name: &[u8]) -> Result<Option<(Index, Status)>> {
    let Some(index) = catalog::get(view, name) else { return Ok(None) };
    check_access(&index.schema)?;
    Ok(Some((index, triggers::status(view, name).expect("every index has a watch"))))
}

fn check_access(schema: &Schema) -> Result<()> {
    if schema.prefixes.iter().all(|prefix| redis::may_use_prefix(prefix)) {
        return Ok(());
    }
    Err("NOPERM the index covers keys outside the user's patterns; give the user a pattern for each prefix".into())
}

/// Fails if the engine cannot read the documents of an index.
fn check_source(view: &View<'_>, schema: &Schema) -> Result<()> {
    if schema.source == Source::Json && !view.has_command("JSON.GET") {
        return Err("ERR an index ON JSON needs the module json; install redis-stack, or drop the index".into());
    }
    Ok(())
}

/// The error for an index that would give a partial answer.
fn incomplete(name: &[u8], status: &Status) -> Error {
    let name = Error::quote(name);
    if status.is_catching_up() {
        let percent = (100.0 * status.fraction()) as u32;
        return format!(
            "TRYAGAIN the index {name} is catching up with existing keys ({percent} %); FT.INFO shows when it is done"
        )
        .into();
    }
    let reason = status.error.as_deref().unwrap_or_default();
    format!("ERR the index {name} lacks {} keys, which are tried again in the background: {reason}", status.failed)
        .into()
}

/// FT.CREATE index [ON HASH|JSON] [PREFIX count prefix ...] [STOPWORDS count word ...] SCHEMA field
/// [AS name] TAG|NUMERIC|TEXT [option ...] ... -- creates an index of the selected database.
#[command(write, name = "FT.CREATE")]
pub(crate) fn create(store: &mut Store, name: Key, schema: Schema) -> Result<()> {
    check_access(&schema)?;
    if name.len() > NAME_BYTES_MAX {
        return Err(format!("ERR the name of an index has at most {NAME_BYTES_MAX} bytes").into());
    }
    if catalog::get(&store.view(), &name).is_some() {
        return Err("Index already exists".into());
    }
    if schema.source == Source::Json {
        check_paths(&store.view(), &name, &schema)?;
    }
    triggers::add(store, Watch::new(&name[..], &schema.prefixes))?;
    let index = Index::create(store, &name, schema)?;
    catalog::put(store, &name, &index);
    Ok(())
}

/// Lets JSON.GET parse the paths of a schema. What `key` holds does not matter.
fn check_paths(view: &View<'_>, key: &[u8], schema: &Schema) -> Result<()> {
    check_source(view, schema)?;
    let paths: Vec<&Vec<u8>> = schema.attributes.iter().map(|attribute| &attribute.path).collect();
    view.call::<()>(("JSON.GET", key, paths))
        .or_else(|error| if error == Error::WRONG_TYPE { Ok(()) } else { Err(error) })
}

/// FT.SEARCH index query [NOCONTENT] [VERBATIM] [RETURN count field ...] [SORTBY field [ASC|DESC]]
/// [LIMIT offset count] [PARAMS count name value ...] [DIALECT number] -- the number of matching
/// documents, and the first ones.
#[command(read, waits, name = "FT.SEARCH")]
pub(crate) fn search(store: &View, name: Key, query: Value, request: Request) -> Result<Encoded> {
    let (index, status) = open(store, &name)?.ok_or_else(|| format!("No such index {}", Error::quote(&name)))?;
    check_source(store, &index.schema)?;
    let answer = Answer::new(*store, &index, &query, &request)?;
    if status.is_caught_up() { answer.run() } else { wait(store, &name, &status) }
}

/// Lets a client wait for an index that is behind, if that helps.
fn wait(view: &View<'_>, name: &[u8], status: &Status) -> Result<Encoded> {
    let error = incomplete(name, status);
    if !status.is_catching_up() || !view.context().may_wait {
        return Err(error);
    }
    view.wait(status.wait(WAIT_MS));
    Ok(Encoded(encode(&KeptError(error))))
}

/// FT.INFO index -- the definition of an index, its size, and how far it has caught up.
#[command(read, name = "FT.INFO")]
pub(crate) fn describe(store: &View, name: Key) -> Result<AnyReply> {
    let (index, status) = open(store, &name)?.ok_or(UNKNOWN_INDEX)?;
    info::reply(*store, &name, &index, &status)
}

/// FT._LIST -- the names of the indexes of the selected database that the user may search.
#[command(read, name = "FT._LIST")]
pub(crate) fn list(store: &View) -> Result<Set<Vec<u8>>> {
    Ok(catalog::names(store).filter(|name| redis::may_read_key(name) && open(store, name).is_ok()).collect())
}

/// FT.DROPINDEX index [DD] -- removes an index, and with DD also its documents.
#[command(write, name = "FT.DROPINDEX")]
pub(crate) fn drop_index(store: &mut Store, name: Key, option: Option<Value>) -> Result<()> {
    // Clients compare this spelling, which differs from that of FT.INFO.
    let (index, status) = open(&store.view(), &name)?.ok_or("Unknown Index name")?;
    check_deletion(&index, option.as_ref().map(|word| &word.0))?;
    let keys = match option.as_deref() {
        // Older versions of redis-py send an empty word.
        None | Some(b"") => Vec::new(),
        Some(word) if !word.eq_ignore_ascii_case(b"DD") => {
            return Err(format!("ERR Unknown argument `{}`", Error::quote(word)).into());
        }
        Some(_) if !status.is_caught_up() => return Err(incomplete(&name, &status)),
        Some(_) => documents_to_delete(store.view(), &index)?,
    };
    remove(store, &name, &index);
    keys.chunks(1024).try_for_each(|keys| redis::ENGINE.call(store, ("DEL", keys)))
}

/// Fails if the option of FT.DROPINDEX would delete documents that the user may only read.
fn check_deletion(index: &Index, option: Option<&Vec<u8>>) -> Result<()> {
    let deletes = option.is_some_and(|word| word.eq_ignore_ascii_case(b"DD"));
    if deletes && !index.schema.prefixes.iter().all(|prefix| redis::may_change_prefix(prefix)) {
        return Err("NOPERM DD deletes keys that the user may only read; drop the index without DD".into());
    }
    Ok(())
}

fn documents_to_delete(view: View<'_>, index: &Index) -> Result<Vec<Vec<u8>>> {
    if index.list(view, EVERY_DOCUMENT).len() > DELETED_DOCUMENTS_MAX {
        let advice = "drop the index without DD, and delete its keys with SCAN and DEL";
        return Err(format!("ERR DD deletes at most {DELETED_DOCUMENTS_MAX} documents; {advice}").into());
    }
    Ok(Search::new(view, index, &Query::everything()).matches().map(|it| it.entry().key.clone()).collect())
}

fn remove(store: &mut Store<'_>, name: &[u8], index: &Index) {
    triggers::remove(store, name);
    catalog::remove(store, name);
    index.destroy(store);
}

/// Fails like a command about an index with keys that the user lacks.
#[hook(check_access)]
pub(crate) fn dry_run(store: &View, words: OneOrMore<Vec<u8>>) -> Result<()> {
    let [command, name, options @ ..] = &words.0[..] else { return Ok(()) };
    match &command.to_ascii_uppercase()[..] {
        b"FT.CREATE" => check_access(&Schema::from_args(&mut Args::new("FT.CREATE", Vec::from(options).into_iter()))?),
        b"FT.DROPINDEX" => open(store, name)?.map_or(Ok(()), |(index, _)| check_deletion(&index, options.first())),
        b"FT.SEARCH" | b"FT.INFO" => open(store, name).map(drop),
        _ => Ok(()),
    }
}

/// The trigger of all watches.
pub(crate) fn follow(store: &mut Store, change: &Change) -> Result<()> {
    let index = catalog::get(&store.view(), change.watch).expect("every watch has an index");
    match change.event {
        Event::Changed(_) | Event::Expired | Event::Existing => {
            // A document that cannot be read now would still be missing when the module returns.
            if let Err(error) = check_source(&store.view(), &index.schema)
                && redis::ENGINE.read::<String>(store, ("TYPE", change.key))? == JSON_TYPE
            {
                return Err(error);
            }
            index.update(store, change.key);
        }
        Event::Reset | Event::Swapped => index.reset(store),
        Event::Flushed => remove(store, change.watch, &index),
    }
    Ok(())
}

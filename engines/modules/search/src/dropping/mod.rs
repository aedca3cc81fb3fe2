//! FT.DROPINDEX, and the work that it leaves to housekeeping.
//!
//! - `retired` keeps a dropped index for a while, in case it is created again.
//! - `deletion` deletes the documents of DD in the background.

pub(crate) mod deletion;
pub(crate) mod retired;

use outboard_sdk::reply::{Encoded, encode};
use outboard_sdk::{Error, Key, ReadAccess, Result, Store, Value, command, triggers};
use redis_commands as redis;

use crate::catalog;
use crate::index::Index;
use crate::opened::Opened;

/// FT.DROPINDEX index [DD] -- removes an index, and with DD also its documents.
#[command(write, frees, waits, name = "FT.DROPINDEX")]
pub(crate) fn drop_index(store: &mut Store, name: Key, option: Option<Value>) -> Result<Encoded> {
    // Clients compare this spelling, which differs from that of FT.INFO.
    let opened = Opened::to_change(&store.view(), &name)?.ok_or("Unknown Index name")?;
    let option = option.as_deref().unwrap_or_default();
    check_access(&opened.index, option)?;
    let deletes = option.eq_ignore_ascii_case(b"DD");
    // Older versions of redis-py send an empty word.
    if !deletes && !option.is_empty() {
        return Err(format!("ERR Unknown argument `{}`", Error::quote(option)).into());
    }
    if deletes && !opened.is_complete() {
        return opened.wait(&store.view());
    }

    let is_kept = retired::is_worth_keeping(&store.view(), &opened);
    let Opened { name, index, .. } = opened;
    catalog::remove(store, &name);
    let index = if deletes { deletion::delete_documents(store, &name, index)? } else { Some(index) };
    match index {
        Some(index) if is_kept => retired::retire(store, &name, &index),
        Some(index) => index.remove(store, &name),
        None => drop(triggers::remove(store, &name)),
    }
    store.audit("FT.DROPINDEX", &[&name, option]);
    Ok(Encoded(encode(&())))
}

/// Fails if the option of FT.DROPINDEX would delete documents that the user may only read.
pub(crate) fn check_access(index: &Index, option: &[u8]) -> Result<()> {
    let deletes = option.eq_ignore_ascii_case(b"DD");
    if deletes && !index.schema.prefixes.iter().all(|prefix| redis::may_change_prefix(prefix)) {
        return Err("NOPERM DD deletes keys that the user may only read; drop the index without DD".into());
    }
    Ok(())
}

//! The selected database as a user with key patterns sees it. Where it can, this reads only the
//! ranges in which matching keys lie, so that the keys of others cost nothing. The user sees the keys
//! that it may read, and flushes those that it may write.

use outboard_sdk::{Pair, Random, ReadAccess, Store, View};

use super::{Access, current};
use crate::keyspace::{self, Database, DatabaseTables, Record, deleted};

/// The number of positions that the keys of an indexed table can have.
const POSITIONS: u64 = 1 << 53;
/// The number of keys among which a random one is chosen.
const SAMPLE_KEYS: u32 = 128;

fn keys_table(view: &View<'_>) -> u32 {
    DatabaseTables::of(view.context().database).keys
}

/// Returns the matching keys that begin with `start` in order, with their records.
pub(crate) fn records<'a>(view: View<'a>, start: &[u8]) -> impl Iterator<Item = Pair> + use<'a> {
    let all = permitted(view, start, Access::READ);
    let may_be_hidden = deleted::of_database(&view).next().is_some();
    all.filter(move |(key, bytes)| !may_be_hidden || !deleted::hides(&view, key, &Record::decode(bytes.clone())))
}

fn permitted<'a>(view: View<'a>, start: &[u8], need: Access) -> impl Iterator<Item = Pair> + use<'a> {
    let prefixes = current::prefixes(start, need).into_iter();
    let all = prefixes.flat_map(move |prefix| view.prefixed(keys_table(&view), &prefix));
    all.filter(move |(key, _)| current::has_name(key, need))
}

/// Removes the matching keys, one at a time.
pub(crate) fn flush(store: &mut Store<'_>) {
    let keys: Vec<Vec<u8>> = permitted(store.view(), b"", Access::WRITE).map(|(key, _)| key).collect();
    let mut database = Database::open(store);
    for key in keys {
        database.store.cancel_returns(&key);
        let mut slot = database.find_any(&key);
        if database.remove(&mut slot).is_some() {
            database.notify("del", &key);
        }
    }
}

/// Returns the matching ones among about `count` keys from a position on, and the next position.
///
/// A position is a hash of a key, from which its name could be guessed. So the page ends at a
/// position that depends only on the size of the database.
pub(crate) fn list_keys(view: &View<'_>, start: u64, count: u32) -> (Vec<Vec<u8>>, Option<u64>) {
    let table = keys_table(view);
    let pages = view.count(table).div_ceil(count.into()).next_power_of_two();
    let end = Some(start + (POSITIONS / pages).max(1)).filter(|end| *end < POSITIONS);
    let first_beyond = end.and_then(|end| view.list_keys(table, end, 1).0.into_iter().next());
    let (mut keys, mut next) = (Vec::new(), Some(start));
    while let Some(position) = next {
        let (mut page, after) = view.list_keys(table, position, count);
        let beyond = page.iter().position(|key| Some(key) == first_beyond.as_ref());
        page.truncate(beyond.unwrap_or(page.len()));
        keys.extend(page.into_iter().filter(|key| current::may_read_key(key)));
        next = after.filter(|_| beyond.is_none());
    }
    (keys, end)
}

/// Returns a matching key near a random position or, if there is none, one of the first in order.
pub(crate) fn random_key(view: &View<'_>) -> Option<Vec<u8>> {
    let mut random = Random::new(view.random().next_u64() ^ view.now_ms());
    let mut keys = view.list_keys(keys_table(view), random.below(POSITIONS), SAMPLE_KEYS).0;
    keys.retain(|key| current::may_read_key(key) && keyspace::peek(view, key).is_some());
    if keys.is_empty() {
        let live = |(key, bytes)| Record::decode(bytes).is_live(view.now_ms()).then_some(key);
        keys.extend(records(*view, b"").filter_map(live).take(SAMPLE_KEYS as usize));
    }
    (!keys.is_empty()).then(|| keys.swap_remove(random.below(keys.len() as u64) as usize))
}

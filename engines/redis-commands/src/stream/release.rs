//! XNACK.

use outboard_sdk::{Args, Command, Error, Key, Result, Store, Value, command, commands};

use super::id::Id;
use super::pending::{Changes, DELIVERIES_MAX, Pending};
use super::{Stream, no_key_or_group};
use crate::keyspace::Database;
use crate::numbers::integer;
use crate::rest::Rest;
use crate::tree::DequeFinder;

pub(super) const COMMANDS: &[Command] = commands![xnack];

/// What happens to the number of deliveries.
#[derive(Copy, Clone)]
enum Deliveries {
    Decrement,
    Keep,
    Set(u64),
}

struct Release {
    deliveries: Deliveries,
    is_forced: bool,
    ids: Vec<Id>,
}

impl Release {
    fn parse(mut args: Args) -> Result<Release> {
        let mut deliveries = match args.keyword().as_deref() {
            Some(b"SILENT") => Deliveries::Decrement,
            Some(b"FAIL") => Deliveries::Keep,
            Some(b"FATAL") => Deliveries::Set(DELIVERIES_MAX),
            _ => return Err("ERR mode must be SILENT, FAIL, or FATAL".into()),
        };
        let (mut is_forced, mut ids) = (false, None);
        while !args.is_empty() {
            let word = args.take()?;
            match (&word.to_ascii_uppercase()[..], args.len()) {
                (b"FORCE", _) => is_forced = true,
                (b"RETRYCOUNT", 1..) => {
                    let count = u64::try_from(args.option::<i64>()?);
                    deliveries = Deliveries::Set(count.map_err(|_| "ERR Invalid RETRYCOUNT value, must be >= 0")?);
                }
                (b"IDS", 1..) => {
                    let count = integer(&args.take()?).ok().filter(|count| (1..=i32::MAX.into()).contains(count));
                    let words = (0..count.ok_or("ERR numids must be a positive integer")?).map(|_| args.take());
                    ids = Some(words.collect::<Result<Vec<_>>>().or(Err("ERR number of IDs doesn't match numids"))?);
                }
                _ => return Err(Error::new(format!("ERR Unrecognized XNACK option '{}'", Error::quote(&word)))),
            }
        }
        let ids = ids.ok_or("ERR syntax error, expected IDS keyword")?;
        Ok(Release { deliveries, is_forced, ids: Id::parse_all(&ids)? })
    }
}

/// XNACK key group SILENT|FAIL|FATAL IDS count id [id ...] [RETRYCOUNT count] [FORCE] -- takes
/// pending entries from their consumers, so that any consumer can claim them at once, and returns
/// their number. SILENT takes back one delivery, and FATAL sets the greatest number of deliveries.
#[command(write, takes)]
fn xnack(store: &mut Store, key: Key, name: Value, rest: Rest<4>) -> Result<u64> {
    let mut database = Database::open(store);
    let mut open = database.collection::<Stream>(&key)?;
    let (stream, mut parts) = open.edit(&mut database);
    let group = stream.group(parts.read(), &name).ok_or_else(|| no_key_or_group(&key, &name, ""))?;
    let release = Release::parse(rest.0)?;
    let (mut changes, mut count) = (Changes::default(), 0);
    let (mut stored, mut entries) =
        (group.pending_finder(parts.read()), DequeFinder::new(&stream.entries, parts.read()));
    for id in release.ids {
        let old = changes.get(&mut stored, id);
        if old.is_none() && !(release.is_forced && entries.rank(&id.key()).is_some()) {
            continue;
        }
        let before = old.map_or(0, |old| old.deliveries);
        let deliveries = match release.deliveries {
            Deliveries::Decrement => before.saturating_sub(1),
            Deliveries::Keep => before,
            Deliveries::Set(deliveries) => deliveries,
        };
        count += 1;
        changes.set(id, old, Some(Pending::released(group.turns + count, deliveries)));
    }
    if count > 0 {
        group.save(&mut parts, None, changes);
        database.save_silently(&mut open);
        database.store.wake(&key, u64::MAX);
    }
    Ok(count)
}

//! The host functions of the interfaces `changes` and `waiting`.

use super::{Called, Contract, Define, Guest, Passed, WitChange, WitLayout, charge, stop, unpack};
use crate::effects::{Report, queue_key};
use crate::host::{CHANGED_BYTES_MAX, Host, KEY_OVERHEAD, Phase, REPORTED_BYTES_MAX, key_hash};
use crate::limits::{
    EVENT_BYTES_MAX, FEW_KEYS_WAIT_BYTES_MAX, WAIT_BYTES_MAX, WAIT_CLASS_BYTES_MAX, WAIT_RETRY_WORDS_MAX, price,
};
use crate::outcome::Part;
use crate::reason::Reason;
use crate::subscribers::Audience;
use bytes::Bytes;
use outboard_store::Change;
use outboard_tables::misuse::{Excess, Measured, Misuse};
use outboard_wire::command::Layout;
use outboard_wire::limits::{ARGUMENTS_MAX, FEW_KEYS_MAX, WAIT_KEYS_MAX};
use outboard_wire::waiting::{Blocked, Queues};
use wasmtime::component::{Linker, WasmList, WasmStr};

type List = WasmList<u8>;

const EVENT_NOT_TEXT: Reason = Reason::Contract("an event name that is not UTF-8");

pub(super) fn link(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    let mut watch = linker.instance(&Contract::V0_1.interface("watch"))?;
    watch.define("changed", |guest, (key,): (List,)| report_key(guest, &key))?;
    for contract in Contract::V0_2.and_later() {
        let mut changes = linker.instance(&contract.interface("changes"))?;
        changes.define("report-key", |guest, (key,): (List,)| report_key(guest, &key))?;
        changes.define("report-record", |guest, (change,): (WitChange,)| report_record(guest, change))?;
        if contract != Contract::V0_2 {
            changes.define("report", |guest, (database, key, event): (u32, List, WasmStr)| {
                let mut copy = [0; EVENT_BYTES_MAX];
                let Ok(event) = event.to_str(&guest) else { return stop(guest, EVENT_NOT_TEXT) };
                if let Err(excess) = Measured::EventName.check(event.len(), copy.len()) {
                    return stop(guest, Misuse::EventName(excess));
                }
                let copy = &mut copy[..event.len()];
                copy.copy_from_slice(event.as_bytes());
                report(guest, database, &key, copy)
            })?;
            changes.define("report-all", |guest, (database,): (u32,)| report_all(guest, database))?;
            changes.define("publish", |guest, (channel, text): (List, List)| publish(guest, &channel, &text))?;
        }
        if contract >= Contract::V0_4 {
            changes.define("report-layout", |guest, (layout,): (WitLayout,)| report_layout(guest, layout.into()))?;
            changes.define("subscribers", |guest, (channel,): (List,)| subscribers(guest, &channel))?;
        }
        if contract >= Contract::V0_6 {
            changes.define("audit", |guest, (database, words): (u32, List)| audit(guest, database, &words))?;
        }
    }
    for contract in Contract::V0_3.and_later() {
        let mut waiting = linker.instance(&contract.interface("waiting"))?;
        waiting.define("wait", |guest, (keys, class, timeout_ms, retry): (List, List, u64, List)| {
            wait(guest, &keys, &class, timeout_ms, &retry)
        })?;
        waiting.define("wake", |guest, (database, key, count): (u32, List, u32)| wake(guest, database, &key, count))?;
    }
    Ok(())
}

/// Charges for a report of this size, and returns the database if the guest may report there.
pub(super) fn admit(guest: &mut Guest<'_>, database: u32, bytes: usize) -> Called<u8> {
    if guest.data().phase != Phase::Apply {
        return stop(guest, Reason::ReadOnly);
    }
    // The host copies these bytes several times, and may hash them.
    charge(guest, price::REPORT, 4 * bytes)?;
    match u8::try_from(database) {
        Ok(valid) if database < guest.data().databases => Ok(valid),
        Ok(_) | Err(_) => stop(guest, Misuse::UnknownDatabase(database)),
    }
}

/// Adds a report that refers to the guest's memory.
pub(super) fn add(guest: &mut Guest<'_>, add: impl FnOnce(&Guest<'_>, &mut crate::Effects)) {
    let mut effects = std::mem::take(&mut guest.data_mut().effects);
    add(guest, &mut effects);
    guest.data_mut().effects = effects;
}

pub(super) fn report(mut guest: Guest<'_>, database: u32, key: &impl Passed, event: &[u8]) -> Called<()> {
    if let Err(excess) = Measured::EventName.check(event.len(), EVENT_BYTES_MAX) {
        return stop(guest, Misuse::EventName(excess));
    }
    if !event.is_ascii() && str::from_utf8(event).is_err() {
        return stop(guest, EVENT_NOT_TEXT);
    }
    let database = admit(&mut guest, database, key.len() + event.len())?;
    guest.data_mut().effects.stats.expired += u64::from(event == b"expired");
    if count_event(&mut guest, key.len() + event.len()) {
        add(&mut guest, |guest, effects| effects.push(Report::Event { database, event, key: key.bytes(guest) }));
    }
    Ok(())
}

fn report_all(mut guest: Guest<'_>, database: u32) -> Called<()> {
    let database = admit(&mut guest, database, 0)?;
    count_message(&mut guest, 0)?;
    guest.data_mut().effects.push(Report::Database(database));
    Ok(())
}

fn audit(mut guest: Guest<'_>, database: u32, words: &List) -> Called<()> {
    let database = admit(&mut guest, database, words.len())?;
    count_message(&mut guest, words.len() + 4 * KEY_OVERHEAD)?;
    match unpack(words.as_le_slice(&guest)).map(|words| words.len()) {
        None => return stop(guest, Reason::Contract("the words for the audit log are no `packed` list")),
        Some(0) => return stop(guest, Misuse::EmptyAudit),
        Some(_) => {}
    }
    add(&mut guest, |guest, effects| effects.push(Report::Audit { database, words: words.as_le_slice(guest) }));
    Ok(())
}

fn report_layout(mut guest: Guest<'_>, layout: Layout) -> Called<()> {
    admit(&mut guest, 0, layout.name.len())?;
    let host = guest.data_mut();
    if !host.later_layouts.contains(&layout) {
        return stop(guest, Reason::Contract("`report_layout` of a layout that is no later one in its `reads`"));
    }
    if !host.effects.layouts.contains(&layout) {
        host.effects.layouts.push(layout);
    }
    Ok(())
}

/// Returns whether the entry can report another event of this size.
fn count_event(guest: &mut Guest<'_>, bytes: usize) -> bool {
    let host = guest.data_mut();
    host.entry.event_bytes += bytes + KEY_OVERHEAD;
    host.effects.lacks_events |= host.entry.event_bytes > CHANGED_BYTES_MAX;
    !host.effects.lacks_events
}

fn count_message(guest: &mut Guest<'_>, bytes: usize) -> Called<()> {
    guest.data_mut().entry.message_bytes += bytes + KEY_OVERHEAD;
    match Measured::Messages.check(guest.data().entry.message_bytes, guest.data().limits.message_bytes_max) {
        Ok(()) => Ok(()),
        Err(excess) => stop(guest, Reason::TooLarge(Part::Messages, excess)),
    }
}

fn publish(mut guest: Guest<'_>, channel: &List, text: &List) -> Called<()> {
    admit(&mut guest, 0, channel.len() + text.len())?;
    count_message(&mut guest, channel.len() + text.len() + 4 * KEY_OVERHEAD)?;
    add(&mut guest, |guest, effects| {
        effects.push(Report::Message { channel: channel.as_le_slice(guest), text: text.as_le_slice(guest) });
    });
    Ok(())
}

fn subscribers(mut guest: Guest<'_>, channel: &List) -> Called<(u64,)> {
    admit(&mut guest, 0, 0)?;
    let audience = match Audience::of(channel.as_le_slice(&guest), &guest.data().tables) {
        Ok(audience) => audience,
        Err(error) => return stop(guest, error),
    };
    charge(&mut guest, audience.fuel, 0)?;
    Ok((audience.count(channel.as_le_slice(&guest)),))
}

pub(super) fn wake(mut guest: Guest<'_>, database: u32, key: &impl Passed, count: u32) -> Called<()> {
    let database = admit(&mut guest, database, key.len())?;
    count_message(&mut guest, 0)?;
    let key = queue_key(database, key.bytes(&guest));
    guest.data_mut().effects.push(Report::Wake { key, count });
    Ok(())
}

/// The number of strings in a packed list. It allocates nothing.
fn count(packed: &[u8]) -> usize {
    let next = |rest: &&[u8]| -> Option<usize> { (u32::from_le_bytes(*rest.first_chunk()?) as usize).checked_add(4) };
    let rests = std::iter::successors(Some(packed), |rest| rest.get(next(rest)?..));
    rests.take_while(|rest| !rest.is_empty()).count()
}

/// Checks the sizes of a wait before its lists are unpacked.
fn check_wait(guest: &Guest<'_>, keys: &List, class: &List, retry: &List) -> Result<(), Excess> {
    let bytes = keys.len() + class.len() + retry.len();
    Measured::WaitClass.check(class.len(), WAIT_CLASS_BYTES_MAX)?;
    if guest.data().has_few_keys {
        return Measured::Wait.check(bytes, FEW_KEYS_WAIT_BYTES_MAX);
    }
    Measured::Wait.check(bytes, WAIT_BYTES_MAX)?;
    Measured::WaitKeys.check(count(keys.as_le_slice(guest)), WAIT_KEYS_MAX)?;
    Measured::RetryWords.check(count(retry.as_le_slice(guest)), WAIT_RETRY_WORDS_MAX)
}

fn wait(mut guest: Guest<'_>, keys: &List, class: &List, timeout_ms: u64, retry: &List) -> Called<()> {
    let bytes = keys.len() + class.len() + retry.len();
    let has_few_keys = guest.data().has_few_keys;
    let part = if has_few_keys { Part::FewKeysWait } else { Part::Wait };
    if let Err(excess) = check_wait(&guest, keys, class, retry) {
        return stop(guest, Reason::TooLarge(part, excess));
    }
    let (Some(keys), Some(retry)) = (unpack(keys.as_le_slice(&guest)), unpack(retry.as_le_slice(&guest))) else {
        return stop(guest, Reason::Contract("the keys or the command of a wait are no `packed` list"));
    };
    let few_keys = Measured::WaitKeys.check(keys.len(), FEW_KEYS_MAX);
    let few_words = Measured::RetryWords.check(retry.len(), ARGUMENTS_MAX);
    if has_few_keys && let Err(excess) = few_keys.and(few_words) {
        return stop(guest, Reason::TooLarge(part, excess));
    }
    let words = (1 + keys.len() + retry.len()) as u64;
    let database = guest.data().context.database;
    let keys = keys.into_iter().map(|key| queue_key(database, key)).collect();
    let retry = retry.into_iter().map(Bytes::copy_from_slice).collect();
    let class = (guest.data().phase == Phase::Apply).then(|| key_hash(class.as_le_slice(&guest)));
    charge(&mut guest, words * price::REPORT, 4 * bytes)?;
    // The instance adds the reply and the index.
    let blocked =
        Blocked { reply: Bytes::new(), index: 0, timeout_ms, retry, queues: Queues { database, keys, class } };
    guest.data_mut().blocked.get_or_insert(Box::new(blocked));
    Ok(())
}

/// Reports a changed key.
fn report_key(mut guest: Guest<'_>, key: &WasmList<u8>) -> Called<()> {
    match guest.data().phase {
        Phase::Apply => {}
        Phase::Describe | Phase::Open | Phase::Query => return stop(guest, Reason::ReadOnly),
    }
    charge(&mut guest, price::WRITTEN, key.len())?;
    let bytes = guest.data().changed.bytes + key.len() + KEY_OVERHEAD;
    guest.data_mut().changed.bytes = bytes;
    if bytes <= CHANGED_BYTES_MAX {
        let key = Bytes::copy_from_slice(key.as_le_slice(&guest));
        guest.data_mut().changed.keys.push(key);
    }
    Ok(())
}

/// Reports a change in the layout that the engine publishes. This costs the same whether or not the
/// tables are being converted, so that it does not affect outcomes.
fn report_record(mut guest: Guest<'_>, change: WitChange) -> Called<()> {
    if guest.data().phase != Phase::Apply {
        return stop(guest, Reason::ReadOnly);
    }
    let values = [&change.before, &change.after].into_iter().flatten().map(Vec::len).sum::<usize>();
    let bytes = change.key.len() + values;
    charge(&mut guest, price::WRITTEN, bytes)?;
    let generation = guest.data().generation;
    let Some(reported) = &mut guest.data_mut().reported else { return Ok(()) };
    let Some(change) = change.checked(generation) else {
        return stop(guest, Reason::Contract("it reported a record that is too large, or in a table of the node"));
    };
    reported.bytes += bytes + size_of::<Change>();
    if reported.bytes <= REPORTED_BYTES_MAX {
        reported.changes.push(change);
    } else {
        reported.changes = Vec::new();
    }
    Ok(())
}

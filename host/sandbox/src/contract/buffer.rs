//! The interfaces `buffer` and `buffered-commands`: host and guest exchange short data in a part of
//! the guest's memory, because every call between them takes about a thousand instructions.
//!
//! Invariants: queued calls run in their order, before the next host function and before the host
//! uses the result of an export. So a guest cannot observe that they were queued. The host never
//! trusts the buffer's content or address. The tests are in `tests/sandbox/buffer.rs`.

use super::placed::{AREA_BYTES, Placed};
use super::{
    Called, Contract, Define, Guest, Passed, WitContext, WitMoment, charge, fuel, reports, returns, set_fuel, stop,
    tables,
};
use crate::host::Host;
use crate::limits::price;
use crate::reason::Reason;
use std::sync::Arc;
use wasmtime::AsContextMut;
use wasmtime::component::{Linker, TypedFunc, WasmList};

pub(crate) type RunParams<'a> = (WitMoment, WitContext, bool, Placed<&'a [u8]>);
pub(crate) type RunResults = (Result<u32, u32>,);

/// The size of a buffer: the area, the length of the queue, and the queue.
const BUFFER_BYTES: usize = 16 << 10;
/// The refund for a queued call, besides one unit for each byte. The SDK must spend at least that,
/// because its native tests take the host's prices as a lower bound.
const QUEUING_FUEL: usize = 64;
/// Copying a shorter value out of the area takes less fuel than the call that would allocate it.
const REFUNDED_BYTES_MIN: usize = 32;

/// What the host knows about the buffer of an instance.
#[derive(Default)]
pub(crate) struct Buffer {
    lent: Option<WasmList<u8>>,
    address: u32,
    /// The length of the queue's part that has run, in bytes.
    done: usize,
    /// A copy of the calls that run now. Its memory is reused.
    calls: Vec<u8>,
    long_value: Option<Arc<Vec<u8>>>,
    long_reply: Option<Vec<u8>>,
    /// Whether `run` is running and has not passed a long reply.
    awaits_reply: bool,
    /// Whether the contract of the guest has the interface `returns`.
    has_returns: bool,
    /// Whether a queued call has ended the guest.
    pub(crate) has_failed: bool,
}

impl Buffer {
    /// Whether a packed command can be passed in the buffer.
    pub(crate) fn fits(&self, command: &[u8]) -> bool {
        self.lent.is_some() && command.len() <= AREA_BYTES
    }

    /// Whether the guest has lent a buffer.
    pub(crate) fn is_lent(&self) -> bool {
        self.lent.is_some()
    }

    /// Drops what an export has left behind.
    pub(crate) fn end_call(&mut self) {
        (self.long_value, self.awaits_reply) = (None, false);
    }
}

pub(super) fn link(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    for contract in Contract::V0_6.and_later() {
        let mut buffer = linker.instance(&contract.interface("buffer"))?;
        buffer.define("lend", move |mut guest, (address, lent): (u32, WasmList<u8>)| {
            if lent.len() != BUFFER_BYTES {
                return stop(guest, Reason::Contract("`buffer.lend` of a buffer that does not have 16 KiB"));
            }
            let buffer = &mut guest.data_mut().buffer;
            (buffer.lent, buffer.address, buffer.done) = (Some(lent), address, 0);
            buffer.has_returns = contract >= Contract::V0_8;
            charge(&mut guest, price::WRITTEN, 0)
        })?;
        buffer.define("get", |mut guest, (table, key, is_counted): (u32, WasmList<u8>, bool)| {
            if guest.data().buffer.lent.is_none() {
                return stop(guest, Reason::Contract("`buffer.get` before `buffer.lend`"));
            }
            let before = fuel(&guest);
            let value = tables::look_up(&mut guest, table, &key, is_counted)?;
            if let Some(value) = value.as_ref().filter(|value| (REFUNDED_BYTES_MIN..=AREA_BYTES).contains(&value.len()))
            {
                refund(&mut guest, before, value.len());
            }
            let buffer = &mut guest.data_mut().buffer;
            buffer.long_value = value.as_ref().filter(|value| value.len() > AREA_BYTES).cloned();
            Ok((Placed { address: buffer.address, bytes: value, omitted_bytes: 0 },))
        })?;
        if contract >= Contract::V0_7 {
            buffer.define("head", |mut guest, (table, key): (u32, WasmList<u8>)| {
                if guest.data().buffer.lent.is_none() {
                    return stop(guest, Reason::Contract("`buffer.head` before `buffer.lend`"));
                }
                let head = tables::head(&mut guest, table, &key)?;
                let omitted_bytes = head.as_ref().map_or(0, |head| head.length - head.len());
                Ok((Placed { address: guest.data().buffer.address, bytes: head, omitted_bytes },))
            })?;
        }
        buffer.define("long-value", |mut guest, (): ()| match guest.data_mut().buffer.long_value.take() {
            Some(value) => Ok((value,)),
            None => stop(guest, Reason::Contract("`buffer.long-value` without a long value")),
        })?;
        // It is free like the result of an export, so it must count as a reply.
        buffer.define("long-reply", |mut guest, (reply,): (Vec<u8>,)| {
            if !std::mem::take(&mut guest.data_mut().buffer.awaits_reply) {
                return stop(guest, Reason::Contract("`buffer.long-reply` outside of `run`, or twice"));
            }
            guest.data_mut().buffer.long_reply = Some(reply);
            Ok(())
        })?;
    }
    Ok(())
}

/// Runs a command that [fits](Buffer::fits), and returns the same as `commands.apply`.
#[inline(always)]
pub(crate) fn run<'a>(
    mut guest: Guest<'_>,
    function: TypedFunc<RunParams<'a>, RunResults>,
    (at, context): (WitMoment, WitContext),
    writes: bool,
    command: &'a [u8],
) -> wasmtime::Result<Result<Vec<u8>, String>> {
    let buffer = &mut guest.data_mut().buffer;
    (buffer.done, buffer.awaits_reply) = (0, true);
    let command = Placed { address: buffer.address, bytes: Some(command), omitted_bytes: 0 };
    let (answer @ (Ok(length) | Err(length)),) = function.call(&mut guest, (at, context, writes, command))?;
    let long = guest.data_mut().buffer.long_reply.take();
    let short = || Some(lent(&guest)?[..AREA_BYTES].get(..length as usize)?.to_vec());
    let result = match answer {
        Ok(_) => long.or_else(short).map(Ok),
        Err(_) => long.or_else(short).and_then(|text| String::from_utf8(text).ok()).map(Err),
    };
    let invalid = || Reason::Contract("`run` returned more than the buffer holds, or an error that is not UTF-8");
    Ok(result.map_or_else(|| stop(guest, invalid()), Ok)?)
}

#[inline]
fn lent<'a>(guest: &'a Guest<'_>) -> Option<&'a [u8]> {
    Some(guest.data().buffer.lent.as_ref()?.as_le_slice(guest))
}

/// Runs the calls that the guest has queued since the last time.
#[inline]
pub(crate) fn run_queued(guest: &mut Guest<'_>) -> Called<()> {
    match queue(guest) {
        Some((length, _)) if length != guest.data().buffer.done => run_new_calls(guest),
        Some(_) | None => Ok(()),
    }
}

/// The length that the guest claims for its queue, and the room for the queue.
#[inline]
fn queue<'a>(guest: &'a Guest<'_>) -> Option<(usize, &'a [u8])> {
    let (length, room) = lent(guest)?[AREA_BYTES..].split_first_chunk()?;
    Some((u32::from_le_bytes(*length) as usize, room))
}

fn run_new_calls(guest: &mut Guest<'_>) -> Called<()> {
    let mut calls = std::mem::take(&mut guest.data_mut().buffer.calls);
    calls.clear();
    match queue(guest).and_then(|(length, room)| room.get(guest.data().buffer.done..length)) {
        Some(new) => calls.extend_from_slice(new),
        None => return stop(guest, Reason::Contract("the queue in its buffer has an impossible length")),
    }
    let (mut rest, before, mut count) = (&calls[..], fuel(guest), 0);
    let has_returns = guest.data().buffer.has_returns;
    while !rest.is_empty() {
        count += 1;
        let queued = guest.as_context_mut();
        let called = match next_call(&mut rest) {
            Some((0, table, key, value)) => tables::put_in(queued, table, &key, &value),
            Some((1, table, key, [])) => tables::remove_from(queued, table, &key),
            Some((2, database, key, event)) => reports::report(queued, database, &key, event),
            Some((3, database, key, &[a, b, c, d])) => {
                reports::wake(queued, database, &key, u32::from_le_bytes([a, b, c, d]))
            }
            Some((4, 0, &[hits, misses], [])) => tables::count_lookups(queued, hits as i8, misses as i8),
            Some((5, database, key, command)) if has_returns => returns::declare(queued, database, &key, &command),
            Some((6, database, key, [])) if has_returns => returns::cancel(queued, database, Some(&key)),
            Some(_) | None => stop(queued, Reason::Contract("the queue in its buffer has a malformed call")),
        };
        called.inspect_err(|_| guest.data_mut().buffer.has_failed = true)?;
    }
    refund(guest, before, count * QUEUING_FUEL + calls.len());
    let buffer = &mut guest.data_mut().buffer;
    buffer.done += calls.len();
    buffer.calls = calls;
    Ok(())
}

/// Gives back the fuel that the guest spends on copying, so that a command gets about as far as with
/// direct calls. A guest need not really copy, so it pays at least a quarter of what the host has
/// charged since it had the fuel `before`.
#[inline(always)]
fn refund(guest: &mut Guest<'_>, before: u64, spent: usize) {
    let left = fuel(guest);
    set_fuel(guest, left + (spent as u64).min((before - left) / 4 * 3));
}

/// Splits off the function of a call, its number and its two byte strings.
fn next_call<'a>(calls: &mut &'a [u8]) -> Option<(u32, u32, &'a [u8], &'a [u8])> {
    let head: &[[u8; 4]; 4] = calls.split_off(..16)?.as_chunks().0.first_chunk()?;
    let [function, number, first, second] = head.map(u32::from_le_bytes);
    Some((function, number, calls.split_off(..first as usize)?, calls.split_off(..second as usize)?))
}

/// An argument of a queued call.
impl Passed for &[u8] {
    fn len(&self) -> usize {
        <[u8]>::len(self)
    }

    fn bytes<'a>(&'a self, _: &'a Guest<'_>) -> &'a [u8] {
        self
    }
}

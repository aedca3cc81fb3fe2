//! The host functions of the interface `returns`.

use super::reports::{add, admit};
use super::{Called, Contract, Define, Guest, Passed, stop};
use crate::effects::Report;
use crate::host::Host;
use crate::outcome::Part;
use crate::reason::Reason;
use outboard_tables::misuse::Measured;
use outboard_wire::packed::is_packed;
use wasmtime::component::{Linker, WasmList};

type List = WasmList<u8>;

/// What a report takes besides its strings, in bytes.
const OVERHEAD_BYTES: usize = 10;

pub(super) fn link(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    for contract in Contract::V0_8.and_later() {
        let mut returns = linker.instance(&contract.interface("returns"))?;
        returns.define("declare", |guest, (database, key, command): (u32, List, List)| {
            declare(guest, database, &key, &command)
        })?;
        returns
            .define("cancel", |guest, (database, key): (u32, Option<List>)| cancel(guest, database, key.as_ref()))?;
    }
    Ok(())
}

pub(super) fn declare(mut guest: Guest<'_>, database: u32, key: &impl Passed, command: &impl Passed) -> Called<()> {
    let database = admit(&mut guest, database, (key.len() + command.len()) / 4)?;
    count(&mut guest, key.len() + command.len())?;
    if command.len() == 0 || !is_packed(command.bytes(&guest)) {
        return stop(guest, Reason::Contract("the command of a return is empty, or no `packed` list"));
    }
    add(&mut guest, |guest, effects| {
        effects.push(Report::Return { database, key: key.bytes(guest), command: command.bytes(guest) });
    });
    Ok(())
}

pub(super) fn cancel(mut guest: Guest<'_>, database: u32, key: Option<&impl Passed>) -> Called<()> {
    let bytes = key.map_or(0, Passed::len);
    let database = admit(&mut guest, database, bytes / 4)?;
    count(&mut guest, bytes)?;
    add(&mut guest, |guest, effects| effects.push(Report::Cancel { database, key: key.map(|key| key.bytes(guest)) }));
    Ok(())
}

/// Counts a report towards the limit `writes`. The writes themselves have the whole limit too.
fn count(guest: &mut Guest<'_>, bytes: usize) -> Called<()> {
    let host = guest.data_mut();
    host.entry.return_bytes += bytes + OVERHEAD_BYTES;
    match Measured::Writes.check(host.entry.return_bytes, host.limits.write_bytes_max) {
        Ok(()) => Ok(()),
        Err(excess) => stop(guest, Reason::TooLarge(Part::Writes, excess)),
    }
}

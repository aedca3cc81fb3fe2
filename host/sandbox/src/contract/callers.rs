//! The host function of the interface `callers`.

use super::{Called, Contract, Guest, charge};
use crate::host::Host;
use crate::limits::price;
use outboard_wire::sender::Caller;
use wasmtime::component::{ComponentType, Linker, Lower};

/// The name of the interface.
pub(crate) const CALLERS: &str = "callers";

#[derive(Clone, ComponentType, Lower)]
#[component(variant)]
pub(crate) enum WitCaller {
    #[component(name = "user")]
    User(String),
    #[component(name = "client")]
    Client(String),
}

impl From<Caller<'_>> for WitCaller {
    fn from(caller: Caller<'_>) -> WitCaller {
        match caller {
            Caller::User(name) => WitCaller::User(String::from_utf8_lossy(name).into()),
            Caller::Client(name) => WitCaller::Client(String::from_utf8_lossy(name).into()),
        }
    }
}

pub(super) fn link(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    linker.instance(&Contract::V0_4.interface(CALLERS))?.func_wrap("current", |guest: Guest<'_>, (): ()| current(guest))
}

fn current(mut guest: Guest<'_>) -> Called<(Option<WitCaller>,)> {
    let caller = guest.data().caller.clone();
    let bytes = caller.as_ref().map_or(0, |(WitCaller::User(name) | WitCaller::Client(name))| name.len());
    charge(&mut guest, price::REPORT, bytes)?;
    Ok((caller,))
}

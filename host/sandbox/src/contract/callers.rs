//! The host functions of the interface `callers`.

use super::user_limits::{WitSplitLimits, whole};
use super::{Called, Contract, Define, Guest, charge, stop};
use crate::host::Host;
use crate::limits::price;
use crate::reason::Reason;
use outboard_wire::sender::{Caller, Sender, SentLimits, WantedCallers};
use wasmtime::component::types::ComponentItem;
use wasmtime::component::{Component, ComponentType, Linker, Lower};

/// The name of the interface.
pub(crate) const CALLERS: &str = "callers";

const LONG_LIMITS: Reason = Reason::Contract("it asked for the limits of a user, which are longer than 64 KiB");

#[derive(Clone, ComponentType, Lower)]
#[component(variant)]
enum WitCaller {
    #[component(name = "user")]
    User(String),
    #[component(name = "client")]
    Client(String),
}

/// The caller of the running command, and the limits that its timers inherit.
pub(crate) struct KnownCaller {
    caller: Option<WitCaller>,
    /// As an encoded sender. Few commands ask for them.
    limits: Vec<u8>,
}

impl KnownCaller {
    pub(crate) fn of(sender: Sender<'_>) -> KnownCaller {
        let caller = sender.caller.map(|given| {
            let name = String::from_utf8_lossy(given.name()).into();
            if matches!(given, Caller::Client(_)) { WitCaller::Client(name) } else { WitCaller::User(name) }
        });
        KnownCaller { caller, limits: Sender { limits: sender.inherited_limits(), caller: None }.encode() }
    }
}

/// The callers that a component can learn of with the functions that it imports.
pub(crate) fn wanted_callers(component: &Component, contract: Contract) -> WantedCallers {
    let engine = component.engine();
    match component.component_type().get_import(engine, &contract.interface(CALLERS)).map(|import| import.ty) {
        None => WantedCallers::None,
        Some(ComponentItem::ComponentInstance(imported)) if imported.get_export(engine, "current").is_none() => {
            WantedCallers::Limited
        }
        Some(_) => WantedCallers::All,
    }
}

pub(super) fn link(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    for contract in Contract::V0_4.and_later() {
        let mut callers = linker.instance(&contract.interface(CALLERS))?;
        callers.define("current", |guest, (): ()| current(guest))?;
        if contract == Contract::V0_5 {
            callers.define("limits", |guest, (): ()| split_limits(guest))?;
        } else if contract > Contract::V0_5 {
            callers.define("limits", |guest, (): ()| limits(guest))?;
        }
    }
    Ok(())
}

fn current(mut guest: Guest<'_>) -> Called<(Option<WitCaller>,)> {
    let caller = guest.data().caller.as_ref().and_then(|known| known.caller.clone());
    let bytes = caller.as_ref().map_or(0, |(WitCaller::User(name) | WitCaller::Client(name))| name.len());
    charge(&mut guest, price::REPORT, bytes)?;
    Ok((caller,))
}

fn inherited<'a>(guest: &'a Guest<'_>) -> Option<SentLimits<'a>> {
    Sender::decode(&guest.data().caller.as_ref()?.limits).limits
}

fn limits(mut guest: Guest<'_>) -> Called<(Option<String>,)> {
    let text = inherited(&guest).map(whole);
    if text == Some(None) {
        return stop(guest, LONG_LIMITS);
    }
    let text = text.flatten();
    charge(&mut guest, price::REPORT, text.as_ref().map_or(0, String::len))?;
    Ok((text,))
}

fn split_limits(mut guest: Guest<'_>) -> Called<(WitSplitLimits,)> {
    let split = inherited(&guest).map(SentLimits::split_for_timers).unwrap_or_default();
    let Some(limits) = WitSplitLimits::of(&split) else { return stop(guest, LONG_LIMITS) };
    charge(&mut guest, price::REPORT, SentLimits::of_split(&split).map_or(0, SentLimits::bytes))?;
    Ok((limits,))
}

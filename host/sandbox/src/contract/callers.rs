//! The host functions of the interface `callers`.

use super::user_limits::WitUserLimits;
use super::{Called, Contract, Guest, charge, stop};
use crate::host::Host;
use crate::limits::price;
use crate::outcome::Failure;
use outboard_wire::sender::{Caller, Sender, WantedCallers};
use wasmtime::component::types::ComponentItem;
use wasmtime::component::{Component, ComponentType, Linker, Lower};

/// The name of the interface.
pub(crate) const CALLERS: &str = "callers";

#[derive(Clone, ComponentType, Lower)]
#[component(variant)]
enum WitCaller {
    #[component(name = "user")]
    User(String),
    #[component(name = "client")]
    Client(String),
}

/// The caller of the running command, and its limits as a context word has them.
pub(crate) struct KnownCaller {
    caller: WitCaller,
    patterns: Option<Vec<u8>>,
    rules: Option<Vec<u8>>,
}

impl KnownCaller {
    pub(crate) fn of(sender: Sender<'_>) -> Option<KnownCaller> {
        let given = sender.caller?;
        let name = String::from_utf8_lossy(given.name()).into();
        let caller = if matches!(given, Caller::Client(_)) { WitCaller::Client(name) } else { WitCaller::User(name) };
        // A context word does not repeat the limits that the engine enforces.
        let Sender { patterns, rules, .. } = given.with_limits();
        let [patterns, rules] = [patterns.or(sender.patterns), rules.or(sender.rules)].map(|it| it.map(<[u8]>::to_vec));
        Some(KnownCaller { caller, patterns, rules })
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
    for contract in [Contract::V0_4, Contract::V0_5] {
        let mut callers = linker.instance(&contract.interface(CALLERS))?;
        callers.func_wrap("current", |guest: Guest<'_>, (): ()| current(guest))?;
        if contract >= Contract::V0_5 {
            callers.func_wrap("limits", |guest: Guest<'_>, (): ()| limits(guest))?;
        }
    }
    Ok(())
}

fn current(mut guest: Guest<'_>) -> Called<(Option<WitCaller>,)> {
    let caller = guest.data().caller.as_ref().map(|known| known.caller.clone());
    let bytes = caller.as_ref().map_or(0, |(WitCaller::User(name) | WitCaller::Client(name))| name.len());
    charge(&mut guest, price::REPORT, bytes)?;
    Ok((caller,))
}

fn limits(mut guest: Guest<'_>) -> Called<(WitUserLimits,)> {
    let known = guest.data().caller.as_ref();
    let (patterns, rules) = known.map_or((None, None), |known| (known.patterns.as_deref(), known.rules.as_deref()));
    let bytes = patterns.into_iter().chain(rules).map(<[u8]>::len).sum();
    let Some(limits) = WitUserLimits::parse(patterns, rules) else { return stop(guest, Failure::Trapped) };
    charge(&mut guest, price::REPORT, bytes)?;
    Ok((limits,))
}

//! The interface between host and guest: the names and types of `wit/engine.wit` in Rust, and the
//! host functions that a guest can import. They must match the WIT file. Admission checks every
//! component against them.
//!
//! The host supports every version of the contract that was published ([`Contract`]). Components of
//! an older version are translated here, so that no other module has to know about them.
//!
//! A host function never panics because of a guest's arguments. If it can't continue, it stores the
//! reason in [`Host::error`] and traps; the caller of the guest checks this field first.

pub(crate) mod buffer;
mod callers;
mod clearing;
mod ending;
mod head;
mod hooks;
mod pieces;
mod placed;
mod reports;
mod returns;
mod tables;
mod types;
mod user_limits;

use crate::host::{Host, Phase, Tables};
use crate::level_zero;
use crate::limits::price;
use crate::outcome::NodeFault;
use crate::reason::Reason;
use ending::{Called, stop};
use outboard_store::StoreError;
use outboard_wire::engine_log::Level;
use outboard_wire::level::Feature;
pub(crate) use outboard_wire::packed::{pack, unpack};
use wasmtime::component::{ComponentNamedList, Lift, Linker, LinkerInstance, Lower, WasmList, WasmStr};
use wasmtime::{Engine, StoreContextMut};

pub(crate) use callers::{KnownCaller, wanted_callers};
pub(crate) use hooks::{HookExports, HookFunctions};
pub(crate) use types::*;

/// Prefix of the names of all our interfaces.
pub(crate) const PACKAGE: &str = "outboard:engine/";

/// A version of the contract.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(crate) enum Contract {
    /// Layouts had a number only, commands were lists of lists, and there were no conversions.
    V0_1,
    /// Commands had no context and could not wait, and changes of keys had no events.
    V0_2,
    /// Arguments had 1 MiB, and an engine could not report a later layout.
    V0_3,
    /// Commands with reserved names took the place of the optional interfaces.
    V0_4,
    /// The limits of a user were rules and key patterns, without channels and permissions.
    V0_5,
    /// An engine could read only whole values.
    V0_6,
    /// A write could not be undone if its reply was lost.
    V0_7,
    /// The version in `wit/engine.wit`.
    V0_8,
}

impl Contract {
    /// All versions, beginning with the newest.
    pub(crate) const ALL: [Contract; 8] = [
        Contract::V0_8,
        Contract::V0_7,
        Contract::V0_6,
        Contract::V0_5,
        Contract::V0_4,
        Contract::V0_3,
        Contract::V0_2,
        Contract::V0_1,
    ];

    /// This version and all later ones.
    fn and_later(self) -> impl Iterator<Item = Contract> {
        Contract::ALL.into_iter().filter(move |contract| *contract >= self)
    }

    /// The full name of an interface.
    pub(crate) fn interface(self, name: &str) -> String {
        let version = match self {
            Contract::V0_1 => "0.1.0",
            Contract::V0_2 => "0.2.0",
            Contract::V0_3 => "0.3.0",
            Contract::V0_4 => "0.4.0",
            Contract::V0_5 => "0.5.0",
            Contract::V0_6 => "0.6.0",
            Contract::V0_7 => "0.7.0",
            Contract::V0_8 => "0.8.0",
        };
        format!("{PACKAGE}{name}@{version}")
    }

    /// The format level from which all members of a cluster can run such an engine.
    pub(crate) fn format_level(self) -> u8 {
        match self {
            Contract::V0_1 | Contract::V0_2 => 0,
            Contract::V0_3 => Feature::Contexts.level(),
            Contract::V0_4 => Feature::EntryLimits.level(),
            Contract::V0_5 => Feature::Hooks.level(),
            Contract::V0_6 => Feature::WholeLimits.level(),
            Contract::V0_7 => Feature::Heads.level(),
            Contract::V0_8 => Feature::Returns.level(),
        }
    }

    /// The interfaces with functions that a component can import.
    pub(crate) fn imports(self) -> &'static [&'static str] {
        match self {
            Contract::V0_1 => &["tables", "watch", "log"],
            Contract::V0_2 => &["tables", "changes", "log"],
            Contract::V0_3 => &["tables", "changes", "waiting", "log"],
            Contract::V0_4 | Contract::V0_5 => &["tables", "changes", "waiting", callers::CALLERS, "log"],
            Contract::V0_6 | Contract::V0_7 => &["tables", "changes", "waiting", callers::CALLERS, "buffer", "log"],
            Contract::V0_8 => &["tables", "changes", "waiting", "returns", callers::CALLERS, "buffer", "log"],
        }
    }
}

type Guest<'a> = StoreContextMut<'a, Host>;

/// Defines the host functions. Each begins with the calls that the guest has queued.
trait Define {
    fn define<P: ComponentNamedList + Lift + 'static, R: ComponentNamedList + Lower + 'static>(
        &mut self,
        name: &str,
        function: impl Fn(Guest<'_>, P) -> Called<R> + Send + Sync + 'static,
    ) -> wasmtime::Result<()>;
}

impl Define for LinkerInstance<'_, Host> {
    fn define<P: ComponentNamedList + Lift + 'static, R: ComponentNamedList + Lower + 'static>(
        &mut self,
        name: &str,
        function: impl Fn(Guest<'_>, P) -> Called<R> + Send + Sync + 'static,
    ) -> wasmtime::Result<()> {
        self.func_wrap(name, move |mut guest, params| {
            buffer::run_queued(&mut guest)?;
            Ok(function(guest, params)?)
        })
    }
}

/// A byte string that the guest has passed to a host function, directly or in its queue.
trait Passed {
    fn len(&self) -> usize;

    fn bytes<'a>(&'a self, guest: &'a Guest<'_>) -> &'a [u8];
}

impl Passed for WasmList<u8> {
    fn len(&self) -> usize {
        WasmList::len(self)
    }

    fn bytes<'a>(&'a self, guest: &'a Guest<'_>) -> &'a [u8] {
        self.as_le_slice(guest)
    }
}

/// Creates a linker with all functions that a component can import.
pub(crate) fn linker(engine: &Engine) -> wasmtime::Result<Linker<Host>> {
    let mut linker = Linker::new(engine);
    tables::link(&mut linker)?;
    reports::link(&mut linker)?;
    returns::link(&mut linker)?;
    callers::link(&mut linker)?;
    buffer::link(&mut linker)?;
    for contract in Contract::ALL {
        linker
            .instance(&contract.interface("log"))?
            .define("write", |guest, (level, message): (WitLevel, WasmStr)| write(guest, level, &message))?;
    }
    Ok(linker)
}

fn write(mut guest: Guest<'_>, level: WitLevel, message: &WasmStr) -> Called<()> {
    // The node's log may go to a file or a full pipe.
    if matches!(&guest.data().tables, Tables::View(view) if view.avoids_disk()) {
        return stop(guest, NodeFault::Store(StoreError::NotInMemory));
    }
    // Decode the text in any case, so that an invalid string ends the guest even if the line is
    // dropped.
    let Ok(text) = message.to_str(&guest) else { return stop(guest, Reason::Contract("a log line that is not UTF-8")) };
    let line = cut(&text).to_owned();
    let bytes = text.len();
    charge(&mut guest, price::LOG, bytes)?;
    let host = guest.data_mut();
    if host.phase == Phase::Describe || matches!(level, WitLevel::Error) {
        host.log.last_line = Some(line.clone());
    }
    if !host.log.admits_a_line() {
        return Ok(());
    }
    let engine = &*host.engine;
    match (host.phase, level) {
        // Engines are not expected to log in `describe`. If it fails, the error has the last line.
        (Phase::Describe, _) => {}
        (_, WitLevel::Trace) => tracing::trace!(target: "outboard::engine", engine, "{line}"),
        (_, WitLevel::Debug) => tracing::debug!(target: "outboard::engine", engine, "{line}"),
        (_, WitLevel::Info) => tracing::info!(target: "outboard::engine", engine, "{line}"),
        (_, WitLevel::Warn) => tracing::warn!(target: "outboard::engine", engine, "{line}"),
        (_, WitLevel::Error) => tracing::error!(target: "outboard::engine", engine, "{line}"),
    }
    let level = match level {
        WitLevel::Trace => Level::Trace,
        WitLevel::Debug => Level::Debug,
        WitLevel::Info => Level::Info,
        WitLevel::Warn => Level::Warn,
        WitLevel::Error => Level::Error,
    };
    host.log.lines.push((level, line));
    Ok(())
}

fn cut(text: &str) -> &str {
    &text[..text.floor_char_boundary(crate::limits::LOG_LINE_BYTES_MAX)]
}

/// Charges the fuel for a host call and for the bytes that it copies. The price depends only on the
/// tables and the command, so it is the same on every node. If there is too little fuel, the guest
/// ends.
#[inline(always)]
fn charge(guest: &mut Guest<'_>, price: u64, bytes: usize) -> Called<()> {
    let price = price + u64::try_from(bytes).unwrap_or(u64::MAX) / price::BYTES_PER_FUEL;
    let price = price.saturating_mul(guest.data().limits.price_factor);
    let price = if guest.data().is_level_zero { level_zero::price(bytes) } else { price };
    let Some(left) = fuel(guest).checked_sub(price) else { return stop(guest, Reason::OutOfFuel) };
    set_fuel(guest, left);
    Ok(())
}

#[inline(always)]
fn fuel(guest: &Guest<'_>) -> u64 {
    guest.get_fuel().expect("fuel is configured")
}

#[inline(always)]
fn set_fuel(guest: &mut Guest<'_>, fuel: u64) {
    guest.set_fuel(fuel).expect("fuel is configured");
}

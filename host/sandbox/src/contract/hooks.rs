//! The optional exports from contract 0.5 on: which of them a component has, and their calls.
//!
//! A result becomes the reply that an engine of contract 0.4 gives to the same call
//! (`outboard_wire::adapter`), so nothing outside of the sandbox can tell the two apart.

use super::pieces::{Content, EarlyContent, PlainContent, SYNTAX, WitContent, WitPage, write_cursor, write_number};
use super::user_limits::{WitRefusal, WitSplitLimits, whole};
use super::{CommandResults, Contract, WitContext, WitMoment};
use crate::host::Host;
use outboard_resp::{Protocol, Writer};
use outboard_wire::adapter::part_spec;
use outboard_wire::hooks::{ExportScope, Hook, HookCall, TimerQueue};
use outboard_wire::manifest::CommandSpec;
use outboard_wire::sender::SentLimits;
use wasmtime::Store;
use wasmtime::component::{
    Component, ComponentExportIndex, ComponentNamedList, ComponentType, Instance, Lift, Lower, TypedFunc,
};

#[derive(Copy, Clone, ComponentType, Lower)]
#[component(enum)]
#[repr(u8)]
enum WitQueue {
    #[component(name = "pending")]
    Pending,
    #[component(name = "failed")]
    Failed,
}

#[derive(Copy, Clone, ComponentType, Lower)]
#[component(enum)]
#[repr(u8)]
enum WitScope {
    #[component(name = "all")]
    All,
    #[component(name = "database")]
    Database,
    #[component(name = "key")]
    Key,
}

#[derive(Copy, Clone, ComponentType, PartialEq, Lift, Lower)]
#[component(enum)]
#[repr(u8)]
enum WitCounted {
    #[component(name = "expiries")]
    Expiries,
    #[component(name = "scripts")]
    Scripts,
}

#[derive(ComponentType, Default, Lift)]
#[component(record)]
struct WitFirstTimer {
    id: Vec<u8>,
    command: String,
    reason: String,
}

#[derive(ComponentType, Lift)]
#[component(record)]
struct WitQueueState {
    #[component(name = "due-ms")]
    due_ms: Option<u64>,
    count: u64,
    first: Option<WitFirstTimer>,
}

#[derive(ComponentType, Default, Lift)]
#[component(record)]
struct WitEnforced {
    patterns: bool,
    rules: bool,
}

#[derive(ComponentType, Lift, Lower)]
#[component(record)]
struct WitSetting {
    name: String,
    value: i64,
}

#[derive(ComponentType, Lift)]
#[component(record)]
struct WitTally {
    count: u64,
    next: Option<Vec<u8>>,
}

#[derive(ComponentType, Lower)]
#[component(record)]
struct WitRow {
    table: String,
    key: Vec<u8>,
    value: Vec<u8>,
}

#[derive(ComponentType, Lift)]
#[component(record)]
struct WitRefusedRow {
    position: u32,
    reason: String,
}

type Answer<T> = (Result<T, String>,);
type Text<'a> = &'a [u8];

/// Defines [`HookFunctions`] from the interface, the name, the parameters and the result of each.
/// A function can also have the types that it had in earlier engines of the contract.
macro_rules! functions {
    ($(
        $field:ident = $interface:literal $name:literal: $params:ty => $result:ty
        $(| $early:ident: $early_params:ty => $early_result:ty)*;
    )*) => {
        /// The optional functions of an instance. The lifetime is that of their arguments.
        pub(crate) struct HookFunctions<'a> {
            $($field: Option<TypedFunc<$params, $result>>,)*
            $($($early: Option<TypedFunc<$early_params, $early_result>>,)*)*
        }

        /// The optional exports of a component.
        #[derive(Default)]
        pub(crate) struct HookExports {
            $($field: Option<ComponentExportIndex>,)*
        }

        impl HookExports {
            /// The error is the name of a function that an exported interface lacks.
            pub(crate) fn find(component: &Component, contract: Contract) -> Result<HookExports, String> {
                if contract < Contract::V0_5 {
                    return Ok(HookExports::default());
                }
                Ok(HookExports { $($field: export(component, contract, $interface, $name)?,)* })
            }

            fn has(&self, function: (&str, &str)) -> bool {
                $(function == ($interface, $name) && self.$field.is_some())||*
            }

            /// The error has the name of a function with another type than in the contract.
            pub(crate) fn typed(
                &self,
                store: &mut Store<Host>,
                instance: Instance,
            ) -> Result<HookFunctions<'static>, (&'static str, wasmtime::Error)> {
                $($(let $early = self.$field.and_then(|export| instance.get_typed_func(&mut *store, export).ok());)*)*
                Ok(HookFunctions {
                    $($field: match self.$field.map(|export| instance.get_typed_func(&mut *store, export)).transpose() {
                        Ok(function) => function,
                        $(Err(_) if $early.is_some() => None,)*
                        Err(error) => return Err((concat!($interface, ".", $name), error)),
                    },)*
                    $($($early,)*)*
                })
            }
        }
    };
}

functions! {
    parts = "housekeeping" "parts": () => (Vec<u32>,);
    due = "housekeeping" "due": (WitMoment, Option<u32>) => Answer<Option<u64>>;
    run = "housekeeping" "run": (WitMoment, Option<u32>) => Answer<Option<u64>>;
    timers_due = "timers" "due": (WitMoment, WitQueue) => Answer<WitQueueState>;
    run_timers = "timers" "run": (WitMoment, WitQueue, u32, bool, Option<Text<'a>>) => Answer<WitQueueState>;
    postpone = "timers" "postpone": (WitMoment, WitQueue, Text<'a>, String) => Answer<WitQueueState>;
    before_watch = "expiry" "before-watch": (WitMoment, u32, &'a [Text<'a>]) => Answer<Option<u64>>;
    enforces = "access" "enforces": () => (WitEnforced,);
    apply = "access" "apply": (WitMoment, WitContext, String, Option<WitRefusal>, Text<'a>) => CommandResults
        | apply_split: (WitMoment, WitContext, WitSplitLimits, Option<WitRefusal>, Text<'a>) => CommandResults;
    query = "access" "query": (WitMoment, WitContext, String, Text<'a>) => CommandResults
        | query_split: (WitMoment, WitContext, WitSplitLimits, Text<'a>) => CommandResults;
    check = "access" "check": (WitMoment, u32, String, Text<'a>) => Answer<()>;
    get_settings = "settings" "get": (WitMoment,) => Answer<Vec<WitSetting>>;
    set_settings = "settings" "set": (WitMoment, Vec<WitSetting>) => Answer<()>;
    counted = "counts" "offered": () => (Vec<WitCounted>,);
    count = "counts" "count": (WitMoment, u32, WitCounted, Option<Text<'a>>) => Answer<WitTally>;
    export_keys = "key-export" "read": (WitMoment, u32, WitScope, Text<'a>, Option<Text<'a>>)
        => Answer<WitPage<WitContent>>
        | export_early: (WitMoment, u32, WitScope, Text<'a>, Option<Text<'a>>) => Answer<WitPage<EarlyContent>>
        | export_plain: (WitMoment, u32, WitScope, Text<'a>, Option<Text<'a>>) => Answer<WitPage<PlainContent>>;
    import_key = "key-import" "add": (WitMoment, u32, Text<'a>, WitContent) => Answer<()>
        | import_early: (WitMoment, u32, Text<'a>, EarlyContent) => Answer<()>
        | import_plain: (WitMoment, u32, Text<'a>, PlainContent) => Answer<()>;
    import_rows = "row-import" "write": (WitMoment, u32, Vec<WitRow>) => Answer<Vec<WitRefusedRow>>;
}

fn export(
    component: &Component,
    contract: Contract,
    interface: &str,
    function: &str,
) -> Result<Option<ComponentExportIndex>, String> {
    if (interface, function) == Hook::CheckAccess.function() && contract < Contract::V0_6 {
        return Ok(None);
    }
    let interface = &contract.interface(interface);
    let find =
        |index| component.get_export_index(Some(&index), function).ok_or_else(|| format!("{interface}.{function}"));
    component.get_export_index(None, interface).map(find).transpose()
}

impl<'a> HookFunctions<'a> {
    /// Asks an engine whose layout has this many parts what it offers. Returns the commands that
    /// encode these calls.
    pub(crate) fn offered(
        &self,
        store: &mut Store<Host>,
        exports: &HookExports,
        parts: u32,
    ) -> wasmtime::Result<Vec<CommandSpec>> {
        let (housekeepers, enforced, counted) =
            (ask(store, self.parts)?, ask(store, self.enforces)?, ask(store, self.counted)?);
        let is_left_out = |hook: Hook| {
            hook == Hook::RunPart
                || Hook::PATTERNS.contains(&hook) && !enforced.patterns
                || Hook::RULES.contains(&hook) && !enforced.rules
                || hook == Hook::CountExpiries && !counted.contains(&WitCounted::Expiries)
                || hook == Hook::CountScripts && !counted.contains(&WitCounted::Scripts)
        };
        let hooks = Hook::all().filter(|hook| exports.has(hook.function()) && !is_left_out(*hook));
        Ok(hooks.map(Hook::spec).chain((0..parts).filter(|part| housekeepers.contains(part)).map(part_spec)).collect())
    }

    /// Whether the interface `access` takes the limits of a user whole.
    pub(crate) fn takes_whole_limits(&self) -> bool {
        self.apply.is_some() && self.query.is_some() && self.check.is_some()
    }

    /// Runs a command, which is packed, within limits. They are split unless the engine takes them whole.
    pub(crate) fn run_limited(
        &self,
        store: &mut Store<Host>,
        (at, context): (WitMoment, WitContext),
        (limits, writes): (SentLimits<'_>, bool),
        command: &'a [u8],
    ) -> wasmtime::Result<CommandResults> {
        let refusal = WitRefusal::of(limits);
        let (text, split) = (|| whole(limits), || WitSplitLimits::of(&limits.split_for_timers()));
        let called = match (writes, self.apply, self.query) {
            (true, Some(apply), _) => text().map(|text| apply.call(store, (at, context, text, refusal, command))),
            (false, _, Some(query)) => text().map(|text| query.call(store, (at, context, text, command))),
            (true, None, _) => split()
                .map(|split| self.apply_split.expect(OFFERED).call(store, (at, context, split, refusal, command))),
            (false, _, None) => {
                split().map(|split| self.query_split.expect(OFFERED).call(store, (at, context, split, command)))
            }
        };
        called.unwrap_or_else(|| rejected(TOO_LONG))
    }

    /// Asks whether limits allow a command, which is packed.
    pub(crate) fn check_access(
        &self,
        store: &mut Store<Host>,
        (at, database): (WitMoment, u32),
        limits: SentLimits<'_>,
        command: &'a [u8],
    ) -> wasmtime::Result<CommandResults> {
        let Some(text) = whole(limits) else { return rejected(TOO_LONG) };
        reply(store, self.check, (at, database, text, command), |(), out| out.ok())
    }

    /// Calls a hook that the engine offers, with the arguments of its command.
    pub(crate) fn call(
        &self,
        store: &mut Store<Host>,
        (at, database): (WitMoment, u32),
        hook: Hook,
        arguments: &'a [&'a [u8]],
    ) -> wasmtime::Result<CommandResults> {
        let Some(call) = HookCall::decode(hook, arguments) else { return rejected(SYNTAX) };
        let of = |queue| if queue == TimerQueue::Pending { WitQueue::Pending } else { WitQueue::Failed };
        match call {
            HookCall::Run { part } => reply(store, self.run, (at, part), write_number),
            HookCall::Due { part } => reply(store, self.due, (at, part), write_number),
            HookCall::RunTimers { queue, count, report_keys, only } => {
                reply(store, self.run_timers, (at, of(queue), count, report_keys, only), write_queue)
            }
            HookCall::TimersDue { queue } => reply(store, self.timers_due, (at, of(queue)), write_queue),
            HookCall::PostponeTimer { queue, id, reason } => {
                reply(store, self.postpone, (at, of(queue), id, String::from_utf8_lossy(reason).into()), write_queue)
            }
            HookCall::BeforeWatch { keys } => reply(store, self.before_watch, (at, database, keys), write_number),
            // Without limits, everything is allowed.
            HookCall::CheckAccess { .. } => Ok((Ok(b"+OK\r\n".to_vec()),)),
            HookCall::GetSettings => reply(store, self.get_settings, (at,), write_settings),
            HookCall::SetSettings { settings } => {
                let settings = settings.into_iter().map(|(name, value)| WitSetting { name: name.to_owned(), value });
                reply(store, self.set_settings, (at, settings.collect()), |(), out| out.ok())
            }
            HookCall::CountExpiries { cursor } => {
                reply(store, self.count, (at, database, WitCounted::Expiries, cursor), write_tally)
            }
            HookCall::CountScripts { cursor } => {
                reply(store, self.count, (at, database, WitCounted::Scripts, cursor), write_tally)
            }
            HookCall::ExportKeys { scope, prefix, cursor } => {
                let scope = match scope {
                    ExportScope::All => WitScope::All,
                    ExportScope::Database => WitScope::Database,
                    ExportScope::Key => WitScope::Key,
                };
                let cursor = Some(cursor).filter(|cursor| !cursor.is_empty());
                let params = (at, database, scope, prefix, cursor);
                match (self.export_early, self.export_plain) {
                    (None, None) => reply(store, self.export_keys, params, WitPage::write),
                    (None, plain) => reply(store, plain, params, WitPage::write),
                    (early, _) => reply(store, early, params, WitPage::write),
                }
            }
            HookCall::ImportKey { key, kind, words } => match (self.import_early, self.import_plain) {
                (None, None) => import(store, self.import_key, (at, database, key), kind, words),
                (None, plain) => import(store, plain, (at, database, key), kind, words),
                (early, _) => import(store, early, (at, database, key), kind, words),
            },
            HookCall::ImportRows { first, rows } => {
                let rows = rows.iter().map(|row| WitRow {
                    table: row.table.into(),
                    key: row.key.into(),
                    value: row.value.concat(),
                });
                reply(store, self.import_rows, (at, first, rows.collect()), write_refused)
            }
        }
    }
}

const TOO_LONG: &str = "ERR the key patterns or the rules are too long";
const OFFERED: &str = "only a hook that the engine offers is called";

fn ask<T: Lift + Default + 'static>(
    store: &mut Store<Host>,
    function: Option<TypedFunc<(), (T,)>>,
) -> wasmtime::Result<T> {
    function.map_or_else(|| Ok(T::default()), |function| Ok(function.call(store, ())?.0))
}

fn rejected(error: &str) -> wasmtime::Result<CommandResults> {
    Ok((Err(error.to_owned()),))
}

/// Calls a function, and writes its result as a reply.
fn reply<P: ComponentNamedList + Lower, T: Lift + 'static>(
    store: &mut Store<Host>,
    function: Option<TypedFunc<P, Answer<T>>>,
    params: P,
    write: fn(T, &mut Writer<'_>),
) -> wasmtime::Result<CommandResults> {
    let (answer,) = function.expect(OFFERED).call(store, params)?;
    let mut reply = Vec::new();
    Ok((answer.map(|value| write(value, &mut Writer::new(&mut reply, Protocol::Resp3))).map(|()| reply),))
}

/// The function `key-import.add` of an engine whose variant `content` is `C`.
type Import<'a, C> = TypedFunc<(WitMoment, u32, Text<'a>, C), Answer<()>>;

fn import<'a, C: Content + Lower>(
    store: &mut Store<Host>,
    function: Option<Import<'a, C>>,
    (at, database, key): (WitMoment, u32, Text<'a>),
    kind: &str,
    words: &[&[u8]],
) -> wasmtime::Result<CommandResults> {
    match C::parse(kind, words) {
        Ok(content) => reply(store, function, (at, database, key, content), |(), out| out.ok()),
        Err(error) => rejected(error),
    }
}

fn write_queue(WitQueueState { due_ms, count, first }: WitQueueState, out: &mut Writer<'_>) {
    out.array(3);
    write_number(due_ms, out);
    write_number(Some(count), out);
    let WitFirstTimer { id, command, reason } = first.unwrap_or_default();
    out.array(3);
    [&id[..], command.as_bytes(), reason.as_bytes()].iter().for_each(|text| out.bulk(text));
}

fn write_settings(settings: Vec<WitSetting>, out: &mut Writer<'_>) {
    out.array(settings.len());
    for WitSetting { name, value } in settings {
        out.array(2);
        out.bulk(name);
        out.bulk(value.to_string());
    }
}

fn write_tally(WitTally { count, next }: WitTally, out: &mut Writer<'_>) {
    out.array(2);
    write_number(Some(count), out);
    write_cursor(next, out);
}

fn write_refused(rows: Vec<WitRefusedRow>, out: &mut Writer<'_>) {
    out.array(rows.len());
    for WitRefusedRow { position, reason } in rows {
        out.array(2);
        out.integer(position.into());
        out.bulk(reason);
    }
}

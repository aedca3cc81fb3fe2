//! The types of `wit/engine.wit` and of its earlier versions.

use crate::component::Fate;
use crate::index;
use crate::limits::{INDEXED_KEY_BYTES_MAX, KEY_BYTES_MAX, VALUE_BYTES_MAX};
use crate::outcome::Moment;
use bytes::Bytes;
use outboard_store::{Change, Table};
use outboard_wire::command::{Conversion, Layout};
use outboard_wire::context::Context;
use wasmtime::component::{ComponentType, Lift, Lower};

pub(crate) type DescribeParams = ();
pub(crate) type DescribeResults = (WitManifest,);
pub(crate) type DescribeResultsV3 = (WitManifestV3,);
pub(crate) type DescribeResultsV2 = (WitManifestV2,);
pub(crate) type DescribeResultsV1 = (WitManifestV1,);
pub(crate) type OpenParams = ();
pub(crate) type OpenResults = ();
/// The name of a command and its arguments, packed into one buffer.
pub(crate) type CommandParams<'a> = (WitMoment, WitContext, &'a [u8]);
pub(crate) type CommandParamsV2<'a> = (WitMoment, &'a [u8]);
pub(crate) type CommandParamsV1<'a> = (WitMoment, &'a [&'a [u8]]);
pub(crate) type CommandResults = (Result<Vec<u8>, String>,);
pub(crate) type ConvertParams<'a> = (WitLayoutRef<'a>, WitLayoutRef<'a>, &'a [WitChangeRef<'a>]);
pub(crate) type ConvertResults = (Result<(), String>,);
pub(crate) type RecordsParams<'a> = (Option<(u32, &'a [u8])>, u32);
pub(crate) type RecordsResults = (Vec<WitChange>,);
pub(crate) type ExceptionsParams<'a> = (WitLayoutRef<'a>, WitLayoutRef<'a>);
pub(crate) type ExceptionsResults = (Vec<WitException>,);

#[derive(Copy, Clone, ComponentType, Lower)]
#[component(record)]
pub(crate) struct WitMoment {
    index: u64,
    #[component(name = "time-ms")]
    time_ms: u64,
    seed: u64,
}

impl From<Moment> for WitMoment {
    fn from(Moment { index, time_ms, seed }: Moment) -> WitMoment {
        WitMoment { index, time_ms, seed }
    }
}

#[derive(Copy, Clone, ComponentType, Lower)]
#[component(record)]
pub(crate) struct WitContext {
    database: u32,
    protocol: u8,
    #[component(name = "keeps-going")]
    keeps_going: bool,
    #[component(name = "may-wait")]
    may_wait: bool,
    #[component(name = "has-waited")]
    has_waited: bool,
}

impl From<Context> for WitContext {
    fn from(Context { database, is_resp2, keeps_going, may_wait, has_waited }: Context) -> WitContext {
        let protocol = if is_resp2 { 2 } else { 3 };
        WitContext { database: database.into(), protocol, keeps_going, may_wait, has_waited }
    }
}

#[derive(Clone, Eq, PartialEq, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitKeyPositions {
    pub(crate) first: u32,
    pub(crate) last: i32,
    pub(crate) step: u32,
}

#[derive(Clone, Eq, PartialEq, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitCommandSpec {
    pub(crate) name: String,
    pub(crate) summary: String,
    pub(crate) writes: bool,
    pub(crate) waits: bool,
    #[component(name = "arguments-min")]
    pub(crate) arguments_min: u32,
    #[component(name = "arguments-max")]
    pub(crate) arguments_max: Option<u32>,
    pub(crate) keys: WitKeyPositions,
}

#[derive(Clone, Eq, PartialEq, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitLayout {
    name: String,
    number: u32,
}

impl From<WitLayout> for Layout {
    fn from(WitLayout { name, number }: WitLayout) -> Layout {
        Layout { name, number }
    }
}

#[derive(Copy, Clone, ComponentType, Lower)]
#[component(record)]
pub(crate) struct WitLayoutRef<'a> {
    name: &'a str,
    number: u32,
}

impl<'a> From<&'a Layout> for WitLayoutRef<'a> {
    fn from(Layout { name, number }: &'a Layout) -> WitLayoutRef<'a> {
        WitLayoutRef { name, number: *number }
    }
}

#[derive(Clone, Eq, PartialEq, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitConversion {
    source: WitLayout,
    target: WitLayout,
}

impl From<WitConversion> for Conversion {
    fn from(WitConversion { source, target }: WitConversion) -> Conversion {
        Conversion { source: source.into(), target: target.into() }
    }
}

#[derive(Clone, Eq, PartialEq, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitManifest {
    pub(crate) name: String,
    pub(crate) version: String,
    pub(crate) layout: WitLayout,
    pub(crate) reads: Vec<WitLayout>,
    pub(crate) converts: Vec<WitConversion>,
    pub(crate) publishes: Option<WitLayout>,
    pub(crate) caches: bool,
    pub(crate) databases: u32,
    #[component(name = "reports-keys")]
    pub(crate) reports_keys: bool,
    #[component(name = "long-arguments")]
    pub(crate) long_arguments: bool,
    pub(crate) commands: Vec<WitCommandSpec>,
}

#[derive(Clone, Eq, PartialEq, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitManifestV3 {
    name: String,
    version: String,
    layout: WitLayout,
    reads: Vec<WitLayout>,
    converts: Vec<WitConversion>,
    publishes: Option<WitLayout>,
    caches: bool,
    databases: u32,
    #[component(name = "reports-keys")]
    reports_keys: bool,
    commands: Vec<WitCommandSpec>,
}

impl From<WitManifestV3> for WitManifest {
    fn from(old: WitManifestV3) -> WitManifest {
        WitManifest {
            name: old.name,
            version: old.version,
            layout: old.layout,
            reads: old.reads,
            converts: old.converts,
            publishes: old.publishes,
            caches: old.caches,
            databases: old.databases,
            reports_keys: old.reports_keys,
            long_arguments: false,
            commands: old.commands,
        }
    }
}

/// A command before contract 0.3.
#[derive(Clone, Eq, PartialEq, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitCommandSpecV2 {
    name: String,
    summary: String,
    writes: bool,
    #[component(name = "arguments-min")]
    arguments_min: u32,
    #[component(name = "arguments-max")]
    arguments_max: Option<u32>,
    keys: WitKeyPositions,
}

#[derive(Clone, Eq, PartialEq, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitManifestV2 {
    name: String,
    version: String,
    layout: WitLayout,
    reads: Vec<WitLayout>,
    converts: Vec<WitConversion>,
    publishes: Option<WitLayout>,
    caches: bool,
    commands: Vec<WitCommandSpecV2>,
}

impl From<WitManifestV2> for WitManifest {
    fn from(manifest: WitManifestV2) -> WitManifest {
        let WitManifestV2 { name, version, layout, reads, converts, publishes, caches, commands } = manifest;
        let command = |WitCommandSpecV2 { name, summary, writes, arguments_min, arguments_max, keys }| WitCommandSpec {
            name,
            summary,
            writes,
            waits: false,
            arguments_min,
            arguments_max,
            keys,
        };
        let commands = commands.into_iter().map(command).collect();
        let (databases, reports_keys) = (1, false);
        WitManifestV3 { name, version, layout, reads, converts, publishes, caches, databases, reports_keys, commands }
            .into()
    }
}

#[derive(Clone, Eq, PartialEq, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitManifestV1 {
    name: String,
    version: String,
    schema: u32,
    #[component(name = "reads-schemas")]
    reads_schemas: Vec<u32>,
    caches: bool,
    commands: Vec<WitCommandSpecV2>,
}

impl From<WitManifestV1> for WitManifest {
    /// The layouts of such an engine are named after it.
    fn from(manifest: WitManifestV1) -> WitManifest {
        let WitManifestV1 { name, version, schema, reads_schemas, caches, commands } = manifest;
        let layout = |number| WitLayout { name: name.clone(), number };
        let reads = reads_schemas.into_iter().map(layout).collect();
        let layout = layout(schema);
        WitManifestV2 { name, version, layout, reads, converts: Vec::new(), publishes: None, caches, commands }.into()
    }
}

#[derive(Clone, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitChange {
    table: u32,
    pub(super) key: Vec<u8>,
    pub(super) before: Option<Vec<u8>>,
    pub(super) after: Option<Vec<u8>>,
}

impl WitChange {
    /// The change in the tables of a generation, if an engine could make it there.
    pub(crate) fn checked(self, generation: u32) -> Option<Change> {
        let table = Table::engine(generation, self.table);
        let key_bytes_max = if index::of(table).is_some() { INDEXED_KEY_BYTES_MAX } else { KEY_BYTES_MAX };
        let fits = |value: &Option<Vec<u8>>| value.as_ref().is_none_or(|value| value.len() <= VALUE_BYTES_MAX);
        let is_valid =
            !index::is_index(table) && self.key.len() <= key_bytes_max && fits(&self.before) && fits(&self.after);
        let before = self.before.map(Bytes::from);
        let after = self.after.map(Bytes::from);
        is_valid.then(|| Change { table, key: self.key.into(), before, after })
    }
}

#[derive(Copy, Clone, ComponentType, Lower)]
#[component(record)]
pub(crate) struct WitChangeRef<'a> {
    table: u32,
    key: &'a [u8],
    before: Option<&'a [u8]>,
    after: Option<&'a [u8]>,
}

impl<'a> From<&'a Change> for WitChangeRef<'a> {
    fn from(Change { table, key, before, after }: &'a Change) -> WitChangeRef<'a> {
        WitChangeRef { table: table.number(), key, before: before.as_deref(), after: after.as_deref() }
    }
}

#[derive(Copy, Clone, ComponentType, Lift)]
#[component(record)]
pub(crate) struct WitException {
    pub(crate) table: u32,
    pub(crate) fate: WitFate,
}

#[derive(Copy, Clone, ComponentType, Lift)]
#[component(enum)]
#[repr(u8)]
#[expect(dead_code, reason = "wasmtime creates the values")]
pub(crate) enum WitFate {
    #[component(name = "rebuilt")]
    Rebuilt,
    #[component(name = "altered")]
    Altered,
    #[component(name = "dropped")]
    Dropped,
}

impl From<WitFate> for Fate {
    fn from(fate: WitFate) -> Fate {
        match fate {
            WitFate::Rebuilt => Fate::Rebuilt,
            WitFate::Altered => Fate::Altered,
            WitFate::Dropped => Fate::Dropped,
        }
    }
}

/// A record as components of the first contract receive it.
#[derive(Clone, ComponentType, Lower)]
#[component(record)]
pub(super) struct WitPair {
    pub(super) key: Vec<u8>,
    pub(super) value: Vec<u8>,
}

#[derive(Copy, Clone, ComponentType, Lift)]
#[component(enum)]
#[repr(u8)]
#[expect(dead_code, reason = "wasmtime creates the values")]
pub(super) enum WitLevel {
    #[component(name = "trace")]
    Trace,
    #[component(name = "debug")]
    Debug,
    #[component(name = "info")]
    Info,
    #[component(name = "warn")]
    Warn,
    #[component(name = "error")]
    Error,
}

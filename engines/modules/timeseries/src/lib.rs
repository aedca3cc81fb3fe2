//! The module timeseries: series of samples as a key type, with the `TS.*` commands of
//! RedisTimeSeries. It uses only the public SDK. `host/docs/using/time-series.md` is its manual.
//!
//! The value of a key has the options, the labels, the rules and the newest samples. Older samples
//! are in parts. So the usual write reads and writes one small record, and runs no trigger.
//!
//! | module | job |
//! | --- | --- |
//! | `limits`, `settings` | the limits, and what `CONFIG SET` changes |
//! | `series`, `options`, `labels` | the value of a key |
//! | `samples` | compresses samples into chunks, and reads and changes them |
//! | `aggregate` | aggregators and buckets |
//! | `compaction` | works out what rules write to their destinations |
//! | `links` | ties sources and destinations together, also across `RENAME` |
//! | `editor` | changes a series, with its retention and its compactions |
//! | `filter`, `index` | find series by their labels |
//! | `query`, `groups` | read ranges of one series, and combine those of several |
//! | `words`, `output` | read arguments and write replies |
//! | `rdb` | reads and writes series as RedisTimeSeries saves them |
//! | `commands` | the commands |
//!
//! Invariant: a command checks everything before it writes, because a script may continue after its
//! error.

mod aggregate;
mod commands;
mod compaction;
mod editor;
mod filter;
mod groups;
mod index;
mod labels;
mod limits;
mod links;
mod options;
mod output;
mod query;
mod rdb;
mod samples;
mod series;
mod settings;
mod words;

use outboard_sdk::{Command, Rows, concat_commands};
use redis_commands::{self as redis, KeyType};

use index::Label;
use series::Series;

/// A series, under the name of RedisTimeSeries's type.
const SERIES: KeyType<Series> =
    KeyType::new("TSDB-TYPE", 1).with_outline().with_rdb_steps::<rdb::Saver, rdb::Loader>(rdb::version::LATEST);

outboard_sdk::module! {
    name: "timeseries",
    version: "0.1.0",
    extends: redis::ENGINE,
    listed_as: ("timeseries", 81000),
    reports_keys: true,
    key_types: [SERIES],
    settings: [
        settings::RETENTION, settings::CHUNK_SIZE, settings::IS_UNCOMPRESSED, settings::DUPLICATE_POLICY,
        settings::IGNORED_TIME, settings::IGNORED_VALUE, settings::COMPACTION_POLICY,
    ],
    derives: { index::derive: { key_type: SERIES, tables: { LABELS: Rows<Label> } } },
    on_write: { links::follow: { key_type: SERIES } },
    commands: COMMANDS,
    // Those of Redis 8.
    categories: {
        "TS.CREATE": [fast], "TS.DELETERULE": [fast], "TS.GET": [fast], "TS.INFO": [fast],
        "TS.ALTER": [write], "TS.CREATERULE": [write], "TS.ADD": [write], "TS.MADD": [write],
        "TS.INCRBY": [write], "TS.DECRBY": [write], "TS.DEL": [write],
        "TS.RANGE": [read], "TS.REVRANGE": [read], "TS.NRANGE": [read], "TS.NREVRANGE": [read], "TS.READ": [read],
        "TS.MRANGE": [read], "TS.MREVRANGE": [read], "TS.MGET": [read],
        "TS.QUERYINDEX": [read], "TS.QUERYLABELS": [read],
    },
}

const COMMANDS: &[Command] = concat_commands![
    commands::create::COMMANDS,
    commands::write::COMMANDS,
    commands::rules::COMMANDS,
    commands::read::COMMANDS,
    commands::follow::COMMANDS,
    commands::many::COMMANDS,
    commands::info::COMMANDS,
];

//! Messages with which a client reads the declared tables and the timers of an engine.
//!
//! The client opens a bulk stream with `BulkHeader::Tables`. The node takes a view of its tables
//! and describes it with a [`TablesInfo`]. Each further frame of the client is a [`TablesRequest`],
//! which the node answers from that view. So the description fits the records, and all answers show
//! the same moment.

use crate::bulk::KeyPrefix;
use crate::codec::{self, CodecError};
use crate::command::{EngineRecord, Layout};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum length of an encoded [`TablesRequest`], in bytes. It has room for two keys.
pub const TABLES_REQUEST_BYTES_MAX: usize = 256 << 10;

/// A view of the tables.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct TablesInfo {
    /// The index of the last entry whose writes it has.
    pub index: u64,
    /// The log's time at that entry, in milliseconds since 1970.
    pub time_ms: u64,
    /// The active engine.
    pub engine: EngineRecord,
    /// The declared tables, in the text of `sdk/tables`.
    pub description: String,
    /// The names of the extensions that have, or have left, tables.
    pub extensions: Vec<String>,
}

/// What a client asks of a view.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum TablesRequest {
    /// Records of a declared table. The response is any number of [`TablesReply::Records`], and
    /// then [`TablesReply::End`].
    Scan(TableScan),
    /// The tables that have records. The response is [`TablesReply::Used`].
    Used,
    /// Continues like `BulkHeader::Backup` for these records. It is the last request.
    Backup(KeyPrefix),
    /// Continues like `BulkHeader::Export`. It is the last request.
    Export {
        /// The beginning of the keys.
        prefix: Vec<u8>,
        /// If set, only the keys of this database are exported.
        database: Option<u8>,
    },
    /// The response is [`TablesReply::Details`]. Nodes before version 0.4.0 fail.
    Details,
    /// The timers of the base and of all extensions, by time and sequence number. The response is
    /// that of a scan. Each key follows the number of its table, in four big-endian bytes.
    Timers(TimerScan),
    /// Makes a later [`TablesRequest::Export`] list keys with parts as Redis saves them, if the engine
    /// can. The response is [`TablesReply::End`]. Earlier nodes fail, and have no such engine.
    PreferRdb,
}

/// What exports and imports need to know about a view, besides its [`TablesInfo`].
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct TablesDetails {
    /// The layouts that the records can have, including those of extensions that have left tables.
    pub layouts: Vec<Layout>,
    /// The format level of the cluster.
    pub format_level: u8,
    /// The number of the engine's databases.
    pub databases: u32,
    /// Whether the engine runs timers.
    pub runs_timers: bool,
    /// Whether it can run a timer within key patterns.
    pub checks_patterns: bool,
    /// Whether it can run a timer within rules for commands.
    pub checks_rules: bool,
    /// Its commands that write, each with the least and the greatest number of arguments.
    pub writes: BTreeMap<String, (u32, Option<u32>)>,
}

/// A selection of timers.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct TimerScan {
    /// The earliest time, in milliseconds since 1970.
    pub first_ms: u64,
    /// The latest time, in milliseconds since 1970.
    pub last_ms: u64,
    /// Whether it has only the timers that have failed.
    pub is_only_failed: bool,
}

impl TimerScan {
    /// All timers.
    pub const ALL: TimerScan = TimerScan { first_ms: 0, last_ms: u64::MAX, is_only_failed: false };
}

/// A range of the records of a table.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct TableScan {
    /// The number of the table in the description.
    pub table: u32,
    /// Whether the bounds are keys of the table's indexes. The response has the rows all the same.
    pub is_by_index: bool,
    /// The first key.
    pub start: Vec<u8>,
    /// The key after the last one.
    pub end: Option<Vec<u8>>,
    /// Whether the response begins at the end of the range.
    pub is_reverse: bool,
    /// Maximum number of records.
    pub limit: Option<u64>,
}

/// A part of the response to a [`TablesRequest`].
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum TablesReply {
    /// Keys and values.
    Records(Vec<(Bytes, Bytes)>),
    /// There are no more records.
    End,
    /// The numbers of tables.
    Used(Vec<u32>),
    /// The request cannot be completed. The text says why.
    Failed(String),
    /// The client does not have the role that the request needs. The text names the role.
    Forbidden(String),
    /// Details of the view, or why the node cannot tell them at present.
    Details(Result<Box<TablesDetails>, String>),
}

impl TablesRequest {
    /// Encodes the request.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// Decodes a request.
    pub fn decode(bytes: &[u8]) -> Result<TablesRequest, CodecError> {
        codec::decode_owned(bytes)
    }
}

impl TablesReply {
    /// Encodes the response.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// Decodes a response.
    pub fn decode(bytes: &[u8]) -> Result<TablesReply, CodecError> {
        codec::decode_owned(bytes)
    }
}

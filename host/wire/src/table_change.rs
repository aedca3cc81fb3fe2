//! What a change of the engine means for the tables that engines describe. Descriptions travel as
//! the text that the crate `outboard-tables` defines.

use crate::codec::{self, CodecError};
use crate::command::EngineRecord;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

crate::deprecated::level!(DESCRIPTION_LEVEL = Descriptions);

/// The tables of both sides of a conversion. It is part of the replicated state.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct ChangeTables {
    /// The change, identified by the index of its first entry.
    pub change: u64,
    /// The description of the tables when the change began.
    pub old: String,
    /// The description of the new engine.
    pub new: String,
    /// Whether the cluster converts the rows itself, because the layout stays the same.
    pub is_automatic: bool,
    /// The first table number of an extension, if only its tables are converted. Both engines share
    /// all others.
    pub range: Option<u32>,
}

/// Asks what an upgrade would do with the tables.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct TablePlanRequest {
    /// The new engine. Without one, the answer has only the tables of the latest conversion.
    pub engine: Option<EngineRecord>,
    /// Its description, if it is not staged.
    pub description: Option<String>,
}

/// What an engine can run as timers.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct TimerCommands {
    /// The numbers of arguments of each command. An engine without timers has none.
    pub arguments: BTreeMap<String, RangeInclusive<u32>>,
    /// Those that it cannot run within the limits of a user.
    pub only_unlimited: BTreeSet<String>,
}

/// What an upgrade would do with the tables.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct TablePlan {
    /// The tables of both engines.
    pub tables: ChangeTables,
    /// The tables that stop the upgrade unless they are given up, each with the reason.
    pub findings: Vec<(u32, String)>,
    /// Changes that may be mistakes.
    pub doubts: Vec<String>,
    /// What cannot be checked.
    pub unchecked: Vec<String>,
    /// What changes.
    pub changes: Vec<String>,
}

impl TablePlanRequest {
    /// Encodes the request.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// Encodes the request and the commands of an engine that is not staged. Released nodes refuse
    /// that.
    pub fn encode_with(&self, commands: &TimerCommands) -> Vec<u8> {
        codec::encode(&(self, commands))
    }

    /// Decodes a request.
    pub fn decode(bytes: &[u8]) -> Result<TablePlanRequest, CodecError> {
        codec::decode_owned(bytes)
    }

    /// Decodes a request, and the commands if they follow it.
    pub fn decode_with_commands(bytes: &[u8]) -> Result<(TablePlanRequest, Option<TimerCommands>), CodecError> {
        let both = codec::decode_owned(bytes).map(|(request, commands)| (request, Some(commands)));
        both.or_else(|_| Ok((TablePlanRequest::decode(bytes)?, None)))
    }
}

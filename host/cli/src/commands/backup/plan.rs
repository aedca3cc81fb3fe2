//! Turns the flags of `backup follow`, or the settings of a node, into the plan for an archive.

use super::bucket;
use crate::error::{CliError, Code, unwritable};
use crate::output::new_file::check_plain_name;
use crate::units;
use outboard_node::backup::age::Recipient;
use outboard_node::backup::archive::Location;
use outboard_node::backup::keeper::Plan;
use outboard_wire::archives::ArchiveId;
use outboard_wire::limits::{ARCHIVE_TEXT_BYTES_MAX, MemoryBudget};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

const DAY: Duration = Duration::from_hours(24);
const KEEP: Duration = Duration::from_hours(7 * 24);
const MAX_LAG: Duration = Duration::from_secs(120);
const MAX_LAGS: RangeInclusive<Duration> = Duration::from_secs(5)..=DAY;

pub(super) fn interval(text: &str) -> Result<Duration, String> {
    let time = units::parse_duration(text)?;
    if time < Duration::from_secs(1) { Err("the time must be at least 1s".to_owned()) } else { Ok(time) }
}

pub(super) fn max_lag(text: &str) -> Result<Duration, String> {
    let time = units::parse_duration(text)?;
    if MAX_LAGS.contains(&time) { Ok(time) } else { Err("expected a time from 5s to 1d".to_owned()) }
}

/// Who writes an archive.
pub(super) enum Writer<'a> {
    /// `backup follow`, as the client with this name.
    Client(&'a str),
    Nodes(MemoryBudget),
}

/// What an operator has chosen.
pub(super) struct Choices {
    pub(super) recipients: Vec<Recipient>,
    pub(super) keep: Option<Duration>,
    pub(super) base_every: Option<Duration>,
    pub(super) max_lag: Option<Duration>,
}

/// The name by which the cluster knows the archive at a path or an address.
pub(super) fn name_of(argument: &Path) -> Result<String, CliError> {
    let name = match bucket::address(argument)? {
        Some(address) => address.to_string(),
        None => {
            let absolute = std::path::absolute(argument).map_err(|error| unwritable(argument, &error))?;
            PathBuf::from_iter(absolute.components()).display().to_string()
        }
    };
    if name.len() > ARCHIVE_TEXT_BYTES_MAX {
        let text = format!("the name of an archive has at most {ARCHIVE_TEXT_BYTES_MAX} bytes");
        return Err(CliError::new(Code::Usage, text).help("use a shorter path or prefix"));
    }
    Ok(name)
}

pub(super) fn make(argument: &Path, writer: Writer<'_>, choices: Choices) -> Result<Plan, CliError> {
    let name = name_of(argument)?;
    if choices.recipients.is_empty() {
        let flag = if matches!(writer, Writer::Nodes(_)) { "--archive-encrypt-to" } else { "--encrypt-to" };
        check_plain_name(argument, &format!("add {flag} age1…"))?;
    }
    let mut store = bucket::address(argument)?.map(bucket::open).transpose()?;
    let (site, batch_bytes) = match writer {
        Writer::Client(client) => (store.as_ref().map_or_else(|| client.to_owned(), |it| it.endpoint()), usize::MAX),
        Writer::Nodes(memory) => {
            // A base and a merged segment are uploaded at once. The other half is for a batch, of which
            // packing makes copies.
            let bytes = usize::try_from(memory.archive()).unwrap_or(usize::MAX);
            store = store.map(|store| store.with_upload_memory(bytes / 4));
            (String::new(), bytes / 8)
        }
    };
    let keep = choices.keep.unwrap_or(KEEP);
    Ok(Plan {
        location: store.map_or_else(|| Location::directory(argument), |it| Location::bucket(Arc::new(it), &name)),
        id: ArchiveId { name, site },
        recipients: choices.recipients,
        keep,
        base_every: choices.base_every.unwrap_or(keep.min(DAY)),
        max_lag: choices.max_lag.unwrap_or(MAX_LAG),
        batch_bytes,
    })
}

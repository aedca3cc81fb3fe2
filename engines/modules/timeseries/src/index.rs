//! What is derived from the outline of each series: the index of labels, and the timer that removes
//! expired chunks.
//!
//! The index only proposes keys. A query reads each series and tests its labels, so it never
//! returns a key that has expired, and the index needs only the beginning of a long label.

use outboard_sdk::triggers::{KeyView, Output, ReadOnlyRows};
use outboard_sdk::{Error, Result, Row, Set, View};
use redis_commands::{self as redis, key_types::Parts};

use crate::filter::Filter;
use crate::labels::Labels;
use crate::limits::{KEY_BYTES_MAX, KEY_TOO_LONG};
use crate::series::Series;
use crate::{LABELS, SERIES};

/// How much of a name or value the index has.
const INDEXED_BYTES_MAX: usize = 256;

const FOREIGN_KEY: Error = Error::constant(
    "NOPERM TSDB: current user doesn't have read permission to one or more keys that match the specified filter",
);

#[derive(Row)]
pub(crate) struct Label {
    #[key]
    name: Vec<u8>,
    #[key]
    value: Vec<u8>,
    #[key]
    key: Vec<u8>,
}

fn indexed(text: &[u8]) -> Vec<u8> {
    text[..text.len().min(INDEXED_BYTES_MAX)].to_vec()
}

pub(crate) fn derive(key: &KeyView, out: &mut Output) -> Result<()> {
    let Some(outline) = SERIES.outline(key, key.name())? else { return Ok(()) };
    if key.name().len() > KEY_BYTES_MAX {
        // Without a timer, the writes of such a series remove its expired chunks.
        return if outline.labels.iter().next().is_some() { Err(KEY_TOO_LONG) } else { Ok(()) };
    }
    let labels = Set::from_iter(outline.labels.iter().map(|(name, value)| (indexed(name), indexed(value))));
    for (name, value) in labels {
        LABELS.put(out, &Label { name, value, key: key.name().to_vec() });
    }
    if let Some(at_ms) = outline.trim_at_ms {
        out.schedule(at_ms, ("HOUSEKEEPING.TS.TRIM", key.name()));
    }
    Ok(())
}

/// What a query does about a matching key that its user may not read.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(crate) enum Foreign {
    Fail,
    Skip,
}

/// Calls a function for each series that matches a filter, in the order of the keys.
pub(crate) fn for_each_match(
    view: &View,
    filter: &Filter,
    foreign: Foreign,
    mut visit: impl FnMut(&[u8], &Series, Parts) -> Result<()>,
) -> Result<()> {
    let index = LABELS.current(view)?;
    for key in candidates(view, &index, filter) {
        if !redis::may_read_key(&key) {
            let has = |name, value| index.get(view, (indexed(name), indexed(value), &key)).is_some();
            let may_match = || filter.required().all(|(name, values)| values.iter().any(|value| has(name, value)));
            if foreign == Foreign::Fail && may_match() {
                return Err(FOREIGN_KEY);
            }
        } else if let Some((series, parts)) = SERIES.read(view, &key)?
            && filter.matches(&series.outline.labels)
        {
            visit(&key, &series, parts)?;
        }
    }
    Ok(())
}

/// The keys that meet the most selective condition. It reads all conditions in turn, and stops as
/// soon as one of them ends.
fn candidates(view: &View, index: &ReadOnlyRows<Label>, filter: &Filter) -> Set<Vec<u8>> {
    let mut lists = Vec::new();
    for (name, values) in filter.required() {
        let rows = values.iter().flat_map(move |value| index.range(view, (indexed(name), indexed(value))));
        lists.push((rows, Vec::new()));
    }
    loop {
        for (rows, keys) in &mut lists {
            match rows.next() {
                Some(row) => keys.push(row.key),
                None => return keys.drain(..).collect(),
            }
        }
    }
}

/// Calls a function with the labels of enough series that it sees each name of a label. With a
/// `name`, it sees each value of that label instead. It leaves out keys that the user may not read.
pub(crate) fn for_each_distinct(view: &View, name: Option<&[u8]>, mut visit: impl FnMut(&Labels)) -> Result<()> {
    let index = LABELS.current(view)?;
    let all = || match name {
        Some(name) => index.range(view, indexed(name)),
        None => index.range(view, ..),
    };
    let mut rows = all();
    while let Some(row) = rows.next() {
        if !redis::may_read_key(&row.key) {
            continue;
        }
        let Some(outline) = SERIES.outline(view, &row.key)? else { continue };
        visit(&outline.labels);
        // Other rows with the same text add nothing, unless the index has shortened that text.
        let is_whole = |text: &[u8]| text.len() < INDEXED_BYTES_MAX;
        match name {
            None if is_whole(&row.name) => rows = all().after(row.name),
            Some(_) if is_whole(&row.name) && is_whole(&row.value) => rows = all().after((row.name, row.value)),
            _ => {}
        }
    }
    Ok(())
}

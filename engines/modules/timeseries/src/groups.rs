//! `GROUPBY label REDUCE reducer`: combines the rows of all series that have the same value of a
//! label.

use outboard_sdk::{Error, Map, Protocol, Result, View};

use crate::SERIES;
use crate::aggregate::{Accumulator, Aggregator};
use crate::filter::Filter;
use crate::index::{self, Foreign};
use crate::labels::{Labels, Shown};
use crate::limits::{GROUP_ROWS_MAX, GROUP_TOO_LARGE};
use crate::output::Output;
use crate::query::Query;
use crate::samples::{Direction, Sample};
use crate::words::is;

#[derive(Copy, Clone)]
pub(crate) struct Grouping<'a> {
    label: &'a [u8],
    reducer: Aggregator,
}

impl<'a> Grouping<'a> {
    /// Parses the words from `GROUPBY` on.
    pub(crate) fn parse(command: &str, words: &[&'a [u8]], query: &Query) -> Result<Grouping<'a>> {
        let (label, reducer) = match *words {
            [_, label, keyword, reducer] if is(keyword, "REDUCE") => (label, Aggregator::parse(reducer)),
            _ => return Err(Error::wrong_count(command)),
        };
        let reducer = reducer.filter(|it| !matches!(it, Aggregator::First | Aggregator::Last | Aggregator::Twa));
        let reducer = reducer.ok_or("ERR TSDB: Invalid reducer type")?;
        if query.aggregators(0).len() > 1 {
            return Err("ERR TSDB: GROUPBY is not allowed when multiple aggregators are specified".into());
        }
        Ok(Grouping { label, reducer })
    }
}

/// Writes an entry for each group, in the order of their values.
pub(crate) fn write(
    view: &View,
    filter: &Filter,
    query: &Query,
    shown: &Shown,
    Grouping { label, reducer }: Grouping,
    out: &mut Output,
) -> Result<()> {
    let mut groups: Map<Vec<u8>, Vec<Vec<u8>>> = Map::new();
    index::for_each_match(view, filter, Foreign::Fail, |key, series, _| {
        if let Some(value) = series.outline.labels.get(label) {
            groups.entry(value.to_vec()).or_default().push(key.to_vec());
        }
        Ok(())
    })?;
    let mark = out.mark();
    for (value, keys) in &groups {
        // RESP2 has no place for the reducer and the sources, so they are labels there.
        let is_resp2 = out.protocol == Protocol::Resp2;
        let mut labels = Labels::default();
        labels.push(label, value);
        if is_resp2 || !matches!(shown, Shown::All) {
            labels.push(b"__reducer__", reducer.lowercase_name().as_bytes());
            labels.push(b"__source__", &keys.join(&b','));
        }
        out.entry(&[label, b"=", value].concat(), if is_resp2 { 2 } else { 4 });
        out.labels(shown.of(&labels));
        if !is_resp2 {
            out.put(Map::from([("reducers", [reducer.lowercase_name()])]));
            out.put(Map::from([("sources", keys)]));
        }
        write_rows(view, query, keys, reducer, out)?;
    }
    out.end_entries(mark, groups.len());
    Ok(())
}

/// Reads one series after the other, so the memory grows with the rows and not with the series.
fn write_rows(view: &View, query: &Query, keys: &[Vec<u8>], reducer: Aggregator, out: &mut Output) -> Result<()> {
    // This maps times to the order of the reply, and back.
    let rank = |time_ms: u64| if query.direction == Direction::Forward { time_ms } else { !time_ms };
    let mut totals = Map::new();
    for key in keys {
        let Some((series, parts)) = SERIES.read(view, key)? else { continue };
        let mut rows = query.run(view, (key, &series, &parts), 0)?;
        while let Some(time_ms) = rows.advance()? {
            let total = totals.entry(rank(time_ms)).or_insert_with(|| Accumulator::new(reducer));
            total.add(&[Sample { time_ms, value: rows.values[0] }]);
            if totals.len() as u64 > query.count {
                totals.pop_last();
            }
            if totals.len() > GROUP_ROWS_MAX {
                return Err(GROUP_TOO_LARGE);
            }
        }
    }
    out.array(totals.len());
    for (position, total) in totals {
        // Unlike the sum of an empty bucket, the sum of nothing but NaN is NaN.
        let value = if reducer == Aggregator::Sum && total.count == 0 { f64::NAN } else { total.result() };
        out.row(rank(position), &[value]);
        out.check_length()?;
    }
    Ok(())
}

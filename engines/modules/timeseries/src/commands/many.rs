//! Commands that find series by their labels.

use outboard_sdk::reply::Encoded;
use outboard_sdk::{Command, Error, Key, Map, OneOrMore, Protocol, Result, Set, Value, View, command, commands};

use super::newest;
use crate::aggregate::Aggregator;
use crate::filter::Filter;
use crate::groups::{self, Grouping};
use crate::index::{self, Foreign};
use crate::labels::{Labels, Shown};
use crate::output::Output;
use crate::query::Query;
use crate::samples::Direction;
use crate::words::{self, Words, is};

pub(crate) const COMMANDS: &[Command] = commands![query_index, query_labels, get, range, reverse_range];

/// TS.QUERYINDEX filter [filter ...] -- the keys of the series whose labels match all filters.
#[command(read, waits, finds_keys, name = "TS.QUERYINDEX")]
fn query_index(view: &View, filters: OneOrMore<Vec<u8>>) -> Result<Set<Key>> {
    let mut keys = Set::new();
    index::for_each_match(view, &Filter::parse(&words::borrowed(&filters))?, Foreign::Skip, |key, _, _| {
        keys.insert(Key(key.to_vec()));
        Ok(())
    })?;
    Ok(keys)
}

/// TS.QUERYLABELS LABELS|VALUES [label] [FILTER filter ...] -- the names of the labels of all
/// matching series, or the values of one label.
#[command(read, waits, finds_keys, name = "TS.QUERYLABELS")]
fn query_labels(view: &View, arguments: OneOrMore<Vec<u8>>) -> Result<Set<Vec<u8>>> {
    let words = words::borrowed(&arguments);
    let (label, rest) = match &words[..] {
        [kind, rest @ ..] if is(kind, "LABELS") => (None, rest),
        [kind, label, rest @ ..] if is(kind, "VALUES") => (Some(*label), rest),
        [kind] if is(kind, "VALUES") => return Err(Error::wrong_count("TS.QUERYLABELS")),
        _ => return Err("ERR TSDB: unknown subtype, must be one of LABELS|VALUES".into()),
    };
    let mut found = Set::new();
    let mut collect = |labels: &Labels| {
        for (name, value) in labels.iter() {
            match label {
                None => found.insert(name.to_vec()),
                Some(label) => name == label && found.insert(value.to_vec()),
            };
        }
    };
    match rest {
        [] => index::for_each_distinct(view, label, collect)?,
        [keyword, ..] if !is(keyword, "FILTER") => return Err("ERR TSDB: unknown argument, expected FILTER".into()),
        [_] => return Err("ERR TSDB: FILTER given with no filter expressions".into()),
        [_, filters @ ..] => index::for_each_match(view, &Filter::parse(filters)?, Foreign::Skip, |_, series, _| {
            collect(&series.outline.labels);
            Ok(())
        })?,
    }
    Ok(found)
}

/// TS.MGET [LATEST] [WITHLABELS] [SELECTED_LABELS label ...] FILTER filter [filter ...] -- the last
/// sample of each matching series.
#[command(read, waits, finds_keys, name = "TS.MGET")]
fn get(view: &View, first: Value, rest: OneOrMore<Vec<u8>>) -> Result<Encoded> {
    let words = [&[&*first][..], &words::borrowed(&rest)].concat();
    let filter_at = Words(&words).position("FILTER").ok_or_else(|| Error::wrong_count("TS.MGET"))?;
    let options = Words(&words[..filter_at]);
    let shown = Shown::parse(options)?;
    let filter = Filter::parse(&words[filter_at + 1..])?;

    let mut out = Output::new(view);
    let mark = out.mark();
    let mut count = 0;
    index::for_each_match(view, &filter, Foreign::Fail, |key, series, _| {
        out.entry(key, 2);
        out.labels(shown.of(&series.outline.labels));
        out.sample(newest(view, key, series, options.has("LATEST"))?);
        count += 1;
        out.check_length()
    })?;
    out.end_entries(mark, count);
    out.finish()
}

/// TS.MRANGE from to [option ...] [WITHLABELS] [SELECTED_LABELS label ...] [EXCLUDEEMPTY] FILTER
/// filter [filter ...] [GROUPBY label REDUCE reducer] -- like TS.RANGE, for each matching series or
/// group.
#[command(read, waits, finds_keys, name = "TS.MRANGE")]
fn range(view: &View, from: Value, to: Value, options: OneOrMore<Vec<u8>>) -> Result<Encoded> {
    read_ranges(view, "TS.MRANGE", &words::range(&from, &to, &options), Direction::Forward)
}

/// TS.MREVRANGE from to [option ...] FILTER filter [filter ...] [GROUPBY label REDUCE reducer] --
/// like TS.MRANGE, with the newest sample first.
#[command(read, waits, finds_keys, name = "TS.MREVRANGE")]
fn reverse_range(view: &View, from: Value, to: Value, options: OneOrMore<Vec<u8>>) -> Result<Encoded> {
    read_ranges(view, "TS.MREVRANGE", &words::range(&from, &to, &options), Direction::Backward)
}

fn read_ranges(view: &View, command: &str, words: &[&[u8]], direction: Direction) -> Result<Encoded> {
    let filter_at = Words(&words[2..]).position("FILTER").map(|position| position + 2);
    let (head, tail) = words.split_at(filter_at.unwrap_or(words.len()));
    let query = Query::parse(command, head, 1, direction)?;
    let [_, tail @ ..] = tail else { return Err("ERR TSDB: missing FILTER argument".into()) };
    let options = Words(head);
    let shown = Shown::parse(options)?;
    if options.has("GROUPBY") {
        return Err("ERR TSDB: GROUPBY should always come after filter".into());
    }
    let (filters, grouping) = tail.split_at(Words(tail).position("GROUPBY").unwrap_or(tail.len()));
    if filters.is_empty() {
        return Err("ERR TSDB: missing labels for filter argument".into());
    }
    let filter = Filter::parse(filters)?;
    let excludes_empty = options.has("EXCLUDEEMPTY");

    let mut out = Output::new(view);
    if grouping.is_empty() {
        write_each(view, &filter, &query, &shown, excludes_empty, &mut out)?;
    } else if excludes_empty || Words(grouping.get(2..).unwrap_or_default()).has("EXCLUDEEMPTY") {
        return Err("ERR TSDB: EXCLUDEEMPTY is not allowed with GROUPBY".into());
    } else {
        groups::write(view, &filter, &query, &shown, Grouping::parse(command, grouping, &query)?, &mut out)?;
    }
    out.finish()
}

fn write_each(
    view: &View,
    filter: &Filter,
    query: &Query,
    shown: &Shown,
    excludes_empty: bool,
    out: &mut Output,
) -> Result<()> {
    let aggregators = Vec::from_iter(query.aggregators(0).iter().copied().map(Aggregator::lowercase_name));
    let details = (out.protocol == Protocol::Resp3).then(|| Map::from([("aggregators", aggregators)]));
    let mark = out.mark();
    let mut count = 0;
    index::for_each_match(view, filter, Foreign::Fail, |key, series, parts| {
        let entry = out.mark();
        out.entry(key, 2 + usize::from(details.is_some()));
        out.labels(shown.of(&series.outline.labels));
        if let Some(details) = &details {
            out.put(details);
        }
        if query.run(view, (key, series, &parts), 0)?.write(out)? == 0 && excludes_empty {
            out.undo(entry);
        } else {
            count += 1;
        }
        out.check_length()
    })?;
    out.end_entries(mark, count);
    Ok(())
}

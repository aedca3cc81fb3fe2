//! Reads all records of an engine from a view.

use super::is_within;
use crate::component_store::ComponentStore;
use outboard_sandbox::{Applier, TableMap};
use outboard_store::{Change, StoreError, Table, Transaction, View};
use outboard_wire::client::engine_title;
use outboard_wire::engine_change::ChangeSide;
use outboard_wire::limits::CONVERT_RECORDS_MAX;
use std::collections::BTreeSet;
use std::iter::Peekable;
use std::sync::Arc;

/// Records, each as a change that creates it. An error is a text for the operator.
pub(super) type Records = Box<dyn Iterator<Item = Result<Change, String>>>;

/// Maximum number of tables that are read at the same time.
const OPEN_TABLES_MAX: usize = 32;

/// The records of [`of`] in any order, in which those with the same key usually follow each other.
/// Merging the pieces of a record is several times faster if they arrive together.
pub(super) fn by_key(
    components: &ComponentStore,
    side: &ChangeSide,
    range: Option<u32>,
    view: Arc<dyn View>,
) -> Result<Records, String> {
    if side.engine.publishes.is_some() {
        return of(components, side, range, view);
    }
    let mut tables = stored(view, side.generation, range).map_err(|error| error.to_string())?;
    let mut open: Vec<Peekable<Records>> = Vec::new();
    Ok(Box::new(std::iter::from_fn(move || {
        open.retain_mut(|table| table.peek().is_some());
        if open.is_empty() {
            open.extend(tables.by_ref().take(OPEN_TABLES_MAX).map(Iterator::peekable));
        }
        // An error has no key, and comes first.
        let heads = open.iter_mut().enumerate().filter_map(|(at, table)| Some((table.peek()?, at)));
        let (_, first) = heads.map(|(head, at)| (head.as_ref().ok().map(|record| &record.key), at)).min()?;
        open[first].next()
    })))
}

/// The records that an engine publishes or, if it does not, those of its tables, in the order of
/// their tables and keys. With a `range`, only those of that extension.
pub(super) fn of(
    components: &ComponentStore,
    side: &ChangeSide,
    range: Option<u32>,
    view: Arc<dyn View>,
) -> Result<Records, String> {
    if side.engine.publishes.is_none() {
        return Ok(Box::new(stored(view, side.generation, range).map_err(|error| error.to_string())?.flatten()));
    }
    let title = engine_title(&side.engine);
    let component = components.load(&side.engine.digest).ok_or_else(|| format!("this node lacks {title}"))?;
    let mut listing = Listing {
        applier: Applier::new(components.sandbox(), component, side.generation),
        txn: Transaction::new(view),
        last: None,
        limit: CONVERT_RECORDS_MAX,
    };
    let mut page = Vec::new().into_iter();
    let next = move || {
        if page.len() == 0 {
            match listing.next_page() {
                Ok(next) => page = next.into_iter(),
                Err(error) => return Some(Err(format!("{title} cannot list its records: {error}"))),
            }
        }
        page.next().map(Ok)
    };
    Ok(Box::new(std::iter::from_fn(next).fuse()))
}

/// The records of each table that has any.
fn stored(
    view: Arc<dyn View>,
    generation: u32,
    only: Option<u32>,
) -> Result<impl Iterator<Item = Records>, StoreError> {
    let map = TableMap::of(&*view, generation)?;
    // A table that was cleared or swapped is not stored in the order of its number.
    let mut numbers = BTreeSet::new();
    for mut range in map.record_ranges(only) {
        while !range.is_empty()
            && let Some(first) = view.clone().records_between((range.start, b""), range.end).next()
        {
            let (table, ..) = first?;
            numbers.extend(map.number(table).filter(|number| is_within(only, *number)));
            range.start = Table(table.0 + 1);
        }
    }
    Ok(numbers.into_iter().map(move |number| -> Records {
        let table = Table::engine(generation, number);
        Box::new(view.clone().range(map.table_of(number), b"", None, false).map(move |record| match record {
            Ok((key, value)) => Ok(Change { table, key, before: None, after: Some(value) }),
            Err(error) => Err(error.to_string()),
        }))
    }))
}

/// Lists published records.
struct Listing {
    applier: Applier,
    txn: Transaction,
    last: Option<Change>,
    limit: u32,
}

impl Listing {
    fn next_page(&mut self) -> Result<Vec<Change>, String> {
        loop {
            let after = self.last.as_ref().map(|last| (last.table.number(), &last.key[..]));
            match self.applier.published_records(&mut self.txn, after, self.limit).map_err(|fault| fault.to_string())? {
                Ok(page) => {
                    self.last = page.last().cloned();
                    self.limit = (self.limit * 2).min(CONVERT_RECORDS_MAX);
                    return Ok(page);
                }
                // The records may be too large for the engine's memory.
                Err(_) if self.limit > 1 => self.limit = (self.limit / 8).max(1),
                Err(reason) => return Err(reason),
            }
        }
    }
}

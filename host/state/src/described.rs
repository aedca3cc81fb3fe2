//! The description that a cluster keeps with its tables, and its comparison with that of a new
//! engine. The crate `outboard-tables` has the rules; this module supplies the facts.
//!
//! The description is a record of the generation, so snapshots and backups have it. It is written
//! at each switch, and always read together with the description of the active engine.

use crate::control::{ActiveEngine, ChangeRefusal};
use outboard_sandbox::TableMap;
use outboard_store::{StoreError, Table, Transaction};
use outboard_tables::{DESCRIPTION_BYTES_MAX, Description, Extension, Plan, Route, Stock, Upgrade, first_of, range_of};
use outboard_wire::command::{Conversion, EngineRecord, Layout};
use outboard_wire::manifest::Manifest;
use outboard_wire::table_change::ChangeTables;
use std::collections::BTreeSet;

/// Maximum number of tables without a description that are looked at in one part.
const UNDESCRIBED_TABLES_MAX: usize = 256;
/// Maximum length of the description that a cluster keeps, in bytes.
const KEPT_BYTES_MAX: usize = 2 * DESCRIPTION_BYTES_MAX;

/// The engine that runs, and its tables.
#[derive(Copy, Clone)]
pub struct Running<'a> {
    /// Its record and layouts.
    pub active: &'a ActiveEngine,
    /// Its manifest.
    pub manifest: &'a Manifest,
    /// Its own description.
    pub tables: &'a Description,
    /// The generation of its tables.
    pub generation: u32,
}

/// The tables of a generation on which an engine with this description runs.
pub(crate) fn kept(txn: &Transaction, generation: u32, engine: &Description) -> Result<Description, StoreError> {
    let (table, key) = TableMap::description_record(generation);
    let stored = txn.get(table, key)?.unwrap_or_default();
    Ok(parse(&String::from_utf8_lossy(&stored)).used_by(engine))
}

/// Reads a description that a node has written. A backup can have any text in its place, which then
/// describes nothing.
pub fn parse(text: &str) -> Description {
    text.parse().unwrap_or_default()
}

/// Stores the description of a generation.
pub(crate) fn keep(txn: &mut Transaction, generation: u32, tables: &Description) -> Result<(), StoreError> {
    let (table, key) = TableMap::description_record(generation);
    if tables.parts.iter().any(|part| part.first != 0 || !part.tables.is_empty()) {
        return txn.put(table, key, tables.to_string().into_bytes());
    }
    if txn.get(table, key)?.is_some() { txn.remove(table, key) } else { Ok(()) }
}

/// The first table number of the extension that a conversion converts, or 0 if it converts a base.
fn converted_part(conversion: &Conversion) -> u32 {
    conversion.extension().map_or(0, |name| range_of(&name))
}

/// The route of a conversion that one of these engines has. The first one takes precedence.
pub(crate) fn route(conversion: &Conversion, engines: [&Description; 2]) -> Route {
    let [source, target] = [&conversion.source, &conversion.target].map(Layout::to_string);
    let [one, other] = engines.map(|engine| Route::of_conversion(engine, &source, &target, converted_part(conversion)));
    if matches!(one, Route::Converted { rules: Some(_), .. }) { one } else { other }
}

/// Plans an upgrade to the engine `to`, whose description is `new`. `converts` says whether the
/// layouts need a conversion. The inner error is a reason for refusing it.
pub fn plan(
    txn: &Transaction,
    Running { active, manifest, tables, generation }: Running<'_>,
    (to, new): (&EngineRecord, &Description),
    converts: bool,
) -> Result<Result<(Plan, ChangeTables), ChangeRefusal>, StoreError> {
    let kept = kept(txn, generation, tables)?;
    let conversion = active.engine.on(active.layouts.clone()).conversion_to(&to.on(BTreeSet::new()));
    let route = if converts { route(&conversion, [new, tables]) } else { Route::Automatic };
    let layouts: BTreeSet<Layout> = active.layouts.iter().flat_map(|layout| layout.parts().skip(1)).collect();
    // The highest number of each name.
    let latest = layouts.iter().filter(|one| !layouts.iter().any(|it| it.name == one.name && it.number > one.number));
    let extension = |layout @ Layout { name, number }: &Layout| {
        let own = active.engine.layout.parts().skip(1).find(|own| own.name == *name);
        let commands = manifest.commands.iter().filter(|_| own.is_some()).map(|command| command.name.clone());
        Extension {
            name: layout.name.clone(),
            number: own.as_ref().map_or(*number, |own| own.number),
            commands: commands.collect(),
        }
    };
    let extensions: Vec<Extension> = latest.map(extension).collect();
    let mut parts: BTreeSet<u32> = extensions.iter().map(|extension| range_of(&extension.name)).collect();
    parts.extend(kept.tables().chain(new.tables()).map(|table| first_of(table.number)));
    let stock = stock(txn, generation, &parts, kept.tables().chain(new.tables()).map(|table| table.number))?;
    let plan = Plan::of(&Upgrade { kept: &kept, stock: &stock, new, route: &route, extensions: &extensions });
    let only_part = match converts {
        true => (active.engine.publishes.is_none() && to.publishes.is_none()).then(|| converted_part(&conversion)),
        false => plan.reshaped.first().copied().filter(|_| plan.reshaped.len() == 1),
    };
    let tables = ChangeTables {
        change: 0,
        old: plan.old.to_string(),
        new: new.to_string(),
        is_automatic: !plan.reshaped.is_empty(),
        range: only_part.filter(|first| *first != 0),
    };
    if plan.new.to_string().len() > KEPT_BYTES_MAX || tables.old.len() > KEPT_BYTES_MAX + DESCRIPTION_BYTES_MAX {
        return Ok(Err(ChangeRefusal::LongDescription { bytes_max: KEPT_BYTES_MAX }));
    }
    Ok(Ok((plan, tables)))
}

/// The tables with records among the described ones and the first others of these parts.
fn stock(
    txn: &Transaction,
    generation: u32,
    parts: &BTreeSet<u32>,
    described: impl Iterator<Item = u32>,
) -> Result<Stock, StoreError> {
    let mut stock = Stock::new();
    if parts.is_empty() {
        return Ok(stock);
    }
    let map = TableMap::load(generation, |table, key| txn.get(table, key))?;
    let mut look_between = |start: Table, end: Table| -> Result<Option<Table>, StoreError> {
        let Some((table, _, value)) = txn.records_between((start, b""), end, 1, 1)?.pop() else { return Ok(None) };
        stock.extend(map.number(table).map(|number| (number, value.first_chunk().copied().map(u32::from_le_bytes))));
        Ok(Some(Table(table.0 + 1)))
    };
    for table in described.map(|number| map.table_of(number)).collect::<BTreeSet<Table>>() {
        look_between(table, Table(table.0 + 1))?;
    }
    for first in parts {
        let mut left = UNDESCRIBED_TABLES_MAX;
        for mut range in map.record_ranges(Some(*first).filter(|first| *first != 0)) {
            while left > 0
                && !range.is_empty()
                && let Some(next) = look_between(range.start, range.end)?
            {
                (range.start, left) = (next, left - 1);
            }
        }
    }
    Ok(stock)
}

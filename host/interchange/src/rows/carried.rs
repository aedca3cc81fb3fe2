//! Decides which tables an export carries, and names all others that have records.

use super::NamedTable;
use crate::loss::{LeftOut, Loss};
use outboard_state::inventory::Inventory;
use outboard_tables::Shape;
use outboard_wire::tables::TablesInfo;
use outboard_wire::timers;

/// Maximum number of tables in one note.
const NAMED_MAX: usize = 10;

/// What an export has besides keys, and what it lacks.
#[derive(Default, Debug)]
pub struct Carried {
    /// The tables whose rows it has. Counters come first, so that an import that ends early leaves
    /// no row with an id that is still to be handed out.
    pub tables: Vec<NamedTable>,
    /// Whether the cluster may have timers.
    pub has_timers: bool,
    /// Whether the module `search` has records. Its commands list the indexes.
    pub has_search: bool,
    /// What it lacks.
    pub left_out: Vec<LeftOut>,
}

impl Carried {
    /// `used` are the tables that have records. `has_keys` says whether the export has the keys of
    /// the base, which stand for its undeclared tables. `filter` is a flag that selects only keys.
    pub fn of(
        info: &TablesInfo,
        declared: Vec<NamedTable>,
        used: &[u32],
        has_keys: bool,
        filter: Option<&str>,
    ) -> Carried {
        if info.engine.publishes.is_some() {
            let names = declared.iter().map(|table| table.name.clone());
            let names = names.chain(info.extensions.iter().map(|name| format!("those of {name}")));
            let why = format!("because {} has a storage of its own", info.engine.name);
            let tables = listed(names.collect()).map(|tables| Loss::Tables.of(format!("{tables}, {why}")));
            let timers = used.contains(&timers::table_of(0)).then(|| Loss::Timers.of(format!("the timers, {why}")));
            return Carried { left_out: tables.into_iter().chain(timers).collect(), ..Carried::default() };
        }

        let inventory = Inventory::of(info, used, has_keys);
        let mut tables = declared;
        tables.retain(|named| inventory.declared.contains(&named.table.number));
        tables.sort_by_key(|named| named.table.shape != Shape::Counter);

        let mut left_out = Vec::new();
        if let Some(flag) = filter {
            let names = listed(tables.drain(..).map(|table| table.name).collect());
            left_out.extend(names.map(|tables| Loss::Tables.of(format!("{tables}, because {flag} selects only keys"))));
        }
        for watches in inventory.watches {
            left_out.push(Loss::ModuleData.of(format!("{watches}; create them again after an import")));
        }
        for (owner, numbers) in inventory.undeclared {
            let what = |tables| format!("{tables} of {owner}, which `tables` in engine! does not declare");
            left_out.extend(listed(numbers.iter().map(u32::to_string).collect()).map(|it| Loss::Tables.of(what(it))));
        }
        for owner in inventory.of_sdk {
            left_out.push(Loss::Tables.of(format!("what the SDK keeps for {owner}")));
        }
        Carried { tables, has_timers: inventory.has_timers, has_search: inventory.has_search, left_out }
    }

    /// The lines that name the layouts of later rows, so that an import can refuse them before it
    /// writes anything. If all rows have the same layout, the first row does that.
    pub fn layout_lines(&self) -> Vec<String> {
        let has_several = self.tables.windows(2).any(|pair| pair[0].first != pair[1].first);
        self.tables.iter().filter(|_| has_several).map(|table| table.begin_line("layout") + "}").collect()
    }
}

/// `the table A`, or `the tables A, B`.
fn listed(names: Vec<String>) -> Option<String> {
    match &names[..] {
        [] => None,
        [name] => Some(format!("the table {name}")),
        _ if names.len() <= NAMED_MAX => Some(format!("the tables {}", names.join(", "))),
        _ => Some(format!("the tables {} and {} more", names[..NAMED_MAX].join(", "), names.len() - NAMED_MAX)),
    }
}

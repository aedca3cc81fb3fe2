//! Decides which tables an export carries, and names all others that have records.

use super::NamedTable;
use crate::loss::{LeftOut, Loss};
use outboard_tables::{DERIVED_TABLES, Description, INDEX_TABLES, RANGE_TABLES, Shape, range_of};
use outboard_wire::tables::TablesInfo;
use outboard_wire::timers;
use std::collections::{BTreeMap, BTreeSet};

/// Set in the number of a table whose keys the host counts.
const INDEXED: u32 = 1 << 31;
/// The tables from this number on belong to the host.
const HOST_TABLES: u32 = 1 << 30;
/// The SDK keeps its own tables at the end of the numbers of a base, and of each extension.
const BASE_TABLES: u32 = 1_000_000_000;
const SDK_TABLES: u32 = 100;
/// The SDK's table of the settings of modules.
const SETTINGS_TABLE: u32 = 999_999_930;
/// Maximum number of tables in one note.
const NAMED_MAX: usize = 10;

/// What an export has besides keys, and what it lacks.
#[derive(Default, Debug)]
pub struct Carried {
    /// The tables whose rows it has. Counters come first, so that an import that ends early leaves
    /// no row with an id that is still to be handed out.
    pub tables: Vec<NamedTable>,
    /// Whether it has timers.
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
            let left_out = listed(names.collect()).map(|tables| Loss::Tables.of(format!("{tables}, {why}")));
            return Carried { left_out: left_out.into_iter().collect(), ..Carried::default() };
        }
        let mut rest: BTreeSet<u32> = used.iter().copied().filter(|number| number & !INDEXED < HOST_TABLES).collect();
        // Settings are no data, like those that `redis` keeps in a table of its own.
        rest.remove(&SETTINGS_TABLE);
        let mut tables = declared;
        for named in tables.iter().filter(|named| named.table.rows().is_some()) {
            rest.remove(&(named.table.number + INDEX_TABLES));
        }
        tables.retain(|named| rest.remove(&named.table.number));
        tables.sort_by_key(|named| named.table.shape != Shape::Counter);
        let mut left_out = Vec::new();
        if let Some(flag) = filter {
            let names = listed(tables.drain(..).map(|table| table.name).collect());
            left_out.extend(names.map(|tables| Loss::Tables.of(format!("{tables}, because {flag} selects only keys"))));
        }
        let firsts = info.extensions.iter().map(|name| range_of(name)).chain([0]);
        let has_timers = firsts.filter(|first| rest.remove(&timers::table_of(*first))).count() > 0;
        if let Some(flag) = filter.filter(|_| has_timers) {
            left_out.push(Loss::Timers.of(format!("the timers, because {flag} selects only keys")));
        }
        let description = info.description.parse::<Description>();
        let mut parts = description.iter().flat_map(|description| &description.parts);
        let search = parts.find(|part| part.name == "search" && part.commands.iter().any(|name| name == "FT._LIST"));
        let is_of_search = |number: &u32| {
            search.is_some_and(|part| (part.first..part.first + RANGE_TABLES).contains(&(number & !INDEXED)))
        };
        let has_search = rest.iter().any(is_of_search);
        rest.retain(|number| !is_of_search(number));
        // An import derives these tables again, but it lacks the watches that commands have added.
        rest.retain(|number| !DERIVED_TABLES.contains(number));
        for trigger in description.iter().flat_map(Description::triggers) {
            let (what, table) = trigger.definitions.clone().unwrap_or(("watches".to_owned(), trigger.table));
            if trigger.has_named_watches() && used.contains(&table) && !is_of_search(&table) {
                let what = format!("the {what} of {}; create them again after an import", trigger.module);
                left_out.push(Loss::ModuleData.of(what));
            }
            rest.retain(|number| *number != trigger.table && !trigger.declares(*number));
        }
        let (mut undeclared, mut of_sdk) = (BTreeMap::<String, Vec<String>>::new(), BTreeSet::new());
        for number in rest.into_iter().map(|number| number & !INDEXED) {
            let extension = info.extensions.iter().find(|name| range_of(name) == number - number % RANGE_TABLES);
            let (owner, own, end) = match extension {
                Some(name) => (format!("the extension {name}"), number % RANGE_TABLES, RANGE_TABLES),
                None => (format!("the layout {}", info.engine.layout.base()), number, BASE_TABLES),
            };
            if (end - SDK_TABLES..end).contains(&own) {
                // The last one has only notes for the way back of a conversion.
                of_sdk.extend((own != end - 1).then_some(owner));
            } else if extension.is_some() || !has_keys {
                undeclared.entry(owner).or_default().push(own.to_string());
            }
        }
        left_out.extend(undeclared.into_iter().filter_map(|(owner, numbers)| {
            Some(
                Loss::Tables.of(format!("{} of {owner}, which `tables` in engine! does not declare", listed(numbers)?)),
            )
        }));
        left_out.extend(of_sdk.into_iter().map(|owner| Loss::Tables.of(format!("what the SDK keeps for {owner}"))));
        Carried { tables, has_timers: has_timers && filter.is_none(), has_search, left_out }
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

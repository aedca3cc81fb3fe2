//! Sorts the tables that have records by what they mean for a copy of the keys.
//!
//! Tables that an import derives again, and the settings of modules, appear nowhere.

use outboard_tables::{DERIVED_TABLES, Description, INDEX_TABLES, RANGE_TABLES, range_of};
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

/// What a cluster stores besides keys.
#[derive(Default, Debug)]
pub struct Inventory {
    /// The numbers of the declared tables.
    pub declared: BTreeSet<u32>,
    /// The numbers of the other tables, for each extension or layout.
    pub undeclared: BTreeMap<String, Vec<u32>>,
    /// The extensions and layouts for which the SDK keeps something.
    pub of_sdk: BTreeSet<String>,
    /// Names the watches that commands have added to each trigger.
    pub watches: Vec<String>,
    /// Whether a table of timers has records. These may all be bound or internal timers.
    pub has_timers: bool,
    /// Whether the module `search` has records. Its commands list the indexes.
    pub has_search: bool,
}

impl Inventory {
    /// `used` are the tables that have records. `has_keys` says whether the keys of the base can be
    /// copied, which then stand for its undeclared tables.
    pub fn of(info: &TablesInfo, used: &[u32], has_keys: bool) -> Inventory {
        let description = info.description.parse::<Description>();
        let parts = || description.iter().flat_map(|description| &description.parts);
        let mut inventory = Inventory::default();
        let mut rest: BTreeSet<u32> = used.iter().copied().filter(|number| number & !INDEXED < HOST_TABLES).collect();
        rest.remove(&SETTINGS_TABLE);

        for table in parts().flat_map(|part| &part.tables) {
            if table.rows().is_some() {
                rest.remove(&(table.number + INDEX_TABLES));
            }
            inventory.declared.extend(rest.take(&table.number));
        }

        for first in info.extensions.iter().map(|name| range_of(name)).chain([0]) {
            inventory.has_timers |= rest.remove(&timers::table_of(first));
        }

        let search = parts().find(|part| part.name == "search" && part.commands.iter().any(|name| name == "FT._LIST"));
        let is_of_search = |number: &u32| {
            search.is_some_and(|part| (part.first..part.first + RANGE_TABLES).contains(&(number & !INDEXED)))
        };
        inventory.has_search = rest.iter().any(is_of_search);
        rest.retain(|number| !is_of_search(number));

        // An import derives these tables again, but it lacks the watches that commands have added.
        rest.retain(|number| !DERIVED_TABLES.contains(number));
        for trigger in description.iter().flat_map(Description::triggers) {
            let (what, table) = trigger.definitions.clone().unwrap_or(("watches".to_owned(), trigger.table));
            if trigger.has_named_watches() && used.contains(&table) && !is_of_search(&table) {
                inventory.watches.push(format!("the {what} of {}", trigger.module));
            }
            rest.retain(|number| *number != trigger.table && !trigger.declares(*number));
        }

        for number in rest {
            inventory.add_unknown(info, number & !INDEXED, has_keys);
        }
        inventory
    }

    fn add_unknown(&mut self, info: &TablesInfo, number: u32, has_keys: bool) {
        let extension = info.extensions.iter().find(|name| range_of(name) == number - number % RANGE_TABLES);
        let (owner, own, end) = match extension {
            Some(name) => (format!("the extension {name}"), number % RANGE_TABLES, RANGE_TABLES),
            None => (format!("the layout {}", info.engine.layout.base()), number, BASE_TABLES),
        };
        if (end - SDK_TABLES..end).contains(&own) {
            // The last one has only notes for the way back of a conversion.
            self.of_sdk.extend((own != end - 1).then_some(owner));
        } else if extension.is_some() || !has_keys {
            self.undeclared.entry(owner).or_default().push(own);
        }
    }

    /// Whether there are tables or watches that no keys stand for.
    pub fn has_tables(&self) -> bool {
        !(self.declared.is_empty() && self.undeclared.is_empty() && self.of_sdk.is_empty() && self.watches.is_empty())
    }
}

//! Decides which differences between the writes of two engines an operator should hear of.

use crate::triggers;
use outboard_sandbox::Component;
use outboard_store::{StoreError, Transaction};
use outboard_tables::{DERIVED_TABLES, Description, Trigger, TriggerKind, first_of};
use outboard_wire::conversion_check::quote;
use outboard_wire::engine_version::base_version;

/// The tables in which `redis` keeps compiled scripts and functions. Each build compiles them again.
const REDIS_BYTECODE: [u32; 3] = [64, 68, 69];

/// The engines of a trial, after the old one has run a command.
pub(super) struct Disagreement<'a> {
    pub(super) engines: [&'a Component; 2],
    /// The tables in which the writes are compared.
    pub(super) tables: &'a Description,
    pub(super) txn: &'a Transaction,
    /// The generation of the old engine.
    pub(super) generation: u32,
    /// The name of the command.
    pub(super) command: &'a [u8],
}

impl Disagreement<'_> {
    /// Describes a record that differs, unless its table is rebuilt after the switch or has no data.
    pub(super) fn describe(&self, table: u32, key: &[u8]) -> Result<Option<String>, StoreError> {
        let [old, new] = self.engines.map(Component::triggers);
        let is_kept = |trigger: &Trigger| trigger.continues(old) && trigger.continues(new);
        let all = || old.iter().chain(new);
        if DERIVED_TABLES.contains(&table) || all().any(|trigger| trigger.own_tables.contains(&table)) {
            // The cluster finds any change of a function by itself, and rebuilds.
            for trigger in new.iter().filter(|trigger| is_kept(trigger) && trigger.kind != TriggerKind::Function) {
                if let Some(name) = triggers::derived_name(self.txn, self.generation, trigger, table)? {
                    return Ok(Some(format!("{trigger} derives other rows in {name}; raise its `revision`")));
                }
            }
            return Ok(None);
        }
        let may_derive =
            |it: &Trigger| it.is_short() && first_of(it.table) == first_of(table) && !self.is_command_of(table);
        if self.is_up_to_redis(table) || all().any(|it| it.table == table || !is_kept(it) && may_derive(it)) {
            return Ok(None);
        }
        let in_bytes = || format!("the record {} of {}", quote(key), self.tables.show_number(table));
        Ok(Some(self.tables.show_record(table, key).unwrap_or_else(in_bytes)))
    }

    /// Whether `redis` may store the same data as other bytes in this table.
    fn is_up_to_redis(&self, table: u32) -> bool {
        let manifests = self.engines.map(Component::manifest);
        let [old, new] = manifests.map(|it| base_version(&it.version, &it.layout));
        manifests.iter().all(|it| it.layout.base().name == "redis")
            && (REDIS_BYTECODE.contains(&table) || old != new && first_of(table) == 0)
    }

    /// Whether the command belongs to the extension that has this table.
    fn is_command_of(&self, table: u32) -> bool {
        let names = self.tables.part(first_of(table)).into_iter().flat_map(|part| &part.commands);
        names.filter_map(|name| name.split('|').next()).any(|name| name.as_bytes().eq_ignore_ascii_case(self.command))
    }
}

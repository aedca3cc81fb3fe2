//! What an upgrade does with the tables that engines describe, and with timers.

use super::names::Names;
use crate::error::{CliError, Code};
use outboard_node::losses::are_keys_given_up;
use outboard_tables::{Finding, Passage, Plan, Route};
use outboard_wire::conversion_check::TableName;
use outboard_wire::table_change::TablePlan;

/// What an upgrade would do with the tables. It is empty if no node can tell; the cluster makes the
/// same checks at the switch.
#[derive(Clone, Default)]
pub(crate) struct TableChanges {
    pub(crate) plan: TablePlan,
    /// The tables before the switch, and those of the new engine.
    pub(crate) names: [Names; 2],
    /// What the cluster does with the tables, if it converts them itself.
    automatic: Passage,
    /// What the operator gives up.
    pub(crate) allowed: Vec<TableName>,
}

impl TableChanges {
    pub(crate) fn new(plan: TablePlan, allow_loss: &[String]) -> Result<TableChanges, CliError> {
        let names = Names::of(&plan.tables);
        let automatic = match plan.tables.is_automatic {
            true => Passage::forward(&names[0].0.tables, &names[1].0.tables, &Route::Automatic),
            false => Passage::default(),
        };
        let mut changes = TableChanges { allowed: names[0].resolve(allow_loss)?, plan, names, automatic };
        // The cluster asks for the table, and then leaves out exactly these fields.
        for table in changes.names[0].0.tables.tables().map(|table| TableName(table.number)) {
            if !changes.allowed.contains(&table) && changes.lost(table.0).iter().all(|it| changes.allowed.contains(it))
            {
                changes.allowed.push(table);
            }
        }
        // Giving up a key type or a member gives up all fields within it.
        let allowed = changes.allowed.iter().copied().collect();
        for field in changes.names[0].0.tables.key_fields() {
            let name = TableName::of_keys(&field, true);
            if are_keys_given_up(&allowed, &field) && changes.plan.findings.iter().any(|(table, _)| *table == name.0) {
                changes.allowed.extend((!allowed.contains(&name)).then_some(name));
            }
        }
        Ok(changes)
    }

    /// What a finding about a table stands for: some of its fields, or all its records.
    fn lost(&self, table: u32) -> Vec<TableName> {
        match &self.automatic.dropped_fields(table)[..] {
            [] => vec![TableName(table)],
            fields => fields.iter().map(|field| TableName::of_field(table, field)).collect(),
        }
    }

    /// Fails if the upgrade would lose or misread records that are not given up.
    pub(crate) fn check(&self, is_strict: bool) -> Result<(), CliError> {
        let findings = self.plan.findings.iter().map(|(table, text)| Finding { table: *table, text: text.clone() });
        let findings: Vec<Finding> = findings.collect();
        if let Some(reason) = Plan::refusal(&findings, |table| self.allowed.contains(&TableName(table))) {
            let renames = findings.iter().filter_map(|finding| self.automatic.advise_rename(finding.table));
            let give_up =
                self.names[0].advise(findings.iter().flat_map(|finding| self.lost(finding.table)), "every record");
            let help = renames.chain([give_up]).collect::<Vec<_>>().join("; ");
            return Err(CliError::new(Code::UpgradeRefused, format!("the switch would lose data: {reason}")).help(help));
        }
        match self.plan.doubts.first().filter(|_| is_strict) {
            Some(doubt) => Err(CliError::new(Code::UpgradeRefused, format!("the check failed: {doubt}"))
                .help("correct the engine, or leave out --strict if that is intended")),
            None => Ok(()),
        }
    }
}

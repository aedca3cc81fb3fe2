//! What an upgrade does with the tables that engines describe, and with timers.

use super::names::Names;
use super::upgrade::step;
use crate::error::{CliError, Code};
use outboard_client::Client;
use outboard_node::AdmittedEngine;
use outboard_tables::{Finding, Passage, Plan, Route};
use outboard_wire::command::EngineRecord;
use outboard_wire::conversion_check::TableName;
use outboard_wire::table_change::{TablePlan, TablePlanRequest};
use serde_json::{Value, json};

/// What an upgrade would do with the tables. It is empty if no node can tell; the cluster makes the
/// same checks at the switch.
#[derive(Clone, Default)]
pub(super) struct TableChanges {
    plan: TablePlan,
    /// The tables before the switch, and those of the new engine.
    pub(super) names: [Names; 2],
    /// What the cluster does with the tables, if it converts them itself.
    automatic: Passage,
    /// What the operator gives up.
    pub(super) allowed: Vec<TableName>,
}

impl TableChanges {
    /// Asks a node. An engine that is not staged has to be given.
    pub(super) async fn of(
        client: &Client,
        (engine, unstaged): (&EngineRecord, Option<&AdmittedEngine>),
        allow_loss: &[String],
    ) -> Result<TableChanges, CliError> {
        let description = unstaged.map(|engine| engine.tables().to_string());
        let request = TablePlanRequest { engine: Some(engine.clone()), description };
        let plan = match unstaged {
            Some(engine) => client.table_plan_with(&request, &engine.timer_commands()).await?,
            None => client.table_plan(&request).await?,
        };
        let plan = plan.unwrap_or_default();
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
        Ok(changes)
    }

    /// What a finding about a table stands for: some of its fields, or all its records.
    fn lost(&self, table: u32) -> Vec<TableName> {
        match &self.automatic.dropped_fields(table)[..] {
            [] => vec![TableName(table)],
            fields => fields.iter().map(|field| TableName::of_field(table, field)).collect(),
        }
    }

    /// Whether the cluster converts rows although the layout stays.
    pub(super) fn is_automatic(&self) -> bool {
        self.plan.tables.is_automatic
    }

    /// Whether a conversion would cover only the tables of an extension.
    pub(super) fn is_only_extension(&self) -> bool {
        self.plan.tables.range.is_some()
    }

    /// Fails if the upgrade would lose or misread records that are not given up.
    pub(super) fn check(&self, is_strict: bool) -> Result<(), CliError> {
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

    /// Changes that may be mistakes.
    pub(super) fn doubts(&self) -> &[String] {
        &self.plan.doubts
    }

    /// What cannot be checked. It stops nothing.
    pub(super) fn unchecked(&self) -> &[String] {
        &self.plan.unchecked
    }

    /// The lines below the heading of an upgrade.
    pub(super) fn lines(&self) -> Vec<String> {
        let changes = (!self.plan.changes.is_empty()).then(|| step("tables", &self.plan.changes.join("   ")));
        let given_up = self.plan.findings.iter().filter(|(table, _)| self.allowed.contains(&TableName(*table)));
        changes.into_iter().chain(given_up.map(|(_, text)| step("given up", text))).collect()
    }

    pub(super) fn document(&self) -> Value {
        let lost = self.plan.findings.iter().map(|(table, text)| {
            let table = TableName(*table);
            json!({ "table": table.to_string(), "name": self.names[0].name(table), "description": text })
        });
        json!({ "changes": self.plan.changes, "given_up": lost.collect::<Vec<_>>(), "unchecked": self.plan.unchecked })
    }
}

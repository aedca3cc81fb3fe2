//! What an upgrade does with the tables that engines describe, and their names in messages.

use super::upgrade::step;
use crate::did_you_mean;
use crate::error::{CliError, Code};
use outboard_client::Client;
use outboard_node::described;
use outboard_tables::{Description, Finding, INDEX_TABLES, Plan};
use outboard_wire::command::EngineRecord;
use outboard_wire::conversion_check::{Loss, Losses, TableName};
use outboard_wire::table_change::{TablePlan, TablePlanRequest};
use serde_json::{Value, json};

/// The tables of one engine. Those without a description go by their numbers.
#[derive(Clone, Default)]
pub(super) struct Names(Description);

impl Names {
    /// The tables of the old and of the new engine of a change that converts them.
    pub(super) async fn of_change(client: &Client, change: u64) -> Result<[Names; 2], CliError> {
        let plan = client.table_plan(&TablePlanRequest::default()).await?;
        let tables = plan.map(|plan| plan.tables).filter(|tables| tables.change == change).unwrap_or_default();
        Ok([tables.old, tables.new].map(|text| Names(described::parse(&text))))
    }

    /// `ORDERS`, or `table 3`.
    pub(super) fn table(&self, table: TableName) -> String {
        self.0.show_table(table.0).unwrap_or_else(|| format!("table {table}"))
    }

    /// `ORDERS and IDS`, or `tables 3, 4`.
    pub(super) fn list<'a>(&self, tables: impl Iterator<Item = &'a TableName>) -> Option<String> {
        let (named, others): (Vec<&TableName>, Vec<_>) = tables.partition(|table| self.0.show_table(table.0).is_some());
        let numbers: Vec<String> = others.iter().map(ToString::to_string).collect();
        let plural = if numbers.len() == 1 { "" } else { "s" };
        let numbers = (!numbers.is_empty()).then(|| format!("table{plural} {}", numbers.join(", ")));
        let all: Vec<String> = named.into_iter().map(|table| self.table(*table)).chain(numbers).collect();
        (!all.is_empty()).then(|| all.join(", "))
    }

    /// The name that a table has in `--allow-loss`, if it has one. Its indexes share it.
    pub(super) fn name(&self, TableName(number): TableName) -> Option<String> {
        let of_rows = || self.0.table(number.checked_sub(INDEX_TABLES)?).filter(|table| table.rows().is_some());
        self.0.table(number).or_else(of_rows).map(|table| self.0.unique_name(table))
    }

    pub(super) fn describe(&self, table: TableName, loss: &Loss) -> String {
        described::describe_loss(&self.0, table, loss)
    }

    pub(super) fn refusal(&self, losses: &Losses) -> Option<String> {
        losses.refusal_with(|table, loss| self.describe(table, loss))
    }

    /// How an operator can accept the loss of records in these tables.
    pub(super) fn give_up(&self, tables: impl IntoIterator<Item = TableName>) -> String {
        let mut words: Vec<String> = Vec::new();
        for word in tables.into_iter().map(|table| self.name(table).unwrap_or_else(|| table.to_string())) {
            words.extend((!words.contains(&word)).then_some(word));
        }
        format!("to give up these records, repeat the command with --allow-loss {}", words.join(","))
    }

    /// The tables that the words of `--allow-loss` mean.
    pub(super) fn resolve(&self, words: &[String]) -> Result<Vec<TableName>, CliError> {
        let mut tables = Vec::new();
        for word in words {
            match (word.parse::<TableName>(), &self.0.find(word)[..]) {
                (Ok(number), _) => tables.push(number),
                (Err(_), [table]) => {
                    tables.push(TableName(table.number));
                    tables.extend(table.rows().map(|_| TableName(table.number + INDEX_TABLES)));
                }
                (Err(help), _) => {
                    let names: Vec<String> = self.0.tables().map(|table| self.0.unique_name(table)).collect();
                    let nearest = did_you_mean::nearest(word, names.iter().map(String::as_str));
                    let message = format!("--allow-loss: {word:?} does not name one table of the running engine");
                    let help = nearest.map_or(help, |name| format!("did you mean {name}?"));
                    return Err(CliError::new(Code::Usage, message).help(help));
                }
            }
        }
        Ok(tables)
    }
}

/// What an upgrade would do with the tables. It is empty if no node can tell; the cluster makes the
/// same checks at the switch.
#[derive(Clone, Default)]
pub(super) struct TableChanges {
    plan: TablePlan,
    /// The tables before the switch, and those of the new engine.
    pub(super) names: [Names; 2],
    /// The tables that the operator gives up.
    pub(super) allowed: Vec<TableName>,
}

impl TableChanges {
    /// Asks a node. An engine that is not staged needs its `description`.
    pub(super) async fn of(
        client: &Client,
        (engine, description): (&EngineRecord, Option<String>),
        allow_loss: &[String],
    ) -> Result<TableChanges, CliError> {
        let request = TablePlanRequest { engine: Some(engine.clone()), description };
        let plan = client.table_plan(&request).await?.unwrap_or_default();
        let names = [&plan.tables.old, &plan.tables.new].map(|text| Names(described::parse(text)));
        Ok(TableChanges { allowed: names[0].resolve(allow_loss)?, plan, names })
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
            let help = self.names[0].give_up(findings.iter().map(|finding| TableName(finding.table)));
            return Err(CliError::new(Code::UpgradeRefused, format!("the switch would lose data: {reason}")).help(help));
        }
        match self.plan.doubts.first().filter(|_| is_strict) {
            Some(doubt) => Err(CliError::new(Code::UpgradeRefused, format!("the check failed: {doubt}"))
                .help("correct the engine's tables, or leave out --strict if that is intended")),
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

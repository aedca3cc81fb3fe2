//! What a cluster does with the tables that engines describe, on tables in memory.

use outboard_tables::{Description, Extension, Passage, Plan, Route, Stock, Upgrade};

use super::{MemoryTables, TestEngine};
use crate::conversion::{Change, Conversion};
use crate::describe::QUESTION;
use crate::engine::Engine;
use crate::extension::TableRange;
use crate::store::{ReadTables, Tables};

/// The described tables during a change.
pub(super) struct Described {
    pub(super) forward: Passage,
    pub(super) back: Passage,
    /// Whether the cluster would convert rows by itself.
    pub(super) is_automatic: bool,
    /// The tables after a rollback.
    pub(super) returned: Description,
}

impl TestEngine {
    fn description_text(&mut self, engine: &Engine) -> String {
        let Some(open) = engine.open else { return String::new() };
        QUESTION.set(Some(String::new()));
        // Only an engine that is put together by hand really opens, and it describes nothing.
        self.open(open).ok();
        QUESTION.take().unwrap_or_default()
    }

    pub(super) fn description(&mut self, engine: &Engine) -> Description {
        self.description_text(engine).parse().unwrap_or_else(|error| panic!("{}: {error}", engine.name))
    }

    /// Compares the tables with those of a new engine. Panics if it would lose or misread records.
    pub(super) fn plan_tables(
        &mut self,
        [old, new]: [&Engine; 2],
        [forward, back]: [Option<&Conversion>; 2],
    ) -> Described {
        let [of_old, of_new] = [old, new].map(|engine| self.description(engine));
        let route = |conversion: &Conversion| {
            let Conversion { source, target, .. } = *conversion;
            let converter = if new.conversion(source, target).is_some() { &of_new } else { &of_old };
            Route::of_conversion(converter, &source.to_string(), &target.to_string(), TableRange::of(source).stored(0))
        };
        let (there, back) =
            (forward.map_or(Route::Automatic, route), forward.and(back).map_or(Route::Automatic, route));
        let hash = |value: &[u8]| value.first_chunk().copied().map(u32::from_le_bytes);
        let stock: Stock = self.tables.records().map(|(table, _, value)| (table, hash(value))).collect();
        let extension = |(name, number): (&str, u32)| Extension {
            name: name.to_owned(),
            number,
            commands: old.commands.iter().map(|command| command.name.to_owned()).collect(),
        };
        let extensions = &Vec::from_iter(super::extensions::extensions(old.layout).map(extension));
        let kept = self.described.used_by(&of_old);
        let plan = Plan::of(&Upgrade { kept: &kept, stock: &stock, new: &of_new, route: &there, extensions });
        let forward = Passage::forward(&plan.old, &of_new, &there);
        if let Some(reason) = Plan::refusal(&plan.findings, |_| false) {
            let advice = plan.findings.iter().find_map(|finding| forward.advise_rename(finding.table));
            panic!("the upgrade would lose data: {reason}{}", advice.map(|it| format!("; {it}")).unwrap_or_default());
        }
        self.described = plan.new;
        let mut back = Passage::back(&plan.old, &of_new, &back, &there);
        back.merge_entries();
        Described { forward, back, is_automatic: !plan.reshaped.is_empty(), returned: plan.returned }
    }
}

/// Converts tables by their descriptions. The error names a row that cannot be converted.
pub(super) fn reshaped(passage: &Passage, tables: &mut MemoryTables) -> Result<(), String> {
    let mut changed = Vec::new();
    for (table, key, value) in tables.records() {
        let failed = move |reason: String| format!("{} cannot be converted: {reason}", name(passage, table, key));
        if let Some((path, entry)) = passage.merged_entries(table, key, value).first() {
            return Err(failed(format!("entries of {path} would merge, so that {entry} is lost")));
        }
        if let Some(records) = passage.convert(table, key, value).transpose().map_err(failed)? {
            changed.push((table, key.to_vec(), records));
        }
    }
    changed.iter().for_each(|(table, key, _)| tables.remove(*table, key));
    for (source, source_key, records) in &changed {
        for record @ (table, key, value) in records {
            if tables.get(*table, key).is_some() {
                tables.discard();
                return Err(format!(
                    "{} cannot be converted: {}",
                    name(passage, *source, source_key),
                    passage.conflict(record)
                ));
            }
            tables.put(*table, key, value);
        }
    }
    tables.keep();
    Ok(())
}

/// Says why the old engine would not find a record of these changes, if it would not.
pub(super) fn misplaced(back: &Passage, changes: &[Change]) -> Option<String> {
    changes.iter().find_map(|Change { table, key, .. }| {
        back.loss(*table).map(|reason| format!("{} would not come back: {reason}", name(back, *table, key)))
    })
}

fn name(passage: &Passage, table: u32, key: &[u8]) -> String {
    passage.source().show_record(table, key).unwrap_or_else(|| format!("a record of table {table}"))
}

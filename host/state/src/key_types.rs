//! Finds the keys of modules' types that the other engine of a change would not read. They stay in
//! place, so no conversion sees them. The crate `outboard-tables` has the rules; this module supplies
//! the facts.

use crate::halt::Halt;
use bytes::Bytes;
use outboard_sandbox::{Applier, Component, Sandbox, TableMap};
use outboard_store::{MemoryStore, Store, StoreError, Table, Transaction};
use outboard_tables::{Description, Finding, KeyFate, KeyFinding, KeyForm, Plan};
use outboard_wire::conversion_check::{Loss, LossKind, Losses, TableName, quote};
use outboard_wire::level::Feature;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of forms that are looked at in one database. With RESTORE, a client can make up
/// any number.
const FORMS_MAX: usize = 1_024;
/// Maximum number of forms with which an engine of contract 0.5 is opened for one entry.
const TRIED_MAX: usize = 64;
/// The search for a key of a form reads pages of this many keys. An entry reads only one.
const PAGE_KEYS: usize = 128;

/// The keys of modules' types in one generation.
pub(crate) struct TypedKeys<'a> {
    txn: &'a Transaction,
    /// For each form: the number of its keys, and the first database and table that have one.
    forms: BTreeMap<KeyForm, (u64, u32, Table)>,
}

impl<'a> TypedKeys<'a> {
    /// Reads the counts in the tables of a running engine.
    pub(crate) fn of(txn: &'a Transaction, engine: &Component, generation: u32) -> Result<TypedKeys<'a>, StoreError> {
        let (map, mut forms) = (TableMap::load(generation, |table, key| txn.get(table, key))?, BTreeMap::new());
        for (database, keys, counts) in KeyForm::databases().filter(|_| engine.manifest().layout.base().name == "redis")
        {
            let (page, _) =
                txn.scan(map.table_of(counts), KeyForm::COUNTS.start, Some(KeyForm::COUNTS.end), FORMS_MAX, false)?;
            for (form, count) in page.iter().filter_map(|(key, value)| KeyForm::of_count(key, value)) {
                let (total, ..) = forms.entry(form).or_insert((0_u64, database, map.table_of(keys)));
                *total = total.saturating_add(count);
            }
        }
        Ok(TypedKeys { txn, forms })
    }

    /// The forms that have keys.
    pub(crate) fn forms(&self) -> Vec<KeyForm> {
        self.forms.keys().cloned().collect()
    }

    /// Adds to the plan of an upgrade what happens to the keys. Both descriptions must be
    /// [completed]. The search for an example reads another page while `goes_on` returns true.
    pub(crate) fn judge(
        &self,
        [kept, new]: [&Description; 2],
        plan: &mut Plan,
        goes_on: impl Fn() -> bool,
    ) -> Result<(), StoreError> {
        if let Some(KeyForm { name, .. }) =
            self.forms.keys().next().filter(|_| new.parts.len() > 1 && !new.lists_key_types())
        {
            let advice = "build it with the present SDK";
            plan.unchecked.push(format!("the new engine does not list key types such as {name}; {advice}"));
        }
        for form in self.forms.keys() {
            let Some(finding) = kept.judge_keys(form, new, false) else { continue };
            let text = self.describe(form, &finding, &goes_on)?;
            match finding.fate {
                KeyFate::Rest => plan.changes.push(text),
                KeyFate::Unchecked => plan.unchecked.push(text),
                KeyFate::Doubtful => plan.doubts.push(text),
                KeyFate::Unseen | KeyFate::Unreadable => {
                    plan.findings.push(Finding { table: name(form, &finding).0, text })
                }
            }
        }
        Ok(())
    }

    fn describe(&self, form: &KeyForm, finding: &KeyFinding, goes_on: impl Fn() -> bool) -> Result<String, StoreError> {
        let (count, database, table) = self.forms[form];
        let has_form = |record: &[u8]| KeyForm::of_record(record).as_ref() == Some(form);
        let written =
            self.txn.command_writes().filter(|(own, _, record)| *own == table && record.is_some_and(has_form));
        let (mut example, mut start) = (written.map(|(_, key, _)| key).min().map(quote), Some(Vec::new()));
        while let (None, Some(from)) = (&example, &start) {
            let (page, _) = self.txn.scan(table, from, None, PAGE_KEYS, false)?;
            example = page.iter().find(|(_, record)| has_form(record)).map(|(key, _)| quote(key));
            start = page.last().filter(|_| goes_on()).map(|(key, _)| [key, &[0][..]].concat());
        }
        Ok(finding.describe(count, database, example.as_deref()))
    }
}

fn name(form: &KeyForm, finding: &KeyFinding) -> TableName {
    TableName::of_keys(&form.name, finding.fate != KeyFate::Unreadable)
}

/// Returns a description of an engine's tables that says which of these forms the engine reads.
///
/// An engine of contract 0.5 does not describe its types. But it refuses to open tables with a form
/// of its types that it does not read, so it is tried on tables with one count.
pub(crate) fn completed(
    tables: &Description,
    (sandbox, engine): (&Sandbox, &Arc<Component>),
    forms: &[KeyForm],
) -> Result<Description, Halt> {
    let opens = |form: Option<&KeyForm>| -> Result<bool, Halt> {
        let mut txn = Transaction::new(MemoryStore::new().view());
        for (form, (_, _, counts)) in form.into_iter().zip(KeyForm::databases()) {
            txn.put(Table::engine(1, counts), &form.count_key(), vec![1])?;
        }
        txn.commit_command();
        Ok(Applier::new(sandbox, engine.clone(), 1).would_open(&mut txn)?)
    };
    let mut found = Vec::new();
    if !Feature::ModuleData.is_in(engine.format_level()) && engine.tables().parts.len() > 1 && !forms.is_empty() {
        if forms.len() > TRIED_MAX || !opens(None)? {
            return Ok(tables.clone());
        }
        for form in forms {
            let impossible = KeyForm { encoding: u32::MAX, ..form.clone() };
            if !opens(Some(&impossible))? {
                found.push(if opens(Some(form))? { form.clone() } else { impossible });
            }
        }
    }
    Ok(tables.clone().with_key_types(&found))
}

/// Keeps account of the keys that the old engine of a change would not read.
#[derive(Default)]
pub(crate) struct ReturnCheck {
    /// What stands against a rollback with keys of each form that has been judged.
    judged: BTreeMap<KeyForm, Option<KeyFinding>>,
}

impl ReturnCheck {
    /// Returns all such losses, if the running entry may have changed those that are `known`.
    pub(crate) fn of_command(
        &mut self,
        (sandbox, [new, old]): (&Sandbox, [&Arc<Component>; 2]),
        (txn, generation): (&Transaction, u32),
        (known, is_switch): (Option<&Losses>, bool),
    ) -> Result<Option<Losses>, Halt> {
        if self.judged.len() > FORMS_MAX {
            self.judged.clear();
        }
        let mut judge = |form: &KeyForm| -> Result<Option<KeyFinding>, Halt> {
            if !self.judged.contains_key(form) {
                let [new, old] = [new, old].map(|it| completed(it.tables(), (sandbox, it), std::slice::from_ref(form)));
                let finding = new?.judge_keys(form, &old?, true).filter(|it| it.fate >= KeyFate::Unseen);
                self.judged.insert(form.clone(), finding);
            }
            Ok(self.judged[form].clone())
        };
        // Only a type of the running engine can stand against a rollback.
        let may_matter =
            |form: &&KeyForm| !Feature::ModuleData.is_in(new.format_level()) || new.tables().has_key_type(&form.name);
        let mut counted: Vec<KeyForm> =
            txn.command_writes().filter_map(|(_, key, _)| Some(KeyForm::of_count(key, &[0])?.0)).collect();
        counted.sort();
        counted.dedup();
        let mut is_changed = is_switch
            || known.is_some_and(|it| it.tables.keys().any(|name| name.is_keys()))
                && TableMap::is_changed(txn, generation);
        for form in counted.iter().filter(may_matter).take(TRIED_MAX) {
            is_changed |= judge(form)?.is_some();
        }
        if !is_changed {
            return Ok(None);
        }
        let (keys, mut losses) = (TypedKeys::of(txn, new, generation)?, Losses::default());
        for form in keys.forms.keys().filter(may_matter).take(TRIED_MAX) {
            let Some(finding) = judge(form)? else { continue };
            let (name, records) = (name(form, &finding), keys.forms[form].0);
            // The earlier entry may have had an example that a short search does not find.
            let same =
                known.and_then(|it| it.tables.get(&name)).filter(|it| it.records == records && !counted.contains(form));
            let error = match same {
                Some(same) => same.error.clone(),
                None => Some(keys.describe(form, &finding, || false)?),
            };
            losses.add(name, Loss { records, kind: LossKind::Missing, key: Bytes::from(finding.subject), error });
        }
        Ok(Some(losses).filter(|losses| !is_switch || !losses.tables.is_empty()))
    }
}

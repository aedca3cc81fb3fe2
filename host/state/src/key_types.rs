//! Finds the keys of modules' types that the other engine of a change would not read. They stay in
//! place, so no conversion sees them. The crate `outboard-tables` has the rules; this module
//! supplies the facts.

use crate::halt::Halt;
use bytes::Bytes;
use outboard_sandbox::{Applier, Component, Sandbox, TableMap};
use outboard_store::{MemoryStore, Store, StoreError, Table, Transaction};
use outboard_tables::keys::{Concern, Harm, KeyChange, KeyLoss, LEDGER_TABLE, Ledger, Misfit, enclosing};
use outboard_tables::{Description, Finding, KeyFate, KeyFinding, KeyForm, Plan};
use outboard_wire::command::Layout;
use outboard_wire::conversion_check::{Loss, LossKind, Losses, TableName, quote};
use outboard_wire::level::Feature;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maximum number of forms that are looked at in one database. With RESTORE, a client can make up
/// any number.
const FORMS_MAX: usize = 1_024;
/// Maximum number of forms with which an engine of contract 0.5 is opened for one entry.
const TRIED_MAX: usize = 64;
/// The search for a key of a form reads pages of this many keys. An entry reads only one.
const PAGE_KEYS: usize = 128;
/// Maximum number of records of a ledger that are read, and of their bytes.
const LEDGER_RECORDS_MAX: usize = 8_192;
const LEDGER_BYTES_MAX: usize = 64 << 20;

/// Whether tables with this layout can have keys of modules' types.
pub(crate) fn is_redis(layout: &Layout) -> bool {
    layout.base().name == "redis"
}

/// Whether an operator has given up a key type or a field such as `bloom.seed`, or what encloses
/// it.
pub fn is_given_up(allowed: &BTreeSet<TableName>, word: &str) -> bool {
    enclosing(word).any(|outer| allowed.contains(&TableName::of_keys(outer, true)))
}

fn ledger_table(txn: &Transaction, generation: u32) -> Result<Table, StoreError> {
    Ok(TableMap::load(generation, |table, key| txn.get(table, key))?.table_of(LEDGER_TABLE))
}

/// Reads the ledger in a generation of `redis`.
pub(crate) fn load_ledger(txn: &Transaction, generation: u32) -> Result<Ledger, StoreError> {
    let table = ledger_table(txn, generation)?;
    let records = txn.records_between((table, b""), Table(table.0 + 1), LEDGER_RECORDS_MAX, LEDGER_BYTES_MAX)?;
    Ok(Ledger(records.iter().map(|(_, key, value)| (key.to_vec(), value.to_vec())).collect()))
}

/// Stores what has changed in a ledger.
pub(crate) fn save_ledger(
    txn: &mut Transaction,
    generation: u32,
    [before, after]: [&Ledger; 2],
) -> Result<(), StoreError> {
    let table = ledger_table(txn, generation)?;
    for (key, value) in after.changes(before) {
        match value {
            Some(value) => txn.put(table, key, value.to_vec())?,
            None => txn.remove(table, key)?,
        }
    }
    Ok(())
}

/// The keys of modules' types in one generation.
pub(crate) struct TypedKeys<'a> {
    txn: &'a Transaction,
    /// For each form: the number of its keys, and the first database and table that have one.
    forms: BTreeMap<KeyForm, (u64, u32, Table)>,
    /// It is empty unless there are such keys.
    ledger: Ledger,
}

impl<'a> TypedKeys<'a> {
    /// Reads the counts in the tables of a running engine.
    pub(crate) fn of(txn: &'a Transaction, engine: &Component, generation: u32) -> Result<TypedKeys<'a>, StoreError> {
        let (map, mut forms) = (TableMap::load(generation, |table, key| txn.get(table, key))?, BTreeMap::new());
        for (database, keys, counts) in KeyForm::databases().filter(|_| is_redis(&engine.manifest().layout)) {
            let (page, _) =
                txn.scan(map.table_of(counts), KeyForm::COUNTS.start, Some(KeyForm::COUNTS.end), FORMS_MAX, false)?;
            for (form, count) in page.iter().filter_map(|(key, value)| KeyForm::of_count(key, value)) {
                let (total, ..) = forms.entry(form).or_insert((0_u64, database, map.table_of(keys)));
                *total = total.saturating_add(count);
            }
        }
        let ledger = if forms.is_empty() { Ledger::default() } else { load_ledger(txn, generation)? };
        Ok(TypedKeys { txn, forms, ledger })
    }

    /// The forms that have keys.
    pub(crate) fn forms(&self) -> Vec<KeyForm> {
        self.forms.keys().cloned().collect()
    }

    /// Adds to the plan of an upgrade what happens to the keys, except for the losses of fields
    /// that are `allowed`. The descriptions must be [completed]. The search for an example reads
    /// another page while `goes_on` returns true.
    pub(crate) fn judge(
        &self,
        change: KeyChange<'_>,
        plan: &mut Plan,
        allowed: &BTreeSet<TableName>,
        goes_on: impl Fn() -> bool,
    ) -> Result<(), StoreError> {
        let new = change.target;
        if let Some(KeyForm { name, .. }) =
            self.forms.keys().next().filter(|_| new.parts.len() > 1 && !new.lists_key_types())
        {
            let advice = "build it with the present SDK";
            plan.unchecked.push(format!("the new engine does not list key types such as {name}; {advice}"));
        }
        let mut losses = BTreeMap::<String, KeyLoss>::new();
        for form in self.forms.keys() {
            for concern in change.concerns(form, &self.ledger) {
                match concern {
                    Concern::Keys(finding) | Concern::Conversion(finding) => {
                        self.add(form, &finding, plan, &goes_on)?
                    }
                    Concern::Loss(loss) if is_given_up(allowed, &loss.word()) => {}
                    Concern::Loss(loss) if losses.get(&loss.word()).is_some_and(|known| known.example.is_some()) => {}
                    Concern::Loss(mut loss) => {
                        if loss.example.is_none() && loss.harm == Harm::Lacks {
                            let found = self.search(form, change.sample(&self.ledger, &loss, form), &goes_on)?;
                            let place = |key: &[u8]| Misfit::place(self.forms[form].1, key);
                            loss.example = found.map(|(key, value)| format!("{value} in {}", place(&key)));
                        }
                        losses.insert(loss.word(), loss);
                    }
                }
            }
        }
        for (word, loss) in losses {
            plan.findings.push(Finding { table: TableName::of_keys(&word, true).0, text: loss.refusal() });
        }
        Ok(())
    }

    /// Adds to a plan how the key types change, and which of these changes a rollback could not
    /// undo.
    pub(crate) fn announce(&self, change: KeyChange<'_>, plan: &mut Plan) {
        plan.changes.extend(change.changes());
        plan.unchecked.extend(change.warnings(&self.forms(), &self.ledger));
    }

    fn add(
        &self,
        form: &KeyForm,
        finding: &KeyFinding,
        plan: &mut Plan,
        goes_on: impl Fn() -> bool,
    ) -> Result<(), StoreError> {
        let text = self.describe(form, finding, goes_on)?;
        match finding.fate {
            KeyFate::Rest => plan.changes.push(text),
            KeyFate::Unchecked => plan.unchecked.push(text),
            KeyFate::Doubtful => plan.doubts.push(text),
            KeyFate::Unseen | KeyFate::Unreadable => plan.findings.push(Finding { table: name(form, finding).0, text }),
        }
        Ok(())
    }

    fn describe(&self, form: &KeyForm, finding: &KeyFinding, goes_on: impl Fn() -> bool) -> Result<String, StoreError> {
        let (count, database, _) = self.forms[form];
        let found = self.search(form, |record| KeyForm::of_record(record).filter(|own| own == form), goes_on)?;
        Ok(finding.describe(count, database, found.map(|(key, _)| quote(&key)).as_deref()))
    }

    /// Finds a key for whose record `examine` has a result, in the first database that has the
    /// form.
    fn search<T>(
        &self,
        form: &KeyForm,
        examine: impl Fn(&[u8]) -> Option<T>,
        goes_on: impl Fn() -> bool,
    ) -> Result<Option<(Vec<u8>, T)>, StoreError> {
        let (_, _, table) = self.forms[form];
        let written = self.txn.command_writes().filter(|(own, ..)| *own == table);
        let written = written.filter_map(|(_, key, record)| Some((key.to_vec(), examine(record?)?)));
        let (mut found, mut start) = (written.min_by(|one, other| one.0.cmp(&other.0)), Some(Vec::new()));
        while let (None, Some(from)) = (&found, &start) {
            let (page, _) = self.txn.scan(table, from, None, PAGE_KEYS, false)?;
            found = page.iter().find_map(|(key, record)| examine(record).map(|result| (key.to_vec(), result)));
            start = page.last().filter(|_| goes_on()).map(|(key, _)| [key, &[0][..]].concat());
        }
        Ok(found)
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
    judged: BTreeMap<KeyForm, Vec<Concern>>,
}

impl ReturnCheck {
    /// Returns all such losses, if the running entry may have changed those that are `known`.
    pub(crate) fn of_command(
        &mut self,
        (sandbox, [new, old]): (&Sandbox, [&Arc<Component>; 2]),
        (txn, generation): (&Transaction, u32),
        (known, is_switch): (Option<&Losses>, bool),
    ) -> Result<Option<Losses>, Halt> {
        let has_other_ledger = writes_ledger(txn, [new, old], generation)?;
        let has_other_tables = TableMap::is_changed(txn, generation);
        if has_other_ledger || has_other_tables || self.judged.len() > FORMS_MAX {
            self.judged.clear();
        }
        let mut judge = |form: &KeyForm| -> Result<Vec<Concern>, Halt> {
            if !self.judged.contains_key(form) {
                let is_kept = new.tables().has_key_shapes() || old.tables().has_key_shapes();
                let ledger = if is_kept { load_ledger(txn, generation)? } else { Ledger::default() };
                let [new, old] = [new, old].map(|it| completed(it.tables(), (sandbox, it), std::slice::from_ref(form)));
                let (new, old) = (&new?, &old?);
                let mut concerns =
                    KeyChange { kept: new, running: new, target: old, is_back: true }.concerns(form, &ledger);
                // Logs of earlier format levels have no warning of a narrower type.
                let mildest = if is_kept { KeyFate::Doubtful } else { KeyFate::Unseen };
                concerns.retain(|concern| !matches!(concern, Concern::Keys(finding) if finding.fate < mildest));
                self.judged.insert(form.clone(), concerns);
            }
            Ok(self.judged[form].clone())
        };
        // Only a type of the running engine can stand against a rollback.
        let may_matter =
            |form: &KeyForm| !Feature::ModuleData.is_in(new.format_level()) || new.tables().has_key_type(&form.name);
        // For each form whose count has changed: whether a database has got its first key or lost
        // its last.
        let mut counted = BTreeMap::<KeyForm, bool>::new();
        for (table, key, count) in txn.command_writes() {
            if let Some((form, _)) = KeyForm::of_count(key, &[0]) {
                *counted.entry(form).or_default() |= count.is_none() || txn.before_command(table, key)?.is_none();
            }
        }
        let has_known = known.is_some_and(|it| it.tables.keys().any(|name| name.is_keys()));
        let mut is_changed = is_switch || has_other_ledger || has_known && has_other_tables;
        for (form, is_first_or_last) in counted.iter().filter(|(form, _)| may_matter(form)).take(TRIED_MAX) {
            // The loss of a field does not say how many keys have it.
            is_changed |= judge(form)?.iter().any(|concern| *is_first_or_last || !matches!(concern, Concern::Loss(_)));
        }
        if !is_changed {
            return Ok(None);
        }
        let (keys, mut losses) = (TypedKeys::of(txn, new, generation)?, Losses::default());
        for form in keys.forms.keys().filter(|form| may_matter(form)).take(TRIED_MAX) {
            for concern in judge(form)? {
                let (name, kind, finding) = match concern {
                    Concern::Keys(finding) if finding.fate >= KeyFate::Unseen => {
                        (name(form, &finding), LossKind::Missing, finding)
                    }
                    Concern::Keys(finding) | Concern::Conversion(finding) => {
                        (TableName::of_keys(&form.name, false), LossKind::Unexplained, finding)
                    }
                    Concern::Loss(loss) => {
                        losses.add(TableName::of_keys(&loss.word(), true), of_key_loss(&loss));
                        continue;
                    }
                };
                let records = keys.forms[form].0;
                // The earlier entry may have had an example that a short search does not find.
                let same = known.and_then(|it| it.tables.get(&name));
                let error = match same.filter(|it| it.records == records && !counted.contains_key(form)) {
                    Some(same) => same.error.clone(),
                    None => Some(keys.describe(form, &finding, || false)?),
                };
                losses.add(name, Loss { records, kind, key: Bytes::from(finding.subject), error });
            }
        }
        Ok(Some(losses).filter(|losses| !is_switch || !losses.tables.is_empty()))
    }
}

/// Whether the running entry has changed a record of the ledger on which the losses depend.
fn writes_ledger(txn: &Transaction, engines: [&Component; 2], generation: u32) -> Result<bool, StoreError> {
    let mut writes = txn.command_writes().filter(|(_, key, _)| Ledger::may_decide_losses(key)).peekable();
    if writes.peek().is_none() || !engines.iter().any(|engine| engine.tables().has_key_shapes()) {
        return Ok(false);
    }
    let ledger = ledger_table(txn, generation)?;
    Ok(writes.any(|(table, ..)| table == ledger))
}

/// The key of the result is the word of a field, or else names the type.
fn of_key_loss(loss: &KeyLoss) -> Loss {
    let (kind, key, text) = match loss.harm {
        Harm::Lacks => (LossKind::Unexplained, loss.word(), loss.describe()),
        Harm::Damages => (LossKind::Changed, loss.word(), loss.refusal()),
        Harm::Refuses => (LossKind::Missing, format!("the type {}", loss.name), loss.refusal()),
    };
    Loss { records: 0, kind, key: key.into(), error: Some(text) }
}

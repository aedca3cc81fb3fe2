//! What the steps of a change do for the keys of modules' types. `outboard_tables::keys` has the
//! rules.

use super::entry::EngineEntry;
use super::error::ChangeError;
use crate::control::ChangeRefusal;
use crate::described;
use crate::halt::Halt;
use crate::key_types::{TypedKeys, completed, is_given_up, is_redis, load_ledger, save_ledger};
use outboard_sandbox::TableMap;
use outboard_store::Transaction;
use outboard_tables::keys::{KeyChange, Ledger, Order, Progress};
use outboard_tables::{Description, KeyForm, Plan};
use outboard_wire::client::engine_title;
use outboard_wire::command::EngineRecord;
use outboard_wire::conversion_check::{LossKind, TableName};
use outboard_wire::engine_change::{ChangeSide, ConversionProgress, EngineChange};
use outboard_wire::level::Feature;

/// How long a new engine writes for the old one if its change never ends, as in a restored backup.
const WAY_BACK_MS: u64 = 3_600_000;

/// The facts about a switch from the active engine to another one.
struct Facts {
    kept: Description,
    running: Description,
    target: Description,
    is_back: bool,
    forms: Vec<KeyForm>,
    ledger: Ledger,
    /// The generation that has the keys and the ledger.
    generation: u32,
}

impl Facts {
    /// Returns `None` if there is no ledger to keep.
    fn load(
        entry: &EngineEntry<'_>,
        engines: [&EngineRecord; 2],
        generation: u32,
        is_back: bool,
    ) -> Result<Option<Facts>, Halt> {
        if !entry.state.applied.has(Feature::KeyShapes) || !engines.iter().all(|engine| is_redis(&engine.layout)) {
            return Ok(None);
        }
        let (txn, sandbox) = (&entry.batch.txn, entry.engines.components().sandbox());
        let [running, target] = engines.map(|engine| entry.engines.needed(engine));
        let ledger = load_ledger(txn, generation)?;
        if ledger.0.is_empty() && !running.tables().has_key_shapes() && !target.tables().has_key_shapes() {
            return Ok(None);
        }
        let forms = TypedKeys::of(txn, &running, generation)?.forms();
        let kept = described::kept(txn, entry.state.applied.generation, running.tables())?;
        Ok(Some(Facts {
            kept: completed(&kept, (sandbox, &running), &forms)?,
            running: completed(running.tables(), (sandbox, &running), &forms)?,
            target: completed(target.tables(), (sandbox, &target), &forms)?,
            is_back,
            forms,
            ledger,
            generation,
        }))
    }

    /// The same for an upgrade to this engine, on the tables of the active one.
    fn of_upgrade(entry: &EngineEntry<'_>, to: &EngineRecord) -> Result<Option<Facts>, Halt> {
        let ChangeSide { engine, generation, .. } = entry.state.active_side();
        Facts::load(entry, [&engine, to], generation, false)
    }

    fn change(&self) -> KeyChange<'_> {
        KeyChange { kept: &self.kept, running: &self.running, target: &self.target, is_back: self.is_back }
    }

    fn update<T>(&self, entry: &mut EngineEntry<'_>, change: impl FnOnce(&mut Ledger) -> T) -> Result<T, Halt> {
        let mut ledger = self.ledger.clone();
        let result = change(&mut ledger);
        save_ledger(&mut entry.batch.txn, self.generation, [&self.ledger, &ledger])?;
        Ok(result)
    }
}

/// Whether the keys permit an upgrade, but only in a change that begins with an entry of its own.
pub(super) fn need_preparation(entry: &EngineEntry<'_>, to: &EngineRecord) -> Result<bool, Halt> {
    let Some(facts) = Facts::of_upgrade(entry, to)? else { return Ok(false) };
    let (change, mut prepared) = (facts.change(), facts.ledger.clone());
    change.prepare(&facts.forms, &mut prepared);
    if prepared == facts.ledger && !change.needs_orders(&facts.forms, &facts.ledger) {
        return Ok(false);
    }
    // A change that is bound to fail must not end the rollback of the previous one.
    let (running, mut plan) = (entry.engines.needed(&entry.state.active_side().engine), Plan::default());
    TypedKeys::of(&entry.batch.txn, &running, facts.generation)?.judge(change, &mut plan, &[].into(), || false)?;
    Ok(plan.findings.is_empty())
}

/// Lets the new engine of a change read all keys in its trial, and write what the old one would.
pub(super) fn begin(entry: &mut EngineEntry<'_>, to: &EngineRecord) -> Result<(), Halt> {
    let ChangeSide { engine, generation, .. } = entry.state.active_side();
    if !is_redis(&to.layout) && is_redis(&engine.layout) && entry.state.applied.has(Feature::KeyShapes) {
        // Another layout has no place for the ledger, and its conversion fails while such keys
        // exist.
        let forms = TypedKeys::of(&entry.batch.txn, &entry.engines.needed(&engine), generation)?.forms();
        return entry.update_ledger(|ledger| {
            ledger.end_change();
            ledger.keep_lineages(&forms);
        });
    }
    let Some(facts) = Facts::of_upgrade(entry, to)? else { return Ok(()) };
    let until_ms = entry.at.time_ms.saturating_add(WAY_BACK_MS);
    facts.update(entry, |ledger| {
        ledger.end_change();
        facts.change().prepare(&facts.forms, ledger);
        facts.change().keep_way_back(ledger, until_ms);
    })
}

/// Lets the active engine convert the keys that the standby engine would not read. Returns the
/// progress while there are any. The losses of the switch must have been accepted. `rehearse` has
/// the checks that follow the conversion, so that no value is lost for a switch that they refuse.
pub(super) fn convert(
    entry: &mut EngineEntry<'_>,
    change: &EngineChange,
    rehearse: impl FnOnce(&mut EngineEntry<'_>) -> Result<(), ChangeError>,
) -> Result<Option<ConversionProgress>, ChangeError> {
    let (active, is_back) = (change.active(), change.switched.is_some());
    let Some(facts) = Facts::load(entry, [&active.engine, &change.standby().engine], active.generation, is_back)?
    else {
        return Ok(None);
    };
    if is_back && facts.ledger.has_expired_way(entry.at.time_ms) {
        let why = "an hour has passed since the switch, so nothing has checked the latest values of its key types; \
                   upgrade to it instead";
        return Err(ChangeRefusal::NoWayBack { engine: engine_title(&change.from.engine), why: why.to_owned() }.into());
    }
    let needs_order = |form: &&KeyForm| facts.change().needs_orders(std::slice::from_ref(form), &facts.ledger);
    let unread: Vec<&KeyForm> = facts.forms.iter().filter(needs_order).collect();
    if !unread.is_empty() && !unread.iter().any(|form| facts.ledger.0.contains_key(&Order::key(&form.name))) {
        what_if(entry, |entry| hide(entry, change.standby().generation, &unread).and_then(|()| rehearse(entry)))?;
    }
    let checks = entry.state.control.changes.checks(change.id);
    let losses = checks.map(|it| if is_back { it.rollback.clone() } else { it.switch.clone() }).unwrap_or_default();
    let is_accepted = |word: &str| {
        let known = losses.tables.get(&TableName::of_keys(word, true));
        is_given_up(&losses.allowed, word) || known.is_some_and(|loss| loss.kind == LossKind::Unexplained)
    };
    let now_ms = entry.at.time_ms;
    let records = match facts.update(entry, |ledger| facts.change().order(&facts.forms, ledger, now_ms, is_accepted))? {
        Progress::Ready => return Ok(None),
        Progress::Stalled(key_type) => return Err(ChangeRefusal::KeysStalled { key_type }.into()),
        // The audit trail has only the request with no records, and not each repetition.
        Progress::Ordered => 0,
        Progress::Converting(keys) => keys.max(1),
    };
    Ok(Some(ConversionProgress { change: change.id, records, total: None, is_complete: false }))
}

/// Runs a function on an entry, and discards all that it writes to the tables.
fn what_if<T>(entry: &mut EngineEntry<'_>, run: impl FnOnce(&mut EngineEntry<'_>) -> T) -> T {
    let placeholder = Transaction::new(entry.batch.txn.base().clone());
    let mut own = std::mem::replace(&mut entry.batch.txn, placeholder);
    let result = own.what_if(|discarded| {
        std::mem::swap(discarded, &mut entry.batch.txn);
        let result = run(entry);
        std::mem::swap(discarded, &mut entry.batch.txn);
        result
    });
    entry.batch.txn = own;
    result
}

/// Removes the counts of some forms, so that an engine which does not read them opens.
fn hide(entry: &mut EngineEntry<'_>, generation: u32, forms: &[&KeyForm]) -> Result<(), ChangeError> {
    let txn = &mut entry.batch.txn;
    let map = TableMap::load(generation, |table, key| txn.get(table, key))?;
    for (_, _, counts) in KeyForm::databases() {
        for form in forms {
            txn.delete(map.table_of(counts), &form.count_key())?;
        }
    }
    txn.commit_command();
    Ok(())
}

/// Records in the tables of one side of a change that its engine takes over.
pub(super) fn switch(entry: &mut EngineEntry<'_>, change: &EngineChange, is_back: bool) -> Result<(), Halt> {
    let [running, target] = if is_back { [&change.to, &change.from] } else { [&change.from, &change.to] };
    let Some(facts) = Facts::load(entry, [&running.engine, &target.engine], target.generation, is_back)? else {
        return Ok(());
    };
    let way_back_ms = (!is_back && change.no_way_back.is_none()).then(|| entry.at.time_ms.saturating_add(WAY_BACK_MS));
    facts.update(entry, |ledger| facts.change().switch(&facts.forms, ledger, way_back_ms))
}

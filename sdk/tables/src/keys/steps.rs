//! What each step of a change of the engine writes to the [`Ledger`], and what the change
//! announces.

use super::ledger::{Cursor, Ledger, Lineage, Misfit, Order, Way};
use super::readers::{Reader, Readers};
use super::reshape::Reshape;
use super::verdict::{KeyChange, Passing};
use super::{Harm, enclosing};
use crate::key_form::KeyForm;
use std::collections::BTreeMap;

/// Beyond this many lineages, those without keys are removed. They serve only for RESTORE.
const LINEAGES_MAX: usize = 256;
/// An order ends after this time unless it is renewed, so that no value is lost for a switch that
/// nobody waits for any more.
const ORDER_MS: u64 = 10_000;
/// An order has failed if the engine makes no step for this time.
const STALLED_MS: u64 = 60_000;

/// How far the keys are from a switch.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum Progress {
    /// The other engine reads all of them.
    Ready,
    /// The running engine has just got its orders.
    Ordered,
    /// It has looked at so many keys.
    Converting(u64),
    /// It does not carry out the order for the type with this name.
    Stalled(String),
}

impl KeyChange<'_> {
    /// The change that would undo this one.
    fn reversed(&self) -> KeyChange<'_> {
        KeyChange { kept: self.target, running: self.target, target: self.running, is_back: !self.is_back }
    }

    /// Lets each engine read what the other one has written or will write. `forms` have keys. The
    /// description of the running engine has to be complete too.
    pub fn prepare(&self, forms: &[KeyForm], ledger: &mut Ledger) {
        for form in self.forms_to_remember(forms) {
            if let Some(lineage) = self.lineage(&form, ledger) {
                save(ledger, &form, &lineage);
            }
        }
        if ledger.forms().len() > LINEAGES_MAX {
            let needed = [forms.to_vec(), self.forms_to_remember(forms)].concat();
            ledger.keep_lineages(&needed);
        }
    }

    /// The forms that an engine with a ledger may meet, and does not read by itself.
    fn forms_to_remember(&self, stored: &[KeyForm]) -> Vec<KeyForm> {
        let mut remembered = Vec::new();
        for name in &self.kept.key_type_names() | &self.target.key_type_names() {
            let sides = [self.kept, self.target].map(|description| description.readers(name));
            let mut forms: Vec<KeyForm> = stored.iter().filter(|form| form.name == name).cloned().collect();
            for readers in sides.iter().flatten() {
                forms.extend(readers.all.iter().map(|reader| readers.form(reader)));
            }
            let is_foreign = |form: &KeyForm| {
                let mut readers = sides.iter().flatten().filter_map(|readers| readers.of_encoding(form.encoding));
                readers.any(|reader| !reader.hashes.contains(&form.hash))
            };
            // The cluster forgets the description of a type that its module has dropped.
            let is_dropped = sides[1].is_none() && stored.iter().any(|form| form.name == name);
            if sides.iter().flatten().any(|readers| readers.has_ledger) {
                remembered.extend(forms.into_iter().filter(|form| is_dropped || is_foreign(form)));
            }
        }
        remembered
    }

    /// Tells the other engine to write what the running one reads, until this time.
    pub fn keep_way_back(&self, ledger: &mut Ledger, until_ms: u64) {
        let back = self.reversed();
        for (own, other) in back.common_types() {
            if own.has_ledger && !matches!(back.passing(&own.form(own.current()), ledger), Passing::Untouched(_)) {
                open_way(ledger, [&own, &other], until_ms);
            }
        }
    }

    /// The types that both engines have, first as the running one has them.
    fn common_types(&self) -> impl Iterator<Item = (Readers, Readers)> {
        let both = |name| self.running.readers(name).zip(self.target.readers(name));
        self.running.key_type_names().into_iter().filter_map(both)
    }

    /// Whether the running engine has to convert or delete keys before the switch.
    pub fn needs_orders(&self, forms: &[KeyForm], ledger: &Ledger) -> bool {
        forms.iter().any(|form| matches!(self.passing(form, ledger), Passing::Converted(_) | Passing::Deleted(_)))
    }

    /// Gives or renews the orders for all keys that the other engine does not read. `is_given_up`
    /// tells whether an operator has accepted the loss with this [word](super::KeyLoss::word).
    pub fn order(
        &self,
        forms: &[KeyForm],
        ledger: &mut Ledger,
        now_ms: u64,
        is_given_up: impl Fn(&str) -> bool,
    ) -> Progress {
        let mut orders = BTreeMap::<&str, Order>::new();
        for form in forms {
            if let Passing::Converted(_) | Passing::Deleted(_) = self.passing(form, ledger) {
                orders.entry(&form.name).or_default().forms.insert((form.encoding, form.hash));
            }
        }
        if orders.is_empty() {
            return Progress::Ready;
        }
        let (mut cursors, mut is_new) = (Vec::new(), false);
        for (name, order) in &mut orders {
            let known = ledger.order(name, now_ms);
            if known.is_none() {
                ledger.0.remove(&Cursor::key(name));
                is_new = true;
            }
            order.began_ms = known.map_or(now_ms, |known| known.began_ms);
            let cursor = ledger.0.get(&Cursor::key(name)).and_then(|record| Cursor::decode(record)).unwrap_or_default();
            if now_ms.saturating_sub(cursor.time_ms.max(order.began_ms)) > STALLED_MS {
                return Progress::Stalled((*name).to_owned());
            }
            cursors.push(cursor);
        }
        // The first round of an upgrade loses nothing, because it may find a reason for a refusal.
        let may_lose = self.is_back || cursors.iter().all(|cursor| cursor.rounds > 0);
        for (own, other) in self.common_types() {
            let name = own.name.as_str();
            // A type that is done keeps its order, so that clients write no more such keys.
            let Some(mut order) = orders.remove(name).or_else(|| ledger.order(name, now_ms)) else { continue };
            order.until_ms = now_ms.saturating_add(ORDER_MS);
            if may_lose {
                order.deletes = is_given_up(name);
                order.paths = own.current().shape.iter().flat_map(|shape| shape.paths()).collect();
                order.paths.retain(|path| enclosing(&format!("{name}.{path}")).any(&is_given_up));
            }
            ledger.0.insert(Order::key(name), order.encode());
            if !self.is_back || ledger.way(&own).is_none_or(|way| way.until_ms < order.until_ms) {
                open_way(ledger, [&own, &other], order.until_ms);
            }
        }
        let keys = cursors.iter().fold(0_u64, |sum, cursor| sum.saturating_add(cursor.keys));
        if is_new { Progress::Ordered } else { Progress::Converting(keys) }
    }

    /// Records the switch. A rollback is possible until `way_back_ms`, if that is given.
    pub fn switch(&self, forms: &[KeyForm], ledger: &mut Ledger, way_back_ms: Option<u64>) {
        ledger.end_change();
        self.prepare(forms, ledger);
        for form in ledger.forms() {
            let readers = self.target.readers(&form.name);
            let reader = readers.as_ref().and_then(|readers| readers.of_encoding(form.encoding));
            if let Some(lineage) = ledger.lineage(&form).zip(reader).and_then(|(lineage, it)| advanced(lineage, it)) {
                save(ledger, &form, &lineage);
            }
        }
        let Some(until_ms) = way_back_ms else { return };
        self.keep_way_back(ledger, until_ms);
        // The new engine will try only the values that it writes, and not these.
        for form in forms {
            let (Passing::Narrowed(losses) | Passing::Converted(losses)) = self.reversed().passing(form, ledger) else {
                continue;
            };
            for loss in losses.into_iter().filter(|loss| loss.harm == Harm::Lacks) {
                let misfit = Misfit { harm: loss.harm, example: String::new() };
                ledger.0.insert(Misfit::key(&form.name, &loss.path), misfit.encode());
            }
        }
    }

    /// Says how the key types change: `bloom: + seed`.
    pub fn changes(&self) -> Vec<String> {
        let mut changes = Vec::new();
        for name in self.target.key_type_names() {
            let Some((old, new)) = self.kept.readers(name).zip(self.target.readers(name)) else { continue };
            let (from, to) = (old.current(), new.current());
            if !new.is_stored_name || from.encoding == to.encoding && to.hashes.contains(&from.hashes[0]) {
                continue;
            }
            let mut parts = Vec::new();
            if from.encoding != to.encoding {
                parts.push(format!("encoding {} -> {}", from.encoding, to.encoding));
            }
            if let Some((from, to)) = from.shape.as_ref().zip(to.shape.as_ref()) {
                let [forward, back] = [Reshape::new(from, to), Reshape::new(to, from)];
                parts.extend(forward.added.iter().chain(&back.lacking_variants).map(|it| format!("+ {it}")));
                parts.extend(forward.dropped.iter().chain(&forward.lacking_variants).map(|it| format!("- {it}")));
            }
            if parts.is_empty() {
                parts.push("other order or types".to_owned());
            }
            changes.push(format!("type {name}: {}", parts.join(", ")));
        }
        changes
    }

    /// Names the types whose keys a rollback could not convert once the new engine has written
    /// them.
    pub fn warnings(&self, forms: &[KeyForm], ledger: &Ledger) -> Vec<String> {
        let mut ledger = ledger.clone();
        self.switch(forms, &mut ledger, None);
        let (back, mut warnings) = (self.reversed(), Vec::new());
        for (new, old) in back.common_types().filter(|(new, _)| new.is_stored_name) {
            let (name, encoding) = (&new.name, old.current().encoding);
            let start = format!("once the new engine has written a key of the type {name}, a rollback");
            let advice = match encoding < new.current().encoding {
                true => format!("; to convert it back, read encoding {encoding} with `OldEncoding::checked`"),
                false => String::new(),
            };
            match back.passing(&new.form(new.current()), &ledger) {
                Passing::Deleted(_) => {
                    warnings.push(format!("{start} has to delete that key (--allow-loss type:{name}){advice}"));
                }
                Passing::Untouched(Some(finding)) if finding.fate == crate::KeyFate::Unreadable => {
                    let advice = "to avoid that, build the new engine with the present SDK";
                    warnings.push(format!("{start} is refused until that key is deleted; {advice}"));
                }
                Passing::Untouched(_) | Passing::Narrowed(_) | Passing::Converted(_) => {}
            }
        }
        warnings
    }
}

impl Ledger {
    fn order(&self, name: &str, now_ms: u64) -> Option<Order> {
        Order::decode(self.0.get(&Order::key(name))?, now_ms)
    }

    fn way(&self, own: &Readers) -> Option<Way> {
        Way::decode(self.0.get(&way_key(own))?)
    }

    /// Removes the lineages of all other forms.
    pub fn keep_lineages(&mut self, forms: &[KeyForm]) {
        for KeyForm { name, encoding, hash } in self.forms().into_iter().filter(|form| !forms.contains(form)) {
            self.0.remove(&Lineage::key(&name, encoding, hash));
        }
    }
}

fn save(ledger: &mut Ledger, KeyForm { name, encoding, hash }: &KeyForm, lineage: &Lineage) {
    ledger.0.insert(Lineage::key(name, *encoding, *hash), lineage.encode());
}

/// The lineage of a form once an engine with this reader runs. Returns `None` if the reader cannot
/// follow it, which is possible if the form has no keys.
fn advanced(lineage: Lineage, reader: &Reader) -> Option<Lineage> {
    let shape = reader.shape.as_ref()?;
    let mut lineage = lineage.lead_to(&reader.hashes, || Some(shape.clone()))?;
    // The next version may know the members only by their present names.
    match &mut lineage.0[..] {
        [(_, only)] => *only = shape.clone(),
        [.., (_, last)] if last == shape => {}
        _ => lineage.0.push((reader.hashes[0], shape.clone())),
    }
    let is_passable = lineage.steps().all(|(_, reshape)| reshape.conflict.is_none());
    is_passable.then_some(lineage)
}

fn way_key(own: &Readers) -> Vec<u8> {
    Way::key(&own.name, own.current().encoding, own.current().hashes[0])
}

/// Tells the first engine to write what the second one reads.
fn open_way(ledger: &mut Ledger, [own, other]: [&Readers; 2], until_ms: u64) {
    let written = own.writable_for(other);
    // New values of that form must not pass through a version in between that lacks members.
    if let Some(reader @ Reader { shape: Some(shape), .. }) = written
        && let Some(lineage) = ledger.lineage(&other.form(reader))
        && let Some(own) = own.of_encoding(reader.encoding)
        && lineage.steps().take(lineage.0.len().saturating_sub(2)).any(|(_, reshape)| !reshape.is_lossless())
        && let Some(direct) = advanced(Lineage::new(reader.hashes[0], shape.clone()), own)
    {
        save(ledger, &other.form(reader), &direct);
    }
    let target = written.map(|reader| (reader.encoding, reader.hashes[0]));
    ledger.0.insert(way_key(own), Way { until_ms, target }.encode());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Description, range_of};

    /// An engine with the types `a` and `b`.
    fn engine(hash: u32, shape: &str, has_ledger: bool) -> Description {
        let mut text = format!("part redis 0\npart items {}\n", range_of("items"));
        for name in ["a", "b"] {
            text += &format!("keytype {name} 1 {hash:08x} current {shape}\n");
            text.extend(has_ledger.then(|| format!("keyshape {name} {name} 1 {shape}\n")));
        }
        text.parse::<Description>().expect("it is valid").with_key_types(&[])
    }

    #[test]
    fn keys_are_converted_if_the_default_that_they_have_got_may_be_gone() {
        let shapes = ["struct{x:u8}", "struct{x:u8,mode=00:enum{Legacy,Fast}}", "struct{x:u8,mode=00:enum{Fast}}"];
        let [first, second, third] = [0, 1, 2].map(|at| {
            let plain = shapes[at].replace("=00", "");
            let text = format!(
                "part redis 0\npart items {}\nkeytype a 1 {at:08x} current {plain}\nkeyshape a a 1 {}\n",
                range_of("items"),
                shapes[at]
            );
            text.parse::<Description>().expect("it is valid").with_key_types(&[])
        });
        let (forms, mut ledger) = ([KeyForm::new("a", 1, 0).expect("a name")], Ledger::default());
        let to_second = KeyChange { kept: &first, running: &first, target: &second, is_back: false };
        assert!(!to_second.needs_orders(&forms, &ledger));
        to_second.switch(&forms, &mut ledger, Some(1_000));
        assert_eq!([1_000, 1_001].map(|now_ms| ledger.has_expired_way(now_ms)), [false, true]);
        let to_third = KeyChange { kept: &second, running: &second, target: &third, is_back: false };
        assert!(to_third.needs_orders(&forms, &ledger));
    }

    #[test]
    fn an_upgrade_loses_nothing_before_all_types_are_surveyed_and_an_order_ends_by_itself() {
        let (running, target) = (engine(2, "struct{x:u8,note:option<u8>}", true), engine(1, "struct{x:u8}", false));
        let change = KeyChange { kept: &running, running: &running, target: &target, is_back: false };
        let forms = ["a", "b"].map(|name| KeyForm::new(name, 1, 2).expect("a name"));
        let order = |ledger: &mut Ledger, now_ms| change.order(&forms, ledger, now_ms, |word| word.ends_with(".note"));
        let mut ledger = Ledger::default();
        assert_eq!(order(&mut ledger, 0), Progress::Ordered);
        for (name, keys, paths) in [("a", 5, 0), ("b", 10, 1)] {
            let cursor = Cursor { time_ms: 1_000, keys: 5, rounds: 1, ..Cursor::default() };
            ledger.0.insert(Cursor::key(name), cursor.encode());
            assert_eq!(order(&mut ledger, 1_000), Progress::Converting(keys));
            assert_eq!(ledger.order("a", 1_000).map(|order| (order.paths.len(), order.deletes)), Some((paths, false)));
        }
        assert_eq!(ledger.order("a", 1_001 + ORDER_MS), None);

        // The requests go on, but the engine makes no further step.
        let mut answers = (2..100).map(|second| order(&mut ledger, second * 1_000));
        assert_eq!(answers.position(|progress| progress == Progress::Stalled("a".to_owned())), Some(60));
    }
}

//! Writes values in the form of the other engine of a change, and notes what does not fit.
//!
//! Invariant: while a type has a [`Way`] with a target, each value that the engine writes in its own
//! form has a [`Misfit`] for all that the target would lose of it.

use outboard_sdk::extension::key_types::changes::{Harm, LEDGER_TABLE, Misfit, Order, Reshape, Way, enclosing};
use outboard_sdk::{Error, Pair, ReadAccess, Result, Store, View};

use super::declared::AnyKeyType;
use super::reshaping::reshaped;
use crate::keyspace::DATABASES;
use crate::keyspace::custom::{self, Form};

/// A value in the current encoding of its type, on its way into a key.
#[derive(Copy, Clone)]
pub(crate) struct Candidate<'a> {
    pub(crate) key_type: &'a dyn AnyKeyType,
    /// The name of the type under which it is stored.
    pub(crate) name: &'a str,
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
    pub(crate) has_parts: bool,
}

/// How a value can be stored.
pub(super) enum Fit<'a> {
    /// As it is, and the other engine reads that.
    Own,
    /// In this form, with these bytes. An operator has accepted it if it is not whole.
    Converted { form: Form<'a>, value: Vec<u8>, is_whole: bool },
    /// Only in the engine's own form. The list says why, by path, unless there is no conversion at all.
    Misfits(Vec<(String, Misfit)>),
}

/// The way of a type, if the cluster has opened one.
pub(super) fn way_of(view: View<'_>, key_type: &dyn AnyKeyType, name: &str) -> Option<Way> {
    let Form { encoding, hash, .. } = key_type.form();
    Way::decode(&view.get(LEDGER_TABLE, &Way::key(name, encoding, hash))?).filter(|way| view.now_ms() <= way.until_ms)
}

/// The order for a type, if the cluster has given one.
pub(super) fn order_of(view: View<'_>, name: &str) -> Option<Order> {
    Order::decode(&view.get(LEDGER_TABLE, &Order::key(name))?, view.now_ms())
}

impl<'a> Candidate<'a> {
    /// Returns the form and the bytes for a command to write, unless they are the engine's own.
    pub(crate) fn for_other_engine(self, store: &mut Store<'_>) -> Result<Option<(Form<'a>, Vec<u8>)>> {
        let Some(way) = way_of(store.view(), self.key_type, self.name) else { return Ok(None) };
        let order = order_of(store.view(), self.name);
        match self.fit(store.view(), &way, order.as_ref()) {
            Fit::Own => Ok(None),
            Fit::Converted { form, value, .. } => Ok(Some((form, value))),
            Fit::Misfits(_) if order.is_some_and(|order| order.deletes) => Err(Error::new(format!(
                "TRYAGAIN the cluster is switching to an engine that could not read this {}",
                self.name
            ))),
            Fit::Misfits(misfits) => {
                if !misfits.is_empty() {
                    self.forget_misfits_without_keys(store);
                }
                note(store, self.name, misfits);
                Ok(None)
            }
        }
    }

    /// Tries the value in the target of a way.
    pub(super) fn fit(self, view: View<'_>, way: &Way, order: Option<&Order>) -> Fit<'a> {
        let Some((encoding, hash, _)) = way.target else { return Fit::Misfits(Vec::new()) };
        let form = Form { name: self.name, encoding, hash };
        if encoding == self.key_type.form().encoding && self.key_type.reads(form) {
            return Fit::Own;
        }
        let Some((value, misfits)) = self.round_trip(view, way, form) else {
            return Fit::Misfits(vec![refused(view, self.key, ", whose value the other engine cannot hold")]);
        };
        if misfits.is_empty() {
            return Fit::Converted { form, value, is_whole: true };
        }
        // In a new encoding, the value may say how to read the parts, which nothing converts.
        if self.has_parts && encoding != self.key_type.form().encoding {
            let reason = ", which has parts, and a value that the earlier encoding cannot hold";
            return Fit::Misfits(vec![refused(view, self.key, reason)]);
        }
        match order {
            Some(order) if misfits.iter().all(|(path, _)| order.paths.contains(path)) => {
                Fit::Converted { form, value, is_whole: false }
            }
            Some(_) | None => Fit::Misfits(misfits),
        }
    }

    /// Converts the value to the target `form`, and finds out what does not come back from there.
    fn round_trip(self, view: View<'_>, way: &Way, form: Form<'_>) -> Option<(Vec<u8>, Vec<(String, Misfit)>)> {
        let (key_type, target) = (self.key_type, way.target.as_ref()?.2.as_ref());
        let mut stored = key_type.converted_back(form.encoding, self.value)?;
        if !key_type.reads(form) {
            stored = Reshape::new(&key_type.shape_of(form.encoding)?, target?).convert(&stored)?;
        }
        let (own, widened) = reshaped(view, key_type, form, stored.clone().into()).ok()?;
        let is_same_encoding = form.encoding == key_type.form().encoding;
        if is_same_encoding && *widened == *self.value {
            return Some((stored, Vec::new()));
        }
        let again = key_type.converted(own, widened.clone())?;
        if again == self.value {
            return Some((stored, Vec::new()));
        }

        let shape = key_type.shape_of(key_type.form().encoding)?;
        let place = Misfit::place(view.context().database, self.key);
        let lacks = |[value, _]: &[String; 2]| Misfit { harm: Harm::Lacks, example: format!("{value} in {place}") };
        let damages = |[value, returned]: &[String; 2]| Misfit {
            harm: Harm::Damages,
            example: format!("{value} in {place}, which would become {returned}"),
        };
        let mut misfits = Vec::new();
        if is_same_encoding {
            // Reading sorts the entries of sets and maps anew, so only merged ones count after that.
            let lost = shape.differences([self.value, &widened])?;
            misfits.extend(lost.into_iter().map(|it| (it.path, lacks(&it.shown))));
            let merged = shape.differences([self.value, &again])?.into_iter().filter(|it| it.is_merged);
            let merged: Vec<_> = merged.filter(|it| misfits.iter().all(|(path, _)| *path != it.path)).collect();
            misfits.extend(merged.into_iter().map(|it| (it.path, damages(&it.shown))));
        } else {
            // If the earlier encoding has other members, they may hold a part of any missing one.
            let mut dropped = Vec::new();
            if let Some((earlier, target)) = key_type.shape_of(form.encoding).zip(target) {
                dropped = Reshape::new(&earlier, target).dropped;
                dropped.extend(
                    Some(Reshape::new(&shape, &earlier))
                        .filter(|it| it.added.is_empty())
                        .into_iter()
                        .flat_map(|it| it.dropped),
                );
            }
            for difference in shape.differences([self.value, &again])? {
                let is_dropped = enclosing(&difference.path).any(|path| dropped.iter().any(|it| it == path));
                let misfit = if is_dropped { lacks(&difference.shown) } else { damages(&difference.shown) };
                misfits.push((difference.path, misfit));
            }
        }
        (!misfits.is_empty()).then_some((stored, misfits))
    }

    /// Removes the misfits of the type if no key has the engine's own form any more.
    fn forget_misfits_without_keys(self, store: &mut Store<'_>) {
        let (form, selected) = (Form { name: self.name, ..self.key_type.form() }, store.context().database);
        let mut databases = (selected..DATABASES).chain(0..selected);
        if databases.all(|database| !custom::has_keys(store.select(database).view(), form)) {
            let misfits: Vec<Pair> = store.view().prefixed(LEDGER_TABLE, &Misfit::key(self.name, "")).collect();
            for (key, _) in misfits {
                store.remove(LEDGER_TABLE, &key);
            }
        }
    }
}

/// The misfit of a key that cannot be converted. `reason` follows the name of the key.
pub(super) fn refused(view: View<'_>, key: &[u8], reason: &str) -> (String, Misfit) {
    (String::new(), Misfit { harm: Harm::Refuses, example: Misfit::place(view.context().database, key) + reason })
}

/// Stores misfits, except where one is known that is as bad.
pub(super) fn note(store: &mut Store<'_>, name: &str, misfits: Vec<(String, Misfit)>) {
    for (path, misfit) in misfits {
        let key = Misfit::key(name, &path);
        let known = store.get(LEDGER_TABLE, &key).and_then(|record| Misfit::decode(&record));
        if known.is_none_or(|known| known.harm < misfit.harm || known.example.is_empty()) {
            store.put(LEDGER_TABLE, &key, &misfit.encode());
        }
    }
}

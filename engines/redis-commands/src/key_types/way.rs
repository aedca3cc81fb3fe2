//! Writes values in the form of the other engine of a change, and notes what does not fit.
//!
//! Invariant: while a type has a [`Way`] with a target, each value that the engine writes in its
//! own form has a [`Misfit`] for all that the target would lose of it.

use outboard_sdk::extension::key_types::changes::{
    Difference, Harm, LEDGER_TABLE, Misfit, Order, Reshape, Shape, Way, enclosing,
};
use outboard_sdk::{Error, Pair, ReadAccess, Result, Store, View};

use super::declared::AnyKeyType;
use super::reshaping::lineage;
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

/// A misfit after its path.
pub(super) type MisfitAt = (String, Misfit);

/// How a value can be stored.
pub(super) enum Fit<'a> {
    /// As it is, and the other engine reads that.
    Own,
    /// In this form, with these bytes. An operator has accepted it if it is not whole.
    Converted { form: Form<'a>, value: Vec<u8>, is_whole: bool },
    /// Only in the engine's own form. The list says why, by path, unless there is no conversion at
    /// all.
    Misfits(Vec<MisfitAt>),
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
        let Some((encoding, hash)) = way.target else { return Fit::Misfits(Vec::new()) };
        let form = Form { name: self.name, encoding, hash };
        if encoding == self.key_type.form().encoding && self.key_type.reads(form) {
            return Fit::Own;
        }
        let Some((value, misfits)) = self.round_trip(view, form) else {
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
    fn round_trip(self, view: View<'_>, form: Form<'_>) -> Option<(Vec<u8>, Vec<MisfitAt>)> {
        let key_type = self.key_type;
        let converted = key_type.converted_back(form.encoding, self.value)?;
        let (own, stored, widened, mut dropped) = match key_type.reads(form) {
            true => (form, converted.clone(), converted, Vec::new()),
            false => {
                let (own, lineage) = lineage(view, key_type, form)?;
                let reshape = Reshape::new(lineage.last(), lineage.first());
                let stored = reshape.convert(&converted)?;
                let widened = lineage.convert(&stored)?;
                (own, stored, widened, reshape.dropped)
            }
        };
        let is_same_encoding = form.encoding == key_type.form().encoding;
        if is_same_encoding && widened == self.value {
            return Some((stored, Vec::new()));
        }
        let again = key_type.converted(own, widened.clone().into())?;
        if again == self.value {
            return Some((stored, Vec::new()));
        }

        let shape = key_type.shape_of(key_type.form().encoding)?;
        let harms = if is_same_encoding {
            harms_of_reshape(&shape, self.value, [&widened, &again])?
        } else {
            // If the earlier encoding has other members, they may hold a part of any missing one.
            if let Some(earlier) = key_type.shape_of(form.encoding)
                && let reshape = Reshape::new(&shape, &earlier)
                && reshape.added.is_empty()
            {
                dropped.extend(reshape.dropped);
            }
            harms_of_conversion(shape.differences([self.value, &again])?, &dropped)
        };
        let place = Misfit::place(view.context().database, self.key);
        let misfit = |(Difference { path, shown: [value, returned], .. }, harm)| {
            let result = if harm == Harm::Damages { format!(", which would become {returned}") } else { String::new() };
            (path, Misfit { harm, example: format!("{value} in {place}{result}") })
        };
        (!harms.is_empty()).then(|| (stored, harms.into_iter().map(misfit).collect()))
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

/// What another shape of the same encoding does to a value, which comes back from it as `widened`,
/// and as `again` once the module has read that.
fn harms_of_reshape(shape: &Shape, value: &[u8], [widened, again]: [&[u8]; 2]) -> Option<Vec<(Difference, Harm)>> {
    let mut harms: Vec<_> = shape.differences([value, widened])?.into_iter().map(|it| (it, Harm::Lacks)).collect();
    // Reading sorts the entries of sets and maps anew, so only merged ones count after that.
    for difference in shape.differences([value, again])? {
        if difference.is_merged && harms.iter().all(|(known, _)| known.path != difference.path) {
            harms.push((difference, Harm::Damages));
        }
    }
    Some(harms)
}

/// What the module's conversions do to a value. The earlier encoding has no place for the `dropped`
/// paths.
fn harms_of_conversion(differences: Vec<Difference>, dropped: &[String]) -> Vec<(Difference, Harm)> {
    let judge = |difference: Difference| {
        let is_dropped = enclosing(&difference.path).any(|path| dropped.iter().any(|it| it == path));
        (difference, if is_dropped { Harm::Lacks } else { Harm::Damages })
    };
    differences.into_iter().map(judge).collect()
}

/// The misfit of a key that cannot be converted. `reason` follows the name of the key.
pub(super) fn refused(view: View<'_>, key: &[u8], reason: &str) -> MisfitAt {
    (String::new(), Misfit { harm: Harm::Refuses, example: Misfit::place(view.context().database, key) + reason })
}

/// Stores misfits, except where one is known that is as bad.
pub(super) fn note(store: &mut Store<'_>, name: &str, misfits: Vec<MisfitAt>) {
    for (path, misfit) in misfits {
        let key = Misfit::key(name, &path);
        let known = store.get(LEDGER_TABLE, &key).and_then(|record| Misfit::decode(&record));
        if known.is_none_or(|known| known.harm < misfit.harm || known.example.is_empty()) {
            store.put(LEDGER_TABLE, &key, &misfit.encode());
        }
    }
}

//! Reads values that another version of a module has written in the same encoding.
//!
//! `sdk/tables/src/keys/mod.rs` explains how the cluster and the engine share this work.

use outboard_sdk::extension::key_types::changes::{LEDGER_TABLE, Lineage};
use outboard_sdk::{Error, Result, View};

use super::Raw;
use super::declared::AnyKeyType;
use crate::keyspace::custom::Form;

/// The way from a form that a type does not read by itself to one that it does.
pub(super) fn lineage<'a>(view: View<'_>, key_type: &dyn AnyKeyType, form: Form<'a>) -> Option<(Form<'a>, Lineage)> {
    let Form { name, encoding, hash } = form;
    let (hashes, shape) = (key_type.hashes_of(encoding)?, || key_type.shape_of(encoding));
    let lineage = match view.get(LEDGER_TABLE, &Lineage::key(name, encoding, hash)) {
        Some(record) => Lineage::decode(&record)?,
        // The value comes from another cluster.
        None => Lineage::new(hash, shape()?.earlier(hash)?),
    };
    Some((Form { hash: hashes[0], ..form }, lineage.lead_to(&hashes, shape)?))
}

/// The form in which a type gets the values of a stored form, unless it cannot read them.
pub(crate) fn readable_form<'a>(view: View<'_>, key_type: &dyn AnyKeyType, form: Form<'a>) -> Option<Form<'a>> {
    if key_type.reads(form) {
        return Some(form);
    }
    let (own, lineage) = lineage(view, key_type, form)?;
    lineage.steps().all(|(_, reshape)| reshape.conflict.is_none()).then_some(own)
}

/// Gives a stored value a form that the type reads by itself.
pub(crate) fn reshaped<'a>(
    view: View<'_>,
    key_type: &dyn AnyKeyType,
    form: Form<'a>,
    value: Raw,
) -> Result<(Form<'a>, Raw)> {
    if key_type.reads(form) {
        return Ok((form, value));
    }
    let (own, lineage) = lineage(view, key_type, form).ok_or_else(|| form.unreadable())?;
    Ok((own, lineage.convert(&value).ok_or_else(|| form.unreadable())?.into()))
}

/// Like [`reshaped`], for a value from outside. Nobody has agreed to lose a part of that.
pub(crate) fn reshaped_whole<'a>(
    view: View<'_>,
    key_type: &dyn AnyKeyType,
    form: Form<'a>,
    mut value: Raw,
) -> Result<(Form<'a>, Raw)> {
    if key_type.reads(form) {
        return Ok((form, value));
    }
    let (own, lineage) = lineage(view, key_type, form).ok_or_else(|| form.unreadable())?;
    for (shape, reshape) in lineage.steps() {
        if let Some(path) = reshape.dropped.iter().find(|path| shape.sample(&value, path).is_some()) {
            return Err(Error::new(format!(
                "ERR another version of its module has written this {}, with a field {path} that this engine lacks",
                form.name
            )));
        }
        value = reshape.convert(&value).ok_or_else(|| form.unreadable())?.into();
    }
    Ok((own, value))
}

//! The work in the background, apart from the catch-up of indexes, which the SDK runs.

use outboard_sdk::{ReadAccess, Result, Store, View, hook};

use crate::catalog::{self, Listed};
use crate::dropping::{deletion, retired};

#[hook(housekeeping_due)]
pub(crate) fn due(store: &View) -> Result<Option<u64>> {
    if deletion::is_due(store) || unreviewed(store).is_some() {
        return Ok(Some(store.now_ms()));
    }
    Ok(retired::due_ms(store))
}

#[hook(housekeeping)]
pub(crate) fn run(store: &mut Store) -> Result<Option<u64>> {
    retired::remove_due(store);
    deletion::step(store);
    if let Some(Listed { database, name, index }) = unreviewed(&store.view()) {
        index.review(&mut store.select(database), &name);
    }
    due(&store.view())
}

fn unreviewed(view: &View<'_>) -> Option<Listed> {
    catalog::of_all_databases(view).find(|listed| listed.index.needs_review(view))
}

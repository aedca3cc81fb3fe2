//! What a base needs for keys that a module deletes in the background: see
//! `redis_commands::deletions`. The module lists these keys with the hook
//! [`is_deleted`](crate::hooks::IsDeleted), and the base hides them.

use super::{Module, running};
use crate::args::Args;
use crate::call::{AnyReply, FromReply};
use crate::hooks::name;
use crate::store::{ReadAccess, Store, View};
use crate::triggers::{self, guard};

/// Whether any module of the running engine has the hook.
#[inline]
pub fn are_possible() -> bool {
    running::modules().iter().any(|module| module.deletes_keys)
}

/// Returns the number of the module whose tables a store has. It is the same in all engines.
pub fn module_of(store: &impl ReadAccess) -> u32 {
    store.view().scope().tables.stored(0)
}

fn find(module: u32) -> Option<&'static Module> {
    running::modules().iter().copied().find(|it| it.deletes_keys && it.tables.stored(0) == module)
}

/// Whether the running engine has this module, with the hook.
pub fn is_installed(module: u32) -> bool {
    find(module).is_some()
}

/// Ends `open`, because the engine lacks a module that is still deleting keys.
pub fn refuse_engine() -> ! {
    crate::rows::declared::refuse(
        "LAYOUT a module that this engine lacks is still deleting keys in the background; try again when it is done",
    )
}

/// Asks an installed module whether one of its deletions has a key.
pub fn lists(view: &View<'_>, module: u32, id: u32, key: &[u8]) -> bool {
    let module = find(module).expect("an engine opens only with the modules of all deletions");
    let words = vec![id.to_string().into_bytes(), key.to_vec()];
    // A trigger that reads its own key does not depend on the tables of that module.
    let reply = guard::tidying(|| (module.read)(view, Args::new(name::DELETED, words.into_iter())));
    let answer = reply.and_then(|reply| AnyReply::parse(&reply)).ok().and_then(bool::from_reply);
    answer.expect("the hook is_deleted does not fail")
}

/// Reports that the module of a store has deleted keys with these prefixes, which it cannot name yet.
pub fn report(store: &mut Store<'_>, prefixes: &[Vec<u8>]) {
    store.notify_all();
    triggers::restart_others(store, prefixes);
}

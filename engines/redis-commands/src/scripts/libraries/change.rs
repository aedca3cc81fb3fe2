//! Loads libraries: all of a command, or none. Everything is checked before the first write.

use outboard_sdk::{Map, ReadAccess, Result, Set, Store, View};

use super::stored::{self, Function, Library};
use crate::limits;
use crate::scripts::shebang::{self, shown};

/// What happens to the libraries that are stored.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Policy {
    /// One with the same name is an error, before the code runs.
    Create,
    /// One with the same name is an error, after the code of all libraries has run.
    Append,
    /// One with the same name is removed.
    Replace,
    /// All that the user can see are removed.
    Flush,
}

/// The libraries that a command loads.
pub(super) struct Change {
    policy: Policy,
    libraries: Map<Vec<u8>, Library>,
    /// The names of those that are stored with the same source, and stay.
    unchanged: Vec<Vec<u8>>,
}

impl Change {
    pub(super) fn new(policy: Policy) -> Change {
        Change { policy, libraries: Map::new(), unchanged: Vec::new() }
    }

    /// Runs the code of a library, and returns its name.
    pub(super) fn add(&mut self, store: &View, source: Vec<u8>) -> Result<Vec<u8>> {
        let name = shebang::split_library(&source)?.0;
        let exists = stored::exists(store, &name);
        if self.libraries.contains_key(&name) || exists && self.policy == Policy::Create {
            return Err(format!("ERR Library '{}' already exists", shown(&name)).into());
        }
        // Programs load their libraries whenever they start, also those that an admin has loaded.
        if self.policy == Policy::Replace && limits::has_patterns() && exists && stored::source(store, &name) == source
        {
            self.unchanged.push(name.clone());
            return Ok(name);
        }
        limits::check_name(&name)?;
        let library = Library::build(source)?;
        library.function_names().try_for_each(limits::check_name)?;
        self.libraries.insert(name.clone(), library);
        Ok(name)
    }

    pub(super) fn apply(self, store: &mut Store) -> Result<()> {
        self.check(&store.view())?;
        self.unchanged.iter().try_for_each(|name| stored::update(store, name))?;
        if self.policy == Policy::Flush {
            stored::remove_own(store);
        }
        self.libraries.keys().for_each(|name| stored::remove(store, name));
        self.libraries.iter().for_each(|(name, library)| library.put(store, name));
        Ok(())
    }

    /// Fails if two libraries or two functions would have the same name.
    fn check(&self, store: &View) -> Result<()> {
        if self.policy == Policy::Append
            && let Some(name) = self.libraries.keys().find(|name| stored::exists(store, name))
        {
            return Err(format!("ERR Library {} already exists", shown(name)).into());
        }
        let is_flushed =
            |library: &[u8]| self.policy == Policy::Flush && limits::has_name(library, limits::Access::WRITE);
        let stays =
            |function: Function| !self.libraries.contains_key(&function.library) && !is_flushed(&function.library);
        let mut names = Set::new();
        for name in self.libraries.values().flat_map(Library::function_names) {
            if !names.insert(name.to_ascii_lowercase()) || Function::find(store, name).is_some_and(stays) {
                return Err(format!("ERR Function {} already exists", shown(name)).into());
            }
        }
        Ok(())
    }
}

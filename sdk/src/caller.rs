//! Who has sent a command.

use std::fmt;

use crate::store::{ReadAccess, Store, View};
use crate::triggers::guard;

/// A client that a node has authenticated. A Redis user and a native client with the same name are
/// different callers. It is displayed as `user:ana` or `client:ana`.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug)]
#[non_exhaustive]
pub enum Caller {
    /// A user of the Redis listener. Without a users file, it is `default`.
    User(String),
    /// The `outboard` program or another native client, with the name in its certificate.
    Client(String),
}

impl Caller {
    /// The name, without the kind of caller.
    pub fn name(&self) -> &str {
        let (Caller::User(name) | Caller::Client(name)) = self;
        name
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Caller::User(name) => write!(f, "user:{name}"),
            Caller::Client(name) => write!(f, "client:{name}"),
        }
    }
}

impl View<'_> {
    /// Who has sent the command, or the transaction or script that contains it. It is the same on
    /// every node. `None` for what a node runs itself, such as housekeeping.
    pub fn caller(&self) -> Option<Caller> {
        guard::on_caller();
        current()
    }
}

impl Store<'_> {
    /// Who has sent the command: see [`View::caller`].
    pub fn caller(&self) -> Option<Caller> {
        self.view().caller()
    }
}

/// This is no method of `ReadTables`, because every engine would then import the function, and all
/// log entries would need their callers.
#[cfg(target_family = "wasm")]
fn current() -> Option<Caller> {
    use crate::bindings::outboard::engine::callers;
    callers::current().map(|caller| match caller {
        callers::Caller::User(name) => Caller::User(name),
        callers::Caller::Client(name) => Caller::Client(name),
    })
}

#[cfg(not(target_family = "wasm"))]
fn current() -> Option<Caller> {
    crate::testing::lent(|lent| lent.caller.clone())
}

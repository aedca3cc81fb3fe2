//! Prepares the lookups with which the next commands will probably begin.
//!
//! A lookup mostly waits for memory or a disk, and the lookups of many keys can wait together. The
//! host does not know how an engine stores its data, so it guesses: if a command has begun by looking
//! up a key as long as its first argument, the next commands do so in the same table.
//!
//! Invariant: this changes no result and costs no fuel.

use outboard_store::{Table, View};

/// What an instance has learned about the first lookups of its commands.
#[derive(Default)]
pub(crate) struct FirstLookups {
    /// Length of the running command's first argument, until its first lookup.
    argument_bytes: Option<usize>,
    table: Option<Table>,
}

impl FirstLookups {
    /// A command with this name and these arguments begins.
    pub(crate) fn on_command(&mut self, words: &[&[u8]]) {
        self.argument_bytes = words.get(1).map(|argument| argument.len());
    }

    /// The running command looks up a key of this length.
    pub(crate) fn on_lookup(&mut self, table: Table, key_bytes: usize) {
        if self.argument_bytes.take() == Some(key_bytes) {
            self.table = Some(table);
        }
    }

    /// Whether the first lookup of a command with this first argument will probably fail.
    pub(crate) fn would_fail(&self, view: &dyn View, first_argument: &[u8]) -> bool {
        self.table.is_some_and(|table| view.read(table, first_argument, &mut |_| ()).is_err())
    }

    /// Loads the records for commands with these first arguments.
    pub(crate) fn prefetch<'a>(&self, view: &dyn View, mut first_arguments: impl Iterator<Item = &'a [u8]>) {
        if let Some(table) = self.table {
            view.prefetch(table, &mut first_arguments);
        }
    }
}

//! Prepares the lookups with which the next commands will probably begin.
//!
//! A lookup mostly waits for memory or a disk, and the lookups of many keys can wait together. The
//! host does not know how an engine stores its data, so it guesses: if a command has begun by looking
//! up a key as long as its first argument, the next commands do so in the same table.
//!
//! Invariant: this changes no result and costs no fuel.

use outboard_store::{Hashed, PREFETCHED_KEYS_MAX, Table, View};

/// How much of a value a lookup reads.
#[derive(Copy, Clone)]
pub(crate) enum Extent {
    Head,
    Whole,
}

/// What an instance has learned about the first lookups of its commands.
#[derive(Default)]
pub(crate) struct FirstLookups {
    /// Length of the running command's first argument, until its first lookup.
    argument_bytes: Option<usize>,
    table: Option<Table>,
    /// How many of the latest first lookups have read only a head.
    heads_in_a_row: usize,
}

impl FirstLookups {
    /// A command with this name and these arguments begins.
    pub(crate) fn on_command(&mut self, words: &[&[u8]]) {
        self.argument_bytes = words.get(1).map(|argument| argument.len());
    }

    /// The running command looks up a key of this length.
    pub(crate) fn on_lookup(&mut self, table: Table, key_bytes: usize, extent: Extent) {
        if self.argument_bytes.take() == Some(key_bytes) {
            self.table = Some(table);
            self.heads_in_a_row = match extent {
                Extent::Head => self.heads_in_a_row.saturating_add(1),
                Extent::Whole => 0,
            };
        }
    }

    /// Expects whole values among mixed commands, because waiting for one costs more than reading
    /// one in vain.
    fn expected(&self) -> Extent {
        if self.heads_in_a_row >= PREFETCHED_KEYS_MAX { Extent::Head } else { Extent::Whole }
    }

    /// Whether the first lookup of a command with this first argument will probably fail.
    pub(crate) fn would_fail(&self, view: &dyn View, first_argument: &[u8]) -> bool {
        self.table.is_some_and(|table| match self.expected() {
            Extent::Head => view.read_head(Hashed::new(table, first_argument), &mut |_, _| ()).is_err(),
            Extent::Whole => view.read(table, first_argument, &mut |_| ()).is_err(),
        })
    }

    /// Loads the records for commands with these first arguments.
    pub(crate) fn prefetch<'a>(&self, view: &dyn View, mut first_arguments: impl Iterator<Item = &'a [u8]>) {
        let Some(table) = self.table else { return };
        match self.expected() {
            Extent::Head => view.prefetch_heads(table, &mut first_arguments),
            Extent::Whole => view.prefetch(table, &mut first_arguments),
        }
    }
}

//! Puts back what a command has handed out, if its reply never arrives.

use std::cell::Cell;

use crate::call::ToArgs;
use crate::store::{Store, View};

thread_local! {
    /// Whether the running command was called by another one.
    static IS_CALLED: Cell<bool> = const { Cell::new(false) };
}

/// The write that undoes a command: see [`Store::return_if_undelivered`]. A tuple of words converts to
/// it. Building one word by word is faster for many or long words.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct Undo(Vec<u8>);

impl Undo {
    /// Creates a command without words, with room for some that have this many bytes in all.
    pub fn with_capacity(bytes: usize) -> Undo {
        Undo(Vec::with_capacity(bytes + 32))
    }

    /// Appends a word.
    #[inline]
    pub fn push(&mut self, word: &[u8]) -> &mut Undo {
        self.0.extend_from_slice(&(word.len() as u32).to_le_bytes());
        self.0.extend_from_slice(word);
        self
    }

    /// The size of the command, in bytes.
    pub fn bytes(&self) -> usize {
        self.0.len()
    }

    /// The name and the arguments.
    pub fn words(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let length = u32::from_le_bytes(*rest.split_off(..4)?.first_chunk()?);
            rest.split_off(..length as usize)
        })
    }

    /// The words in the contract's type `packed`.
    #[cfg(target_family = "wasm")]
    pub(crate) fn packed(&self) -> &[u8] {
        &self.0
    }
}

impl<T: ToArgs> From<T> for Undo {
    fn from(given: T) -> Undo {
        let (mut words, mut undo) = (Vec::new(), Undo::default());
        given.append_to(&mut words);
        words.iter().fold(&mut undo, |undo, word| undo.push(word));
        undo
    }
}

impl View<'_> {
    /// Whether the reply of the running command goes to a client, and not to a command that has called it
    /// or to a timer.
    #[inline]
    pub fn replies_to_client(&self) -> bool {
        !IS_CALLED.get() && self.scope().timer().is_none()
    }
}

impl Store<'_> {
    /// Declares a write that undoes the running command, which hands out something that exists nowhere
    /// else afterwards. The cluster runs it a few seconds later if the reply may not have reached the
    /// client, as when its node is killed. So the client may get the same thing twice, but it is not lost.
    ///
    /// ```
    /// # use outboard_sdk::{Key, Store, Value, command};
    /// /// TAKE slot -- removes and returns the job in a slot.
    /// #[command(write, takes)]
    /// fn take(store: &mut Store, slot: Key) -> Option<Value> {
    ///     let job = store.get(0, &slot)?;
    ///     store.remove(0, &slot);
    ///     store.return_if_undelivered(&slot, ("PUT", &slot, &job));
    ///     Some(Value(job))
    /// }
    /// ```
    ///
    /// `key` names what is restored, so that an operator can exempt it and a deletion can
    /// [cancel](Store::cancel_returns) the return. The write runs in the selected database, without a
    /// caller. Of several, the last runs first.
    ///
    /// It has no effect unless the command [replies to a client](View::replies_to_client). So a command
    /// that passes on what it has popped with [`Store::call`] declares the return itself.
    pub fn return_if_undelivered(&mut self, key: &(impl AsRef<[u8]> + ?Sized), command: impl Into<Undo>) {
        if crate::ReadAccess::view(self).replies_to_client() {
            let database = self.context().database;
            self.scope().note_effect();
            self.tables().declare_return(database, key.as_ref(), &command.into());
        }
    }

    /// Drops the returns that earlier commands have declared for a key of the selected database. A command
    /// that deletes keys calls it, also for a missing key, so that nothing comes back afterwards.
    pub fn cancel_returns(&mut self, key: &(impl AsRef<[u8]> + ?Sized)) {
        let database = self.context().database;
        self.tables().cancel_returns(database, Some(key.as_ref()));
    }

    /// Like [`Store::cancel_returns`], for all keys of the selected database.
    pub fn cancel_all_returns(&mut self) {
        let database = self.context().database;
        self.tables().cancel_returns(database, None);
    }
}

/// Runs a command whose reply goes to another one.
pub(crate) fn called<T>(run: impl FnOnce() -> T) -> T {
    /// Restores the flag, also after a panic in a native test.
    struct Reset(bool);

    impl Drop for Reset {
        fn drop(&mut self) {
            IS_CALLED.set(self.0);
        }
    }

    let _reset = Reset(IS_CALLED.replace(true));
    run()
}

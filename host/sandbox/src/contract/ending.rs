//! Ends a guest from a host function. That is only possible with a [`Cause`].

use wasmtime::AsContextMut;

use crate::host::Host;
use crate::reason::Cause;

/// Shows that the cause of the guest's end is in [`Host::error`]. Only [`stop`] makes one.
#[derive(Debug, thiserror::Error)]
#[error("ended by the host")]
pub(crate) struct Ended(());

/// The result of a host function.
pub(super) type Called<T> = Result<T, Ended>;

#[cold]
pub(super) fn stop<T>(mut guest: impl AsContextMut<Data = Host>, cause: impl Into<Cause>) -> Called<T> {
    guest.as_context_mut().data_mut().error = Some(cause.into());
    Err(Ended(()))
}

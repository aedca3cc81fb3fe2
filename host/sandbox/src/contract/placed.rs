//! Writes bytes into the buffer that a guest has lent. For a list, wasmtime would enter the guest
//! again to allocate, and it offers a component's memory for writing only while it passes a value.
#![expect(unsafe_code, reason = "the traits are unsafe to implement; their functions here are safe code")]

use std::mem::MaybeUninit;
use std::ops::Deref;
use wasmtime::component::__internal::{CanonicalAbiInfo, InstanceType, InterfaceType, LowerContext};
use wasmtime::component::{ComponentType, Lower};

/// The size of the buffer's part for a command, a value or a reply, in bytes.
pub(super) const AREA_BYTES: usize = 4 << 10;

/// For the guest, this is a `u32`: the length of the bytes plus `omitted_bytes`, or the highest
/// number without any. If they fit into the area at `address`, they are written there.
///
/// The function that passes it must have a list or a result of several numbers. Validation then
/// ensures that it has a memory.
pub(crate) struct Placed<B> {
    pub(super) address: u32,
    pub(super) bytes: Option<B>,
    /// The length of the rest of a value, if the bytes are only its head.
    pub(super) omitted_bytes: usize,
}

impl<B: Deref<Target: AsRef<[u8]>>> Placed<B> {
    #[inline]
    fn write<T>(&self, context: &mut LowerContext<'_, T>) -> wasmtime::Result<u32> {
        let Some(bytes) = self.bytes.as_deref().map(AsRef::as_ref) else { return Ok(u32::MAX) };
        if bytes.len() <= AREA_BYTES {
            let area = context.as_slice_mut().get_mut(self.address as usize..).and_then(|it| it.get_mut(..bytes.len()));
            area.ok_or_else(|| wasmtime::Error::msg("the buffer is outside of the memory"))?.copy_from_slice(bytes);
        }
        Ok(u32::try_from(bytes.len() + self.omitted_bytes)?)
    }
}

// SAFETY: the representation and the check of the type are those of `u32`.
unsafe impl<B: Send + Sync> ComponentType for Placed<B> {
    type Lower = <u32 as ComponentType>::Lower;

    const ABI: CanonicalAbiInfo = u32::ABI;

    fn typecheck(ty: &InterfaceType, types: &InstanceType<'_>) -> wasmtime::Result<()> {
        u32::typecheck(ty, types)
    }
}

// SAFETY: the functions of `u32` initialize the destination.
unsafe impl<B: Deref<Target: AsRef<[u8]>> + Send + Sync> Lower for Placed<B> {
    #[inline]
    fn linear_lower_to_flat<T>(
        &self,
        context: &mut LowerContext<'_, T>,
        ty: InterfaceType,
        destination: &mut MaybeUninit<Self::Lower>,
    ) -> wasmtime::Result<()> {
        self.write(context)?.linear_lower_to_flat(context, ty, destination)
    }

    fn linear_lower_to_memory<T>(
        &self,
        context: &mut LowerContext<'_, T>,
        ty: InterfaceType,
        offset: usize,
    ) -> wasmtime::Result<()> {
        self.write(context)?.linear_lower_to_memory(context, ty, offset)
    }
}

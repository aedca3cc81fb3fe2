//! How long a hash stays small, and so keeps its fields in the order of their insertion.
//!
//! A hash is small within the bounds of [`Packed`], and wherever Redis would keep a listpack with
//! the same two settings, up to the size of one piece of an export. Every write of a small hash
//! stores all of it. The settings are read only beyond the bounds of [`Packed`].

use outboard_sdk::View;

use crate::elements::Packed;
use crate::settings::{HASH_ENTRIES, HASH_VALUE};
use crate::transfer::{PIECE_BYTES, PIECE_ELEMENTS};

/// The defaults of Redis.
const REDIS_ENTRIES: u64 = 512;
const REDIS_VALUE_BYTES: u64 = 64;

/// Whether a small hash can take this field, if only to become large with it.
#[inline(always)]
pub(super) fn can_hold(view: View<'_>, field: &[u8], value: &[u8]) -> bool {
    let bytes = field.len() + value.len();
    Packed::can_hold(bytes) || bytes <= PIECE_BYTES && settings_allow(view, 1, field, value)
}

/// Whether a hash stays small after it has taken this field.
#[inline(always)]
pub(super) fn stays(view: View<'_>, packed: &Packed, field: &[u8], value: &[u8]) -> bool {
    let fits_into_piece = || packed.len() <= PIECE_ELEMENTS as u64 && packed.bytes() <= PIECE_BYTES;
    !packed.is_too_large() || fits_into_piece() && settings_allow(view, packed.len(), field, value)
}

#[inline(never)]
fn settings_allow(view: View<'_>, fields: u64, field: &[u8], value: &[u8]) -> bool {
    fields <= HASH_ENTRIES.get(view).unwrap_or(REDIS_ENTRIES)
        && field.len().max(value.len()) as u64 <= HASH_VALUE.get(view).unwrap_or(REDIS_VALUE_BYTES)
}

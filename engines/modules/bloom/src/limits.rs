//! The limits of a filter, and the errors for exceeding them. `host/docs/using/bloom-filters.md`
//! lists them.

use outboard_sdk::Error;

/// Maximum size of all layers of a filter, in bytes. Bits that are zero take no space here, but an
/// export writes all of them.
pub(crate) const FILTER_BYTES_MAX: u64 = 32 << 30;
pub(crate) const TOO_LARGE: Error = Error::constant(
    "ERR Insufficient memory to create filter: it would be larger than 32 GiB; lower the capacity or raise the error \
     rate",
);
pub(crate) const CANNOT_GROW: Error =
    Error::constant("ERR problem inserting into filter: it is full and cannot grow further; use another key");

/// Maximum number of layers. Each has half the error rate of the one before, and no `f64` can be
/// halved this often. So the limit refuses no filter that RedisBloom has built.
pub(crate) const LAYERS_MAX: usize = 1100;

/// Maximum number of bits that an item has in a layer. The lowest error rate needs fewer.
pub(crate) const HASHES_MAX: u32 = 1100;

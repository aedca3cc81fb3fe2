//! The bytes that begin the items of a file. Those of the types that are only read are in
//! `read/value.rs`.

pub(crate) const STRING: u8 = 0;
pub(crate) const LIST: u8 = 1;
pub(crate) const SET: u8 = 2;
pub(crate) const HASH: u8 = 4;
pub(crate) const SORTED_SET: u8 = 5;
/// A value of a module, in the form of Redis 4's release candidates. Only the module can skip it.
pub(crate) const OPAQUE_MODULE_VALUE: u8 = 6;
pub(crate) const MODULE_VALUE: u8 = 7;
/// A stream as Redis 7.2 writes it.
pub(crate) const STREAM: u8 = 21;
pub(crate) const VALKEY_EXPIRING_HASH: u8 = 22;
pub(crate) const REDIS_EXPIRING_HASH: u8 = 24;
/// A stream as Redis 8.8 writes it.
pub(crate) const REDIS_STREAM_WITH_PRODUCERS: u8 = 27;
pub(crate) const REDIS_ARRAY: u8 = 28;

/// What modules have attached to the next key.
pub(crate) const REDIS_KEY_METADATA: u8 = 243;
pub(crate) const VALKEY_SLOT_IMPORT: u8 = 243;
pub(crate) const SLOT_INFO: u8 = 244;
/// The source of a function library follows as a string, also in the payload of FUNCTION DUMP.
pub const LIBRARY: u8 = 245;
pub(crate) const MODULE_DATA: u8 = 247;
pub(crate) const IDLE_TIME: u8 = 248;
pub(crate) const FREQUENCY: u8 = 249;
pub(crate) const METADATA: u8 = 250;
pub(crate) const TABLE_SIZES: u8 = 251;
pub(crate) const EXPIRY_MS: u8 = 252;
pub(crate) const EXPIRY_SECONDS: u8 = 253;
pub(crate) const DATABASE: u8 = 254;
pub(crate) const END: u8 = 255;

//! The limits of series and queries. `host/docs/using/time-series.md` lists them.

use outboard_sdk::Error;

/// Maximum length of the labels of a series. Each write of the series stores them again.
pub(crate) const LABELS_BYTES_MAX: usize = 256 << 10;
pub(crate) const LABELS_TOO_LONG: Error =
    Error::constant("ERR TSDB: the labels of a series have at most 256 KiB; use fewer or shorter labels");

/// Maximum length of a key that the index of labels or a timer contains.
pub(crate) const KEY_BYTES_MAX: usize = 16 << 10;
pub(crate) const KEY_TOO_LONG: Error =
    Error::constant("ERR TSDB: the key of a series with labels has at most 16 KiB; use a shorter key");

pub(crate) const RULES_MAX: usize = 1024;
pub(crate) const TOO_MANY_RULES: Error =
    Error::constant("ERR TSDB: a series has at most 1024 compaction rules; delete one with TS.DELETERULE");

/// Maximum number of keys of `TS.NRANGE`, which reads all of them at the same time.
pub(crate) const JOINED_KEYS_MAX: usize = 1024;
pub(crate) const TOO_MANY_KEYS: Error = Error::constant("ERR TSDB: numkeys is at most 1024; use several commands");

pub(crate) const REPLY_BYTES_MAX: usize = 64 << 20;
/// Maximum number of buckets with `EMPTY`. More would hardly fit in a reply.
pub(crate) const EMPTY_BUCKETS_MAX: u64 = 4 << 20;
pub(crate) const REPLY_TOO_LARGE: Error =
    Error::constant("ERR TSDB: the reply would exceed 64 MiB; use COUNT, a shorter range or longer buckets");

/// Maximum number of timestamps in a group of `GROUPBY`, which is collected in memory.
pub(crate) const GROUP_ROWS_MAX: usize = 1 << 20;
pub(crate) const GROUP_TOO_LARGE: Error =
    Error::constant("ERR TSDB: a group has at most 1048576 timestamps; use COUNT, a shorter range or AGGREGATION");

/// Number of expired chunks that one write removes.
pub(crate) const TRIMMED_BY_WRITE: usize = 8;
/// Number of expired chunks that one timer removes.
pub(crate) const TRIMMED_BY_TIMER: usize = 512;

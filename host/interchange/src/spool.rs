//! Temporary storage for the parts of a stream that an RDB file has in another order.

use redis_rdb::Spool;
use tempfile::SpooledTempFile;

/// A spool moves to a file in `TMPDIR` beyond this size, in bytes.
const MEMORY_BYTES_MAX: usize = 16 << 20;

pub(crate) fn spool() -> Box<dyn Spool> {
    Box::new(SpooledTempFile::new(MEMORY_BYTES_MAX))
}

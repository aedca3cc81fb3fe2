//! Temporary storage for the parts of a stream that an RDB file has in another order.

use redis_rdb::Spool;
use std::io::{self, Read, Seek, SeekFrom, Write};
use tempfile::SpooledTempFile;

/// A spool moves to a file in `TMPDIR` beyond this size, in bytes.
const MEMORY_BYTES_MAX: usize = 16 << 20;

pub(crate) fn spool() -> Box<dyn Spool> {
    Box::new(Temporary(SpooledTempFile::new(MEMORY_BYTES_MAX)))
}

/// Its errors name the directory, because they would otherwise seem to concern the user's file.
struct Temporary(SpooledTempFile);

impl Write for Temporary {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).map_err(|error| {
            let dir = tempfile::env::temp_dir();
            let help = "set TMPDIR to a directory with room for the largest stream";
            io::Error::new(error.kind(), format!("cannot write to {}: {error}; {help}", dir.display()))
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl Read for Temporary {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        self.0.read(target)
    }
}

impl Seek for Temporary {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.0.seek(to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_of_a_spool_names_the_way_out() {
        let error = Temporary(SpooledTempFile::new_in(1, "/dev/null/none")).write(b"ab").unwrap_err();
        assert!(error.to_string().contains("set TMPDIR"), "{error}");
    }
}

//! The flags that give each process of a server the same memory and the same compression.

use crate::redis::peer::Peer;

/// Number of Kvrocks's write buffers for strings, which is its default.
const WRITE_BUFFERS: u64 = 4;

pub(super) fn flags(peer: Peer, memory_mib: u64) -> Vec<String> {
    if peer != Peer::Kvrocks {
        return vec!["--memory".to_owned(), format!("{memory_mib}MiB")];
    }
    // The write buffers get a quarter. An eighth is left for the program, its connections and its
    // compactions, for which Kvrocks has no limit.
    let write_buffer_mib = memory_mib / 4 / WRITE_BUFFERS;
    let cache_mib = memory_mib - WRITE_BUFFERS * write_buffer_mib - memory_mib / 8;
    let settings = [
        ("block_cache_size", cache_mib.to_string()),
        ("cache_index_and_filter_blocks", "yes".to_owned()),
        ("write_buffer_size", write_buffer_mib.to_string()),
        ("max_write_buffer_number", WRITE_BUFFERS.to_string()),
        // Outboard compresses all its files, and has blocks of this size for values of 1 KB.
        ("compression", "lz4".to_owned()),
        ("compression_start_level", "0".to_owned()),
        ("block_size", "8192".to_owned()),
    ];
    settings.into_iter().flat_map(|(name, value)| [format!("--rocksdb.{name}"), value]).collect()
}

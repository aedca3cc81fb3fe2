//! Stores the bits of a layer. Bit `n` has the value `1 << (n % 8)` in the byte `n / 8`.
//!
//! A small layer lies in the value of its key. A larger one is divided into blocks, which are parts
//! of the key. The name of a block is the number of its layer (2 bytes) and its own number (4
//! bytes), both big-endian.
//!
//! Bytes that are not stored are zero, whether a block is missing or ends early. So a new layer
//! stores nothing, and no stored length can be wrong.

use std::ops::Range;

use outboard_sdk::{Field, Pair};
use redis_commands::key_types::{Parts, PartsMut};

/// The size of a block, in bytes. An item changes about ten blocks, each of which the node writes
/// as a whole. With smaller blocks, their keys would take much of the space.
const BLOCK_BYTES: u64 = 256;
const BLOCK_BITS: u64 = 8 * BLOCK_BYTES;

/// The first layers lie in the value as long as they have no more bytes than this together. The
/// key's record then stays below 4 KiB.
const INLINE_BYTES_MAX: u64 = 3 << 10;

type BlockName = [u8; 6];

/// The parts of a key, in a command that reads or in one that writes.
pub(crate) trait Blocks {
    fn get(&self, name: &[u8]) -> Option<Vec<u8>>;
    fn range(&self, names: &Range<BlockName>) -> impl Iterator<Item = Pair>;
}

impl Blocks for Parts<'_> {
    fn get(&self, name: &[u8]) -> Option<Vec<u8>> {
        Parts::get(self, name)
    }

    fn range(&self, names: &Range<BlockName>) -> impl Iterator<Item = Pair> {
        Parts::range(self, &names.start, Some(&names.end))
    }
}

impl Blocks for PartsMut<'_> {
    fn get(&self, name: &[u8]) -> Option<Vec<u8>> {
        PartsMut::get(self, name)
    }

    fn range(&self, names: &Range<BlockName>) -> impl Iterator<Item = Pair> {
        PartsMut::range(self, &names.start, Some(&names.end))
    }
}

/// Where the bits of a layer are.
#[derive(Field, Clone)]
pub(crate) enum Bits {
    Inline(Vec<u8>),
    InBlocks { layer: u16 },
}

impl Bits {
    /// Returns bits that are all zero. `total_bytes` is the size of this layer and all earlier
    /// ones.
    pub(crate) fn new(layer: u16, total_bytes: u64) -> Bits {
        if total_bytes <= INLINE_BYTES_MAX { Bits::Inline(Vec::new()) } else { Bits::InBlocks { layer } }
    }

    /// Whether a layer of this size can have these bits.
    pub(crate) fn can_hold(&self, bytes: u64) -> bool {
        bytes <= INLINE_BYTES_MAX || matches!(self, Bits::InBlocks { .. })
    }

    pub(crate) fn is_set(&self, blocks: &impl Blocks, bit: u64) -> bool {
        match self {
            Bits::Inline(bytes) => is_set(bytes, bit),
            Bits::InBlocks { layer } => {
                let block = blocks.get(&block_name(*layer, bit / 8));
                block.is_some_and(|block| is_set(&block, bit % BLOCK_BITS))
            }
        }
    }

    /// Sets a bit, and returns whether that has changed it.
    pub(crate) fn set(&mut self, parts: &mut PartsMut<'_>, bit: u64) -> bool {
        match self {
            Bits::Inline(bytes) => set(bytes, bit),
            Bits::InBlocks { layer } => {
                let name = block_name(*layer, bit / 8);
                let mut block = parts.get(&name).unwrap_or_default();
                let has_changed = set(&mut block, bit % BLOCK_BITS);
                if has_changed {
                    parts.put(&name, block);
                }
                has_changed
            }
        }
    }

    /// Returns the bytes in a range.
    pub(crate) fn read(&self, blocks: &impl Blocks, range: Range<u64>) -> Vec<u8> {
        let mut out = vec![0; (range.end - range.start) as usize];
        match self {
            Bits::Inline(bytes) => copy_overlap(bytes, 0, &mut out, range.start),
            Bits::InBlocks { layer } => {
                for (name, block) in blocks.range(&block_names(*layer, &range)) {
                    // A made-up key can have parts that no command would write.
                    let Ok([_, _, number @ ..]) = BlockName::try_from(name) else { continue };
                    let block = &block[..block.len().min(BLOCK_BYTES as usize)];
                    let offset = u64::from(u32::from_be_bytes(number)) * BLOCK_BYTES;
                    copy_overlap(block, offset, &mut out, range.start);
                }
            }
        }
        out
    }

    /// Replaces the bytes from an offset on.
    pub(crate) fn overwrite(&mut self, parts: &mut PartsMut<'_>, offset: u64, bytes: &[u8]) {
        // The first and the last block keep their other bytes.
        let end = offset + bytes.len() as u64;
        let whole = offset - offset % BLOCK_BYTES..end.next_multiple_of(BLOCK_BYTES);
        let mut merged = self.read(parts, whole.clone());
        copy_overlap(bytes, offset, &mut merged, whole.start);

        // `fill` skips the blocks that are zero now, so their old bytes must go first.
        if let Bits::InBlocks { layer } = self {
            let names = block_names(*layer, &whole);
            let stored: Vec<Vec<u8>> = Blocks::range(parts, &names).map(|(name, _)| name).collect();
            for name in stored {
                parts.remove(&name);
            }
        }
        self.fill(whole.start, &merged, |name, block| parts.put(name, block));
    }

    /// Stores bytes from the start of a block on. It calls `put` for each block that is not zero.
    pub(crate) fn fill(&mut self, offset: u64, bytes: &[u8], mut put: impl FnMut(&[u8], Vec<u8>)) {
        const ZEROS: &[u8] = &[0; BLOCK_BYTES as usize];
        match self {
            Bits::Inline(inline) => {
                inline.resize(inline.len().max(offset as usize + bytes.len()), 0);
                copy_overlap(bytes, offset, inline, 0);
            }
            Bits::InBlocks { layer } => {
                for (index, block) in (0..).zip(bytes.chunks(BLOCK_BYTES as usize)) {
                    if !ZEROS.starts_with(block) {
                        put(&block_name(*layer, offset + index * BLOCK_BYTES), block.to_vec());
                    }
                }
            }
        }
    }
}

/// Returns the name of the block that has the byte at an offset.
fn block_name(layer: u16, offset: u64) -> BlockName {
    let [_, _, name @ ..] = ((u64::from(layer) << 32) | (offset / BLOCK_BYTES)).to_be_bytes();
    name
}

/// Returns the names of the blocks that have a range of bytes.
fn block_names(layer: u16, range: &Range<u64>) -> Range<BlockName> {
    block_name(layer, range.start)..block_name(layer, range.end.next_multiple_of(BLOCK_BYTES))
}

fn is_set(bytes: &[u8], bit: u64) -> bool {
    bytes.get((bit / 8) as usize).is_some_and(|byte| byte & (1 << (bit % 8)) != 0)
}

fn set(bytes: &mut Vec<u8>, bit: u64) -> bool {
    if is_set(bytes, bit) {
        return false;
    }
    let index = (bit / 8) as usize;
    if bytes.len() <= index {
        bytes.resize(index + 1, 0);
    }
    bytes[index] |= 1 << (bit % 8);
    true
}

/// Copies the bytes that two pieces of a layer have in common. Each piece begins at its offset.
fn copy_overlap(source: &[u8], source_offset: u64, target: &mut [u8], target_offset: u64) {
    let source = source.get(target_offset.saturating_sub(source_offset) as usize..).unwrap_or_default();
    let target = target.get_mut(source_offset.saturating_sub(target_offset) as usize..).unwrap_or_default();
    let length = source.len().min(target.len());
    target[..length].copy_from_slice(&source[..length]);
}

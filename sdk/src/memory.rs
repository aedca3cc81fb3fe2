//! The allocator of an engine. It keeps a free list for each size of small blocks.
//!
//! A command with two arguments allocates six or seven times, which is expensive in the sandbox,
//! because every instruction is metered. Compared to std's allocator, GET and SET of 256-byte
//! values take about 13 % less time (1.02 and 1.75 µs, not 1.18 and 2.0 µs).
//!
//! Blocks of up to 2 KiB come from the free list of their size class and return to it. Larger
//! blocks come from std's allocator. Small blocks are never merged or released: an engine that once
//! needed many blocks of a size keeps them for later commands, within the host's memory limit.
//!
//! An engine that defines its own `#[global_allocator]` does not compile.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::ptr::null_mut;

/// The size classes are 16, 32, 64 … 2048 bytes.
const CLASS_BYTES_MIN: usize = 16;
const CLASS_BYTES_MAX: usize = 2048;
const CLASSES: usize = (CLASS_BYTES_MAX / CLASS_BYTES_MIN).ilog2() as usize + 1;

/// Size of a slab, in bytes. A slab comes from std's allocator and is divided into blocks.
const SLAB_BYTES: usize = 32 << 10;

struct Blocks {
    /// The first free block of each class. A free block holds the address of the next one.
    free: [Cell<*mut u8>; CLASSES],
    slab: Cell<*mut u8>,
    slab_left_bytes: Cell<usize>,
}

// An instance runs on one thread. The component model has no others, and the target is built
// without threads.
unsafe impl Sync for Blocks {}

#[cfg_attr(target_family = "wasm", global_allocator)]
#[cfg_attr(not(target_family = "wasm"), allow(dead_code))]
static BLOCKS: Blocks = Blocks::new();

/// Returns the size class for a layout, or `None` if it is too large or its alignment is too
/// strict.
#[inline]
fn class_of(layout: Layout) -> Option<usize> {
    if layout.size() > CLASS_BYTES_MAX || layout.align() > CLASS_BYTES_MIN {
        return None;
    }
    let blocks = layout.size().saturating_sub(1) / CLASS_BYTES_MIN;
    Some((usize::BITS - blocks.leading_zeros()) as usize)
}

unsafe impl GlobalAlloc for Blocks {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let Some(class) = class_of(layout) else { return unsafe { alloc_large(layout) } };
        let block = self.free[class].get();
        if block.is_null() {
            return self.cut(CLASS_BYTES_MIN << class);
        }
        self.free[class].set(unsafe { block.cast::<*mut u8>().read() });
        block
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let Some(class) = class_of(layout) else { return unsafe { dealloc_large(block, layout) } };
        unsafe { block.cast::<*mut u8>().write(self.free[class].get()) };
        self.free[class].set(block);
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        let wanted = unsafe { Layout::from_size_align_unchecked(bytes, layout.align()) };
        match (class_of(layout), class_of(wanted)) {
            (Some(before), Some(after)) if before == after => block,
            (None, None) => unsafe { System.realloc(block, layout, bytes) },
            (Some(_), Some(_)) | (Some(_), None) | (None, Some(_)) => unsafe {
                let moved = self.alloc(wanted);
                if !moved.is_null() {
                    std::ptr::copy_nonoverlapping(block, moved, layout.size().min(bytes));
                    self.dealloc(block, layout);
                }
                moved
            },
        }
    }
}

// These two stay apart, so that the code for small blocks is short enough to be inlined.
#[cold]
#[inline(never)]
unsafe fn alloc_large(layout: Layout) -> *mut u8 {
    unsafe { System.alloc(layout) }
}

#[cold]
#[inline(never)]
unsafe fn dealloc_large(block: *mut u8, layout: Layout) {
    unsafe { System.dealloc(block, layout) }
}

impl Blocks {
    const fn new() -> Blocks {
        Blocks {
            free: [const { Cell::new(null_mut()) }; CLASSES],
            slab: Cell::new(null_mut()),
            slab_left_bytes: Cell::new(0),
        }
    }

    /// Takes a new block from the slab. If the slab has too little space left, abandons the rest
    /// and allocates a new slab.
    #[cold]
    fn cut(&self, bytes: usize) -> *mut u8 {
        if self.slab_left_bytes.get() < bytes {
            let layout = Layout::from_size_align(SLAB_BYTES, CLASS_BYTES_MIN).expect("a small power of two");
            let slab = unsafe { System.alloc(layout) };
            if slab.is_null() {
                return slab;
            }
            self.slab.set(slab);
            self.slab_left_bytes.set(SLAB_BYTES);
        }
        let block = self.slab.get();
        self.slab.set(unsafe { block.add(bytes) });
        self.slab_left_bytes.set(self.slab_left_bytes.get() - bytes);
        block
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Random;

    #[test]
    fn layouts_fall_into_the_smallest_class_that_holds_them() {
        let class = |bytes, align| class_of(Layout::from_size_align(bytes, align).expect("a layout"));
        for (bytes, expected) in [(1, 0), (16, 0), (17, 1), (32, 1), (33, 2), (1024, 6), (1025, 7), (2048, 7)] {
            assert_eq!(class(bytes, 1), Some(expected), "{bytes} bytes");
        }
        assert_eq!((class(2049, 1), class(8, 32)), (None, None));
    }

    #[test]
    fn blocks_are_aligned_and_never_shared_and_moves_keep_their_bytes() {
        let blocks = Blocks::new();
        let mut random = Random::new(1);
        let mut held: Vec<(*mut u8, Layout, u8)> = Vec::new();
        let size = |random: &mut Random| {
            let bytes_max = if random.below(8) == 0 { 5000 } else { 300 };
            1 + random.below(bytes_max) as usize
        };
        for step in 0..20_000u32 {
            let mark = step as u8;
            match random.below(3) {
                0 => {
                    let layout = Layout::from_size_align(size(&mut random), 1 << random.below(5)).expect("a layout");
                    let block = unsafe { blocks.alloc(layout) };
                    assert_eq!(block as usize % layout.align(), 0);
                    unsafe { block.write_bytes(mark, layout.size()) };
                    held.push((block, layout, mark));
                }
                1 if !held.is_empty() => {
                    let (block, layout, mark) = held.swap_remove(random.below(held.len() as u64) as usize);
                    assert_holds(block, layout.size(), mark);
                    unsafe { blocks.dealloc(block, layout) };
                }
                _ if !held.is_empty() => {
                    let at = random.below(held.len() as u64) as usize;
                    let (block, layout, mark) = held[at];
                    let bytes = size(&mut random);
                    let moved = unsafe { blocks.realloc(block, layout, bytes) };
                    assert_holds(moved, layout.size().min(bytes), mark);
                    unsafe { moved.write_bytes(mark, bytes) };
                    held[at] = (moved, Layout::from_size_align(bytes, layout.align()).expect("a layout"), mark);
                }
                _ => {}
            }
        }
        for (block, layout, mark) in held {
            assert_holds(block, layout.size(), mark);
        }
    }

    #[test]
    fn a_freed_block_serves_the_next_of_its_class() {
        let blocks = Blocks::new();
        let layout = |bytes| Layout::from_size_align(bytes, 1).expect("a layout");
        let first = unsafe { blocks.alloc(layout(100)) };
        unsafe { blocks.dealloc(first, layout(100)) };
        assert_eq!(unsafe { blocks.alloc(layout(128)) }, first);
        assert_ne!(unsafe { blocks.alloc(layout(128)) }, first);
    }

    fn assert_holds(block: *mut u8, bytes: usize, mark: u8) {
        let held = unsafe { std::slice::from_raw_parts(block, bytes) };
        assert!(held.iter().all(|byte| *byte == mark), "another block wrote here");
    }
}

//! Keeps the data of an engine's libraries at the same addresses while its author edits it.
//!
//! The linker puts the data of the author's crate first, and functions contain the addresses of
//! their data. So one more letter in a text would change nearly every function of the base, and
//! the sandbox could reuse none of their machine code. A quick build therefore links an object with
//! aligned data between that crate and its libraries. Their data then moves only when the author's
//! data crosses a multiple of the alignment.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use wasm_encoder::{ConstExpr, CustomSection, DataSection, Encode, ImportSection, MemoryType, Module};

/// The name of the object as a library. The linker recognizes a file by its content.
const LIBRARY: &str = "outboard_boundary";
/// One segment for each kind of data.
const SEGMENTS: [&str; 3] = [".rodata.boundary", ".data.boundary", ".bss.boundary"];
const ALIGNMENT_BYTES: u32 = 16 << 10;

/// Numbers from the format of objects, which WebAssembly's tool conventions on linking define.
const LINKING_VERSION: u8 = 2;
const SEGMENT_INFO: u8 = 5;
/// The linker keeps such a segment although nothing refers to it.
const RETAIN: u32 = 4;

/// Writes the object below `target_dir`, and returns the flags with which rustc links it.
pub(crate) fn flags(target_dir: &Path) -> Result<[String; 2]> {
    let folder = std::path::absolute(target_dir)?.join(LIBRARY);
    let file = folder.join(format!("lib{LIBRARY}.a"));
    let object = object();
    if !fs::read(&file).is_ok_and(|written| written == object) {
        // The linker of another build may be reading the file.
        let partial = folder.join(std::process::id().to_string());
        let written = fs::create_dir_all(&folder).and_then(|()| fs::write(&partial, object));
        written
            .and_then(|()| fs::rename(partial, &file))
            .with_context(|| format!("failed to write {}", file.display()))?;
    }
    Ok([format!("-Lnative={}", folder.display()), format!("-lstatic:-bundle={LIBRARY}")])
}

fn object() -> Vec<u8> {
    let memory = MemoryType { minimum: 1, maximum: None, memory64: false, shared: false, page_size_log2: None };
    let mut imports = ImportSection::new();
    imports.import("env", "__linear_memory", memory);

    let mut data = DataSection::new();
    let mut segments = Vec::new();
    SEGMENTS.len().encode(&mut segments);
    for name in SEGMENTS {
        data.active(0, &ConstExpr::i32_const(0), [0]);
        name.encode(&mut segments);
        ALIGNMENT_BYTES.ilog2().encode(&mut segments);
        RETAIN.encode(&mut segments);
    }
    let mut linking = vec![LINKING_VERSION, SEGMENT_INFO];
    segments[..].encode(&mut linking);

    let mut object = Module::new();
    object.section(&imports).section(&data).section(&CustomSection { name: "linking".into(), data: linking.into() });
    object.finish()
}

//! The names of an engine's functions, which nodes show in backtraces.
//!
//! The linker writes them as symbols, whose hashes take space and can depend on the folder of the
//! build. An engine keeps only the paths.

use anyhow::Result;
use wasm_encoder::{Module, NameMap, NameSection, RawSection};
use wasmparser::{KnownCustom, Name, NameSectionReader, Parser, Payload};

/// Sections that describe the compiler. Nothing reads them.
const DROPPED: [&str; 2] = ["producers", "target_features"];

/// Returns a core module with readable names. Its code stays as it is, so debug information, which
/// counts from the start of the code, remains valid.
pub(crate) fn make_readable(module: &[u8]) -> Result<Vec<u8>> {
    let mut rewritten = Module::new();
    for payload in Parser::new(0).parse_all(module) {
        let payload = payload?;
        if let Payload::CustomSection(section) = &payload {
            if let KnownCustom::Name(names) = section.as_known() {
                rewritten.section(&function_paths(names)?);
                continue;
            }
            if DROPPED.contains(&section.name()) {
                continue;
            }
        }
        if let Some((id, range)) = payload.as_section() {
            rewritten.section(&RawSection { id, data: &module[range] });
        }
    }
    Ok(rewritten.finish())
}

fn function_paths(names: NameSectionReader<'_>) -> Result<NameSection> {
    let mut paths = NameMap::new();
    for subsection in names {
        let Name::Function(functions) = subsection? else { continue };
        for function in functions {
            let function = function?;
            // The alternate format omits the hash.
            paths.append(function.index, &format!("{:#}", rustc_demangle::demangle(function.name)));
        }
    }
    let mut section = NameSection::new();
    section.functions(&paths);
    Ok(section)
}

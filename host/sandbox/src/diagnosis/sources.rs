//! Finds source lines and inlined functions in the debug information of a quick build.
//!
//! It is parsed only for the positions of instructions, which only machine code from an author's
//! tools has (`recompile.rs`). So a node of a cluster never parses it.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use addr2line::Context;
use addr2line::gimli::{self, Dwarf, EndianSlice, LittleEndian};
use wasmparser::{Parser, Payload};

/// What `outboard engine build` calls the folder of the author's workspace.
const WORKSPACE: &str = "/engine";

/// The debug information of an engine's module.
pub(crate) struct Sources {
    /// Where the code section of that module is in the component. Addresses count from its start.
    code: Range<usize>,
    sections: BTreeMap<String, Vec<u8>>,
    /// The results so far, by position in the component.
    found: Mutex<HashMap<usize, Vec<Inlined>>>,
}

/// One of the functions to which an instruction belongs.
#[derive(Clone)]
pub(super) struct Inlined {
    pub(super) symbol: String,
    /// The file and the line.
    pub(super) source: Option<(String, u32)>,
}

type Reader<'a> = EndianSlice<'a, LittleEndian>;

impl Sources {
    /// Returns `None` unless this is a quick build. The interpreters of other languages may have
    /// debug information too, but not of their author's code.
    #[expect(clippy::wildcard_enum_match_arm, reason = "only the code and the debug information matter")]
    pub(crate) fn of(component: &[u8]) -> Option<Sources> {
        let mut code = 0..0;
        let mut sections = BTreeMap::new();
        for payload in Parser::new(0).parse_all(component).map_while(Result::ok) {
            match payload {
                Payload::CodeSectionStart { range, .. } => code = range,
                Payload::CustomSection(section) if section.name().starts_with(".debug_") => {
                    sections.insert(section.name(), section.data());
                }
                Payload::End(_) => {
                    let strings = sections.get(".debug_str").copied().unwrap_or_default();
                    if strings.split(|byte| *byte == 0).any(|string| string == WORKSPACE.as_bytes()) {
                        let sections = sections.iter().map(|(name, data)| (name.to_string(), data.to_vec())).collect();
                        return Some(Sources { code, sections, found: Mutex::default() });
                    }
                    sections.clear();
                }
                _ => {}
            }
        }
        None
    }

    /// The functions at each position in the component, the innermost first. There are none where
    /// the information is missing or damaged.
    pub(super) fn find(&self, offsets: &[Option<usize>]) -> Vec<Vec<Inlined>> {
        let mut found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        let mut context = None;
        let mut look_up = |offset: usize| {
            let context = context.get_or_insert_with(|| self.parse().ok()).as_ref()?;
            functions_at(context, (offset - self.code.start) as u64).ok()
        };
        let mut at = |offset: usize| found.entry(offset).or_insert_with(|| look_up(offset).unwrap_or_default()).clone();
        offsets
            .iter()
            .map(|offset| offset.filter(|it| self.code.contains(it)).map(&mut at).unwrap_or_default())
            .collect()
    }

    fn parse(&self) -> gimli::Result<Context<Reader<'_>>> {
        let section = |id: gimli::SectionId| {
            gimli::Result::Ok(EndianSlice::new(self.sections.get(id.name()).map_or(&[], Vec::as_slice), LittleEndian))
        };
        Context::from_dwarf(Dwarf::load(section)?)
    }
}

fn functions_at(context: &Context<Reader<'_>>, address: u64) -> gimli::Result<Vec<Inlined>> {
    let mut functions = Vec::new();
    let mut frames = context.find_frames(address).skip_all_loads()?;
    while let Some(frame) = frames.next()? {
        let Some(function) = frame.function else { continue };
        let source = frame.location.and_then(|location| {
            let file = location.file?;
            let file = file.strip_prefix(WORKSPACE).and_then(|rest| rest.strip_prefix('/')).unwrap_or(file);
            Some((file.to_owned(), location.line?))
        });
        functions.push(Inlined { symbol: function.raw_name()?.into_owned(), source });
    }
    Ok(functions)
}

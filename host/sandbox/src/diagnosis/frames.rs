//! Names the functions of a backtrace, and tells the author's from those of libraries.

use std::fmt;

use wasmtime::WasmBacktrace;

use crate::component::Component;

/// Maximum length of the name of a function or a file, in bytes. An engine can choose any names.
const NAME_BYTES_MAX: usize = 200;

/// The crates of the standard library, of the SDK, and those that they use.
const LIBRARY_CRATES: [&str; 12] = [
    "core",
    "alloc",
    "std",
    "__rustc",
    "compiler_builtins",
    "dlmalloc",
    "hashbrown",
    "panic_abort",
    "wit_bindgen",
    "outboard_sdk",
    "outboard_access",
    "outboard_tables",
];
/// The crates of the engines that authors extend.
const BASE_CRATES: [&str; 4] = ["redis_commands", "kv_commands", "outboard_lua", "redis_rdb"];
/// Parts of the paths of libraries, as `outboard engine build` writes them.
const LIBRARY_FOLDERS: [&str; 4] = ["/rustc/", "/rust/deps/", "/cargo/registry/", ".outboard/sdk/"];

/// A function that was running.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Frame {
    /// Its path, such as `shop::orders::add`.
    pub function: String,
    /// Its file and the line that was running. Only a quick build has them.
    pub source: Option<(String, u32)>,
    pub(super) origin: Origin,
    /// Whether it is the generated code around the function of a command.
    is_wrapper: bool,
}

/// Whose code a function is, in ascending order of interest.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(super) enum Origin {
    /// The code that connects an engine to the contract.
    Glue,
    /// The engine has no names.
    Unnamed,
    Library,
    Base,
    Author,
}

/// A frame as wasmtime knows it. It stands for all functions that were inlined there.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(super) struct Place {
    function: u32,
    name: Option<String>,
    /// The position of the instruction in the component. Only an author's tools compile with them.
    offset: Option<usize>,
}

/// The places of a backtrace, the innermost first.
pub(super) fn places(backtrace: &WasmBacktrace) -> Vec<Place> {
    let place = |frame: &wasmtime::FrameInfo| Place {
        function: frame.func_index(),
        name: frame.func_name().map(|name| name[..name.floor_char_boundary(4 * NAME_BYTES_MAX)].to_owned()),
        offset: frame.module_offset(),
    };
    backtrace.frames().iter().map(place).collect()
}

/// The frames of each place, the innermost first.
pub(super) fn resolve(component: &Component, places: &[Place]) -> Vec<Vec<Frame>> {
    let offsets: Vec<Option<usize>> = places.iter().map(|place| place.offset).collect();
    let mut inlined = component.sources.as_ref().map(|sources| sources.find(&offsets)).unwrap_or_default().into_iter();
    let mut frames = Vec::with_capacity(places.len());
    for place in places {
        let found = inlined.next().unwrap_or_default();
        frames.push(match (&found[..], &place.name) {
            ([_, ..], _) => found.iter().map(|it| Frame::new(&it.symbol, it.source.clone())).collect(),
            ([], Some(name)) => vec![Frame::new(name, None)],
            ([], None) => {
                vec![Frame {
                    function: format!("function {}", place.function),
                    source: None,
                    origin: Origin::Unnamed,
                    is_wrapper: false,
                }]
            }
        });
    }
    frames
}

/// Keeps the author's frames, and the functions of the base that they have called. Without such
/// frames, it keeps those of the base, or else those of the libraries.
pub(super) fn of_interest(frames: Vec<Frame>) -> Vec<Frame> {
    let wanted = frames.iter().map(|frame| frame.origin).fold(Origin::Library, Origin::max);
    let mut kept: Vec<Frame> = Vec::new();
    let mut called = None;
    for frame in frames {
        if frame.origin == wanted {
            kept.extend(called.take());
            // A stack overflows before the first line of a function.
            kept.pop_if(|last| last.function == frame.function && last.source.is_none() && frame.source.is_some());
            let is_repeated = frame.is_wrapper && kept.last().is_some_and(|last| last.function == frame.function);
            if !is_repeated {
                kept.push(frame);
            }
        } else if frame.origin == Origin::Base {
            called = Some(frame);
        }
    }
    kept
}

impl Frame {
    fn new(symbol: &str, source: Option<(String, u32)>) -> Frame {
        let path = format!("{:#}", rustc_demangle::demangle(symbol));
        let is_in_library = |(file, _): &(String, u32)| LIBRARY_FOLDERS.iter().any(|folder| file.contains(folder));
        let origin = if source.as_ref().is_some_and(is_in_library) { Origin::Library } else { origin(&path) };
        let source = source.map(|(file, line)| (printable(&file), line));
        let command = command_of(&path);
        Frame { function: printable(command.unwrap_or(&path)), source, origin, is_wrapper: command.is_some() }
    }
}

/// The function of the command, if this is the wrapper that `#[command]` generates. The function is
/// often inlined there.
fn command_of(path: &str) -> Option<&str> {
    let (function, _) = path.strip_prefix('<')?.split_once(" as outboard_sdk::")?;
    path.ends_with("::outboard_run").then_some(function)
}

/// Judges by the crate of a function, or by the crates of its type and its trait.
fn origin(path: &str) -> Origin {
    if path.contains("outboard:engine/") || path.starts_with("outboard_sdk::bindings::") {
        return Origin::Glue;
    }
    let heads = path.split(" as ").take(if path.starts_with('<') { 2 } else { 1 });
    let crates = heads.filter_map(|head| {
        let (name, _) = head.split_once("::")?;
        let name = name.trim_start_matches(['<', '&', '*', '[', '(']).rsplit(' ').next()?;
        // `<T as Trait>::f` has no crate before its trait.
        name.chars().all(|char| char.is_alphanumeric() || char == '_').then_some(name)
    });
    let of_crate = |name| match name {
        _ if LIBRARY_CRATES.contains(&name) => Origin::Library,
        _ if BASE_CRATES.contains(&name) => Origin::Base,
        _ => Origin::Author,
    };
    crates.map(of_crate).max().unwrap_or(Origin::Library)
}

fn printable(name: &str) -> String {
    name[..name.floor_char_boundary(NAME_BYTES_MAX)].replace(char::is_control, " ")
}

impl fmt::Display for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            Some((file, line)) => write!(f, "{} ({file}:{line})", self.function),
            None => f.write_str(&self.function),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_belongs_to_the_most_interesting_crate_of_its_type_and_its_trait() {
        for (path, expected) in [
            ("shop::add::{{closure}}", Origin::Author),
            ("<shop::Order as outboard_sdk::rows::Row>::decode", Origin::Author),
            ("<u64 as shop::Price>::of", Origin::Author),
            ("<&mut shop::Order as core::fmt::Debug>::fmt", Origin::Author),
            ("redis_commands::hash::hincr_by", Origin::Base),
            ("core::ptr::drop_in_place<shop::Order>", Origin::Library),
            ("<alloc::vec::Vec<shop::Order> as core::clone::Clone>::clone", Origin::Library),
            ("<T as outboard_sdk::guest::Guest>::run", Origin::Library),
            ("outboard:engine/commands@0.8.0#apply", Origin::Glue),
            ("memcmp", Origin::Library),
        ] {
            assert_eq!(origin(path), expected, "{path}");
        }
    }

    #[test]
    fn a_backtrace_has_the_author_s_functions_and_the_entry_into_the_base() {
        let shown = |paths: &[&str]| {
            let frames = of_interest(paths.iter().map(|path| Frame::new(path, None)).collect());
            frames.iter().map(Frame::to_string).collect::<Vec<_>>()
        };
        let inner = ["core::panic", "redis_commands::parse", "redis_commands::get", "outboard_sdk::store::run"];
        let outer =
            ["shop::add", "<shop::add as outboard_sdk::Definition>::COMMAND::outboard_run", "outboard_sdk::run"];
        assert_eq!(shown(&[&inner[..], &outer].concat()), ["redis_commands::get", "shop::add"]);
        assert_eq!(shown(&inner), ["redis_commands::parse", "redis_commands::get"]);
        assert_eq!(shown(&["parse\n\x1b", "main"]), ["parse  ", "main"]);
    }
}

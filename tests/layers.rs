//! The crates of the workspace against the layers that `host/docs/internals/architecture.md`
//! describes, and the modules of a crate against the order in its header.
//!
//! Only normal dependencies count: the tests of a crate may use any other crate.

mod pages;
mod tiers;

use outboard_test_support::{files_of_type, read, root};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The guest side of the engine contract, from the lowest layer up. None of it depends on the host.
const GUESTS: [&[&str]; 6] = [
    &["sdk/access", "sdk/macros", "sdk/tables", "engines/lua", "engines/redis-rdb"],
    &["sdk"],
    &[
        "engines/kv-commands",
        "engines/kv-basic",
        "tests/engines/any-tables",
        "tests/engines/module-lists",
        "tests/engines/shop-versions",
        "tests/engines/chaos",
        "tests/engines/chaos-2",
        "tests/engines/chaos-cache",
        "tests/engines/notary",
        "tests/engines/chores",
        "tests/engines/stock",
    ],
    &["engines/redis-commands", "engines/examples/ledger", "engines/examples/ledger-2", "engines/examples/job-queue"],
    &[
        "engines/kv",
        "engines/redb",
        "engines/redis",
        "engines/modules/bloom",
        "engines/modules/json",
        "engines/modules/search",
        "engines/modules/timeseries",
        "engines/examples/orders",
        "engines/examples/rate-limiter",
        "tests/engines/notary-redis",
        "tests/engines/module-versions",
        "tests/engines/relay",
        "tests/engines/chores-kv",
        "tests/engines/stock-kv",
    ],
    &["engines/redis-stack"],
];

/// What both sides read: the limits of a user, the text that describes an engine's tables, and
/// Redis's RDB.
const SHARED: [&str; 3] = ["sdk/access", "sdk/tables", "engines/redis-rdb"];

/// The tool that makes components, and the components that the program carries. Only the highest
/// layer uses them.
const TOOLS: [&str; 2] = ["sdk/component", "engines/embedded"];

/// Crates that only test the others.
const TESTS: [&str; 9] = [
    "tests",
    "tests/engines",
    "tests/engines/samples",
    "tests/unoptimized",
    "tests/instructions",
    "tests/model",
    "tests/sim",
    "tests/support",
    "tests/fuzz",
];

/// Dependencies that only one crate may have.
const EXCLUSIVE: [(&str, &str); 4] =
    [("wasmtime", "host/sandbox"), ("lsm-tree", "host/store"), ("quinn", "host/net"), ("rusty-s3", "host/objects")];

/// The crates whose header lists their modules, from the highest down.
const LAYERED_CRATES: &[&str] =
    &["host/state", "host/replica", "host/node", "host/redis", "host/interchange", "host/cli"];

/// The folders whose files form no cycle of imports, and whose headers list their modules likewise.
const LAYERED_FOLDERS: [&str; 4] =
    ["host/state/src/state_machine", "host/replica/src/core", "host/cli/src/commands", "host/redis/src/commands"];

/// What the code of a folder must not name, outside its tests.
const NEVER: &[(&str, &str)] = &[
    ("host/state/src", "tokio, outboard_net, outboard_wal, RoleKind, thread::spawn, Socket::, TcpStream, mpsc"),
    ("host/replica/src", "tokio, outboard_net, outboard_wal, std::thread, Socket::, TcpStream, mpsc"),
    ("host/replica/src", "std::fs, Instant, SystemTime"),
    ("host/replica/src/core/duties", "&mut NodeState, &mut Raft, crate::pending, Replies"),
    ("host/cli/src/commands/decide", "Client, async, tokio, Instant, SystemTime, now_ms(, std::fs, crate::remote"),
    ("host/cli/src/commands/decide", PRINTING),
    ("host/cli/src/commands/ask", PRINTING),
    ("host/cli/src/commands/show", "Client, async, tokio, crate::remote, confirm"),
];
const PRINTING: &str = "crate::output, hint, confirm, eprint, println, indicatif, serde_json";

/// Words that only some files below a folder name, outside their tests.
const ONLY: &[(&str, &str, &str)] = &[
    ("host", "HOUSEKEEPING, housekeeping-, +housekeeping, sCAN", "wire/src/adapter.rs"),
    // Other code gets a decoded command, and does not know its hidden first word.
    (
        "host",
        "Invocation::decode, Context::split, Context::is_word, attach_from(, }.attach(, context.attach(",
        "cli/src/commands/backup/log.rs, node/src/data_dir/repairs.rs, node/src/data_dir/replaced_writes.rs, \
         node/src/workers/slow_runs.rs, replica/src/core/handlers/reads.rs, replica/src/pending/write.rs, \
         state/src/state_machine/audit.rs, state/src/state_machine/commands.rs, wire/",
    ),
    ("host", "_LEVEL: u8", "wire/src/command.rs, wire/src/level.rs"),
    ("host/state/src/state_machine", "StateMachine", "mod.rs"),
    ("host/state/src/state_machine", "standby::, Standby::, WriteTrial, Direction", "engines/"),
    ("host/replica/src/core/handlers", "Server", "admin.rs, members.rs, mod.rs, updates.rs, writes.rs"),
    ("host/replica/src/core", "WriteQueue, LongWrites", "handlers/writes.rs"),
    ("host/replica/src/core", "ReadQueue", "handlers/reads.rs"),
    ("host/replica/src/core", ".forwarded.", "handlers/forwarding.rs, handlers/mod.rs"),
];

#[test]
fn a_crate_depends_on_lower_layers_only() {
    let workspace = Workspace::load();
    let layers = documented_layers();
    for (number, crates) in layers.iter().enumerate() {
        let below: BTreeSet<&str> = layers[..number].iter().flatten().map(String::as_str).collect();
        let tools: &[&str] = if number + 1 == layers.len() { &TOOLS } else { &[] };
        for name in crates {
            for used in workspace.dependencies_of(name) {
                // The program runs the scripts of an engine's tests with the code of the SDK.
                let is_tool = tools.contains(&used) || used == "sdk" && name == "host/cli";
                assert!(below.contains(used) || is_tool || SHARED.contains(&used), "{name} is not above {used}");
            }
        }
    }
}

#[test]
fn a_module_uses_only_those_below_it() {
    let mut headers: Vec<PathBuf> = LAYERED_CRATES.iter().map(|name| root().join(name).join("src/lib.rs")).collect();
    for folder in LAYERED_FOLDERS.map(|folder| root().join(folder)) {
        let below = sources(&folder).into_iter().map(|(path, _)| folder.join(path));
        headers.extend(below.filter(|path| path.ends_with("mod.rs") && !listed_modules(path).is_empty()));
        assert!(headers.contains(&folder.join("mod.rs")), "the header of {folder:?} lists no modules");
    }
    for header in headers {
        let (rows, folder) = (listed_modules(&header), header.with_file_name(""));
        let child = |module: &Path| module.iter().next().map(|name| name.to_string_lossy().into_owned());
        let modules = imports(&folder);
        let existing: BTreeSet<String> = modules.keys().filter_map(|module| child(module)).collect();
        assert_eq!(existing, rows.keys().cloned().collect(), "the modules in {header:?}");
        for (module, all_used) in &modules {
            let Some(own) = child(module) else { continue };
            for used in all_used {
                let is_below = child(used).is_some_and(|used| used == own || rows[&used] > rows[&own]);
                assert!(is_below, "{module:?} uses {used:?}, which is not below it in {header:?}");
            }
        }
    }
}

#[test]
fn the_layered_folders_have_no_cycles_and_keep_methods_with_their_types() {
    for folder in LAYERED_FOLDERS {
        let mut left = imports(&root().join(folder));
        while let Some((lowest, _)) = left.iter().find(|(_, used)| !used.iter().any(|it| left.contains_key(it))) {
            left.remove(&lowest.clone());
        }
        assert!(left.is_empty(), "these modules of {folder} are in a cycle, or use one: {:#?}", left.keys());
        // A call of a method needs no import, so it would hide a cycle.
        for (path, code) in sources(&root().join(folder)) {
            for line in code.lines().filter(|line| line.starts_with("impl") && !line.contains(" for ")) {
                let is_defined = |name| ["struct", "enum"].iter().any(|it| code.contains(&format!("{it} {name}")));
                let mut names = line.split(|c: char| !c.is_alphanumeric()).filter(|name| name.len() > 1);
                assert!(names.any(is_defined), "{folder}/{} has `{line}` for another file's type", path.display());
            }
        }
    }
}

#[test]
fn code_names_nothing_that_it_may_not_touch() {
    for (folder, words) in NEVER {
        for (path, code) in sources(&root().join(folder)) {
            assert_eq!(words.split(", ").find(|word| code.contains(word)), None, "{folder}/{}", path.display());
        }
    }
}

#[test]
fn only_its_owners_name_a_thing() {
    for (folder, words, owners) in ONLY {
        let mut files = sources(&root().join(folder));
        files.retain(|(_, code)| words.split(", ").any(|word| code.contains(word)));
        let is_below = |path: &PathBuf, owner: &str| path.starts_with(owner);
        let unused = owners.split(", ").find(|owner| !files.iter().any(|(path, _)| is_below(path, owner)));
        let other = files.iter().map(|it| &it.0).find(|path| !owners.split(", ").any(|owner| is_below(path, owner)));
        assert_eq!((other, unused), (None, None), "the files below {folder} that name {words}");
    }
}

/// `outboard_wire::level` says what each format level does, and other code asks it for a feature.
#[test]
fn no_code_compares_a_format_level_with_a_number() {
    for (path, code) in sources(&root().join("host")) {
        let has_number =
            |rest: &str| rest.trim_start_matches(['(', ')', ' ', '<', '>', '=', '!']).starts_with(char::is_numeric);
        let found = code.split("format_level").skip(1).find(|rest| has_number(rest) && !rest.starts_with(" = "));
        assert_eq!(found.and_then(|rest| rest.lines().next()), None, "host/{}", path.display());
    }
}

/// The files below `src`, each with its code, without tests and comments.
fn sources(src: &Path) -> Vec<(PathBuf, String)> {
    let source = |file: PathBuf| {
        let (path, text) = (file.strip_prefix(src).expect("it was found there"), read(&file));
        let lines = text.lines().take_while(|line| *line != "mod tests {");
        let code: Vec<&str> = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
        path.with_extension("").iter().all(|it| it != "tests").then(|| (path.to_owned(), code.join("\n")))
    };
    files_of_type(src, "rs").into_iter().filter_map(source).collect()
}

/// The modules in the first column of the table in a file's header, each with the number of its row.
fn listed_modules(file: &Path) -> BTreeMap<String, usize> {
    let text = read(file);
    let cells = text.lines().filter_map(|line| line.strip_prefix("//! | ")?.split('|').next()).enumerate();
    cells.flat_map(|(row, cell)| cell.split('`').skip(1).step_by(2).map(move |name| (name.to_owned(), row))).collect()
}

/// The modules of a folder, each with the others there that it names. The folder's own is "".
fn imports(folder: &Path) -> BTreeMap<PathBuf, BTreeSet<PathBuf>> {
    let src = folder.ancestors().find(|it| it.ends_with("src")).expect("it is in a crate");
    let module = |file: PathBuf| file.with_extension("").iter().filter(|it| *it != "mod" && *it != "lib").collect();
    let all: BTreeMap<PathBuf, String> = sources(folder).into_iter().map(|(file, code)| (module(file), code)).collect();
    let resolve = |from: &Path, path: &str| {
        let mut found = folder.join(from);
        for name in path.split("::") {
            match name {
                "crate" => found = src.to_owned(),
                "super" => _ = found.pop(),
                _ => found.push(name),
            }
        }
        let used = found.strip_prefix(folder).ok()?.ancestors().find(|it| all.contains_key(*it))?;
        (used != from).then(|| used.to_owned())
    };
    let used = |from, code| paths_in(code).iter().filter_map(|path| resolve(from, path)).collect();
    all.iter().map(|(from, code)| (from.clone(), used(from, code))).collect()
}

/// The paths that code names. `a::{b, c}` counts as `a::b` and `a::c`.
fn paths_in(code: &str) -> Vec<String> {
    let is_end = |c: char| !c.is_alphanumeric() && !"_:".contains(c);
    let (mut paths, mut groups) = (Vec::new(), Vec::new());
    for token in code.split_inclusive(is_end) {
        let word = token.trim_end_matches(is_end);
        if token.ends_with("::{") {
            groups.push(word);
        } else if word.contains("::") || !groups.is_empty() && !word.is_empty() {
            paths.push(groups.concat() + word);
        }
        groups.pop_if(|_| token.ends_with('}'));
    }
    paths
}

#[test]
fn the_guest_side_does_not_depend_on_the_host() {
    let workspace = Workspace::load();
    for (number, guests) in GUESTS.iter().enumerate() {
        let below = GUESTS[..number].concat();
        for guest in *guests {
            let used = workspace.dependencies_of(guest);
            assert!(used.iter().all(|name| below.contains(name)), "{guest} depends on {used:?}");
        }
    }
    for tool in TOOLS {
        let used = workspace.dependencies_of(tool);
        assert!(used.iter().all(|name| TOOLS.contains(name)), "{tool} depends on {used:?}");
    }
}

#[test]
fn wasmtime_lsm_tree_and_quinn_are_each_used_by_one_crate() {
    let workspace = Workspace::load();
    for (dependency, owner) in EXCLUSIVE {
        let uses = |name: &&str| workspace.dependencies[*name].contains(dependency);
        let product = workspace.dependencies.keys().map(String::as_str).filter(|name| !TESTS.contains(name));
        assert_eq!(product.filter(uses).collect::<Vec<&str>>(), [owner], "{dependency}");
    }
}

#[test]
fn the_consensus_core_has_no_dependencies() {
    assert_eq!(Workspace::load().dependencies["host/raft"], BTreeSet::new());
}

#[test]
fn every_crate_of_the_host_is_documented_and_no_other_is() {
    let documented = documented_layers().into_iter().flatten();
    let others = GUESTS.concat().into_iter().chain(TOOLS).chain(TESTS).map(str::to_owned);
    let documented: BTreeSet<String> = documented.chain(others).collect();
    let existing: BTreeSet<String> = Workspace::load().dependencies.into_keys().collect();
    assert_eq!(existing, documented);
}

/// The README's first command names no program, and the workspace has several.
#[test]
fn cargo_run_starts_outboard() {
    let metadata = metadata();
    let packages = metadata["packages"].as_array().expect("cargo lists packages");
    let default: Vec<String> =
        packages.iter().map(|package| &package["default_run"]).filter(|it| !it.is_null()).map(text).collect();
    assert_eq!(default, ["outboard"]);
}

/// The lines `layer 2   host/wal …   host/store …` of `host/docs/internals/architecture.md`, from
/// the lowest layer up.
fn documented_layers() -> Vec<Vec<String>> {
    let readme = read("host/docs/internals/architecture.md");
    let line = |layer: usize| readme.lines().find(|line| line.starts_with(&format!("layer {layer} ")));
    let crates =
        |line: &str| line.split_whitespace().filter(|word| word.starts_with("host/")).map(str::to_owned).collect();
    let layers: Vec<Vec<String>> = (0..).map_while(line).map(crates).collect();
    assert!(layers.len() > 1, "host/docs/internals/architecture.md lists the layers");
    layers
}

/// The workspace as cargo sees it. A crate is called by its directory.
struct Workspace {
    /// The names of the packages that each crate depends on.
    dependencies: BTreeMap<String, BTreeSet<String>>,
    /// The directory of each package of the workspace.
    folders: BTreeMap<String, String>,
}

impl Workspace {
    fn load() -> Workspace {
        let metadata = metadata();
        let packages = metadata["packages"].as_array().expect("cargo lists packages");
        let folders = packages.iter().map(|package| (text(&package["name"]), folder(package))).collect();
        let dependencies = packages.iter().map(|package| (folder(package), dependencies(package))).collect();
        Workspace { dependencies, folders }
    }

    /// The crates of the workspace that this one depends on.
    fn dependencies_of(&self, name: &str) -> Vec<&str> {
        let used = self.dependencies.get(name).unwrap_or_else(|| panic!("{name} is documented and does not exist"));
        used.iter().filter_map(|package| self.folders.get(package)).map(String::as_str).collect()
    }
}

fn metadata() -> Value {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    command.args(["metadata", "--format-version", "1", "--offline", "--no-deps"]).current_dir(root());
    let output = command.output().expect("cargo can be run");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).expect("cargo writes JSON")
}

fn folder(package: &Value) -> String {
    let manifest = PathBuf::from(text(&package["manifest_path"]));
    let folder = manifest.parent().and_then(|folder| folder.strip_prefix(root()).ok()).expect("inside the workspace");
    folder.to_str().expect("directories have plain names").to_owned()
}

fn dependencies(package: &Value) -> BTreeSet<String> {
    let all = package["dependencies"].as_array().expect("cargo lists dependencies").iter();
    all.filter(|dependency| dependency["kind"].is_null()).map(|dependency| text(&dependency["name"])).collect()
}

fn text(value: &Value) -> String {
    value.as_str().expect("names are text").to_owned()
}

//! `engine new`, `build` and `dev`, as an author uses them, far from the checkout.

mod debugging;
mod modules;
mod speed;

use crate::OUTBOARD;
use outboard_sandbox::Digest;
use outboard_tests::{
    CommandResult, Program, Redis, Reply, Running, assert_no_dead_link, copy_files, files_below, is_installed, read,
    require, temp_dir, utf8, wait_for, write_file,
};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Maximum time of a build, which may have to wait for those of other tests.
const BUILD_TIMEOUT: Duration = Duration::from_secs(900);

/// A new project in a home directory of its own.
struct Project {
    home: TempDir,
    folder: PathBuf,
    /// The lock of [`Project::reusing_builds`]. It must be dropped after the home directory.
    _turn: Option<File>,
}

impl Project {
    fn new(name: &str, flags: &[&str]) -> Project {
        let home = temp_dir();
        let mut project = Project { folder: home.path().to_owned(), home, _turn: None };
        project.run(&[&["engine", "new", name], flags].concat()).ok();
        project.folder.push(name);
        project
    }

    /// Like [`Project::new`], but cargo reuses the SDK that it has compiled for earlier projects.
    /// For that, the project needs their path, so it waits until the last one has ended. Unchanged
    /// files of the SDK also need their earlier times, which a copy in the target directory keeps.
    fn reusing_builds(name: &str, flags: &[&str]) -> Project {
        let copy = Path::new(env!("CARGO_TARGET_TMPDIR")).join("unpacked-sdk");
        let turn = File::create(copy.with_extension("lock")).expect("the target directory is writable");
        turn.lock().expect("the file can be locked");
        let created = Project::new(name, flags);
        let name = format!("outboard-author-{:.12}", Digest::of(utf8(&copy).as_bytes()).to_string());
        // It exists only if a test was killed.
        fs::remove_dir_all(std::env::temp_dir().join(&name)).ok();
        let home = tempfile::Builder::new().prefix(&name).rand_bytes(0).tempdir().expect("the name is free");
        let folder = home.path().join("project");
        fs::rename(&created.folder, &folder).expect("the project can be moved");
        let sdk = folder.join(".outboard");
        copy_files(&sdk, &copy);
        for file in files_below(&sdk) {
            let earlier = copy.join(file.strip_prefix(&sdk).expect("it was found there")).metadata();
            File::open(file).and_then(|file| file.set_modified(earlier?.modified()?)).expect("the time can be set");
        }
        Project { home, folder, _turn: Some(turn) }
    }

    /// Starts a program in the project. It shares Rust's tools and compiled libraries with others.
    fn spawn(&self, program: &str, arguments: &[&str]) -> Running {
        let home = std::env::home_dir().expect("there is a home directory");
        let tools = [("CARGO_HOME", ".cargo"), ("RUSTUP_HOME", ".rustup")]
            .map(|(name, usual)| (name, std::env::var_os(name).map_or_else(|| home.join(usual), PathBuf::from)));
        let shared = Path::new(env!("CARGO_TARGET_TMPDIR"));
        let caches = [("CARGO_TARGET_DIR", shared.join("projects")), ("XDG_CACHE_HOME", shared.join("caches"))];
        let mut line = ["-c", "cd \"$0\" && exec env \"$@\""].map(str::to_owned).to_vec();
        line.push(self.folder.display().to_string());
        line.extend(tools.iter().chain(&caches).map(|(name, path)| format!("{name}={}", path.display())));
        line.extend(["CARGO_PROFILE_DEV_DEBUG=false", "CARGO_INCREMENTAL=0"].map(str::to_owned));
        line.extend([program].iter().chain(arguments).map(|word| (*word).to_owned()));
        Program::new("/bin/sh", self.home.path()).spawn(line)
    }

    fn run(&self, arguments: &[&str]) -> CommandResult {
        self.spawn(OUTBOARD, arguments).finish_within(BUILD_TIMEOUT)
    }

    fn edit(&self, file: &str, change: impl FnOnce(String) -> String) {
        let file = self.folder.join(file);
        let text = read(&file);
        write_file(file, change(text));
    }

    /// Lets VISIT write to an undeclared table, and runs a command that builds the project.
    fn count_in_table(&self, number: u32, command: &str) -> CommandResult {
        self.replace("src/lib.rs", "-> Result<i64> {", "-> Result<i64> {\n    TOTALS.put(store, b\"all\", &1);");
        let table = format!("use outboard_sdk::Table;\nconst TOTALS: Table<i64> = Table::new({number});\n");
        self.edit("src/lib.rs", |text| text + &table);
        self.run(&["engine", command])
    }

    fn replace(&self, file: &str, old: &str, new: &str) {
        self.edit(file, |text| {
            assert!(text.contains(old), "{file} lacks {old}");
            text.replacen(old, new, 1)
        });
    }
}

/// Makes a change, waits until `dev` says `text`, and returns all that it has said since the change.
fn until_said(dev: &mut Running, text: &str, change: impl FnOnce()) -> String {
    let (before, deadline) = (dev.stderr_text().len(), Instant::now() + BUILD_TIMEOUT);
    change();
    loop {
        let said = dev.stderr_text().split_off(before);
        if said.contains(text) {
            return said;
        }
        assert!(dev.is_running() && Instant::now() < deadline, "no `{text}` in: {}", dev.stderr_text());
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn a_new_project_runs_on_three_nodes_and_keeps_its_data_through_every_saved_change() {
    const LIB: &str = "src/lib.rs";
    let project = Project::reusing_builds("shop", &[]);
    let mut dev = project.spawn(OUTBOARD, &["engine", "dev"]);
    let banner = until_said(&mut dev, "Every saved file", || ());
    let (_, rest) = banner.split_once("redis-cli -p ").expect("the banner has the Redis ports");
    let port: u16 = rest.split_whitespace().next().and_then(|port| port.parse().ok()).expect("a port");
    let call = |words: &[&str]| project.run(&[&["-c", "dev", "call"], words].concat());
    dev.type_line("VISIT home 5 => 5");
    wait_for("the shell's reply", || dev.stdout_text().contains("\n5 ").then_some(()));
    let mut redis = Redis::connect(([127, 0, 0, 1], port).into()).expect("the node listens");
    assert_eq!(redis.call(["VISIT", "home"]), Reply::Integer(6));
    assert_eq!(call(&["FORGET", "other"]).ok().text(), "0");
    project.run(&["engine", "dev", "--reset"]).assert_exit(1).assert_stderr(["already running"]);

    // A new command replaces one that is in use, and another one gets a fault.
    until_said(&mut dev, "is live after", || {
        project.edit(LIB, |text| {
            let faulty = "let count = count.unwrap_or(1); assert!(count != 13, \"unlucky\");";
            text.replace("forget", "erase").replace("let count = count.unwrap_or(1);", faulty)
        });
    });
    assert_eq!(call(&["ERASE", "other"]).ok().text(), "0");
    until_said(&mut dev, "\n  | unlucky", || drop(call(&["VISIT", "home", "13"]).assert_exit(7)));
    dev.type_line("help erase; :rollback; FORGET other => 0; help get");
    wait_for("the old engine", || dev.stdout_text().contains("get KEY -- print").then_some(()));
    assert!(dev.stdout_text().contains("\nERASE -- FORGET page [page ...] -- removes"), "{}", dev.stdout_text());
    assert_eq!(dev.stderr_text().matches("unlucky").count(), 1, "{}", dev.stderr_text());
    until_said(&mut dev, "is live after", || project.edit(LIB, |text| text + "\n"));

    let said = until_said(&mut dev, "keeps running; save", || project.replace(LIB, "count != 13", "count != missing"));
    assert!(said.contains("cannot find value `missing`"), "{said}");
    let said = until_said(&mut dev, "keeps running; save", || {
        project.edit(LIB, |text| text.replace("count != missing", "count != 14").replace("shop/1", "shop/2"));
    });
    assert!(said.contains("shop/2") && said.contains("--reset"), "{said}");
    assert_eq!(call(&["VISITS", "home"]).ok().text(), "6");
    let engines = project.run(&["-c", "dev", "engine", "list", "-o", "json"]).ok().document();
    assert_eq!(engines["engines"].as_array().map(Vec::len), Some(2), "{engines}");
    project.run(&["-c", "dev", "engine", "rollback"]).ok();
    assert_eq!(call(&["FORGET", "other"]).ok().text(), "0");
    project.run(&["-c", "dev", "engine", "rollback"]).assert_exit(7);
    dev.interrupt();
    dev.finish().ok();
    assert!(redis.try_call(["PING"]).is_err(), "the nodes have ended");

    // The next run upgrades to what was saved in between. It restores the SDK first.
    project.replace(LIB, "shop/2", "shop/1");
    fs::remove_file(project.folder.join(".outboard/sdk/Cargo.toml")).expect("the SDK was unpacked");
    project.run(&["engine", "dev", "--exec", "VISIT home 13 => 19"]).ok();
    project.run(&["engine", "dev", "--reset", "--exec", "VISITS home => (nil)"]).ok();

    // `test` needs neither a native build nor any compiler for what `dev` has run last.
    let compiled = || {
        let files = fs::read_dir(project.folder.join("target/compiled")).expect("dev has compiled the engine");
        files.map(|file| file.and_then(|file| file.metadata()?.modified()).expect("it has a time")).collect::<Vec<_>>()
    };
    let before = compiled();
    project.edit("tests/commands.txt", |text| text.replace("FORGET", "ERASE"));
    let tested = project.run(&["engine", "test"]).ok();
    assert!(!tested.stderr.contains("Compiling") && before.len() == 1 && compiled() == before, "{tested}");
    project.edit(LIB, |text| text.replace("erase", "reset"));
    let built = project.run(&["engine", "build", "-o", "json"]).ok().assert_stderr(["WARNING", "RESET"]).document();
    assert_eq!(built["warnings"].as_array().map(Vec::len), Some(1), "{built}");
    let bytes = fs::metadata(project.folder.join("target/engine.wasm")).expect("it was built").len();
    assert_eq!((&built["path"], &built["engine"]["bytes"]), (&"target/engine.wasm".into(), &bytes.into()));
    project
        .count_in_table(0, "build")
        .assert_exit(7)
        .assert_stderr(["TOTALS = Table::new(0) at src/lib.rs:", "table PAGES"]);
}

#[test]
fn a_project_that_extends_kv_passes_its_script_and_is_told_about_undeclared_tables() {
    let project = Project::reusing_builds("counter", &["--extends", "kv"]);
    let script = project.folder.join("tests/commands.txt");
    let text = format!("\u{feff}{}", read(&script).replace('\n', "\r\n"));
    write_file(&script, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>());
    let tested = project.run(&["engine", "test", "--scripts-only"]).ok();
    assert!(!tested.stderr.contains("warning"), "{tested}");
    project.count_in_table(1, "test").ok().assert_stderr(["is not declared", "tables: { TOTALS: Table<i64> = 1 }"]);
    project.replace("src/lib.rs", "Table::new(1)", "Table::new(0)");
    project.run(&["engine", "test"]).assert_exit(7).assert_stderr(["TOTALS = Table::new(0)", "table LAST_VISITS"]);
}

/// Optimizing and compiling all of `redis` would take minutes, so this runs natively.
#[test]
fn a_project_that_extends_redis_passes_its_script_with_added_modules() {
    let project = Project::reusing_builds("rate-limiter", &["--extends", "redis"]);
    let (new, old) = (Project::new("time-series", &["--module"]), Project::old_module("pages"));
    let add = ["engine", "add", "--git", &new.commit(), "--tag", "v1", "-o", "json"];
    assert_eq!(project.run(&add).ok().document()["name"], "time-series");
    assert_eq!(project.run(&add).ok().document()["changed"], serde_json::json!([]));
    assert!(!read(project.folder.join("Cargo.toml")).contains("crates-io"));
    fs::rename(&old.folder, project.folder.join("old pages")).expect("the module can be moved");
    project.run(&["engine", "add", "old pages"]).ok().assert_stderr(["WARNING", "crates.io"]);
    project.edit("tests/commands.txt", |text| text + "HIT a => (integer) 1\nOLDHIT b => (integer) 1\n");
    let tested = project.spawn("cargo", &["test", "--lib"]).finish_within(BUILD_TIMEOUT).ok();
    assert!(tested.text().contains("1 passed") && !tested.stderr.contains("warning"), "{tested}");
}

/// Runs the template's script, and one for the commands in `more`, which use the rest of the SDK.
fn passes_its_scripts(language: &str, tool: &str, add_commands: impl FnOnce(&Project)) {
    require(is_installed(tool), &format!("{tool} on the PATH (tests/processes/authoring/tools installs it)"));
    let project = Project::new("shop", &["--lang", language]);
    add_commands(&project);
    // As in a fresh clone.
    fs::remove_dir_all(project.folder.join(".outboard/sdk")).expect("the SDK was unpacked");
    write_file(project.folder.join("tests/more.txt"), include_str!("more.txt"));
    let tested = project.run(&["engine", "test"]).ok();
    assert!(tested.text().contains("commands.txt") && tested.text().contains("more.txt"), "{tested}");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_project_in_javascript_passes_its_scripts() {
    passes_its_scripts("js", "jco", |project| {
        write_file(project.folder.join("more.js"), include_str!("more.js"));
        project.replace("engine.js", "\nimport ", "\nimport { more } from \"./more.js\";\nimport ");
        project.replace("engine.js", "commands: [", "commands: [...more,");
    });
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_project_in_python_passes_its_scripts() {
    passes_its_scripts("python", "componentize-py", |project| {
        write_file(project.folder.join("more.py"), include_str!("more.py"));
        project.edit("engine.py", |text| text + "\nimport more\n");
    });
}

#[test]
fn a_project_has_the_manual_without_a_dead_link() {
    let project = Project::new("shop", &[]);
    assert!(project.folder.join(".outboard/host/docs/engines/first-engine.md").is_file());
    assert_no_dead_link(&project.folder.join(".outboard"));
}

#[test]
fn a_wrong_name_or_place_is_refused_and_nothing_is_written() {
    let project = Project::new("shop", &["--lang", "python"]);
    project.edit("engine.py", |_| "mine".to_owned());
    project.run(&["engine", "new", "../shop"]).assert_exit(4).assert_stderr(["not empty"]);
    assert_eq!(read(project.folder.join("engine.py")), "mine");
    for name in ["Shop", "my_shop", "1st", "a\"b", "redis", "outboard-sdk", &"a".repeat(65)] {
        project.run(&["engine", "new", name]).assert_exit(2).assert_stderr(["cannot be named"]);
        assert!(!project.folder.join(name).exists());
    }
    project.run(&["engine", "new", "other", "--lang", "js", "--extends", "redis"]).assert_exit(2);
    let outside = Project { folder: project.home.path().to_owned(), ..project };
    for command in ["build", "dev"] {
        outside.run(&["engine", command]).assert_exit(2).assert_stderr(["outboard engine new"]);
    }
}

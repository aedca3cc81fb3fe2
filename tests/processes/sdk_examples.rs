//! The engines in the pages of the SDK and in `engines/examples`, built as their authors would.

mod ledger;

use crate::OUTBOARD;
use crate::mistakes::{tried, under_load};
use outboard_component::Build;
use outboard_tests::Cluster;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().expect("the workspace")
}

/// A workspace for engines. Their components exist as long as it does.
pub(crate) struct Examples {
    folder: tempfile::TempDir,
}

impl Examples {
    pub(crate) fn new() -> Examples {
        Examples { folder: tempfile::tempdir().expect("a temporary directory can be created") }
    }

    /// Builds engines from their names and source files, and returns the paths of their components.
    /// All tests share a target directory, so each uses names of its own.
    pub(crate) fn build<const N: usize>(&self, engines: [(&str, &str); N]) -> [String; N] {
        let (root, folder, names) = (root(), self.folder.path(), engines.map(|(name, _)| name));
        let write = |path: &str, bytes: &[u8]| std::fs::write(folder.join(path), bytes).expect("the file is written");
        write("Cargo.toml", format!("[workspace]\nresolver = \"3\"\nmembers = {names:?}\n").as_bytes());
        for file in ["Cargo.lock", "rust-toolchain.toml"] {
            std::fs::copy(root.join(file), folder.join(file)).expect("the file can be copied");
        }
        for (name, source) in engines {
            std::fs::create_dir(folder.join(name)).expect("the folder can be created");
            let (source, sdk) = (root.join(source), root.join("sdk"));
            let [kv, redis] = ["kv", "redis"].map(|base| root.join(format!("engines/{base}-commands")));
            let is_for_redis = std::fs::read_to_string(&source).is_ok_and(|text| text.contains("redis_commands"));
            let base = if is_for_redis {
                format!("redis-commands = {{ path = {redis:?} }}")
            } else {
                format!("kv-commands = {{ path = {kv:?} }}")
            };
            let manifest = format!(
                "[package]\nname = {name:?}\nedition = \"2024\"\n[lib]\ncrate-type = [\"cdylib\"]\npath = {source:?}\n\
                 [dependencies]\noutboard-sdk = {{ path = {sdk:?} }}\n{base}\n"
            );
            write(&format!("{name}/Cargo.toml"), manifest.as_bytes());
        }
        let build = Build {
            manifest: folder.join("Cargo.toml"),
            packages: names.map(str::to_owned).to_vec(),
            target_dir: Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("engines"),
            locked: false,
        };
        for built in build.run().expect("the examples can be built") {
            write(&format!("{}.wasm", built.name), &built.component);
        }
        names.map(|name| folder.join(format!("{name}.wasm")).display().to_string())
    }
}

/// Upgrades to an engine that must cause no warning.
fn passes(cluster: &Cluster, engine: &str) {
    tried(cluster, engine, &["--strict"]).ok().assert_stderr(["every record comes back", " 0 writes differ"]);
}

#[test]
fn the_examples_pass_all_checks_there_and_back() {
    let examples = Examples::new();
    let [visits, visits_2, bank, bank_2] = examples.build([
        ("visits", "sdk/tests/readme/visits.rs"),
        ("visits_2", "sdk/tests/readme/visits_2.rs"),
        ("bank", "sdk/tests/readme/bank.rs"),
        ("bank_2", "sdk/tests/readme/bank_2.rs"),
    ]);

    let cluster = Cluster::start_with(OUTBOARD, 1, &visits);
    under_load(&cluster, &[&["VISIT", "busy"], &["VISITS", "busy"]], || {
        passes(&cluster, &visits_2);
        cluster.run(["call", "VISIT", "later"]).ok();
        cluster.run(["engine", "rollback"]).ok();
    });
    assert_eq!(cluster.run(["call", "VISITS", "later"]).ok().text(), "1");

    let cluster = Cluster::start_with(OUTBOARD, 1, &bank);
    cluster.run(["call", "OPEN", "1", "Ana"]).ok();
    under_load(&cluster, &[&["BOOK", "1", "5"]], || {
        for account in ["2", "3"] {
            passes(&cluster, &bank_2);
            cluster.run(["call", "OPEN", account, "Ben"]).ok();
            // This creates a piece that changes nothing in the merged record.
            cluster.run(["call", "BOOK", account, "0"]).ok();
            cluster.run(["engine", "rollback"]).ok();
            assert_eq!(cluster.run(["call", "ACCOUNT", account]).ok().text(), "Ben: 0 after 1 entries");
        }
    });
}

#[test]
fn a_waiting_worker_gets_a_job_whose_lease_has_ended() {
    let examples = Examples::new();
    let [engine] = examples.build([("job_queue", "engines/examples/job-queue/src/lib.rs")]);
    let cluster = Cluster::start_with(OUTBOARD, 1, &engine);
    let call = |line: &str| cluster.run(["call", "--timeout", "60s"].into_iter().chain(line.split(' ')));
    call("PUSH mail welcome DELAY 500").ok();
    for _ in 0..2 {
        assert!(call("TAKE mail LEASE 1500 WAIT 0").ok().text().contains("welcome"));
    }
    assert!(call("DONE mail 1 1").stderr.contains("another worker has taken it"));
    call("DONE mail 1 2").ok();
}

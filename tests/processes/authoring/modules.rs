//! `engine add`, and the rule that none of our crates comes from a registry.

use super::{BUILD_TIMEOUT, Project};
use outboard_tests::{read, utf8, write_file};
use std::fs;

/// The manifest of a module as release 7c4f287 generated it.
const OLD_MANIFEST: &str = include_str!("old-module.toml");

impl Project {
    /// Commits the project to a new repository, with the tag `v1`, and returns its URL.
    pub(super) fn commit(&self) -> String {
        let script = "git init -q && git add . && git -c user.name=a -c user.email=a@b commit -qm 1 && git tag v1";
        self.spawn("sh", &["-c", script]).finish().ok();
        format!("file://{}", self.folder.display())
    }

    /// Creates a module with the manifest of an earlier release, and with its own command names.
    pub(super) fn old_module(name: &str) -> Project {
        let module = Project::new(name, &["--module"]);
        module.edit("Cargo.toml", |_| OLD_MANIFEST.replace("my-engine", name));
        fs::remove_dir_all(module.folder.join(".cargo")).expect("a module has it");
        module.edit("src/lib.rs", |text| text.replace("hit", "oldhit").replace("since", "oldsince"));
        module
    }

    fn assert_not_added(&self, arguments: &[&str], exit: i32, why: &str) {
        let names = ["Cargo.toml", "Cargo.lock", "src/lib.rs", ".cargo/config.toml"];
        let files = || names.map(|file| fs::read(self.folder.join(file)).ok());
        let before = files();
        self.run(&[&["engine", "add"], arguments].concat()).assert_exit(exit).assert_stderr([why, "help:"]);
        assert!(files() == before, "{arguments:?} has changed the project");
    }
}

#[test]
fn a_module_that_does_not_fit_is_refused_and_the_project_stays_as_it_was() {
    let module = Project::new("pages", &["--module"]);
    let (plain, shop) = (Project::new("plain", &[]), Project::new("shop", &["--extends", "redis"]));
    let path = utf8(&module.folder);
    module.assert_not_added(&["json"], 2, "is a module itself");
    plain.assert_not_added(&[path], 2, "no `extends`");
    Project::new("shop", &["--lang", "js"]).assert_not_added(&[path], 2, "only an engine in Rust");
    Project::new("shop", &["--extends", "kv"]).assert_not_added(&[path], 2, "pages extends redis");
    shop.assert_not_added(&[utf8(&plain.folder)], 2, "plain is not a module");
    // This fails only after the files have been edited.
    shop.replace("Cargo.toml", "sdk\" }", "sdk\", features = [\"missing\"] }");
    shop.assert_not_added(&[path], 1, "does not have that feature");
    module.replace("Cargo.toml", "\"0.2\"", "\"9\"");
    shop.assert_not_added(&[path], 1, "replacing registry `outboard`");
}

#[test]
fn no_new_project_names_one_of_our_crates_in_a_public_registry() {
    for flag in ["--lang=rust", "--module", "--extends=kv", "--extends=redis", "--extends=redis-stack"] {
        let manifest: toml::Table = read(Project::new("shop", &[flag]).folder.join("Cargo.toml")).parse().expect(flag);
        for (name, source) in manifest["dependencies"].as_table().expect(flag) {
            assert!(source.get("path").is_some() || source.get("registry") == Some(&"outboard".into()), "{name}");
        }
    }
    for (language, file) in [("js", "package.json"), ("python", "requirements.txt")] {
        assert!(!read(Project::new("shop", &["--lang", language]).folder.join(file)).contains("outboard"));
    }
}

#[test]
fn a_crate_with_our_name_in_a_registry_is_never_built() {
    // A directory takes the place of crates.io.
    let project = Project::new("pages", &["--module"]);
    let package = |name: &str| format!("[package]\nname = \"{name}\"\nversion = \"9.0.0\"\nedition = \"2024\"\n");
    let stranger = project.home.path().join("registry/outboard-sdk");
    fs::create_dir_all(stranger.join("src")).expect("created");
    write_file(stranger.join("Cargo.toml"), package("outboard-sdk"));
    write_file(stranger.join("src/lib.rs"), "");
    write_file(stranger.join(".cargo-checksum.json"), r#"{"files":{}}"#);
    let mock = "[source.crates-io]\nreplace-with = \"mock\"\n[source.mock]\ndirectory = \"../registry\"\n";
    project.edit(".cargo/config.toml", |text| text + mock);

    let asks = |source: &str| format!("{}[dependencies]\noutboard-sdk = {source}\n", package("pages"));
    project.edit("Cargo.toml", |_| asks(r#"{ version = "9", registry = "outboard" }"#));
    project.spawn("cargo", &["build"]).finish_within(BUILD_TIMEOUT).assert_exit(101).assert_stderr(["no matching"]);

    project.edit("Cargo.toml", |_| asks("\"9\""));
    let lock = read(project.folder.join("Cargo.lock"));
    for command in ["build", "test"] {
        let refused = project.run(&["engine", command]).assert_exit(1).assert_stderr(["9.0.0 from a registry"]);
        assert!(!refused.stderr.contains("Compiling") && read(project.folder.join("Cargo.lock")) == lock, "{refused}");
    }
}

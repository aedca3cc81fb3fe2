//! A container of the image that the Dockerfile describes: its user and its variables, a read-only
//! root, and volumes. The programs beside `outboard` are those of this machine.

use super::network::{Machine, Network, SETTINGS};
use super::{packaging, read, utf8};
use crate::OUTBOARD;
use outboard_tests::{CommandResult, Program, Running, require};
use serde_json::Value;
use std::path::{Path, PathBuf};

/// Converts YAML with PyYAML, which Debian installs for its own Python.
const TO_JSON: &str = "import json, sys, yaml; json.dump(list(yaml.safe_load_all(open(sys.argv[1]))), sys.stdout)";

/// Returns the documents of a YAML file.
pub(super) fn yaml(path: &Path) -> Vec<Value> {
    let converted = Program::new("/usr/bin/python3", std::env::temp_dir()).run(["-c", TO_JSON, utf8(path)]).ok();
    serde_json::from_slice(&converted.stdout).expect("Python writes JSON")
}

/// Returns a network for containers. Fails the test if PyYAML is missing.
pub(super) fn network(programs: &[&str]) -> Network {
    require(Path::new("/usr/lib/python3/dist-packages/yaml").exists(), "PyYAML (apt-get install python3-yaml)");
    Network::create(programs)
}

/// Returns the elements of a list; none if it is missing.
pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a string"))
}

pub(super) fn words(list: &Value) -> Vec<String> {
    items(list).map(|word| text(word).to_owned()).collect()
}

/// Returns the arguments of the Dockerfile's last instruction of this kind.
fn instruction(name: &str) -> String {
    let file = read(packaging("Dockerfile")).replace("\\\n", " ");
    let found = file.lines().rev().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    found.unwrap_or_else(|| panic!("the Dockerfile has no {name}")).to_owned()
}

/// The image's user, as `UID:GID`.
pub(super) fn user() -> String {
    instruction("USER")
}

pub(super) fn entrypoint() -> Vec<String> {
    serde_json::from_str(&instruction("ENTRYPOINT")).expect("the entry point is a list")
}

/// Creates a directory with this owner and mode, unless it exists.
pub(super) fn volume(network: &Network, name: &str, owner: &str, mode: &str) -> PathBuf {
    let path = network.path(name);
    if !path.exists() {
        network.hub.sh(&format!("mkdir -p '{0}'; chown {owner} '{0}'; chmod {mode} '{0}'", path.display()));
    }
    path
}

/// A file or directory of this machine that a container sees at another path.
pub(super) struct Mount {
    pub(super) source: PathBuf,
    pub(super) target: String,
    pub(super) is_writable: bool,
}

impl Mount {
    pub(super) fn read_only(source: impl Into<PathBuf>, target: &str) -> Mount {
        Mount { source: source.into(), target: target.to_owned(), is_writable: false }
    }
}

/// Where the image has the program.
pub(super) const PROGRAM: &str = "/opt/bin/outboard";

pub(super) struct Container {
    pub(super) machine: Machine,
    /// `UID:GID`
    user: String,
    /// Those beside the image's, as `NAME=VALUE`. Later ones override earlier ones.
    pub(super) variables: Vec<String>,
}

impl Container {
    /// `volumes` has the source and the target of each volume.
    pub(super) fn create(network: &Network, volumes: &[(PathBuf, &str)], variables: Vec<String>) -> Container {
        let mut mounts = vec![Mount::read_only(OUTBOARD, PROGRAM)];
        for (source, target) in volumes {
            mounts.push(Mount { is_writable: true, ..Mount::read_only(source, target) });
        }
        let variables = SETTINGS.map(str::to_owned).into_iter().chain(variables).collect();
        Container { variables, ..Container::of_user(network, user(), &mounts) }
    }

    /// Creates a container without the settings of tests. One of the mounts must be [`PROGRAM`].
    pub(super) fn of_user(network: &Network, user: String, mounts: &[Mount]) -> Container {
        let machine = network.machine();
        let mut script = "mkdir root; mount -t tmpfs -o mode=755 tmpfs root; cd root; mkdir -p dev etc proc opt/bin
            bind() {
                if [ -d \"$1\" ]; then mkdir -p \".$2\"; elif [ ! -e \".$2\" ]; then touch \".$2\"; fi
                mount --bind -o $3 \"$1\" \".$2\"
            }
            for path in /usr /bin /lib /lib64 /etc/hosts /etc/nsswitch.conf; do
                [ ! -e $path ] || bind $path $path ro
            done
            bind /dev/null /dev/null rw; bind /dev/urandom /dev/urandom ro; mount -t proc proc proc\n"
            .to_owned();
        for Mount { source, target, is_writable } in mounts {
            let option = if *is_writable { "rw" } else { "ro" };
            script.push_str(&format!("bind '{}' {target} {option}\n", source.display()));
        }
        machine.sh(&(script + "mount -o remount,ro \"$PWD\""));
        Container { machine, user, variables: Vec::new() }
    }

    /// The words that run a program in this container, on its machine.
    pub(super) fn prefix(&self) -> Vec<String> {
        let enter = ["chroot", "--userspec", &self.user, "--groups=", "root", "/usr/bin/env", "-i"];
        let image = instruction("ENV");
        let fixed = enter.into_iter().chain(["PATH=/opt/bin:/usr/bin:/bin"]).chain(image.split_whitespace());
        fixed.map(str::to_owned).chain(self.variables.iter().cloned()).collect()
    }

    pub(super) fn spawn<A: AsRef<str>>(&self, words: impl IntoIterator<Item = A>) -> Running {
        self.machine.spawn(self.prefix().into_iter().chain(words.into_iter().map(|word| word.as_ref().to_owned())))
    }

    /// Runs a command whose words are separated by spaces.
    pub(super) fn exec(&self, line: &str) -> CommandResult {
        self.spawn(line.split(' ')).finish()
    }
}

#[test]
fn the_image_has_ca_certificates() {
    let file = read(packaging("Dockerfile"));
    let (_, image) = file.rsplit_once("\nFROM ").expect("the Dockerfile has a last stage");
    assert!(image.lines().any(|line| line.contains("apt-get install") && line.contains(" ca-certificates")), "{image}");
}

//! The repairs of a node: the times that it has discarded its tables because they had diverged.
//! Repeated repairs show that an engine is not deterministic, so they outlive restarts, in the file
//! `DIR/repairs.toml`.
//!
//! The file only informs the operator. A node starts whether or not it can read or write it. It has
//! names of commands, and never their arguments.

use crate::data_dir::folder::DataFolder;
use crate::files;
use outboard_raft::{Entry, Index, Payload};
use outboard_sandbox::Component;
use outboard_state::component_store::ComponentStore;
use outboard_wal::{Inspection, IntactLog};
use outboard_wire::command::{Command, TimestampedCommand};
use outboard_wire::invocation::Invocation;
use outboard_wire::report::{REPAIRS_KEPT_MAX, Repair};
use outboard_wire::status::{Divergence, DivergenceStage};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

const FILE: &str = "repairs.toml";
/// How much of the file is read, in bytes. An intact one is much smaller.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// Maximum number of entries whose commands are named. In a longer range, they tell nothing.
const ENTRIES_MAX: u64 = 4_096;
/// Maximum number of commands that a repair names.
const COMMANDS_MAX: usize = 16;

/// The content of the file.
#[derive(Serialize, Deserialize)]
struct RepairsFile {
    repair: Vec<Repair>,
}

/// Returns the repairs of this node, oldest first. If it has just diverged, adds that repair, for
/// which the log must not be discarded yet.
pub(crate) fn update(folder: &DataFolder, log: &Inspection, engines: &ComponentStore, now_ms: u64) -> Vec<Repair> {
    let mut repairs = read(&folder.dir).unwrap_or_else(|error| {
        tracing::warn!(file = FILE, %error, "the list of earlier repairs cannot be read and begins anew");
        Vec::new()
    });
    let Some(found) = folder.diverged.as_ref().filter(|found| found.stage == DivergenceStage::Isolated) else {
        return repairs;
    };
    // A start that was interrupted has recorded it already.
    if repairs.last().is_some_and(|last| last.is_of(found)) {
        return repairs;
    }
    let commands = match (log, engines.load_titled(&found.engine)) {
        (Inspection::Intact(log), Some(engine)) => commands(log, found, &engine).unwrap_or_default(),
        (Inspection::Intact(_) | Inspection::Damaged(_), _) => Vec::new(),
    };
    tracing::warn!(
        first = found.first_entry(),
        command = (!commands.is_empty()).then(|| commands.join(", ")),
        engine = found.engine,
        "this node diverged from the majority: discarded the tables; a snapshot will replace them"
    );
    let Divergence { equal_at, differs_at, engine, .. } = found.clone();
    repairs.push(Repair { at_ms: now_ms, engine, equal_at, differs_at, commands });
    write(&folder.dir, &mut repairs)
        .unwrap_or_else(|error| tracing::warn!(%error, "cannot record the repair in the data directory"));
    repairs
}

/// The distinct names of the commands in the entries that may be the first to differ. `None` if
/// these entries are not known, or no longer in the log.
fn commands(log: &IntactLog, found: &Divergence, engine: &Component) -> Option<Vec<String>> {
    // Without an equal index, as after a comparison of the content, the cause can be anywhere.
    if found.equal_at == 0 || found.differs_at.saturating_sub(found.equal_at) > ENTRIES_MAX {
        return None;
    }
    let mut names = Vec::new();
    let mut entries = log.entries_after(Index(found.equal_at));
    for _ in found.equal_at..found.differs_at {
        for name in names_in(&entries.next()?.ok()?, engine) {
            if names.len() < COMMANDS_MAX && !names.iter().any(|known| known == name) {
                names.push(name.to_owned());
            }
        }
    }
    Some(names)
}

/// The names of an entry's commands. They come from the engine's manifest, because the first word
/// of a command that it does not have could be a key.
fn names_in<'a>(entry: &Entry, engine: &'a Component) -> Vec<&'a str> {
    let Payload::Command(payload) = &entry.payload else { return Vec::new() };
    let commands = match TimestampedCommand::decode(payload).map(|decoded| decoded.command) {
        Ok(Command::Engine(arguments) | Command::SessionCommand { arguments, .. }) => vec![arguments],
        Ok(Command::Transaction { commands, .. }) => commands,
        Ok(_) | Err(_) => Vec::new(),
    };
    let specs = commands.iter().filter_map(|command| engine.find(Invocation::decode(command).words));
    specs.map(|spec| spec.name.as_str()).collect()
}

fn read(dir: &Path) -> io::Result<Vec<Repair>> {
    let mut text = String::new();
    match File::open(dir.join(FILE)) {
        Ok(file) => file.take(FILE_BYTES_MAX).read_to_string(&mut text)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let file: RepairsFile = toml::from_str(&text).map_err(|error| io::Error::other(error.message()))?;
    Ok(file.repair)
}

/// Drops the oldest repairs if there are too many, and replaces the file atomically.
fn write(dir: &Path, repairs: &mut Vec<Repair>) -> io::Result<()> {
    repairs.drain(..repairs.len().saturating_sub(REPAIRS_KEPT_MAX));
    let text = toml::to_string(&RepairsFile { repair: repairs.clone() }).map_err(io::Error::other)?;
    files::replace(&dir.join(FILE), &dir.join(FILE).with_extension("new"), &text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_raft::{HardState, Term};
    use outboard_wal::{LockedLog, MemDisk};
    use outboard_wire::Blob;
    use outboard_wire::command::Owner;

    #[test]
    fn the_newest_repairs_are_read_back_and_a_damaged_file_is_an_error() {
        let dir = tempfile::tempdir().expect("a directory");
        assert_eq!(read(dir.path()).expect("no file is no error"), []);
        let repair = |at_ms| Repair { at_ms, engine: "kv".into(), equal_at: 1, differs_at: 2, commands: Vec::new() };
        write(dir.path(), &mut (0..100).map(repair).collect()).expect("writable");
        let newest: Vec<Repair> = (100 - REPAIRS_KEPT_MAX as u64..100).map(repair).collect();
        assert_eq!(read(dir.path()).expect("readable"), newest);
        for damaged in [&b"[[repair]]\nat_ms = "[..], b"\xff\0"] {
            std::fs::write(dir.path().join(FILE), damaged).expect("writable");
            assert!(read(dir.path()).is_err());
        }
    }

    fn log_of(commands: Vec<Command<'_>>) -> IntactLog {
        let disk = MemDisk::new();
        let lock = || LockedLog::open(Box::new(disk.clone()), 7, Default::default()).expect("free");
        let entry = |(index, command)| {
            let payload =
                TimestampedCommand { command, time_ms: 0, behind_ms: 0, order: None, expected_kilofuel: 0, claim: &[] }
                    .to_payload(4);
            Entry { index: Index(index), term: Term(1), payload: Payload::Command(payload) }
        };
        let entries: Vec<Entry> = (1..).zip(commands).map(entry).collect();
        let (mut wal, _) = lock().recover().expect("sound");
        wal.append(Some(&HardState { term: Term(1), vote: None }), &entries).expect("written");
        wal.close().expect("closed");
        let Ok(Inspection::Intact(log)) = lock().inspect() else { panic!("the log is damaged") };
        log
    }

    #[test]
    fn only_commands_of_the_engine_are_named_and_each_once() {
        let words = |text: &'static str| text.split(' ').map(|word| Blob(word.as_bytes())).collect::<Vec<_>>();
        let transaction = ["del k", "secret v", "SET k v", "DEL j"].map(words).to_vec();
        let log = log_of(vec![
            Command::Engine(words("GET k")),
            Command::Engine(words("set k v")),
            Command::FormatLevel(4),
            Command::Transaction { commands: transaction, watcher: None, id: None, owner: Owner::Node(1) },
        ]);
        let sandbox = outboard_test_engines::sandbox();
        let engine = sandbox.admit(outboard_embedded::KV_BASIC).expect("an engine");
        let named = |equal_at, differs_at| {
            let stage = DivergenceStage::Isolated;
            let found = Divergence { with: 2, equal_at, differs_at, engine: String::new(), stage };
            commands(&log, &found, &engine).map(|names| names.join(" "))
        };
        assert_eq!(named(1, 2).as_deref(), Some("SET"));
        assert_eq!(named(2, 3).as_deref(), Some(""));
        assert_eq!(named(3, 4).as_deref(), Some("DEL SET"));
        assert_eq!(named(1, 4).as_deref(), Some("SET DEL"));
        assert_eq!(named(0, 4), None, "the content differs");
        assert_eq!(named(3, 5), None, "the log lacks an entry");
    }
}

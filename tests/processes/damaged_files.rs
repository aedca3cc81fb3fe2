//! Damages every file of a data directory in several ways. The node serves right answers or refuses
//! clearly, and keeps what might be the last copy.

use crate::OUTBOARD;
use outboard_tests::{Cluster, CommandResult, files_below, utf8, wait_for};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

const KEYS: usize = 6;

/// A file in memory. A segment of the log ends with many zeros, which are only counted.
#[derive(Clone, Eq, PartialEq)]
struct Content {
    written: Vec<u8>,
    size: u64,
    mode: u32,
}

/// The files of a directory and of those below it, by their paths within it.
type Files = BTreeMap<PathBuf, Content>;

impl Content {
    fn new(bytes: &[u8], size: u64, mode: u32) -> Content {
        // Without optimization, comparing blocks is much faster than comparing bytes.
        let zeros = bytes.rchunks_exact(4096).take_while(|block| **block == [0; 4096]).count() * 4096;
        let end = bytes[..bytes.len() - zeros].iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        Content { written: bytes[..end].to_vec(), size, mode }
    }

    fn read(path: &Path) -> Content {
        /// The tests write less than this into a segment, in bytes.
        const SEGMENT_BYTES_USED: u64 = 128 << 10;
        let file = File::open(path).expect("the file can be read");
        let metadata = file.metadata().expect("the file exists");
        let is_segment = path.parent().is_some_and(|folder| folder.ends_with("log"));
        let mut written = Vec::new();
        let mut used = std::io::Read::take(file, if is_segment { SEGMENT_BYTES_USED } else { u64::MAX });
        std::io::copy(&mut used, &mut written).expect("the file can be read");
        Content::new(&written, metadata.len(), metadata.mode())
    }

    fn write(&self, path: &Path) {
        fs::create_dir_all(path.parent().expect("it is in a directory")).expect("the directory can be created");
        let mut file = File::create(path).expect("the file can be created");
        file.write_all(&self.written).and_then(|()| file.set_len(self.size)).expect("the file can be written");
        file.set_permissions(fs::Permissions::from_mode(self.mode)).expect("the mode can be set");
    }

    /// The damaged forms of this file, with their names. `None` stands for a deleted file.
    fn damaged(&self) -> Vec<(String, Option<Content>)> {
        let bytes = self.written.len();
        let mut forms = vec![("deleted".to_owned(), None)];
        if bytes == 0 {
            return forms;
        }
        for (position, bit) in [(0, 0x01), (bytes / 3, 0x40), (bytes * 2 / 3, 0x04)] {
            let mut flipped = self.clone();
            flipped.written[position] ^= bit;
            forms.push((format!("a bit of byte {position} flipped"), Some(flipped)));
        }
        for (name, kept) in [("truncated", bytes / 2), ("emptied", 0)] {
            let cut = Content::new(&self.written[..kept], kept as u64, self.mode);
            forms.push((name.to_owned(), Some(cut)));
        }
        forms
    }
}

fn read_files(dir: &Path) -> Files {
    let entry = |path: PathBuf| (path.strip_prefix(dir).expect("it is inside").to_owned(), Content::read(&path));
    files_below(dir).into_iter().map(entry).collect()
}

/// Replaces the content of a directory.
fn write_files(dir: &Path, files: &Files) {
    for path in fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("an entry").path()) {
        if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }.expect("it can be deleted");
    }
    files.iter().for_each(|(path, content)| content.write(&dir.join(path)));
}

/// Overwrites all keys, and returns what `scan` prints for them.
fn write_keys(cluster: &Cluster, value: &str) -> String {
    let keys: Vec<String> = (0..KEYS).map(|number| format!("k{number:02}")).collect();
    for key in &keys {
        cluster.run(["put", key, value]).ok();
    }
    keys.iter().map(|key| format!("{key}\t{value}")).collect::<Vec<_>>().join("\n")
}

/// Writes values that overwrite each other in several files of node 1, and newer ones that only its
/// log has. Returns what `scan` prints for them. The node is killed.
fn fill(cluster: &mut Cluster) -> String {
    for value in ["first", "second"] {
        write_keys(cluster, value);
        cluster.settled();
        cluster.terminate(1);
        cluster.start_node(1);
    }
    cluster.run(["put", "k", "only in the tables"]).ok();
    cluster.settled();
    cluster.terminate(1);
    cluster.start_node(1);
    let expected = format!("k\tonly in the tables\n{}", write_keys(cluster, "newest"));
    cluster.settled();
    cluster.kill(1);
    expected
}

/// Starts the only node. Returns its error if it refuses to start, and else the result of a scan.
fn start_and_scan(cluster: &Cluster) -> Result<CommandResult, CommandResult> {
    let (dir, listen) = (utf8(cluster.dir(1)), cluster.address(1).to_string());
    let start = ["start", "--data-dir", dir, "--listen", &listen, "--disk-reserve", "0", "--http", "off"];
    let mut node = cluster.program().spawn(start);
    wait_for("the start", || (!node.is_running() || node.stderr_text().contains("listening")).then_some(()));
    if !node.is_running() {
        return Err(node.finish());
    }
    let mut scan = cluster.spawn(["scan", "--values", "--timeout", "60s"]);
    wait_for("the scan", || (!node.is_running() || !scan.is_running()).then_some(()));
    if node.is_running() { Ok(scan.finish()) } else { Err(node.finish()) }
}

/// Starts the only node on these files, of which the one at `path` is damaged. Returns whether it
/// has served the expected records, or else has refused clearly. The error says what is wrong.
fn try_damaged(cluster: &Cluster, files: &Files, path: &Path, expected: &str) -> Result<bool, String> {
    write_files(cluster.dir(1), files);
    let start = match start_and_scan(cluster) {
        Ok(scan) => return if scan.text() == expected { Ok(true) } else { Err(scan.to_string()) },
        Err(start) => start,
    };
    let is_clear = start.stderr.contains("error[OB") && !start.stderr.contains("panicked") && start.code > Some(0);
    let names_backups = start.code == Some(8) && start.stderr.contains("outboard backup restore");
    if !is_clear || path.starts_with("tables") && !names_backups {
        return Err(start.to_string());
    }
    let after = read_files(cluster.dir(1));
    // A start that gets past the tables records itself at the end of the log.
    let may_grow = |file: &Path| file.starts_with("log") && !path.starts_with("tables");
    let is_kept = |file: &Path, before: &Content| match after.get(file) {
        Some(now) if may_grow(file) => now.written.starts_with(&before.written),
        now => now == Some(before),
    };
    match files.iter().find(|(file, before)| !is_kept(file, before)) {
        Some((file, _)) => Err(format!("the start has changed {}", file.display())),
        None => Ok(false),
    }
}

#[test]
fn the_only_voter_answers_rightly_or_refuses_clearly_whichever_file_is_damaged() {
    let mut cluster = Cluster::start_with(OUTBOARD, 1, "kv-basic");
    let expected = fill(&mut cluster);
    // Afterwards, the directory also has the engine that a start without `--engine` adds.
    assert_eq!(start_and_scan(&cluster).expect("nothing is damaged").ok().text(), expected);
    let intact = read_files(cluster.dir(1));
    let (mut served, mut refused, mut wrong) = (0, 0, Vec::new());
    for (path, content) in &intact {
        for (form, damaged) in content.damaged() {
            let mut files = intact.clone();
            files.remove(path);
            files.extend(damaged.map(|damaged| (path.clone(), damaged)));
            match try_damaged(&cluster, &files, path, &expected) {
                Ok(true) => served += 1,
                Ok(false) => refused += 1,
                Err(what) => wrong.push(format!("{} {form}: {what}", path.display())),
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(served > 20 && refused > 40, "{served} cases were served and {refused} refused");
}

#[test]
fn a_node_with_a_wrong_list_of_table_files_gets_a_snapshot_before_it_leads() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let expected = fill(&mut cluster);
    let files = read_files(cluster.dir(1));
    let is_list = |path: &Path| path.starts_with("tables") && path.to_string_lossy().contains("tree/v");
    for (path, content) in files.iter().filter(|(path, _)| is_list(path)) {
        let mut flipped = content.clone();
        // This byte belongs to the sequence number of a file.
        flipped.written[44] ^= 0x10;
        flipped.write(&cluster.dir(1).join(path));
    }
    cluster.start_node(1);
    cluster.wait_for_log(1, "does not match its checksum");
    cluster.wait_for_log(1, "the tables are repaired");
    cluster.settled();
    cluster.run(["leader", "transfer", "n1", "--timeout", "60s"]).ok();
    assert_eq!(cluster.run(["scan", "--values"]).ok().text(), expected);
    cluster.run(["status"]).ok();
}

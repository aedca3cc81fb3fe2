//! An export or a backup that fails leaves the file that was there, and exit code 0 means that the
//! new file is complete.

use crate::OUTBOARD;
use crate::redis::engine::cluster;
use outboard_raft::SplitMix64;
use outboard_tests::{Cluster, Program, Running, read, read_bytes, utf8, wait_for, write_file};
use std::path::{Path, PathBuf};
use std::process::Stdio;

const OLD: &[u8] = b"last night's file";
const SEED: u64 = 1;
const ROUNDS: usize = 32;

/// A command, and the file that it writes.
struct Copy {
    words: Vec<String>,
    file: PathBuf,
    /// The content of the file after a run without a fault.
    complete: Vec<u8>,
}

impl Copy {
    fn new(cluster: &Cluster, command: &str, name: &str) -> Copy {
        let file = cluster.folder().join(name).with_extension("dir").join(name);
        std::fs::create_dir_all(file.parent().expect("it has a folder")).expect("the folder is writable");
        let words: Vec<String> = command.split(' ').chain([utf8(&file)]).map(str::to_owned).collect();
        cluster.run(&words).ok();
        Copy { words, complete: read_bytes(&file), file }
    }

    /// The temporary files beside the result.
    fn unfinished(&self) -> Vec<PathBuf> {
        let entries = std::fs::read_dir(self.file.parent().expect("it has a folder")).expect("the folder exists");
        entries.map(|entry| entry.expect("an entry").path()).filter(|path| *path != self.file).collect()
    }

    fn reset(&self) {
        self.unfinished().into_iter().for_each(|path| std::fs::remove_file(path).expect("it can be removed"));
        write_file(&self.file, OLD);
    }

    /// Starts the command, and returns once it has written this many bytes, or has ended.
    fn run_until(&self, cluster: &Cluster, bytes: u64) -> Running {
        let mut running = cluster.spawn(&self.words);
        let has_reached = |path: &PathBuf| path.metadata().is_ok_and(|file| file.len() >= bytes);
        while running.is_running() && !self.unfinished().iter().any(has_reached) {
            std::thread::yield_now();
        }
        running
    }

    /// Starts the command as on a disk that has room for only this many bytes.
    fn run_within(&self, cluster: &Cluster, bytes: u64) -> Running {
        let script = format!("trap '' XFSZ; ulimit -f {}; exec \"$@\"", bytes / 512);
        let start = ["-c", &script, "sh", OUTBOARD, "-c", utf8(cluster.context())];
        Program::new("sh", cluster.folder()).spawn(start.into_iter().chain(self.words.iter().map(String::as_str)))
    }

    /// Returns whether the old file is still there.
    fn check(&self, cluster: &Cluster, exit: Option<i32>, context: &str) -> bool {
        let found = read_bytes(&self.file);
        if found == OLD {
            assert_ne!(exit, Some(0), "{context}: nothing was written");
        } else if self.words[0] == "backup" {
            let content = |file| cluster.run_with_input(["backup", "verify", "-", "-o", "json"], file).ok().document();
            assert_eq!(content(&found)["records"], content(&self.complete)["records"], "{context}");
        } else {
            assert!(found == self.complete, "{context}: the file is neither old nor complete");
        }
        found == OLD
    }
}

/// A cluster with 3 MB that hardly compress.
fn filled(random: &mut SplitMix64) -> Cluster {
    let cluster = cluster(1);
    let mut client = cluster.redis_client(1);
    for number in 0..30 {
        let mut element = || (0..64).map(|_| format!("{:016x}", random.below(u64::MAX))).collect::<String>();
        let words = ["RPUSH".to_owned(), format!("list{number}")].into_iter().chain((0..100).map(|_| element()));
        assert!(!client.call(words).is_error());
    }
    cluster
}

#[test]
fn an_export_or_a_backup_that_is_cut_off_or_killed_leaves_the_old_file_or_the_complete_new_one() {
    let mut random = SplitMix64::new(SEED);
    let mut cluster = filled(&mut random);
    let names = [("export", "a.jsonl"), ("export", "b.rdb"), ("backup save", "c.obk"), ("backup save", "d.obk.gz")];
    let copies = names.map(|(command, name)| Copy::new(&cluster, command, name));

    let mut kept = 0;
    for (round, copy) in copies.iter().cycle().take(ROUNDS).enumerate() {
        copy.reset();
        let bytes = random.below(copy.complete.len() as u64);
        let fault = ["full disk", "KILL", "TERM", "INT"][random.below(4) as usize];
        let mut running = match fault {
            "full disk" => copy.run_within(&cluster, bytes),
            _ => copy.run_until(&cluster, bytes),
        };
        if fault != "full disk" && running.is_running() {
            running.signal(fault);
        }
        let context = format!("round {round}, {fault} at byte {bytes} of {:?}", copy.words);
        kept += usize::from(copy.check(&cluster, running.finish().code, &context));

        // The node gives up the transfer of a killed client only after a time, and has room for two.
        if matches!(fault, "KILL" | "TERM") {
            cluster.crash_and_restart_all();
            cluster.settled();
        }

        if fault == "KILL" {
            cluster.run(&copy.words).ok();
            let has_data = |path: &PathBuf| path.metadata().is_ok_and(|file| file.len() > 0);
            assert!(!copy.unfinished().iter().any(has_data), "{context}: the next run has left its data");
        }
    }
    assert!(kept >= ROUNDS / 4, "only {kept} faults have come in time");

    // The node ends in the middle of a transfer.
    let cut = [&copies[0], &copies[2]].map(|copy| {
        copy.reset();
        let running = copy.run_until(&cluster, 1 + random.below(copy.complete.len() as u64 / 4));
        (copy, running)
    });
    cluster.kill(1);
    for (copy, running) in cut {
        copy.check(&cluster, running.finish().code, "the node was killed");
    }
}

#[test]
fn an_export_whose_reader_leaves_does_not_exit_with_0() {
    let cluster = filled(&mut SplitMix64::new(SEED));
    let mut command = cluster.program().command();
    command.args(["-c", utf8(cluster.context()), "export", "-"]).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut export = command.spawn().expect("the program can be run");
    drop(export.stdout.take());
    assert_eq!(wait_for("the end", || export.try_wait().expect("it is a child")).code(), Some(1));
}

#[test]
fn the_manual_s_line_for_cron_keeps_the_last_backup_and_fails_while_the_cluster_is_down() {
    let page = read("host/docs/operating/backups.md");
    let line = page.lines().find(|line| line.starts_with("outboard backup save") && line.contains("nightly.obk.gz"));
    let script = format!("outboard() {{ \"$PROGRAM\" \"$@\"; }}; cd \"$HOME\"; {}", line.expect("the page has it"));

    let mut cluster = Cluster::start(OUTBOARD, 1);
    let variables = [("PROGRAM", OUTBOARD), ("OUTBOARD_CONTEXT", utf8(cluster.context())), ("OUTBOARD_TIMEOUT", "2s")];
    let cron = Program::new("sh", cluster.folder()).with_variables(&variables);
    let file = Path::new(cluster.folder()).join("nightly.obk.gz");
    cron.run(["-c", &script]).ok();
    let saved = read_bytes(&file);
    assert!(saved.starts_with(b"\x1f\x8b"), "it is compressed");
    cluster.run(["backup", "verify", utf8(&file)]).ok();

    cluster.kill(1);
    cron.run(["-c", &script]).assert_exit(5);
    assert!(read_bytes(&file) == saved);
}

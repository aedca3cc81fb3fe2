//! The file to which a producer and its workers append a line for each event, such as `added 17`.

use outboard_tests::write_file;
use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// The numbers of jobs.
pub(super) type Jobs = BTreeSet<u64>;

/// The events up to the last call of [`Ledger::refresh`].
pub(super) struct Ledger {
    file: File,
    /// The beginning of a line that is still being written.
    unfinished_line: String,
    /// Jobs whose push was acknowledged. No other job counts.
    pub(super) added: Jobs,
    pub(super) completed: Jobs,
    /// Number of completions after the first one of a job.
    repeats: usize,
    /// Jobs that have begun to flood their queue or to wait for a flood, and those that have failed after it.
    pub(super) held: Jobs,
    pub(super) failed: Jobs,
    /// Jobs that reached a worker, which gave them up after an error of a later command.
    dropped: Jobs,
    /// Jobs that are in a queue, a schedule or a registry at the end.
    stored: Jobs,
    /// Jobs whose result is in the store at the end. Only Huey's program records them.
    pub(super) results: Jobs,
}

impl Ledger {
    pub(super) fn create(path: &Path) -> Ledger {
        write_file(path, "");
        Ledger {
            file: File::open(path).expect("the file exists"),
            unfinished_line: String::new(),
            added: Jobs::new(),
            completed: Jobs::new(),
            repeats: 0,
            held: Jobs::new(),
            failed: Jobs::new(),
            dropped: Jobs::new(),
            stored: Jobs::new(),
            results: Jobs::new(),
        }
    }

    /// Reads the new events.
    pub(super) fn refresh(&mut self) {
        let mut text = std::mem::take(&mut self.unfinished_line);
        self.file.read_to_string(&mut text).expect("the ledger is text");
        self.unfinished_line = text.split_off(text.rfind('\n').map_or(0, |end| end + 1));

        for line in text.lines() {
            let (event, number) = line.split_once(' ').expect("a line has an event and a number");
            let jobs = match event {
                "added" => &mut self.added,
                "completed" => &mut self.completed,
                "held" => &mut self.held,
                "failed" => &mut self.failed,
                "dropped" => &mut self.dropped,
                "stored" => &mut self.stored,
                "result" => &mut self.results,
                _ => panic!("unknown event: {line}"),
            };
            let is_new = jobs.insert(number.parse().expect("a job has a number"));
            if event == "completed" && !is_new {
                self.repeats += 1;
            }
        }
    }

    /// Returns the added jobs that have not completed.
    pub(super) fn unfinished(&self) -> Jobs {
        &self.added - &self.completed
    }

    /// Returns the added jobs that have not completed, and are not in the store.
    pub(super) fn lost(&self) -> Jobs {
        &self.unfinished() - &self.stored
    }

    /// Returns the lost jobs that no worker has dropped.
    pub(super) fn vanished(&self) -> Jobs {
        &self.lost() - &self.dropped
    }
}

impl fmt::Display for Ledger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let added = self.added.len();
        let unfinished = self.unfinished().len();
        let lost = self.lost().len();
        let vanished = self.vanished().len();

        write!(f, "{added} jobs: {} completed, {} still stored, ", added - unfinished, unfinished - lost)?;
        write!(f, "{} dropped by the library, {vanished} vanished; {} repeats", lost - vanished, self.repeats)
    }
}

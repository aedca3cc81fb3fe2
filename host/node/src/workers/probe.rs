//! The probe workers. Every second, they write, sync and read one block beside the log and beside
//! the tables, so that an idle node also notices a sick disk, and notices when it has recovered.
//!
//! The file of a probe has no name, so it leaves nothing behind.

use crate::loop_sender::LoopSender;
use outboard_replica::event::Event;
use outboard_store::Activity;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

const PROBE_EVERY: Duration = Duration::from_secs(1);

/// A part of the data directory, which may be on a disk of its own.
pub(crate) struct Probe {
    folder: &'static str,
    write: Activity,
    read: Activity,
}

/// The probes of a node.
pub(crate) const PROBES: [Probe; 2] = [
    Probe { folder: "log", write: Activity::WriteLog, read: Activity::ReadLog },
    Probe { folder: "tables", write: Activity::SyncTables, read: Activity::ReadTables },
];

impl Probe {
    /// Runs until the sender of `end` is dropped. `dir` is the data directory.
    pub(crate) fn run(&self, dir: &Path, loop_sender: &LoopSender, end: &Receiver<()>) {
        let mut file = None;
        let mut began = Instant::now();
        while end.recv_timeout(PROBE_EVERY.saturating_sub(began.elapsed())) != Err(RecvTimeoutError::Disconnected) {
            began = Instant::now();
            // A lack of file descriptors says nothing about the disk. The next round tries again.
            file = file.or_else(|| self.write.run(|| self.open(dir)).ok());
            // The space worker reports a full disk.
            if let Some(Err(error)) = file.as_ref().map(|file| self.probe(file))
                && !matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
            {
                loop_sender.event(Event::DiskError(format!("a test beside the {} got: {error}", self.folder)));
            }
        }
    }

    fn open(&self, dir: &Path) -> io::Result<File> {
        let mut options = File::options();
        options.read(true).write(true).mode(0o600);
        #[cfg(target_os = "linux")]
        if let Ok(file) =
            options.clone().custom_flags(rustix::fs::OFlags::TMPFILE.bits().cast_signed()).open(dir.join(self.folder))
        {
            return Ok(file);
        }
        // The store refuses a folder with a file that a crash has left there.
        let path = dir.join(self.folder).with_extension("probe");
        let file = options.create(true).truncate(true).open(&path)?;
        std::fs::remove_file(path).map(|()| file)
    }

    fn probe(&self, file: &File) -> io::Result<()> {
        let mut block = [1; 4 << 10];
        self.write.run(|| file.write_all_at(&block, 0).and_then(|()| file.sync_data()))?;
        let _reading = self.read.begin();
        // If the file system ignores this, the read comes from the page cache.
        #[cfg(target_os = "linux")]
        rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed).ok();
        file.read_exact_at(&mut block, 0)
    }
}

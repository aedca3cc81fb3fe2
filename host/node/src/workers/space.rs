//! The space worker. It measures the free space of the node's disk and maintains the ballast file.
//!
//! It measures often, because a node can write hundreds of megabytes in a second. It reports to the
//! core every second, and every measurement while space is low.

use crate::data_dir::disk_space::NodeDisk;
use crate::loop_sender::LoopSender;
use outboard_replica::event::Event;
use outboard_store::{Activity, Store};
use outboard_wire::status::DiskSpace;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

const MEASURE_EVERY: Duration = Duration::from_millis(100);
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Replaced files that a snapshot or a backup still reads may take a quarter as much as is free
/// above the reserve. The rest is for the log and the new data in the meantime.
const SPARE_PER_HELD_BYTE: u64 = 4;

/// Runs until the sender of `end` is dropped.
pub(crate) fn run(disk: &NodeDisk, store: &Arc<dyn Store>, loop_sender: &LoopSender, end: &Receiver<()>) {
    let mut reported: Option<(DiskSpace, Instant)> = None;
    let mut is_lent = false;
    loop {
        let measuring = Activity::OtherFile.begin();
        match disk.measure(store.merge_bytes()) {
            Ok(space) => {
                match store.blocked_bytes() {
                    0 if is_lent => is_lent = !disk.return_ballast(space),
                    0 => disk.renew_ballast(space),
                    blocked if disk.lend_ballast(blocked) => {
                        tracing::warn!("the disk is full: deleted the ballast file so that the tables can shrink");
                        is_lent = true;
                    }
                    _ => {}
                }
                let spare = |space: DiskSpace| space.free.saturating_sub(space.reserve);
                let [log_room, tables_room] = ["log", "tables"].map(|it| spare(disk.elsewhere(it).unwrap_or(space)));
                let space = disk.tightest(space);
                store.save_space(space.is_low());
                store.limit_held_bytes(tables_room / SPARE_PER_HELD_BYTE);
                if reported
                    .is_none_or(|(before, at)| at.elapsed() >= REPORT_INTERVAL || before.is_low() || space.is_low())
                {
                    loop_sender.event(Event::LogRoom(log_room));
                    loop_sender.event(Event::DiskSpace(space));
                    reported = Some((space, Instant::now()));
                }
            }
            Err(error) if error.kind() == std::io::ErrorKind::Unsupported => {
                return tracing::error!(%error, "free disk space is not monitored: it can't be measured");
            }
            Err(error) => loop_sender.event(Event::DiskError(format!("measuring its free space got: {error}"))),
        }
        drop(measuring);
        match end.recv_timeout(MEASURE_EVERY) {
            Ok(()) | Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

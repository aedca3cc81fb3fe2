//! The record that this node has lost data, in the file `loss` of the log's directory. It is
//! written before a damaged log is given up, and stays pending until the node has recovered
//! everything that it may have acknowledged. It is kept even after that, so that no two losses get
//! the same number.
//!
//! The file is replaced atomically: written under another name, synced and renamed. `FORMAT.md`
//! describes its content. Tests: in this file and in `tests/wal/mending.rs`.

use outboard_raft::{Index, Position, Term};

use crate::disk::Disk;
use crate::error::{IoContext, WalError};
use crate::record;
use crate::segment::display_path;

/// Name of the file in the log's directory.
const NAME: &str = "loss";
/// Name of the file while it is written. Recovery removes files with this suffix.
const FRESH: &str = "loss.new";
const MAGIC: [u8; 8] = *b"OUTBLOSS";
const BYTES: usize = 64;
const PENDING: u8 = 1;
const CLEARED: u8 = 2;

/// A loss of durable data from which the node has not recovered yet.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct DataLoss {
    /// The number of this loss, higher than that of every earlier one.
    pub loss_id: u64,
    /// The last position of the log before the loss, if it is known for certain and the hard state
    /// is intact.
    pub last_durable: Option<Position>,
}

/// The content of the file.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum LossRecord {
    /// The node has not recovered the data yet.
    Pending(DataLoss),
    /// The node has recovered from the latest loss.
    Cleared { loss_id: u64 },
}

impl DataLoss {
    /// Returns the lowest epoch in which the log may continue. If nothing is known about the lost
    /// log, its epoch is not known either, but ids that were derived from an epoch must not be
    /// reused. Such a log continues in a range of epochs that counting never reaches, derived from
    /// the time of the discovery.
    pub(crate) fn epoch_min(self) -> u64 {
        if self.last_durable.is_some() { 0 } else { 1 << 23 | (self.loss_id >> 6) & 0x3f_ffff }
    }
}

impl LossRecord {
    pub(crate) fn pending(self) -> Option<DataLoss> {
        match self {
            LossRecord::Pending(loss) => Some(loss),
            LossRecord::Cleared { .. } => None,
        }
    }

    pub(crate) fn loss_id(self) -> u64 {
        match self {
            LossRecord::Pending(DataLoss { loss_id, .. }) | LossRecord::Cleared { loss_id } => loss_id,
        }
    }

    /// Reads the record. Returns `None` if no data was ever lost. An unreadable record counts as a
    /// pending loss about which nothing is known.
    pub(crate) fn read(disk: &dyn Disk) -> Result<Option<LossRecord>, WalError> {
        let name = display_path(disk, NAME);
        if !disk.list().context("list", &disk.path())?.iter().any(|name| name == NAME) {
            return Ok(None);
        }
        let file = disk.open(NAME).context("open", &name)?;
        let mut bytes = [0; BYTES];
        if file.size().context("open", &name)? == BYTES as u64 {
            file.read_at(0, &mut bytes).context("read", &name)?;
        }
        let unreadable = LossRecord::Pending(DataLoss { loss_id: 0, last_durable: None });
        Ok(Some(LossRecord::decode(&bytes).unwrap_or(unreadable)))
    }

    /// Writes the record. It is durable on return if `sync` is set.
    pub(crate) fn write(self, disk: &dyn Disk, sync: bool) -> Result<(), WalError> {
        let fresh = display_path(disk, FRESH);
        let file = disk.create(FRESH, BYTES as u64).context("create", &fresh)?;
        file.write_at(0, &self.encode()).context("write", &fresh)?;
        if sync {
            file.sync().context("sync", &fresh)?;
        }
        disk.rename(FRESH, NAME).context("rename a file to", &display_path(disk, NAME))?;
        if sync { disk.sync_folder().context("sync", &disk.path()) } else { Ok(()) }
    }

    fn encode(self) -> [u8; BYTES] {
        let (state, DataLoss { loss_id, last_durable }) = match self {
            LossRecord::Pending(loss) => (PENDING, loss),
            LossRecord::Cleared { loss_id } => (CLEARED, DataLoss { loss_id, last_durable: None }),
        };
        let mut bytes = [0; BYTES];
        bytes[..8].copy_from_slice(&MAGIC);
        bytes[12] = state;
        bytes[13] = u8::from(last_durable.is_some());
        bytes[16..24].copy_from_slice(&loss_id.to_le_bytes());
        let Position { index, term } = last_durable.unwrap_or_default();
        bytes[24..32].copy_from_slice(&index.0.to_le_bytes());
        bytes[32..40].copy_from_slice(&term.0.to_le_bytes());
        let crc = record::crc32c(&bytes);
        bytes[8..12].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8; BYTES]) -> Option<LossRecord> {
        let mut unsigned = *bytes;
        unsigned[8..12].fill(0);
        let number = |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"));
        if bytes[..8] != MAGIC || record::crc32c(&unsigned).to_le_bytes() != bytes[8..12] {
            return None;
        }
        let loss_id = number(16);
        let last_durable = (bytes[13] == 1).then(|| Position { index: Index(number(24)), term: Term(number(32)) });
        match bytes[12] {
            PENDING => Some(LossRecord::Pending(DataLoss { loss_id, last_durable })),
            CLEARED => Some(LossRecord::Cleared { loss_id }),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mem_disk::MemDisk;

    #[test]
    fn a_loss_record_is_read_back_and_a_damaged_one_counts_as_an_unknown_loss() {
        let disk = MemDisk::new();
        assert_eq!(LossRecord::read(&disk).expect("readable"), None);
        let last_durable = Some(Position { index: Index(7), term: Term(3) });
        for record in [
            LossRecord::Pending(DataLoss { loss_id: 5, last_durable }),
            LossRecord::Pending(DataLoss { loss_id: 6, last_durable: None }),
            LossRecord::Cleared { loss_id: 6 },
        ] {
            record.write(&disk, true).expect("written");
            disk.crash();
            assert_eq!(LossRecord::read(&disk).expect("readable"), Some(record));
            for bit in 0..8 * BYTES as u64 {
                let damaged = disk.fork();
                assert!(damaged.flip_bit(NAME, bit / 8, (bit % 8) as u8));
                let nothing = DataLoss { loss_id: 0, last_durable: None };
                assert_eq!(
                    LossRecord::read(&damaged).expect("readable"),
                    Some(LossRecord::Pending(nothing)),
                    "bit {bit}"
                );
            }
        }
    }
}

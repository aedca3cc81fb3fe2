//! The bytes of a HyperLogLog.
//!
//! The header has 16 bytes: `HYLL`, 0 for dense or 1 for sparse, three unused bytes, and 8 in which
//! Redis caches the count. Their highest bit marks the cache as stale; this engine only sets it.
//!
//! A dense value then has 6 bits for each register, the lowest first. A sparse one has runs of
//! registers with the same rank, in which lengths and ranks are stored minus 1:
//!
//! | Bits                | Run                                     |
//! |---------------------|-----------------------------------------|
//! | `00llllll`          | up to 64 empty registers                |
//! | `01llllll llllllll` | up to 16,384 empty registers            |
//! | `1rrrrrll`          | up to 4 registers with a rank up to 32  |

use outboard_sdk::{Error, Result};

use super::estimate::REGISTERS;

const HEADER_BYTES: usize = 16;
const DENSE_BYTES: usize = REGISTERS * 6 / 8;

/// The length of the longest valid value, which has a run of two bytes for each register.
pub(super) const BYTES_MAX: u64 = (HEADER_BYTES + 2 * REGISTERS) as u64;

/// A sparse value becomes dense instead of growing beyond this length, in bytes.
const SPARSE_BYTES_MAX: usize = 3_000;
const SPARSE_RANK_MAX: u8 = 32;
const SHORT_RUN_MAX: usize = 64;
const RANKED_RUN_MAX: usize = 4;

pub(super) struct Sketch {
    header: [u8; HEADER_BYTES],
    registers: Registers,
}

enum Registers {
    Dense(Vec<u8>),
    Sparse(Runs),
}

impl Sketch {
    pub(super) fn new() -> Sketch {
        let runs = Runs { runs: vec![Run { start: 0, len: REGISTERS, rank: 0 }], bytes: HEADER_BYTES + 2 };
        Sketch { header: *b"HYLL\0\0\0\0\0\0\0\0\0\0\0\0", registers: Registers::Sparse(runs) }
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Sketch> {
        let (header, registers) = match bytes.split_first_chunk::<HEADER_BYTES>() {
            Some((header @ [b'H', b'Y', b'L', b'L', 0, ..], body)) if body.len() == DENSE_BYTES => {
                (header, Registers::Dense(body.to_vec()))
            }
            Some((header @ [b'H', b'Y', b'L', b'L', 1, ..], body)) => {
                let runs = Runs::decode(body).ok_or(Error::constant("INVALIDOBJ Corrupted HLL object detected"))?;
                (header, Registers::Sparse(runs))
            }
            _ => return Err(Error::constant("WRONGTYPE Key is not a valid HyperLogLog string value.")),
        };
        Ok(Sketch { header: *header, registers })
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = self.header.to_vec();
        out[4] = (!self.is_dense()).into();
        out[HEADER_BYTES - 1] |= 0x80;
        match &self.registers {
            Registers::Dense(bytes) => out.extend_from_slice(bytes),
            Registers::Sparse(sparse) => sparse.runs.iter().for_each(|run| run.encode(&mut out)),
        }
        out
    }

    pub(super) fn is_dense(&self) -> bool {
        matches!(self.registers, Registers::Dense(_))
    }

    pub(super) fn make_dense(&mut self) {
        let Registers::Sparse(sparse) = &self.registers else { return };
        let mut bytes = vec![0; DENSE_BYTES];
        for (register, rank) in sparse.ranks() {
            raise_dense(&mut bytes, register, rank);
        }
        self.registers = Registers::Dense(bytes);
    }

    /// Sets a register if its rank is lower. Returns true if it was.
    pub(super) fn raise(&mut self, register: usize, rank: u8) -> bool {
        match &mut self.registers {
            Registers::Dense(bytes) => raise_dense(bytes, register, rank),
            Registers::Sparse(sparse) => sparse.raise(register, rank).unwrap_or_else(|| {
                self.make_dense();
                self.raise(register, rank)
            }),
        }
    }

    /// Raises each of the ranks to that of its register.
    pub(super) fn merge_into(&self, ranks: &mut [u8]) {
        match &self.registers {
            Registers::Dense(bytes) => {
                for (ranks, &[a, b, c]) in ranks.as_chunks_mut::<4>().0.iter_mut().zip(bytes.as_chunks().0) {
                    let group = u32::from_le_bytes([a, b, c, 0]);
                    *ranks = std::array::from_fn(|at| ranks[at].max((group >> (6 * at)) as u8 & 63));
                }
            }
            Registers::Sparse(sparse) => sparse.ranks().for_each(|(at, rank)| ranks[at] = ranks[at].max(rank)),
        }
    }
}

fn raise_dense(bytes: &mut [u8], register: usize, rank: u8) -> bool {
    // Three bytes hold four registers.
    let (bytes, shift) = (&mut bytes[register / 4 * 3..][..3], register % 4 * 6);
    let group = u32::from_le_bytes([bytes[0], bytes[1], bytes[2], 0]);
    let rise = u32::from(rank).saturating_sub(group >> shift & 63);
    bytes.copy_from_slice(&(group + (rise << shift)).to_le_bytes()[..3]);
    rise > 0
}

#[derive(Copy, Clone)]
struct Run {
    start: usize,
    len: usize,
    rank: u8,
}

impl Run {
    fn bytes(&self) -> usize {
        if self.len > SHORT_RUN_MAX { 2 } else { 1 }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let more = self.len as u16 - 1;
        match self.rank {
            0 if self.len > SHORT_RUN_MAX => out.extend((0x4000 | more).to_be_bytes()),
            0 => out.push(more as u8),
            rank => out.push(0x80 | (rank - 1) << 2 | more as u8),
        }
    }
}

/// Runs that cover all registers.
struct Runs {
    runs: Vec<Run>,
    /// The length of the encoded value.
    bytes: usize,
}

impl Runs {
    fn decode(body: &[u8]) -> Option<Runs> {
        let (mut runs, mut start) = (Vec::with_capacity(body.len()), 0);
        let mut bytes = body.iter().map(|byte| usize::from(*byte));
        while let Some(byte) = bytes.next() {
            let (more, rank) = match byte >> 6 {
                0 => (byte, 0),
                1 => ((byte & 63) << 8 | bytes.next()?, 0),
                _ => (byte & 3, (byte >> 2 & 31) as u8 + 1),
            };
            runs.push(Run { start, len: more + 1, rank });
            start += more + 1;
        }
        (start == REGISTERS).then_some(Runs { runs, bytes: HEADER_BYTES + body.len() })
    }

    /// Iterates over the registers that are not empty, and their ranks.
    fn ranks(&self) -> impl Iterator<Item = (usize, u8)> {
        let ranked = self.runs.iter().filter(|run| run.rank > 0);
        ranked.flat_map(|run| (run.start..run.start + run.len).map(|register| (register, run.rank)))
    }

    /// Like [`Sketch::raise`], but returns `None` if the result can't be sparse.
    fn raise(&mut self, register: usize, rank: u8) -> Option<bool> {
        let at = self.runs.partition_point(|run| run.start <= register) - 1;
        let old = self.runs[at];
        if old.rank >= rank {
            return Some(false);
        }
        let before = Run { len: register - old.start, ..old };
        let after = Run { start: register + 1, len: old.len - before.len - 1, ..old };
        let new = [before, Run { start: register, len: 1, rank }, after].into_iter().filter(|run| run.len > 0);
        let growth = new.clone().map(|run| run.bytes()).sum::<usize>() - old.bytes();
        if rank > SPARSE_RANK_MAX || (growth > 0 && self.bytes + growth > SPARSE_BYTES_MAX) {
            return None;
        }
        self.bytes += growth;
        self.runs.splice(at..=at, new);
        self.join_from(at.saturating_sub(1));
        Some(true)
    }

    /// Joins neighbours with the same rank. Like Redis, it looks at five pairs.
    fn join_from(&mut self, mut at: usize) {
        for _ in 0..5 {
            let Some([run, next]) = self.runs.get_mut(at..at + 2) else { return };
            if run.rank > 0 && run.rank == next.rank && run.len + next.len <= RANKED_RUN_MAX {
                run.len += next.len;
                self.runs.remove(at + 1);
                self.bytes -= 1;
            } else {
                at += 1;
            }
        }
    }
}

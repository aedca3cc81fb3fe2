//! The longest common subsequence of two strings.

use outboard_sdk::{Error, Key, Result, View, command};

use super::{bytes, length};
use crate::keyspace::{self, Record};
use crate::output::Output;
use crate::rest::Rest;

/// Maximum product of the two lengths, each plus 1, as in Redis. The search takes a step and a byte
/// of memory for each pair.
const PAIRS_MAX: u64 = 128 << 20;

/// Bytes of the subsequence that are adjacent in both strings.
struct Run {
    starts: [usize; 2],
    len: usize,
}

/// LCS key1 key2 [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN] -- the longest common subsequence
/// of two strings, its length, or its positions.
#[command(read)]
pub(super) fn lcs(store: &View, one: Key, other: Key, options: Rest<0>) -> Result<Output> {
    let [one, other] = [one, other].map(|key| keyspace::live(store, &key).unwrap_or_else(|| Record::string(b"", None)));
    let (Ok(one_len), Ok(other_len)) = (length(Some(&one)), length(Some(&other))) else {
        return Err(Error::constant("ERR The specified keys must contain string values"));
    };
    let Rest(mut args) = options;
    let (mut wants_len, mut wants_runs, mut wants_run_len, mut run_len_min) = (false, false, false, 0);
    while let Some(word) = args.keyword() {
        match &word[..] {
            b"LEN" => wants_len = true,
            b"IDX" => wants_runs = true,
            b"WITHMATCHLEN" => wants_run_len = true,
            b"MINMATCHLEN" => run_len_min = args.option::<i64>()?,
            _ => return Err(Error::SYNTAX),
        }
    }
    if wants_len && wants_runs {
        return Err(Error::constant("ERR If you want both the length and indexes, please just use IDX."));
    }
    if (one_len + 1) * (other_len + 1) > PAIRS_MAX {
        return Err(Error::constant("ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len"));
    }
    let one = bytes(*store, &one)?;
    let mut runs = common_runs(&one, &bytes(*store, &other)?);
    let common: Vec<u8> = runs.iter().rev().flat_map(|run| &one[run.starts[0]..][..run.len]).copied().collect();
    let mut out = Output::new(store);
    if !wants_runs {
        return Ok(if wants_len { out.value(common.len() as u64) } else { out.bulk(common) }.done());
    }
    runs.retain(|run| run.len as i64 >= run_len_min);
    out.map(2).bulk("matches").array(runs.len());
    for Run { starts, len } in runs {
        out.array(2 + usize::from(wants_run_len));
        for start in starts {
            out.value((start as u64, (start + len - 1) as u64));
        }
        if wants_run_len {
            out.value(len as u64);
        }
    }
    Ok(out.bulk("len").value(common.len() as u64).done())
}

/// Returns the subsequence that Redis chooses among the longest ones, beginning with its last run.
fn common_runs(one: &[u8], other: &[u8]) -> Vec<Run> {
    if one.is_empty() || other.is_empty() {
        return Vec::new();
    }
    // For each pair of prefixes, whether the last byte of the first one is needed less than that of
    // the second one. The lengths of their subsequences are kept for one row only.
    let mut skips_one = vec![false; one.len() * other.len()];
    let mut lengths = vec![0u16; other.len()];
    for (byte, row) in one.iter().zip(skips_one.chunks_mut(other.len())) {
        let (mut left, mut diagonal) = (0, 0);
        for ((other_byte, above), skips) in other.iter().zip(&mut lengths).zip(row) {
            *skips = *above > left;
            left = if byte == other_byte { diagonal + 1 } else { left.max(*above) };
            diagonal = std::mem::replace(above, left);
        }
    }
    let mut runs = Vec::new();
    let (mut row, mut column) = (one.len(), other.len());
    while row > 0 && column > 0 {
        let pairs = one[..row].iter().rev().zip(other[..column].iter().rev());
        match pairs.take_while(|(byte, other_byte)| byte == other_byte).count() {
            0 if skips_one[(row - 1) * other.len() + column - 1] => row -= 1,
            0 => column -= 1,
            len => {
                (row, column) = (row - len, column - len);
                runs.push(Run { starts: [row, column], len });
            }
        }
    }
    runs
}

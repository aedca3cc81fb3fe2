//! Creates streams of commands with pseudo-random damage, as a faulty network or client could cause
//! it.

use crate::harness::array;
use outboard_raft::SplitMix64;

/// Returns valid, harmless commands with up to three random defects. The last command shows whether
/// the whole stream was read.
pub(crate) fn damaged(seed: u64) -> Vec<u8> {
    let mut random = Random(SplitMix64::new(seed.wrapping_mul(2) + 1));
    let mut stream = Vec::new();
    for _ in 0..random.below(6) + 1 {
        let parts: [Vec<u8>; 8] = [
            array(&[b"PING"]),
            array(&[b"ECHO", b"a\r\nb"]),
            array(&[b"SET", b"k", b"some value"]),
            array(&[b"GET", b"k"]),
            array(&[b"DEL", b"k", b"n"]),
            array(&[b"INCR", b"n"]),
            b"SET k \"in \\x41 line\"\r\n".to_vec(),
            b"ECHO 'x y' \r\n".to_vec(),
        ];
        stream.extend_from_slice(&parts[random.below(parts.len())]);
    }
    for _ in 0..random.below(3) + 1 {
        injure(&mut stream, &mut random);
    }
    stream.extend_from_slice(&array(&[b"ECHO", b"end"]));
    stream
}

fn injure(stream: &mut Vec<u8>, random: &mut Random) {
    const BYTES: &[u8] = b"*$:+-0123459\r\n \"'\\\0\xffx";
    let at = random.below(stream.len());
    let until = (at + 1 + random.below(12)).min(stream.len());
    match random.below(6) {
        // Flip one bit.
        0 => stream[at] ^= 1 << random.below(8),
        1 => stream[at] = BYTES[random.below(BYTES.len())],
        2 => stream.insert(at, BYTES[random.below(BYTES.len())]),
        3 => drop(stream.drain(at..until)),
        // Repeat a piece of the stream at another position.
        4 => {
            let piece = stream[at..until].to_vec();
            let to = random.below(stream.len());
            stream.splice(to..to, piece);
        }
        _ => stream.truncate(at),
    }
    if stream.is_empty() {
        stream.push(b'*');
    }
}

struct Random(SplitMix64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        (self.0.number() % limit as u64) as usize
    }
}

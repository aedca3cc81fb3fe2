//! Compares byte strings that may be long, a block at a time. `==` and `cmp` take one word at a time.

use std::cmp::Ordering;

use outboard_lua::short;

/// Compares like `cmp`.
pub(crate) fn compare(mut one: &[u8], mut other: &[u8]) -> Ordering {
    if one.len() >= 2 * BLOCK_BYTES {
        let equal = equal_blocks(one, other) * BLOCK_BYTES;
        (one, other) = (&one[equal..], &other[equal..]);
    }
    while let (Some((word, rest)), Some((other_word, other_rest))) =
        (one.split_first_chunk::<8>(), other.split_first_chunk::<8>())
    {
        let (word, other_word) = (u64::from_le_bytes(*word), u64::from_le_bytes(*other_word));
        if word != other_word {
            let shift = (word ^ other_word).trailing_zeros() & !7;
            return ((word >> shift) as u8).cmp(&((other_word >> shift) as u8));
        }
        (one, other) = (rest, other_rest);
    }
    one.iter().cmp(other)
}

/// Compares like `==`.
#[inline(always)]
pub(crate) fn equal(one: &[u8], other: &[u8]) -> bool {
    // Names and ids tend to differ at their ends.
    one.len() == other.len()
        && one.last() == other.last()
        && if one.len() <= 16 { short::equal(one, other) } else { compare(one, other).is_eq() }
}

/// The number of bytes with which both begin.
pub(crate) fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    let equal = equal_blocks(one, other) * BLOCK_BYTES;
    equal + one[equal..].iter().zip(&other[equal..]).take_while(|(one, other)| one == other).count()
}

const BLOCK_BYTES: usize = 64;

/// The number of whole blocks with which both begin.
#[inline(never)]
fn equal_blocks(one: &[u8], other: &[u8]) -> usize {
    let are_equal = |(one, other): &(&[u8; BLOCK_BYTES], &[u8; BLOCK_BYTES])| {
        let words = one.as_chunks().0.iter().zip(other.as_chunks().0);
        words.fold(0, |bits, (one, other)| bits | (u64::from_le_bytes(*one) ^ u64::from_le_bytes(*other))) == 0
    };
    one.as_chunks().0.iter().zip(other.as_chunks().0).take_while(are_equal).count()
}

/// A key of a map or set in memory, which is ordered by [`compare`].
#[derive(Eq, PartialEq)]
pub(crate) struct ByWords<T>(pub(crate) T);

impl<T: AsRef<[u8]> + Eq> Ord for ByWords<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        compare(self.0.as_ref(), other.0.as_ref())
    }
}

impl<T: AsRef<[u8]> + Eq> PartialOrd for ByWords<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_is_found_at_every_offset() {
        let one = [7; 300];
        for offset in 0..one.len() {
            let mut greater = one;
            greater[offset] = 200;
            greater[offset + 1..].fill(0);
            for other in [&greater[..], &greater[..=offset], &one[..offset]] {
                assert_eq!((compare(&one, other), compare(other, &one)), (one[..].cmp(other), other.cmp(&one[..])));
                assert_eq!(common_prefix(&one, other), offset);
                assert!(!equal(&one, other) && equal(other, other));
            }
        }
    }
}

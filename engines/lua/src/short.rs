//! Copies and compares byte strings that are mostly short.
//!
//! A copy of variable length is a call out of the sandbox, and every round of a loop is metered. So
//! a string of up to 32 bytes is handled as two pieces of a fixed length, which may overlap.

/// The first and the last `N` bytes of a string that has at least as many.
#[inline(always)]
pub(crate) fn ends<const N: usize>(bytes: &[u8]) -> (&[u8; N], &[u8; N]) {
    bytes.first_chunk().zip(bytes.last_chunk()).expect("the caller has checked the length")
}

/// Like `to_vec`, but the result may have up to 16 bytes of spare capacity.
#[inline(always)]
pub fn to_vec(bytes: &[u8]) -> Vec<u8> {
    match bytes.len() {
        1..=16 => in_block::<16>(bytes),
        17..=32 => in_block::<32>(bytes),
        _ => bytes.to_vec(),
    }
}

#[inline(always)]
fn in_block<const N: usize>(bytes: &[u8]) -> Vec<u8> {
    let mut block = Vec::from([0; N]);
    block.truncate(bytes.len());
    match bytes.len() {
        16.. => copy_ends::<16>(bytes, &mut block),
        8.. => copy_ends::<8>(bytes, &mut block),
        4.. => copy_ends::<4>(bytes, &mut block),
        2.. => copy_ends::<2>(bytes, &mut block),
        _ => copy_ends::<1>(bytes, &mut block),
    }
    block
}

#[inline(always)]
fn copy_ends<const N: usize>(from: &[u8], to: &mut [u8]) {
    let (first, last) = ends::<N>(from);
    *to.first_chunk_mut().expect("both have the same length") = *first;
    *to.last_chunk_mut().expect("both have the same length") = *last;
}

/// Like `==`.
#[inline(always)]
pub fn equal(one: &[u8], other: &[u8]) -> bool {
    match one.len() {
        length if length != other.len() => false,
        0 => true,
        length @ 1..4 => ends::<1>(one) == ends(other) && one[length / 2] == other[length / 2],
        4..8 => ends::<4>(one) == ends(other),
        8..=16 => ends::<8>(one) == ends(other),
        _ => one == other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_is_copied_and_compared_at_every_length() {
        for length in 0..70 {
            let bytes: Vec<u8> = (1..=length).collect();
            assert_eq!(to_vec(&bytes), bytes);
            assert!(equal(&bytes, &bytes));
            for offset in 0..bytes.len() {
                let mut other = bytes.clone();
                other[offset] = 0;
                assert!(!equal(&bytes, &other) && !equal(&bytes, &bytes[..offset]));
            }
        }
    }
}

//! Sorts items whose keys lie elsewhere in memory.
//!
//! With many items, nearly every access to a key misses the processor's caches. So the items are
//! sorted by a copy of the beginnings of their keys, and those with the same beginning by a copy of
//! the next bytes. That reads a key once for each step, instead of once for each comparison.

use bytes::Buf;

/// Number of bytes of a key that one step compares.
const STEP_BYTES: usize = 23;
/// Up to this many items are sorted by comparing their keys.
const FEW_ITEMS: usize = 16;

/// Some bytes of a key, padded with zeros. The last byte is their number, or one more than
/// [`STEP_BYTES`] if the key goes on.
type Excerpt = (u64, u64, u64);

/// Sorts items by their keys.
pub(crate) fn sort_by_key<'a, T: Copy>(items: &mut [T], key: impl Fn(T) -> &'a [u8]) {
    if items.len() <= FEW_ITEMS {
        return items.sort_unstable_by_key(|item| key(*item));
    }
    let mut sorted: Vec<(Excerpt, T)> = items.iter().map(|item| (Excerpt::default(), *item)).collect();
    // The keys in each of these ranges agree in their first bytes.
    let mut unsorted = vec![(0..sorted.len(), 0)];
    while let Some((range, agreed)) = unsorted.pop() {
        let mut start = range.start;
        let part = &mut sorted[range];
        part.iter_mut().for_each(|(copy, item)| *copy = excerpt(&key(*item)[agreed..]));
        part.sort_unstable_by_key(|(copy, _)| *copy);
        for equal in part.chunk_by(|one, other| one.0 == other.0) {
            let ((.., last), _) = equal[0];
            if equal.len() > 1 && usize::from(last as u8) > STEP_BYTES {
                unsorted.push((start..start + equal.len(), agreed + STEP_BYTES));
            }
            start += equal.len();
        }
    }
    items.iter_mut().zip(sorted).for_each(|(item, (_, next))| *item = next);
}

fn excerpt(rest: &[u8]) -> Excerpt {
    let mut padded = [0; STEP_BYTES + 1];
    let length = rest.len().min(STEP_BYTES);
    padded[..length].copy_from_slice(&rest[..length]);
    padded[STEP_BYTES] = rest.len().min(STEP_BYTES + 1) as u8;
    let mut padded = &padded[..];
    (padded.get_u64(), padded.get_u64(), padded.get_u64())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// The keys consist mostly of the byte that pads an excerpt, and end around the steps.
        #[test]
        fn the_order_is_that_of_the_keys(
            shapes in prop::collection::vec((0..3 * STEP_BYTES, prop::collection::vec(0..3_u8, 0..3)), 0..200),
        ) {
            let mut keys: Vec<Vec<u8>> = shapes.into_iter().map(|(zeros, end)| [vec![0; zeros], end].concat()).collect();
            let mut numbers: Vec<usize> = (0..keys.len()).collect();
            sort_by_key(&mut numbers, |number| &keys[number]);
            let found: Vec<Vec<u8>> = numbers.iter().map(|number| keys[*number].clone()).collect();
            keys.sort();
            prop_assert_eq!(found, keys);
        }
    }
}

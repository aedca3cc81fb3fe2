//! Finds and removes the members of an object that have the same name.

/// The offsets of a member's name, with its quotes.
#[derive(Copy, Clone)]
pub(super) struct Name {
    pub(super) start: u32,
    pub(super) end: u32,
}

/// Leaves one member for each name in the object at the end of `out`, which is not yet closed: the
/// last, at the position of the first. `keys` is a buffer.
pub(super) fn remove_duplicates(out: &mut Vec<u8>, names: &[Name], keys: &mut Vec<u64>) {
    let text = |name: Name| &out[name.start as usize..name.end as usize];
    let index = |key: &u64| *key as u32 as usize;
    // Sorting hashes costs a fraction of sorting names. Unlike a hash table, it stays fast if they
    // collide.
    keys.clear();
    keys.extend(names.iter().zip(0..).map(|(name, index)| hash(text(*name)) >> 32 << 32 | index));
    keys.sort_unstable();

    // For each position, the member that will be there. It stays empty without duplicates.
    let mut kept: Vec<Option<u32>> = Vec::new();
    for same_hash in keys.chunk_by_mut(|a, b| a >> 32 == b >> 32).filter(|same_hash| same_hash.len() > 1) {
        same_hash.sort_unstable_by_key(|key| (text(names[index(key)]), *key));
        for same_name in same_hash.chunk_by(|a, b| text(names[index(a)]) == text(names[index(b)])) {
            let [first, .., last] = same_name else { continue };
            kept.extend((kept.len() as u32..names.len() as u32).map(Some));
            same_name.iter().for_each(|key| kept[index(key)] = None);
            kept[index(first)] = Some(*last as u32);
        }
    }
    if kept.is_empty() {
        return;
    }
    let mut members = Vec::new();
    for member in kept.into_iter().flatten().map(|member| member as usize) {
        let end = names.get(member + 1).map_or(out.len(), |next| next.start as usize - 1);
        members.extend_from_slice(&out[names[member].start as usize..end]);
        members.push(b',');
    }
    members.pop();
    out.truncate(names[0].start as usize);
    out.extend_from_slice(&members);
}

/// Only the high half of the result is well mixed.
fn hash(name: &[u8]) -> u64 {
    let mix = |hash: u64, word: u64| (hash.rotate_left(29) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let (words, rest) = name.as_chunks();
    let hash = words.iter().fold(0, |hash, word| mix(hash, u64::from_le_bytes(*word)));
    mix(hash, rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)))
}

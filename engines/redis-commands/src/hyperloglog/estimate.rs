//! The mathematics of HyperLogLog, with the estimator of Otmar Ertl ("New cardinality estimation
//! algorithms for HyperLogLog sketches", 2017).

const INDEX_BITS: u32 = 14;
pub(super) const REGISTERS: usize = 1 << INDEX_BITS;

/// The rank of an element whose hash has only zeros besides the index of its register.
const RANK_MAX: usize = 65 - INDEX_BITS as usize;

/// Returns the register of an element, and its rank: the position of the lowest 1 in the other bits
/// of its hash.
pub(super) fn observe(element: &[u8]) -> (usize, u8) {
    let hash = murmur_64a(element);
    (hash as usize % REGISTERS, ((hash >> INDEX_BITS).trailing_zeros() + 1).min(RANK_MAX as u32) as u8)
}

/// MurmurHash64A with the seed of Redis.
fn murmur_64a(bytes: &[u8]) -> u64 {
    const SEED: u64 = 0xadc8_3b19;
    let multiply = |number: u64| number.wrapping_mul(0xc6a4_a793_5bd1_e995);
    let fold = |number: u64| number ^ number >> 47;
    let (words, rest) = bytes.as_chunks();
    let mut hash = SEED ^ multiply(bytes.len() as u64);
    for word in words {
        hash = multiply(hash ^ multiply(fold(multiply(u64::from_le_bytes(*word)))));
    }
    if !rest.is_empty() {
        hash = multiply(hash ^ rest.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte)));
    }
    fold(multiply(fold(hash)))
}

/// Estimates the number of elements from the highest rank that each register has seen.
pub(super) fn estimate(ranks: &[u8]) -> u64 {
    let mut counts = [0u32; 64];
    for rank in ranks {
        counts[usize::from(*rank)] += 1;
    }
    let all = REGISTERS as f64;
    let share = |rank: usize| f64::from(counts[rank]) / all;
    let full = all * tau(1.0 - share(RANK_MAX));
    let used = counts[1..RANK_MAX].iter().rfold(full, |sum, count| (sum + f64::from(*count)) / 2.0);
    let alpha = std::f64::consts::LOG2_E / 2.0;
    // A reply is a signed integer.
    (alpha * all * all / (used + all * sigma(share(0)))).round() as i64 as u64
}

/// The correction for empty registers: x + the sum of x^(2^k) * 2^(k-1) for k >= 1.
fn sigma(x: f64) -> f64 {
    if x == 1.0 {
        return f64::INFINITY;
    }
    let terms = std::iter::successors(Some((x * x, 1.0)), |(power, weight)| Some((power * power, weight * 2.0)));
    converge(x, &mut terms.map(|(power, weight)| power * weight))
}

/// The correction for full registers: (1 - x - the sum of (1 - x^(2^-k))^2 * 2^-k for k >= 1) / 3.
fn tau(x: f64) -> f64 {
    if x == 0.0 {
        return 0.0;
    }
    let terms = std::iter::successors(Some((x.sqrt(), 0.5)), |(root, weight)| Some((root.sqrt(), weight / 2.0)));
    converge(1.0 - x, &mut terms.map(|(root, weight)| -(1.0 - root) * (1.0 - root) * weight)) / 3.0
}

/// Adds terms until one no longer changes the sum.
fn converge(mut sum: f64, terms: &mut dyn Iterator<Item = f64>) -> f64 {
    while let Some(next) = terms.next().map(|term| sum + term).filter(|next| *next != sum) {
        sum = next;
    }
    sum
}

//! The `memcmp` of an engine, which `==` and `cmp` of byte strings call. It takes a word at a time;
//! that of the standard library takes a byte at a time, and the sandbox meters every step.

/// # Safety
/// Both pointers must be valid for `bytes` bytes.
#[cfg(target_family = "wasm")]
#[unsafe(no_mangle)]
unsafe extern "C" fn memcmp(one: *const std::ffi::c_void, other: *const std::ffi::c_void, bytes: usize) -> i32 {
    if bytes == 0 {
        return 0;
    }
    unsafe {
        difference(std::slice::from_raw_parts(one.cast(), bytes), std::slice::from_raw_parts(other.cast(), bytes))
    }
}

/// The difference of the first bytes that differ in two strings of the same length, or 0. It must not
/// compare slices or arrays, because that would call it again.
#[inline(always)]
fn difference(one: &[u8], other: &[u8]) -> i32 {
    let of_bytes = |one: u8, other: u8| i32::from(one) - i32::from(other);
    let of_words = |(one, other): (&[u8; 8], &[u8; 8])| {
        let (one, other) = (u64::from_le_bytes(*one), u64::from_le_bytes(*other));
        (one != other).then(|| {
            let shift = (one ^ other).trailing_zeros() & !7;
            of_bytes((one >> shift) as u8, (other >> shift) as u8)
        })
    };
    let found = match one.last_chunk().zip(other.last_chunk()) {
        // The last word may overlap the one before it.
        Some(last) => one.as_chunks().0.iter().zip(other.as_chunks().0).find_map(of_words).or_else(|| of_words(last)),
        None => one.iter().zip(other).find(|(one, other)| one != other).map(|(one, other)| of_bytes(*one, *other)),
    };
    found.unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_difference_decides_at_every_length_and_offset() {
        for length in 0..40 {
            let one = vec![7; length];
            assert_eq!(difference(&one, &one), 0);
            for offset in 0..length {
                let mut greater = one.clone();
                greater[offset] = 200;
                greater[offset + 1..].fill(0);
                assert_eq!((difference(&one, &greater), difference(&greater, &one)), (-193, 193));
            }
        }
    }
}

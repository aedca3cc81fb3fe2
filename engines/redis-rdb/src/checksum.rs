//! The CRC-64 of Redis, with the polynomial of Jones, eight bytes at a time.

/// The polynomial, with its bits reversed.
const POLYNOMIAL: u64 = 0x95ac_9329_ac4b_c9b5;

/// Table `n` has the checksum of each byte that `n` zeros follow.
static TABLES: [[u64; 256]; 8] = {
    let (mut tables, mut byte) = ([[0; 256]; 8], 0);
    while byte < 256 {
        let (mut sum, mut bit) = (byte as u64, 0);
        while bit < 64 {
            sum = (sum >> 1) ^ ((sum & 1) * POLYNOMIAL);
            tables[bit / 8][byte] = sum;
            bit += 1;
        }
        byte += 1;
    }
    tables
};

/// Extends a checksum by some bytes. That of no bytes is 0.
pub fn crc64(mut sum: u64, bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks::<8>();
    for word in words {
        let mixed = (sum ^ u64::from_le_bytes(*word)).to_le_bytes();
        sum = (0..8).fold(0, |sum, at| sum ^ TABLES[7 - at][usize::from(mixed[at])]);
    }
    rest.iter().fold(sum, |sum, byte| (sum >> 8) ^ TABLES[0][usize::from(sum as u8 ^ byte)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_check_value_is_that_of_redis_however_the_bytes_are_split() {
        for split in 0..=9 {
            let (start, end) = b"123456789".split_at(split);
            assert_eq!(crc64(crc64(0, start), end), 0xe9c6_d914_c4b8_d9ca);
        }
    }
}

//! Numbers and byte strings in bytecode, in images, and in the records of the engine `redis`. A
//! number takes 7 bits per byte, lowest first.
//!
//! A program reads only what it has written, so missing bytes cause a panic.

/// Appends a number.
#[inline]
pub fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Appends a byte string after its length.
#[inline]
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_number(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// The bytes that have not been read yet.
#[derive(Copy, Clone)]
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    /// Reads a number. Most have one byte, and in the sandbox every call and every round of a loop
    /// is metered.
    #[inline(always)]
    pub fn number(&mut self) -> u64 {
        match self.0 {
            [byte @ ..0x80, rest @ ..] => {
                self.0 = rest;
                u64::from(*byte)
            }
            _ => {
                // With a copy, the reader itself can stay in registers.
                let mut copy = *self;
                let number = copy.long_number();
                *self = copy;
                number
            }
        }
    }

    #[inline(never)]
    fn long_number(&mut self) -> u64 {
        let mut number = 0;
        // The compiler unrolls a loop with a fixed bound.
        for at in 0..10 {
            number |= u64::from(self.0[at] & 0x7f) << (7 * at);
            if self.0[at] < 0x80 {
                self.0 = &self.0[at + 1..];
                return number;
            }
        }
        unreachable!("a number has at most 10 bytes")
    }

    /// Reads what [`put_bytes`] has written.
    #[inline]
    pub fn bytes(&mut self) -> &'a [u8] {
        let length = self.number() as usize;
        self.take(length)
    }

    /// Reads this many bytes.
    #[inline]
    pub fn take(&mut self, length: usize) -> &'a [u8] {
        self.0.split_off(..length).expect("a record is complete")
    }

    /// Reads `N` bytes.
    #[inline]
    pub fn array<const N: usize>(&mut self) -> [u8; N] {
        let (array, rest) = self.0.split_first_chunk().expect("a record is complete");
        self.0 = rest;
        *array
    }

    /// Whether all bytes were read.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

//! Numbers and byte strings in bytecode and images. A number takes 7 bits per byte, lowest first.
//!
//! This crate reads only what it has written, so missing bytes cause a panic.

/// Appends a number.
pub(crate) fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Appends a byte string after its length.
pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_number(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// The bytes that have not been read yet.
#[derive(Copy, Clone)]
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    /// Most numbers have one byte, and in the sandbox every call and every round of a loop is
    /// metered.
    #[inline(always)]
    pub(crate) fn number(&mut self) -> u64 {
        match self.0 {
            [byte @ ..0x80, rest @ ..] => {
                self.0 = rest;
                u64::from(*byte)
            }
            _ => self.long_number(),
        }
    }

    #[inline(never)]
    fn long_number(&mut self) -> u64 {
        let (mut number, mut shift) = (0, 0);
        loop {
            let [byte] = self.array();
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return number;
            }
            shift += 7;
        }
    }

    /// Reads what [`put_bytes`] has written.
    #[inline]
    pub(crate) fn bytes(&mut self) -> &'a [u8] {
        let length = self.number() as usize;
        self.take(length)
    }

    #[inline]
    pub(crate) fn take(&mut self, length: usize) -> &'a [u8] {
        self.0.split_off(..length).expect("the bytes are complete")
    }

    #[inline]
    pub(crate) fn array<const N: usize>(&mut self) -> [u8; N] {
        let (array, rest) = self.0.split_first_chunk().expect("the bytes are complete");
        self.0 = rest;
        *array
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

//! The type `packed` of the contract: byte strings, each after its length in four bytes.

/// Appends a byte string to a buffer of the type `packed`.
#[inline]
pub fn pack(part: &[u8], out: &mut Vec<u8>) {
    let length = u32::try_from(part.len()).expect("the limits keep every string below 4 GiB");
    out.extend_from_slice(&length.to_le_bytes());
    out.extend_from_slice(part);
}

/// Splits a buffer of the type `packed`, if it is one.
pub fn unpack(mut packed: &[u8]) -> Option<Vec<&[u8]>> {
    let mut parts = Vec::new();
    while !packed.is_empty() {
        let (length, rest) = packed.split_first_chunk()?;
        let (part, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        parts.push(part);
        packed = rest;
    }
    Some(parts)
}

/// Whether a buffer has the type `packed`.
#[inline]
pub fn is_packed(mut packed: &[u8]) -> bool {
    while let Some((length, rest)) = packed.split_first_chunk() {
        let Some(rest) = rest.get(u32::from_le_bytes(*length) as usize..) else { return false };
        packed = rest;
    }
    packed.is_empty()
}

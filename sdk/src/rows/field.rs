//! The encodings of the fields of rows.

use crate::args::{Key, Value};
use crate::describe::{generic, text};
use crate::{Map, Set};

/// How a field is written. Numbers have their full width in both encodings.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Encoding {
    /// For keys and indexes: the bytes have the order of the values.
    ///
    /// Numbers are big-endian, with the sign inverted. In a string, 0 becomes 0 255, and 0 0 ends
    /// it. In a list, 1 precedes each element and 0 ends it.
    Sorted,
    /// For all other fields. Numbers are little-endian. A string or list begins with its length,
    /// in groups of seven bits.
    Compact,
}

/// A type that a field of a [`Row`](super::Row) can have, also in a key or an index: integers,
/// `f64`, `bool`, `String`, [`Key`], [`Value`], and `Option`, `Vec`, [`Set`], [`Map`], arrays and
/// tuples of these. Keys sort as `Ord` does. For `f64`, -0 equals 0 and NaN comes last.
///
/// Your own structs and enums use [`#[derive(Field)]`](macro@crate::Field). For a type of another
/// crate, or one that serde encodes, implement this trait for a wrapper that writes its bytes as a
/// `Vec<u8>`. Its [`Field::HASH`] is then a name and a version that you maintain. A cluster cannot
/// decode rows with such a field, so each change of them needs a conversion.
#[diagnostic::on_unimplemented(
    message = "`{Self}` can't be stored in a row",
    note = "add `#[derive(Field)]` to your own struct or enum; for `usize`, use `u64`"
)]
pub trait Field: Sized {
    /// Changes whenever stored values would be misread: see [`type_hash`].
    const HASH: u64;

    /// The hash with the names that fields and variants had before any `#[renamed_from]`.
    #[doc(hidden)]
    const FIRST_HASH: u64 = Self::HASH;

    /// Appends the value. Equal values have equal bytes, and no encoding begins with another one.
    fn write(&self, out: &mut Vec<u8>, encoding: Encoding);

    /// Takes a value from the front of `input`. Returns `None` if the bytes are not valid.
    fn read(input: &mut &[u8], encoding: Encoding) -> Option<Self>;

    /// Appends the notation of the type.
    #[doc(hidden)]
    fn describe(out: &mut String) {
        text(out, format_args!("custom<{:016x}>", Self::HASH));
    }

    /// Writes a `Vec`, which lets bytes have an encoding of their own.
    #[doc(hidden)]
    fn write_list(list: &[Self], out: &mut Vec<u8>, encoding: Encoding) {
        write_each(list.iter(), out, encoding, |element, out| element.write(out, encoding));
    }

    #[doc(hidden)]
    fn read_list(input: &mut &[u8], encoding: Encoding) -> Option<Vec<Self>> {
        let mut list = Vec::new();
        match encoding {
            Encoding::Sorted => {
                while bool::read(input, encoding)? {
                    list.push(Self::read(input, encoding)?);
                }
            }
            Encoding::Compact => {
                for _ in 0..read_length(input)? {
                    list.push(Self::read(input, encoding)?);
                }
            }
        }
        Some(list)
    }
}

/// Computes [`Field::HASH`] from a description of a type and the hashes of its parts. The result
/// is stored, so it is the same in every version of this crate.
pub const fn type_hash(description: &str, parts: &[u64]) -> u64 {
    const fn mix(hash: u64, part: u64) -> u64 {
        let hash = (hash ^ part).wrapping_mul(0xff51_afd7_ed55_8ccd);
        hash ^ (hash >> 33)
    }
    let (mut hash, mut bytes, mut parts) = (mix(1, description.len() as u64), description.as_bytes(), parts);
    while let [byte, rest @ ..] = bytes {
        (hash, bytes) = (mix(hash, *byte as u64), rest);
    }
    while let [part, rest @ ..] = parts {
        (hash, parts) = (mix(hash, *part), rest);
    }
    hash
}

#[inline]
fn take<const N: usize>(input: &mut &[u8]) -> Option<[u8; N]> {
    let (bytes, rest) = input.split_first_chunk()?;
    *input = rest;
    Some(*bytes)
}

#[inline]
fn write_length(mut length: usize, out: &mut Vec<u8>) {
    while length >= 0x80 {
        out.push(length as u8 | 0x80);
        length >>= 7;
    }
    out.push(length as u8);
}

#[inline]
fn read_length(input: &mut &[u8]) -> Option<usize> {
    let mut length = 0;
    for shift in [0, 7, 14, 21] {
        let [byte] = take(input)?;
        length |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(length);
        }
    }
    None
}

fn write_each<T>(
    elements: impl ExactSizeIterator<Item = T>,
    out: &mut Vec<u8>,
    encoding: Encoding,
    write: impl Fn(T, &mut Vec<u8>),
) {
    match encoding {
        Encoding::Sorted => {
            for element in elements {
                out.push(1);
                write(element, out);
            }
            out.push(0);
        }
        Encoding::Compact => {
            write_length(elements.len(), out);
            elements.for_each(|element| write(element, out));
        }
    }
}

impl Field for u8 {
    const HASH: u64 = type_hash("u8", &[]);

    fn describe(out: &mut String) {
        out.push_str("u8");
    }

    #[inline]
    fn write(&self, out: &mut Vec<u8>, _: Encoding) {
        out.push(*self);
    }

    #[inline]
    fn read(input: &mut &[u8], _: Encoding) -> Option<u8> {
        take(input).map(|[byte]| byte)
    }

    #[inline]
    fn write_list(mut bytes: &[u8], out: &mut Vec<u8>, encoding: Encoding) {
        if encoding == Encoding::Compact {
            write_length(bytes.len(), out);
            return out.extend_from_slice(bytes);
        }
        while let Some(zero) = bytes.iter().position(|byte| *byte == 0) {
            out.extend_from_slice(&bytes[..=zero]);
            out.push(0xff);
            bytes = &bytes[zero + 1..];
        }
        out.extend_from_slice(bytes);
        out.extend_from_slice(&[0, 0]);
    }

    #[inline]
    fn read_list(input: &mut &[u8], encoding: Encoding) -> Option<Vec<u8>> {
        if encoding == Encoding::Compact {
            let length = read_length(input)?;
            return input.split_off(..length).map(<[u8]>::to_vec);
        }
        let mut bytes = Vec::new();
        loop {
            let zero = input.iter().position(|byte| *byte == 0)?;
            bytes.extend_from_slice(input.split_off(..zero)?);
            match take(input)? {
                [0, 0] => return Some(bytes),
                [0, 0xff] => bytes.push(0),
                _ => return None,
            }
        }
    }
}

macro_rules! integers {
    ($($type:ident)*) => {$(
        impl Field for $type {
            const HASH: u64 = type_hash(stringify!($type), &[]);

            fn describe(out: &mut String) {
                out.push_str(stringify!($type));
            }

            #[inline]
            fn write(&self, out: &mut Vec<u8>, encoding: Encoding) {
                out.extend_from_slice(&match encoding {
                    Encoding::Sorted => (self ^ $type::MIN).to_be_bytes(),
                    Encoding::Compact => self.to_le_bytes(),
                });
            }

            #[inline]
            fn read(input: &mut &[u8], encoding: Encoding) -> Option<$type> {
                take(input).map(|bytes| match encoding {
                    Encoding::Sorted => $type::from_be_bytes(bytes) ^ $type::MIN,
                    Encoding::Compact => $type::from_le_bytes(bytes),
                })
            }
        }
    )*};
}
integers!(u16 u32 u64 u128 i8 i16 i32 i64 i128);

/// Turns the bits of a float into an integer with the same order, and back.
fn float_order(bits: i64) -> i64 {
    if bits < 0 { bits ^ i64::MAX } else { bits }
}

impl Field for f64 {
    const HASH: u64 = type_hash("f64", &[]);

    fn describe(out: &mut String) {
        out.push_str("f64");
    }

    fn write(&self, out: &mut Vec<u8>, encoding: Encoding) {
        const NAN: i64 = 0x7ff8 << 48;
        let bits = if self.is_nan() { NAN } else { self.to_bits().cast_signed() };
        match encoding {
            Encoding::Sorted if *self == 0.0 => 0_i64.write(out, encoding),
            Encoding::Sorted => float_order(bits).write(out, encoding),
            Encoding::Compact => bits.write(out, encoding),
        }
    }

    fn read(input: &mut &[u8], encoding: Encoding) -> Option<f64> {
        let bits = i64::read(input, encoding)?;
        Some(f64::from_bits(if encoding == Encoding::Sorted { float_order(bits) } else { bits }.cast_unsigned()))
    }
}

impl Field for bool {
    const HASH: u64 = type_hash("bool", &[]);

    fn describe(out: &mut String) {
        out.push_str("bool");
    }

    #[inline]
    fn write(&self, out: &mut Vec<u8>, _: Encoding) {
        out.push(u8::from(*self));
    }

    #[inline]
    fn read(input: &mut &[u8], _: Encoding) -> Option<bool> {
        take(input).filter(|[byte]| *byte <= 1).map(|[byte]| byte == 1)
    }
}

macro_rules! strings {
    ($($type:ty: $name:literal, $hash:expr, $from_bytes:expr;)*) => {$(
        impl Field for $type {
            const HASH: u64 = $hash;

            fn describe(out: &mut String) {
                out.push_str($name);
            }

            #[inline]
            fn write(&self, out: &mut Vec<u8>, encoding: Encoding) {
                u8::write_list(self.as_ref(), out, encoding);
            }

            #[inline]
            fn read(input: &mut &[u8], encoding: Encoding) -> Option<$type> {
                u8::read_list(input, encoding).and_then($from_bytes)
            }
        }
    )*};
}
strings! {
    String: "string", type_hash("string", &[]), |bytes| String::from_utf8(bytes).ok();
    Key: "bytes", Vec::<u8>::HASH, |bytes| Some(Key(bytes));
    Value: "bytes", Vec::<u8>::HASH, |bytes| Some(Value(bytes));
}

impl<T: Field> Field for Option<T> {
    const HASH: u64 = type_hash("option", &[T::HASH]);
    const FIRST_HASH: u64 = type_hash("option", &[T::FIRST_HASH]);

    fn describe(out: &mut String) {
        generic(out, "option", &[T::describe]);
    }

    fn write(&self, out: &mut Vec<u8>, encoding: Encoding) {
        self.is_some().write(out, encoding);
        if let Some(value) = self {
            value.write(out, encoding);
        }
    }

    fn read(input: &mut &[u8], encoding: Encoding) -> Option<Option<T>> {
        if bool::read(input, encoding)? { T::read(input, encoding).map(Some) } else { Some(None) }
    }
}

impl<T: Field> Field for Vec<T> {
    const HASH: u64 = type_hash("list", &[T::HASH]);
    const FIRST_HASH: u64 = type_hash("list", &[T::FIRST_HASH]);

    fn describe(out: &mut String) {
        generic(out, "list", &[T::describe]);
    }

    fn write(&self, out: &mut Vec<u8>, encoding: Encoding) {
        T::write_list(self, out, encoding);
    }

    fn read(input: &mut &[u8], encoding: Encoding) -> Option<Vec<T>> {
        T::read_list(input, encoding)
    }
}

impl<T: Field + Ord> Field for Set<T> {
    const HASH: u64 = type_hash("set", &[T::HASH]);
    const FIRST_HASH: u64 = type_hash("set", &[T::FIRST_HASH]);

    fn describe(out: &mut String) {
        generic(out, "set", &[T::describe]);
    }

    fn write(&self, out: &mut Vec<u8>, encoding: Encoding) {
        write_each(self.iter(), out, encoding, |element, out| element.write(out, encoding));
    }

    fn read(input: &mut &[u8], encoding: Encoding) -> Option<Set<T>> {
        Some(<(T,)>::read_list(input, encoding)?.into_iter().map(|(element,)| element).collect())
    }
}

impl<K: Field + Ord, V: Field> Field for Map<K, V> {
    const HASH: u64 = type_hash("map", &[K::HASH, V::HASH]);
    const FIRST_HASH: u64 = type_hash("map", &[K::FIRST_HASH, V::FIRST_HASH]);

    fn describe(out: &mut String) {
        generic(out, "map", &[K::describe, V::describe]);
    }

    fn write(&self, out: &mut Vec<u8>, encoding: Encoding) {
        write_each(self.iter(), out, encoding, |(key, value), out| {
            key.write(out, encoding);
            value.write(out, encoding);
        });
    }

    fn read(input: &mut &[u8], encoding: Encoding) -> Option<Map<K, V>> {
        <(K, V)>::read_list(input, encoding).map(Map::from_iter)
    }
}

impl<T: Field, const N: usize> Field for [T; N] {
    const HASH: u64 = type_hash("array", &[T::HASH, N as u64]);
    const FIRST_HASH: u64 = type_hash("array", &[T::FIRST_HASH, N as u64]);

    fn describe(out: &mut String) {
        generic(out, "array", &[T::describe, |out| text(out, format_args!("{N}"))]);
    }

    fn write(&self, out: &mut Vec<u8>, encoding: Encoding) {
        self.iter().for_each(|element| element.write(out, encoding));
    }

    fn read(input: &mut &[u8], encoding: Encoding) -> Option<[T; N]> {
        (0..N).map(|_| T::read(input, encoding)).collect::<Option<Vec<T>>>()?.try_into().ok()
    }
}

macro_rules! tuples {
    ($(($($name:ident $place:tt),*))*) => {$(
        impl<$($name: Field),*> Field for ($($name,)*) {
            const HASH: u64 = type_hash("tuple", &[$($name::HASH),*]);
            const FIRST_HASH: u64 = type_hash("tuple", &[$($name::FIRST_HASH),*]);

            fn describe(out: &mut String) {
                generic(out, "tuple", &[$($name::describe),*]);
            }

            fn write(&self, out: &mut Vec<u8>, encoding: Encoding) {
                $(self.$place.write(out, encoding);)*
            }

            fn read(input: &mut &[u8], encoding: Encoding) -> Option<Self> {
                Some(($($name::read(input, encoding)?,)*))
            }
        }
    )*};
}
tuples!((A 0) (A 0, B 1) (A 0, B 1, C 2) (A 0, B 1, C 2, D 3));

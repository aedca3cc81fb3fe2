//! Verifies ECDSA signatures on the curve P-521, which ring lacks (FIPS 186-5, section 6.4.2).
//!
//! All inputs are public, so the time may depend on them. Never use this arithmetic to sign.

use std::ops::{Add, Mul, Sub};

/// Number of 64-bit limbs in a number.
const LIMBS: usize = 9;
/// Number of bits in the prime and in the order.
const BITS: usize = 521;
/// Length of a coordinate in a public key, in bytes.
const COORDINATE_BYTES: usize = 66;

/// A number with the lowest limb first. Sums of a few residues fit without a carry.
type Number = [u64; LIMBS];

const ZERO: Number = [0; LIMBS];
const ONE: Number = from_hex("1");

/// The prime of the field.
const PRIME: Modulus = Modulus::new(from_hex(
    "1ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff\
     ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff",
));
/// The number of points on the curve, which is prime.
const ORDER: Modulus = Modulus::new(from_hex(
    "1ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff\
     fa51868783bf2f966b7fcc0148f709a5d03bb5c9b8899c47aebb6fb71e91386409",
));
/// The curve is y² = x³ − 3x + B.
const B: Element = Element::new(from_hex(
    "051953eb9618e1c9a1f929a21a0b68540eea2da725b99b315f3b8b489918ef109\
     e156193951ec7e937b1652c0bd3bb1bf073573df883d2c34f1ef451fd46b503f00",
));
const GENERATOR: Point = Point {
    x: Element::new(from_hex(
        "0c6858e06b70404e9cd9e3ecb662395b4429c648139053fb521f828af606b4d3d\
         baa14b5e77efe75928fe1dc127a2ffa8de3348b3c1856a429bf97e7e31c2e5bd66",
    )),
    y: Element::new(from_hex(
        "11839296a789a3bc0045c8a5fb42c7d1bd998f54449579b446817afbd17273e66\
         2c97ee72995ef42640c550b9013fad0761353c7086a272c24088be94769fd16650",
    )),
    z: Element::new(ONE),
};
const INFINITY: Point = Point { x: Element(ZERO), y: Element::new(ONE), z: Element(ZERO) };

/// Returns whether a signature in DER is valid for an uncompressed public key and a digest of at
/// most 64 bytes.
pub(super) fn verify(public_key: &[u8], digest: &[u8], signature: &[u8]) -> bool {
    assert!(digest.len() < COORDINATE_BYTES - 1, "the digest is shorter than the order");
    let (Some(key), Some((r, s))) = (Point::decode(public_key), decode_signature(signature)) else { return false };

    // The inverse is in Montgomery form, so these products are not.
    let inverse = ORDER.invert(&ORDER.enter(&s));
    let of_generator = ORDER.multiply(&from_bytes(digest), &inverse);
    let of_key = ORDER.multiply(&r, &inverse);

    let both = GENERATOR + key;
    let mut sum = INFINITY;
    for bit in (0..BITS).rev() {
        sum = sum + sum;
        sum = match (has_bit(&of_generator, bit), has_bit(&of_key, bit)) {
            (false, false) => sum,
            (true, false) => sum + GENERATOR,
            (false, true) => sum + key,
            (true, true) => sum + both,
        };
    }
    if sum.z == Element(ZERO) {
        return false;
    }

    let x = sum.x * Element(PRIME.invert(&sum.z.0));
    ORDER.reduce_once(PRIME.multiply(&x.0, &ONE)) == r
}

/// Decodes a sequence of two integers between 1 and the order. Only their shortest encoding is
/// valid.
fn decode_signature(der: &[u8]) -> Option<(Number, Number)> {
    let ([0x30, length @ 0..=0x7f, content @ ..] | [0x30, 0x81, length @ 0x80..=0xff, content @ ..]) = der else {
        return None;
    };
    let (r, rest) = decode_scalar(content)?;
    let (s, rest) = decode_scalar(rest)?;
    (content.len() == usize::from(*length) && rest.is_empty()).then_some((r, s))
}

/// Returns the scalar with which the bytes begin, and the bytes after it.
fn decode_scalar(der: &[u8]) -> Option<(Number, &[u8])> {
    let [0x02, length, rest @ ..] = der else { return None };
    let (digits, rest) = rest.split_at_checked(usize::from(*length))?;
    let is_positive_and_shortest = matches!(digits, [0x01..=0x7f, ..] | [0, 0x80..=0xff, ..]);
    if !is_positive_and_shortest || digits.len() > COORDINATE_BYTES {
        return None;
    }
    let scalar = from_bytes(digits);
    ORDER.exceeds(&scalar).then_some((scalar, rest))
}

/// A point in projective coordinates: (x/z, y/z), or the point at infinity if z is 0.
#[derive(Copy, Clone)]
struct Point {
    x: Element,
    y: Element,
    z: Element,
}

impl Point {
    /// Decodes an uncompressed point, if it lies on the curve.
    fn decode(bytes: &[u8]) -> Option<Point> {
        let coordinates = bytes.strip_prefix(&[4]).filter(|it| it.len() == 2 * COORDINATE_BYTES)?;
        let element = |bytes| Some(from_bytes(bytes)).filter(|it| PRIME.exceeds(it)).map(Element::new);
        let (x, y) = coordinates.split_at(COORDINATE_BYTES);
        let (x, y) = (element(x)?, element(y)?);
        (y * y == x * x * x - x.triple() + B).then_some(Point { x, y, z: Element::new(ONE) })
    }
}

/// The addition law of Renes, Costello and Batina holds for all pairs of points, so equal points,
/// opposite points and infinity are no special cases.
impl Add for Point {
    type Output = Point;

    fn add(self, other: Point) -> Point {
        let xx = self.x * other.x;
        let yy = self.y * other.y;
        let zz = self.z * other.z;
        let xy = (self.x + self.y) * (other.x + other.y) - xx - yy;
        let yz = (self.y + self.z) * (other.y + other.z) - yy - zz;
        let xz = (self.x + self.z) * (other.x + other.z) - xx - zz;

        let offset = (xz - B * zz).triple();
        let above = yy + offset;
        let below = yy - offset;
        let mixed = (B * xz - xx - zz.triple()).triple();
        let slope = (xx - zz).triple();
        Point { x: xy * above - yz * mixed, y: slope * mixed + above * below, z: yz * below + xy * slope }
    }
}

/// An element of the field, in Montgomery form and less than the prime.
#[derive(Copy, Clone, Eq, PartialEq)]
struct Element(Number);

impl Element {
    const fn new(number: Number) -> Element {
        Element(PRIME.enter(&number))
    }

    fn triple(self) -> Element {
        self + self + self
    }
}

impl Add for Element {
    type Output = Element;

    fn add(self, other: Element) -> Element {
        Element(PRIME.reduce_once(sum(&self.0, &other.0)))
    }
}

impl Sub for Element {
    type Output = Element;

    fn sub(self, other: Element) -> Element {
        let raised = sum(&self.0, &PRIME.value);
        Element(PRIME.reduce_once(difference(&raised, &other.0).expect("an element is less than the prime")))
    }
}

impl Mul for Element {
    type Output = Element;

    fn mul(self, other: Element) -> Element {
        Element(PRIME.multiply(&self.0, &other.0))
    }
}

/// A prime of 521 bits. The Montgomery form of a residue is its product with R = 2^576.
struct Modulus {
    value: Number,
    /// The negative inverse of the lowest limb, modulo 2^64.
    factor: u64,
    /// R² as a residue.
    r_squared: Number,
}

impl Modulus {
    const fn new(value: Number) -> Modulus {
        // Each step of Newton's method doubles the number of correct bits.
        let mut inverse: u64 = 1;
        while inverse.wrapping_mul(value[0]) != 1 {
            inverse = inverse.wrapping_mul(2_u64.wrapping_sub(inverse.wrapping_mul(value[0])));
        }

        let mut modulus = Modulus { value, factor: inverse.wrapping_neg(), r_squared: ONE };
        let mut doublings = 0;
        while doublings < 2 * 64 * LIMBS {
            modulus.r_squared = modulus.reduce_once(sum(&modulus.r_squared, &modulus.r_squared));
            doublings += 1;
        }
        modulus
    }

    const fn exceeds(&self, number: &Number) -> bool {
        difference(number, &self.value).is_none()
    }

    /// Returns the residue of a number that is less than twice the modulus.
    const fn reduce_once(&self, number: Number) -> Number {
        if let Some(less) = difference(&number, &self.value) { less } else { number }
    }

    /// Returns the Montgomery form of a residue.
    const fn enter(&self, residue: &Number) -> Number {
        self.multiply(residue, &self.r_squared)
    }

    /// Returns the product of two residues, divided by R.
    const fn multiply(&self, a: &Number, b: &Number) -> Number {
        let mut result = ZERO;
        let mut row = 0;
        while row < LIMBS {
            // Adding this multiple of the modulus makes the lowest limb 0, which is then dropped.
            let multiple = result[0].wrapping_add(a[0].wrapping_mul(b[row])).wrapping_mul(self.factor);
            let mut product_carry: u128 = 0;
            let mut multiple_carry: u128 = 0;
            let mut limb = 0;
            while limb < LIMBS {
                let product = a[limb] as u128 * b[row] as u128 + result[limb] as u128 + product_carry;
                let total = self.value[limb] as u128 * multiple as u128 + product as u64 as u128 + multiple_carry;
                (product_carry, multiple_carry) = (product >> 64, total >> 64);
                if limb > 0 {
                    result[limb - 1] = total as u64;
                }
                limb += 1;
            }
            result[LIMBS - 1] = (product_carry + multiple_carry) as u64;
            row += 1;
        }
        self.reduce_once(result)
    }

    /// Inverts a residue other than 0 by Fermat's little theorem. Both are in Montgomery form.
    fn invert(&self, residue: &Number) -> Number {
        let exponent = difference(&self.value, &sum(&ONE, &ONE)).expect("the modulus is greater than 2");
        let mut power = self.enter(&ONE);
        for bit in (0..BITS).rev() {
            power = self.multiply(&power, &power);
            if has_bit(&exponent, bit) {
                power = self.multiply(&power, residue);
            }
        }
        power
    }
}

const fn sum(a: &Number, b: &Number) -> Number {
    let mut result = ZERO;
    let mut carry = 0;
    let mut limb = 0;
    while limb < LIMBS {
        let total = a[limb] as u128 + b[limb] as u128 + carry;
        (result[limb], carry) = (total as u64, total >> 64);
        limb += 1;
    }
    result
}

/// Returns `a - b`, unless that is negative.
const fn difference(a: &Number, b: &Number) -> Option<Number> {
    let mut result = ZERO;
    let mut carry = 0;
    let mut limb = 0;
    while limb < LIMBS {
        let total = a[limb] as i128 - b[limb] as i128 + carry;
        (result[limb], carry) = (total as u64, total >> 64);
        limb += 1;
    }
    if carry == 0 { Some(result) } else { None }
}

fn has_bit(number: &Number, bit: usize) -> bool {
    number[bit / 64] >> (bit % 64) & 1 == 1
}

/// Reads at most 72 bytes, the highest first.
fn from_bytes(bytes: &[u8]) -> Number {
    let mut number = ZERO;
    for (index, byte) in bytes.iter().rev().enumerate() {
        number[index / 8] |= u64::from(*byte) << (index % 8 * 8);
    }
    number
}

const fn from_hex(text: &str) -> Number {
    let digits = text.as_bytes();
    let mut number = ZERO;
    let mut index = 0;
    while index < digits.len() {
        let digit = (digits[digits.len() - 1 - index] as char).to_digit(16).expect("a hexadecimal digit");
        number[index / 16] |= (digit as u64) << (index % 16 * 4);
        index += 1;
    }
    number
}

#[cfg(test)]
mod tests {
    use super::*;
    use x509_parser::num_bigint::BigUint;

    fn big(number: &Number) -> BigUint {
        BigUint::from_bytes_le(&number.map(u64::to_le_bytes).concat())
    }

    fn public_key(point: Point) -> Vec<u8> {
        let inverse = Element(PRIME.invert(&point.z.0));
        let bytes = |element: Element| {
            let mut bytes = PRIME.multiply(&(element * inverse).0, &ONE).map(u64::to_le_bytes).concat();
            bytes.truncate(COORDINATE_BYTES);
            bytes.into_iter().rev()
        };
        [4].into_iter().chain(bytes(point.x)).chain(bytes(point.y)).collect()
    }

    fn signature(r: &BigUint, s: &BigUint) -> Vec<u8> {
        let integer = |number: &BigUint| {
            let mut digits = number.to_bytes_be();
            if digits[0] >= 0x80 {
                digits.insert(0, 0);
            }
            [vec![2, digits.len() as u8], digits].concat()
        };
        let content = [integer(r), integer(s)].concat();
        let header: &[u8] = if content.len() < 0x80 { &[0x30] } else { &[0x30, 0x81] };
        [header, &[content.len() as u8], &content].concat()
    }

    #[test]
    fn products_are_those_of_big_integers() {
        let mut random = outboard_raft::SplitMix64::new(521);
        for modulus in [&PRIME, &ORDER] {
            // Limbs of only zeros or ones find the mistakes in carries.
            let mut residue = || {
                let limb = |_| [0, 1, u64::MAX, random.below(u64::MAX)][random.below(4) as usize];
                let mut number: Number = std::array::from_fn(limb);
                number[LIMBS - 1] %= 1 << (BITS % 64);
                modulus.reduce_once(number)
            };
            for _ in 0..1_000 {
                let (a, b) = (residue(), residue());
                assert_eq!(big(&modulus.multiply(&modulus.enter(&a), &b)), big(&a) * big(&b) % big(&modulus.value));
            }
        }
    }

    #[test]
    fn a_signature_is_valid_only_with_its_key_and_digest_and_in_one_encoding() {
        // The private key is 2, and the nonce is 1.
        let (order, key) = (big(&ORDER.value), public_key(GENERATOR + GENERATOR));
        let digest = [7; 64];
        let r = big(&PRIME.multiply(&GENERATOR.x.0, &ONE));
        let s = (BigUint::from_bytes_be(&digest) + &r + &r) % &order;
        let valid = signature(&r, &s);
        assert!(verify(&key, &digest, &valid));

        let mut off_the_curve = key.clone();
        off_the_curve[2 * COORDINATE_BYTES] ^= 1;
        for other in [public_key(GENERATOR), off_the_curve, [&[4][..], &[0; 2 * COORDINATE_BYTES]].concat(), vec![0]] {
            assert!(!verify(&other, &digest, &valid));
        }
        assert!(!verify(&key, &[8; 64], &valid));

        let zero = BigUint::ZERO;
        let out_of_range = [(&zero, &zero), (&r, &zero), (&order, &order), (&r, &(&s + &order)), (&(&r + &order), &s)];
        let cut_off = (0..valid.len()).map(|length| valid[..length].to_vec());
        for other in out_of_range.map(|(r, s)| signature(r, s)).into_iter().chain(cut_off) {
            assert!(!verify(&key, &digest, &other), "{other:?}");
        }
        assert!(!verify(&key, &digest, &[&valid[..], &[0]].concat()));
    }
}

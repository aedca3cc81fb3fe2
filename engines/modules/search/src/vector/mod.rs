//! Vectors and their distances.
//!
//! An index keeps each vector, and a small *code* of it. A search reads the codes of all candidates,
//! which give bounds of their distances, and then only those vectors that can be among the results.
//! An HNSW field also groups the vectors around centroids, so that a search can skip most of them.
//!
//! - `element` has the types of numbers, and `kernels` and `weights` the inner loops.
//! - `codes` has the codes in a column, which are relative to one center, and `estimator` reads them.
//! - `point`, `clusters` and `cells` have the arithmetic of partitions.
//! - `rotation` and `signs` reduce a vector to one bit for each dimension.

pub(crate) mod cells;
pub(crate) mod clusters;
pub(crate) mod codes;
mod element;
pub(crate) mod estimator;
mod kernels;
mod point;
mod rotation;
mod signs;
mod weights;

use outboard_sdk::Field;
use outboard_sdk::rows::{Encoding, type_hash};

pub(crate) use element::Element;
pub(crate) use point::Point;

pub(crate) const DIMENSIONS_MAX: u64 = 4096;
/// The signs of a shorter vector say too little, so HNSW treats it as FLAT does.
const SIGNS_MIN: usize = 128;
const ADAPTIVE: u8 = 1 << 5;

/// The definition of a VECTOR field.
#[derive(Copy, Clone, PartialEq, Debug)]
pub(crate) struct Space {
    pub(crate) dimensions: u16,
    pub(crate) element: Element,
    pub(crate) metric: Metric,
    /// `None` for FLAT.
    pub(crate) hnsw: Option<Hnsw>,
    /// Whether its center and its partitions follow the vectors. A field of `search/2` has one center
    /// for good, and no partitions.
    pub(crate) is_adaptive: bool,
}

/// The stored form has the dimensions, a byte of *traits*, and the parameters of HNSW.
///
/// | bits of the traits | meaning                             |
/// |--------------------|-------------------------------------|
/// | 0 and 1            | the metric                          |
/// | 2 to 4             | the element; always 0 in `search/2` |
/// | 5                  | adaptive; always 0 in `search/2`    |
/// | 6 and 7            | free for flags; always 0            |
impl Field for Space {
    const HASH: u64 = type_hash("search::Space/1", &[]);

    fn write(&self, out: &mut Vec<u8>, encoding: Encoding) {
        let traits = self.metric as u8 | (self.element as u8) << 2 | if self.is_adaptive { ADAPTIVE } else { 0 };
        self.dimensions.write(out, encoding);
        traits.write(out, encoding);
        self.hnsw.write(out, encoding);
    }

    fn read(input: &mut &[u8], encoding: Encoding) -> Option<Space> {
        let dimensions = u16::read(input, encoding)?;
        let traits = u8::read(input, encoding)?;
        let (is_adaptive, traits) = (traits & ADAPTIVE != 0, usize::from(traits & !ADAPTIVE));
        let metric = *Metric::ALL.get(traits & 0b11)?;
        // An unknown flag makes this fail too.
        let element = *Element::ALL.get(traits >> 2)?;
        let hnsw = Field::read(input, encoding)?;
        Some(Space { dimensions, element, metric, hnsw, is_adaptive })
    }
}

/// Definitions store the discriminant.
#[derive(Copy, Clone, PartialEq, Debug)]
pub(crate) enum Metric {
    L2,
    InnerProduct,
    Cosine,
}

impl Metric {
    pub(crate) const ALL: [Metric; 3] = [Metric::L2, Metric::InnerProduct, Metric::Cosine];

    pub(crate) fn name(self) -> &'static str {
        ["L2", "IP", "COSINE"][self as usize]
    }
}

/// The parameters of HNSW. Only `ef_runtime` has an effect; FT.INFO shows the others.
#[derive(Field, Copy, Clone, PartialEq, Debug)]
pub(crate) struct Hnsw {
    pub(crate) m: u32,
    pub(crate) ef_construction: u32,
    pub(crate) ef_runtime: u32,
    pub(crate) epsilon: f64,
}

impl Hnsw {
    pub(crate) const DEFAULT: Hnsw = Hnsw { m: 16, ef_construction: 200, ef_runtime: 10, epsilon: 0.01 };
}

impl Space {
    /// Whether a module that only reads `search/2` would misread the field.
    pub(crate) fn needs_third_layout(self) -> bool {
        self.element != Element::Float32 || self.is_adaptive
    }

    /// The number of signs in a code, unless it has bytes.
    fn sign_count(self) -> Option<usize> {
        let dimensions = usize::from(self.dimensions);
        (self.hnsw.is_some() && dimensions >= SIGNS_MIN).then(|| dimensions.next_multiple_of(128))
    }

    pub(crate) fn has_partitions(self) -> bool {
        self.is_adaptive && self.sign_count().is_some()
    }

    pub(crate) fn vector_bytes(self) -> usize {
        usize::from(self.dimensions) * self.element.bytes()
    }

    /// Returns what is wrong with the size of a vector, if anything is.
    pub(crate) fn size_fault(self, vector: &[u8]) -> Option<String> {
        let (found, expected) = (vector.len(), self.vector_bytes());
        (found != expected)
            .then(|| format!("vector blob size ({found}) does not match index's expected size ({expected})"))
    }

    /// Returns what is wrong with the vector of a query, if anything is.
    pub(crate) fn fault(self, vector: &[u8]) -> Option<String> {
        self.size_fault(vector)
            .or_else(|| (!self.is_finite(vector)).then(|| "vector has NaN or an infinity".to_owned()))
    }

    /// Joins the vectors of a document that have a distance, which those with NaN or an infinity lack.
    pub(crate) fn comparable(self, vectors: &[Vec<u8>]) -> Vec<u8> {
        let finite: Vec<&[u8]> = vectors.iter().map(Vec::as_slice).filter(|vector| self.is_finite(vector)).collect();
        finite.concat()
    }

    fn is_finite(self, vector: &[u8]) -> bool {
        self.element.numbers(vector).iter().all(|number| number.is_finite())
    }

    /// Returns the numbers from which the distances of a vector are computed.
    fn numbers(self, vector: &[u8]) -> Vec<f64> {
        let mut numbers = self.element.numbers(vector);
        // The squares of doubles can overflow or vanish. Dividing by a power of two prevents that,
        // and changes no angle.
        if self.element == Element::Float64 && self.metric == Metric::Cosine {
            let largest = numbers.iter().fold(f64::MIN_POSITIVE, |largest, number| largest.max(number.abs()));
            let power_of_two = f64::from_bits(largest.to_bits() & f64::INFINITY.to_bits());
            for number in &mut numbers {
                *number /= power_of_two;
            }
        }
        numbers
    }
}

/// A vector to which distances are measured.
pub(crate) struct Target {
    pub(crate) space: Space,
    numbers: Vec<f64>,
    squared_norm: f64,
}

impl Target {
    pub(crate) fn new(space: Space, vector: &[u8]) -> Target {
        let numbers = space.numbers(vector);
        let squared_norm = kernels::sum(&numbers, &numbers, |own, _| own * own);
        Target { space, numbers, squared_norm }
    }

    /// Returns the distance of the nearest of some vectors that follow each other.
    pub(crate) fn distance(&self, vectors: &[u8]) -> Option<f64> {
        let element = self.space.element;
        let of = |vector: &[u8]| {
            // The usual type is read in place.
            let distance = if element == Element::Float32 {
                self.distance_to(vector.as_chunks().0, element::from_float32)
            } else {
                self.distance_to(&self.space.numbers(vector), |number| *number)
            };
            // Products of doubles can overflow in both directions.
            if distance.is_nan() { f64::INFINITY } else { element.round_distance(distance) }
        };
        vectors.chunks_exact(self.space.vector_bytes()).map(of).reduce(f64::min)
    }

    fn distance_to<T>(&self, vector: &[T], number: impl Fn(&T) -> f64) -> f64 {
        let own = &self.numbers;
        let product = || kernels::sum(own, vector, |own, other| own * number(other));
        match self.space.metric {
            Metric::L2 => kernels::sum(own, vector, |own, other| (own - number(other)) * (own - number(other))),
            Metric::InnerProduct => 1.0 - product(),
            Metric::Cosine => match self.squared_norm * kernels::sum(own, vector, |_, it| number(it) * number(it)) {
                0.0 => 1.0,
                squares => (1.0 - product() / squares.sqrt()).clamp(0.0, 2.0),
            },
        }
    }
}

//! Vectors and their distances.
//!
//! An index keeps each vector, and a small *code* of it. A search reads the codes of all candidates,
//! which give bounds of their distances, and then only those vectors that can be among the results.
//! Nothing is trained or linked, so a write costs the same at any size, and a deletion leaves no trace.

pub(crate) mod codes;
mod kernels;
mod rotation;

use outboard_sdk::Field;

pub(crate) const DIMENSIONS_MAX: u64 = 4096;

/// The definition of a VECTOR field.
#[derive(Field, Copy, Clone, PartialEq, Debug)]
pub(crate) struct Space {
    pub(crate) dimensions: u16,
    pub(crate) metric: Metric,
    /// `None` for FLAT.
    pub(crate) hnsw: Option<Hnsw>,
}

#[derive(Field, Copy, Clone, PartialEq, Debug)]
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

/// Iterates over the numbers of a vector, which are `f32` in little-endian order.
fn numbers(vector: &[u8]) -> impl Iterator<Item = f32> {
    vector.as_chunks().0.iter().map(|bytes| f32::from_le_bytes(*bytes))
}

impl Space {
    /// Whether a module that only reads `search/2` would misread the field.
    pub(crate) fn needs_third_layout(self) -> bool {
        false
    }

    pub(crate) fn vector_bytes(self) -> usize {
        usize::from(self.dimensions) * size_of::<f32>()
    }

    /// Returns what is wrong with a vector, if anything is.
    pub(crate) fn fault(self, vector: &[u8]) -> Option<String> {
        let (found, expected) = (vector.len(), self.vector_bytes());
        if found != expected {
            return Some(format!("vector blob size ({found}) does not match index's expected size ({expected})"));
        }
        numbers(vector).any(|number| !number.is_finite()).then(|| "vector has NaN or an infinity".to_owned())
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
        let numbers: Vec<f64> = numbers(vector).map(f64::from).collect();
        Target { space, squared_norm: kernels::sum(&numbers, vector, |own, _| own * own), numbers }
    }

    /// Returns the distance of the nearest of some vectors that follow each other.
    pub(crate) fn distance(&self, vectors: &[u8]) -> Option<f32> {
        let of = |vector| {
            let product = || kernels::sum(&self.numbers, vector, |own, other| own * other);
            match self.space.metric {
                Metric::L2 => kernels::sum(&self.numbers, vector, |own, other| (own - other) * (own - other)),
                Metric::InnerProduct => 1.0 - product(),
                Metric::Cosine => match self.squared_norm * kernels::sum(&self.numbers, vector, |_, it| it * it) {
                    0.0 => 1.0,
                    squares => (1.0 - product() / squares.sqrt()).clamp(0.0, 2.0),
                },
            }
        };
        vectors.chunks_exact(self.space.vector_bytes()).map(|vector| of(vector) as f32).reduce(f32::min)
    }
}

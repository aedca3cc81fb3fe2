//! Fuses two rankings into one.

use outboard_sdk::Map;

use crate::aggregate::given::Given;
use crate::number::sorting_bits;

/// A document that one of the two searches has found.
pub(super) struct Ranked {
    pub(super) id: u64,
    pub(super) score: f64,
}

/// The option COMBINE.
pub(super) struct Fusion {
    pub(super) method: Method,
    /// The most documents that each search contributes.
    pub(super) window: usize,
    pub(super) score_name: Option<Vec<u8>>,
}

#[derive(Copy, Clone)]
pub(super) enum Method {
    /// Reciprocal rank fusion: each search adds 1 / (constant + rank). The best rank is 1.
    ReciprocalRank { constant: f64 },
    /// Each search adds its score, times a weight.
    Linear { text_weight: f64, vector_weight: f64 },
}

/// The defaults are those of RediSearch.
impl Method {
    pub(super) const RRF: Method = Method::ReciprocalRank { constant: 60.0 };
    pub(super) const LINEAR: Method = Method::Linear { text_weight: 0.3, vector_weight: 0.7 };
}

impl Default for Fusion {
    fn default() -> Fusion {
        Fusion { method: Method::RRF, window: 20, score_name: None }
    }
}

/// Where a document stands in one ranking.
#[derive(Copy, Clone)]
struct Standing {
    rank: usize,
    score: f64,
}

#[derive(Default)]
struct Standings {
    text: Option<Standing>,
    vector: Option<Standing>,
}

impl Fusion {
    /// Returns the documents of both rankings, each with its text score, its vector score and its
    /// fused score. The best come first, and equal ones are in the order of their ids.
    pub(super) fn fuse(&self, by_text: &[Ranked], by_vector: &[Ranked]) -> Vec<Given<3>> {
        let mut all: Map<u64, Standings> = Map::new();
        for (rank, document) in (1..).zip(by_text) {
            all.entry(document.id).or_default().text = Some(Standing { rank, score: document.score });
        }
        for (rank, document) in (1..).zip(by_vector) {
            all.entry(document.id).or_default().vector = Some(Standing { rank, score: document.score });
        }

        let mut fused = Vec::with_capacity(all.len());
        for (id, standings) in all {
            let text = standings.text.map(|it| it.score);
            let vector = standings.vector.map(|it| it.score);
            fused.push(Given { id, numbers: [text, vector, Some(self.method.score(&standings))] });
        }
        fused.sort_unstable_by_key(|&Given { id, numbers: [_, _, score] }| (score.map(|it| !sorting_bits(it)), id));
        fused
    }
}

impl Method {
    fn score(self, Standings { text, vector }: &Standings) -> f64 {
        let score = match self {
            Method::ReciprocalRank { constant } => {
                let share = |standing: Standing| 1.0 / (constant + standing.rank as f64);
                text.map_or(0.0, share) + vector.map_or(0.0, share)
            }
            Method::Linear { text_weight, vector_weight } => {
                text.map_or(0.0, |it| text_weight * it.score) + vector.map_or(0.0, |it| vector_weight * it.score)
            }
        };
        // An infinite score can give NaN, whose sign differs between processors.
        if score.is_nan() { 0.0 } else { score }
    }
}

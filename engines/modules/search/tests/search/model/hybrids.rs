//! Checks a random FT.HYBRID against a fusion of two scans.

use outboard_sdk::{Map, Random};

use super::World;
use super::queries::{Query, pick};
use super::searches::Scan;
use super::spaces::{TARGETS, distance};
use crate::call;

/// The position of a document in a scan and its score, the best first.
type Ranking = Vec<(usize, f64)>;

/// What the text, the vector and their fusion give a document.
#[derive(Default)]
struct Scores {
    text: Option<f64>,
    vector: Option<f64>,
    fused: f64,
}

enum Combination {
    Ranks { constant: f64 },
    Weights { alpha: f64, beta: f64 },
}

impl Combination {
    /// Returns it with its window, and the option that asks for both.
    fn random(random: &mut Random) -> (Combination, usize, String) {
        let window = pick(random, &[1, 3, 20, 50, 9999]);
        match random.below(6) {
            0 => (Combination::Ranks { constant: 60.0 }, 20, String::new()),
            1 => (Combination::Weights { alpha: 0.3, beta: 0.7 }, 20, "COMBINE LINEAR 0".to_owned()),
            2 | 3 => {
                let constant = pick(random, &[0.0, 0.5, 60.0]);
                (Combination::Ranks { constant }, window, format!("COMBINE RRF 4 WINDOW {window} CONSTANT {constant}"))
            }
            _ => {
                let alpha = pick(random, &[0.0, 0.25, 2.0]);
                let beta = pick(random, &[-1.0, 0.0, 0.75, 5.0]);
                let option = format!("COMBINE LINEAR 6 ALPHA {alpha} BETA {beta} WINDOW {window}");
                (Combination::Weights { alpha, beta }, window, option)
            }
        }
    }

    fn fuse(&self, by_text: &Ranking, by_vector: &Ranking) -> Vec<(usize, Scores)> {
        let mut all: Map<usize, Scores> = Map::new();
        for (ranking, is_text) in [(by_text, true), (by_vector, false)] {
            for (better, (position, score)) in ranking.iter().enumerate() {
                let scores = all.entry(*position).or_default();
                scores.fused += match self {
                    Combination::Ranks { constant } => (constant + 1.0 + better as f64).recip(),
                    Combination::Weights { alpha, beta } => score * if is_text { alpha } else { beta },
                };
                *(if is_text { &mut scores.text } else { &mut scores.vector }) = Some(*score);
            }
        }
        let mut all = Vec::from_iter(all);
        all.sort_by(|(_, one), (_, other)| other.fused.total_cmp(&one.fused));
        all
    }
}

impl World {
    pub(super) fn compare_hybrid(&mut self, scan: &Scan) {
        let text = self.query_without_vectors();
        let filter = (self.random.below(2) == 0).then(|| self.query_without_vectors());
        let (combination, window, combine) = Combination::random(&mut self.random);
        let mut by_text = self.rank_by_text(scan, &text);
        let (mut by_vector, reach) = self.rank_by_vector(scan, filter.as_ref().unwrap_or(&Query::All));
        by_text.truncate(window);
        by_vector.truncate(window);
        let mut expected = combination.fuse(&by_text, &by_vector);

        let mut steps = String::new();
        if self.random.below(3) == 0 {
            steps += "FILTER exists(@near) ";
            expected.retain(|(_, scores)| scores.vector.is_some());
        }
        let total = expected.len();
        let (limit, offset, count) = pick(&mut self.random, &[("", 0, 10), ("LIMIT 2 5", 2, 5), ("NOSORT", 0, total)]);
        steps += limit;

        let text = text.text();
        let filter = filter.map(|filter| filter.text());
        let mut words = vec!["FT.HYBRID", scan.index, "SEARCH", &text, "YIELD_SCORE_AS", "text", "VSIM", "@v", "$0"];
        words.extend(reach.split_whitespace());
        words.extend(filter.iter().flat_map(|filter| ["FILTER", "1", filter]));
        words.extend(["YIELD_SCORE_AS", "near"]);
        words.extend(combine.split_whitespace().chain(steps.split_whitespace()));
        words.extend(["PARAMS", "2", "0", TARGETS[0]]);
        let reply = call(&mut self.engine, &words);

        assert_eq!(reply[1], total.to_string(), "{words:.300?}");
        let mut pairs = reply[3..].chunks(2);
        for (position, scores) in expected.iter().skip(offset).take(count) {
            assert_eq!(pairs.next().expect("a key"), ["__key", &scan.documents[*position].0], "{words:.300?}");
            for (name, score) in [("__score", Some(scores.fused)), ("text", scores.text), ("near", scores.vector)] {
                let Some(score) = score else { continue };
                let pair = pairs.next().expect("a score");
                let found: f64 = pair[1].parse().expect("a number");
                let agrees = pair[0] == name && (found - score).abs() <= 1e-11 * score.abs();
                assert!(agrees, "{pair:?} instead of {name} {score} for {words:.300?}");
            }
        }
        assert_eq!(pairs.next().expect("the end of the results")[0], "warnings", "{words:.300?}");
    }

    fn query_without_vectors(&mut self) -> Query {
        let depth = self.random.below(3) as u32;
        Query::random(&mut self.random, depth, None)
    }

    /// The scores are those of FT.SEARCH, checked against the model. Their last digits decide ties.
    fn rank_by_text(&mut self, scan: &Scan, query: &Query) -> Ranking {
        let scores = self.checked_scores(scan, query);
        let matches = scan.documents.iter().enumerate().filter(|(_, (_, document))| query.matches(document));
        let mut ranking: Ranking = matches.map(|(position, (key, _))| (position, scores[key])).collect();
        ranking.sort_by(|(_, one), (_, other)| other.total_cmp(one));
        ranking
    }

    /// Chooses KNN, RANGE or neither. Returns what that finds, and the option.
    fn rank_by_vector(&mut self, scan: &Scan, filter: &Query) -> (Ranking, String) {
        let mut nearest = Vec::new();
        for (position, (_, document)) in scan.documents.iter().enumerate() {
            let vectors = document.get("v").into_iter().flatten();
            let least = vectors.map(|vector| distance(self.metric, TARGETS[0], vector)).reduce(f32::min);
            nearest.extend(least.filter(|_| filter.matches(document)).map(|least| (position, f64::from(least))));
        }
        nearest.sort_by(|(_, one), (_, other)| one.total_cmp(other));

        let count = pick(&mut self.random, &[1, 5, 30, 9999]);
        let option = match self.random.below(3) {
            0 => {
                nearest.truncate(10);
                String::new()
            }
            1 => {
                nearest.truncate(count);
                format!("KNN 2 K {count}")
            }
            _ => {
                let radius = nearest.get(count).map_or(9.0, |(_, distance)| distance.max(0.0));
                nearest.retain(|(_, distance)| *distance <= radius);
                format!("RANGE 2 RADIUS {radius}")
            }
        };
        let score = |distance: f64| if self.metric == "L2" { (1.0 + distance).recip() } else { 1.0 - distance / 2.0 };
        (nearest.into_iter().map(|(position, distance)| (position, score(distance))).collect(), option)
    }
}

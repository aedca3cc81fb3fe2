//! Suggests the most similar valid word for a misspelled one.

/// Returns the candidate with the smallest edit distance, if it is similar enough.
pub(crate) fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let scored = candidates.into_iter().map(|candidate| (distance(word, candidate), candidate));
    let near =
        |(edits, candidate): &(usize, &str)| *edits <= 1 + candidate.chars().count().min(word.chars().count()) / 3;
    scored.filter(near).min().map(|(_, candidate)| candidate)
}

/// [`nearest`] as a plain function, for other crates.
pub(crate) fn nearest_of(word: &str, candidates: &[&str]) -> Option<String> {
    nearest(word, candidates.iter().copied()).map(str::to_owned)
}

/// Returns the number of characters to insert, delete, replace or swap with their neighbour to turn
/// one word into the other. Case is ignored.
pub(crate) fn distance(a: &str, b: &str) -> usize {
    strsim::osa_distance(&a.to_lowercase(), &b.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_word_gets_a_suggestion_and_an_unrelated_word_gets_none() {
        assert_eq!(nearest("kv-basci", ["kv", "kv-basic"]), Some("kv-basic"));
        assert_eq!(nearest("N1", ["n1", "n2"]), Some("n1"));
        assert_eq!(nearest("dmeo", ["prod", "demo"]), Some("demo"));
        assert_eq!(nearest("tokyo-2", ["n1", "n2", "n3"]), None);
        assert_eq!(nearest("x", []), None);
    }
}

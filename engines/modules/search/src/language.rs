//! The languages whose words are reduced to their stems.

use outboard_sdk::{Args, Error, Field, Result};
use rust_stemmers::{Algorithm, Stemmer};

use crate::options::{self, unsupported};

/// A word with more bytes is its own stem.
const STEMMED_BYTES_MAX: usize = 64;

/// Definitions store the position of a variant, so add new ones at the end.
///
/// The library also has Greek. That stemmer panics on some words, which would fail their writes.
#[derive(Field, Copy, Clone, Eq, PartialEq, Debug, Default)]
pub(crate) enum Language {
    #[default]
    English,
    Arabic,
    Danish,
    Dutch,
    Finnish,
    French,
    German,
    Hungarian,
    Italian,
    Norwegian,
    Portuguese,
    Romanian,
    Russian,
    Spanish,
    Swedish,
    Tamil,
    Turkish,
}

/// The name and the stemmer of each language, in the order of the variants.
const LANGUAGES: [(Language, &str, Algorithm); 17] = [
    (Language::English, "english", Algorithm::English),
    (Language::Arabic, "arabic", Algorithm::Arabic),
    (Language::Danish, "danish", Algorithm::Danish),
    (Language::Dutch, "dutch", Algorithm::Dutch),
    (Language::Finnish, "finnish", Algorithm::Finnish),
    (Language::French, "french", Algorithm::French),
    (Language::German, "german", Algorithm::German),
    (Language::Hungarian, "hungarian", Algorithm::Hungarian),
    (Language::Italian, "italian", Algorithm::Italian),
    (Language::Norwegian, "norwegian", Algorithm::Norwegian),
    (Language::Portuguese, "portuguese", Algorithm::Portuguese),
    (Language::Romanian, "romanian", Algorithm::Romanian),
    (Language::Russian, "russian", Algorithm::Russian),
    (Language::Spanish, "spanish", Algorithm::Spanish),
    (Language::Swedish, "swedish", Algorithm::Swedish),
    (Language::Tamil, "tamil", Algorithm::Tamil),
    (Language::Turkish, "turkish", Algorithm::Turkish),
];

impl Language {
    /// Takes the value of the option LANGUAGE.
    pub(crate) fn take(args: &mut Args) -> Result<Language> {
        let given = options::value(args, "LANGUAGE")?;
        for (language, name, _) in LANGUAGES {
            if given.eq_ignore_ascii_case(name.as_bytes()) {
                return Ok(language);
            }
        }
        let names = LANGUAGES.map(|(_, name, _)| name).join(", ");
        let advice = format!("leave it out and declare the text as NOSTEM, or use one of {names}");
        Err(unsupported(&format!("LANGUAGE {}", Error::quote(&given)), &advice))
    }

    pub(crate) fn name(self) -> &'static str {
        let (_, name, _) = LANGUAGES[self as usize];
        name
    }

    /// Returns the stem of a word in lowercase, if it differs from the word.
    pub(crate) fn stem(self, word: &[u8]) -> Option<Vec<u8>> {
        let word = str::from_utf8(word).ok().filter(|word| word.len() <= STEMMED_BYTES_MAX)?;
        let (_, _, algorithm) = LANGUAGES[self as usize];
        let stem = Stemmer::create(algorithm).stem(word);
        (stem != word && !stem.is_empty()).then(|| stem.into_owned().into_bytes())
    }
}

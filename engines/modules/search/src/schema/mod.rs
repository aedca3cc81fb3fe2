//! The definition of an index.

mod extensions;
mod parse;
mod space;

use outboard_sdk::{Field, Set};

use crate::text;
use crate::vector::Space;
use extensions::Extensions;

/// Which keys an index covers, and what it keeps of them.
#[derive(Field, Clone, PartialEq, Debug)]
pub(crate) struct Schema {
    pub(crate) source: Source,
    /// There is at least one. The empty prefix covers all keys.
    pub(crate) prefixes: Vec<Vec<u8>>,
    /// `None` for [`text::STOP_WORDS`].
    pub(crate) stop_words: Option<Set<Vec<u8>>>,
    pub(crate) attributes: Vec<Attribute>,
    /// `None` for an index of the layout `search/1`, which has no scores.
    pub(crate) additions: Option<Additions>,
    /// They take no bytes unless the index has the layout `search/3`.
    pub(crate) extensions: Extensions,
}

#[derive(Field, Clone, PartialEq, Debug)]
pub(crate) struct Additions {
    /// The factor of all scores.
    pub(crate) score: f64,
    /// One for each attribute.
    extras: Vec<Extras>,
}

/// The options of an attribute that `search/1` lacks.
#[derive(Field, Copy, Clone, PartialEq, Debug)]
pub(crate) struct Extras {
    weight: f64,
    pub(crate) has_suffix_trie: bool,
}

const NO_EXTRAS: Extras = Extras { weight: 1.0, has_suffix_trie: false };

/// The type of the indexed keys.
#[derive(Field, Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Source {
    Hash,
    Json,
}

/// A field of an index.
#[derive(Field, Clone, PartialEq, Debug)]
pub(crate) struct Attribute {
    /// The field of a hash, or a JSONPath.
    pub(crate) path: Vec<u8>,
    /// The name in queries.
    pub(crate) name: Vec<u8>,
    pub(crate) kind: Kind,
    pub(crate) is_indexed: bool,
    pub(crate) is_sortable: bool,
    /// Whether SORTBY compares the values in lowercase.
    pub(crate) sorts_in_lowercase: bool,
    pub(crate) indexes_empty: bool,
    pub(crate) indexes_missing: bool,
}

#[derive(Field, Copy, Clone, PartialEq, Debug)]
pub(crate) enum Kind {
    Tag { separator: Option<u8>, is_case_sensitive: bool },
    Numeric,
    Text { is_stemmed: bool },
    Geo,
    Vector(Space),
}

impl Kind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::Tag { .. } => "TAG",
            Kind::Numeric => "NUMERIC",
            Kind::Text { .. } => "TEXT",
            Kind::Geo => "GEO",
            Kind::Vector(_) => "VECTOR",
        }
    }

    /// Returns a tag or a word as the index has it.
    pub(crate) fn normalize(self, term: &[u8]) -> Vec<u8> {
        if matches!(self, Kind::Tag { is_case_sensitive: true, .. }) { term.to_vec() } else { text::lowercase(term) }
    }
}

impl Schema {
    /// Returns the position of the attribute with this name.
    pub(crate) fn find(&self, name: &[u8]) -> Option<usize> {
        self.attributes.iter().position(|attribute| attribute.name == name)
    }

    /// Whether a key can be a document of both indexes.
    pub(crate) fn overlaps(&self, other: &Schema) -> bool {
        let overlaps = |own: &Vec<u8>| other.prefixes.iter().any(|it| it.starts_with(own) || own.starts_with(it));
        self.source == other.source && self.prefixes.iter().any(overlaps)
    }

    /// Whether a module that only reads `search/2` would misread the definition.
    pub(crate) fn needs_third_layout(&self) -> bool {
        self.extensions != Extensions::default() || self.spaces().any(Space::needs_third_layout)
    }

    /// Defines the VECTOR fields as FT.CREATE does now. Returns those that this changes, with their
    /// positions.
    pub(crate) fn make_adaptive(&mut self) -> Vec<(usize, Space)> {
        let mut changed = Vec::new();
        for (position, attribute) in self.attributes.iter_mut().enumerate() {
            if let Kind::Vector(space @ Space { is_adaptive: false, .. }) = &mut attribute.kind {
                space.is_adaptive = true;
                changed.push((position, *space));
            }
        }
        changed
    }

    /// The definitions of the VECTOR fields.
    pub(crate) fn spaces(&self) -> impl Iterator<Item = Space> {
        self.attributes.iter().filter_map(|it| if let Kind::Vector(space) = it.kind { Some(space) } else { None })
    }

    pub(crate) fn extras(&self, position: usize) -> Extras {
        self.additions.as_ref().map_or(NO_EXTRAS, |it| it.extras[position])
    }

    pub(crate) fn weight(&self, position: usize) -> f64 {
        self.extras(position).weight
    }

    /// The positions of the attributes in which words are sought.
    pub(crate) fn text_fields(&self) -> impl Iterator<Item = usize> {
        let is_text = |attribute: &Attribute| attribute.is_indexed && matches!(attribute.kind, Kind::Text { .. });
        (0..self.attributes.len()).filter(move |position| is_text(&self.attributes[*position]))
    }

    pub(crate) fn is_stop_word(&self, word: &[u8]) -> bool {
        match &self.stop_words {
            Some(words) => words.contains(word),
            None => text::STOP_WORDS.binary_search_by(|known| known.as_bytes().cmp(word)).is_ok(),
        }
    }

    /// Iterates over the words of a text that are indexed.
    pub(crate) fn words(&self, text: &[u8]) -> impl Iterator<Item = Vec<u8>> {
        text::words(text).filter(|word| !self.is_stop_word(word))
    }
}

/// Whether JSON.GET returns an array of matches for a path. It takes others for legacy paths.
pub(crate) fn is_json_path(path: &[u8]) -> bool {
    matches!(path, [b'$'] | [b'$', b'.' | b'[', ..]) && str::from_utf8(path).is_ok()
}

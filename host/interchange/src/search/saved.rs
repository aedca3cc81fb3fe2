//! Reads the definitions that RediSearch saves before the keys of an RDB file.
//!
//! The data is a count, and for each index its name, flags, attributes, rule for keys, stop words,
//! synonyms, idle time and aliases. Most strings end with a zero byte.
//!
//! | encoding | RediSearch | what has changed |
//! | --- | --- | --- |
//! | 20 | 2.4 | |
//! | 21 | 2.6 | a vector field says whether a document can have several vectors |
//! | 22, 23 | 2.8, 2.10 | HNSW is nested in a tiered index; 23 has the coordinates of shapes |
//! | 24 | 8.0 | the rule has INDEXALL |
//! | 25, 26 | 8.2 to 8.8 | vector fields lose their capacity, and get EPSILON and SVS-VAMANA |
//! | 27 | 8.10 | HNSW has a flag for indexes on disk |

use std::ops::RangeInclusive;

use super::definition::{Attribute, Definition, Options, Unreadable};
use bytes::Bytes;
use redis_rdb::module::Field;

/// The type under which RediSearch saves the definitions.
pub const RDB_TYPE: &str = "ft_index0";

const ENCODINGS: RangeInclusive<u16> = 20..=27;
/// Maximum numbers of the attributes of an index, and of the words in each of its lists.
const ATTRIBUTES_MAX: u64 = 1 << 12;
const WORDS_MAX: u64 = 1 << 16;

// The bits of an index. The others follow from its attributes, or matter only at its creation.
const HAS_STOP_WORDS: u64 = 1 << 3;
const IS_WIDE: u64 = 1 << 7;
const HAS_SYNONYMS: u64 = 1 << 8;
const IS_TEMPORARY: u64 = 1 << 9;
const INDEX_BITS: u32 = 20;
/// The options that clear a bit of an index.
const CLEARING: [(u32, &str); 4] = [(0, "NOOFFSETS"), (1, "NOFIELDS"), (4, "NOFREQS"), (6, "NOHL")];

/// The options that set a bit of an attribute.
const SETTING: [(u32, &str); 7] = [
    (0, "SORTABLE"),
    (1, "NOSTEM"),
    (2, "NOINDEX"),
    (5, "UNF"),
    (6, "WITHSUFFIXTRIE"),
    (8, "INDEXEMPTY"),
    (9, "INDEXMISSING"),
];
const IS_PHONETIC: u64 = 1 << 3;
const ATTRIBUTE_BITS: u32 = 10;

// These lists have the names in the order of their numbers. A kind has the number of its bit.
const KINDS: &str = "TEXT NUMERIC GEO TAG VECTOR GEOSHAPE";
const ALGORITHMS: &str = "FLAT HNSW TIERED SVS-VAMANA";
const ELEMENT_TYPES: &str = "FLOAT32 FLOAT64 BFLOAT16 FLOAT16 INT8 UINT8";
const METRICS: &str = "L2 IP COSINE";
const LANGUAGES: &str = "english arabic basque catalan chinese danish dutch finnish french german greek hindi \
    hungarian italian indonesian irish lithuanian nepali norwegian portuguese romanian russian spanish swedish tamil \
    turkish armenian serbian yiddish tagalog malay";

/// Passes each definition in the fields of [`RDB_TYPE`] to a function. After an error, the function
/// has got none.
pub fn read_saved(encoding: u16, fields: &[u8], take: &mut dyn FnMut(Definition)) -> Result<(), Unreadable> {
    if !ENCODINGS.contains(&encoding) {
        return Err(Unreadable::Encoding(encoding));
    }
    Reader { encoding, fields }.all(&mut drop)?;
    Reader { encoding, fields }.all(take)
}

struct Reader<'a> {
    encoding: u16,
    fields: &'a [u8],
}

impl Reader<'_> {
    fn all(mut self, take: &mut dyn FnMut(Definition)) -> Result<(), Unreadable> {
        (0..self.number()?).try_for_each(|_| self.index().map(&mut *take))?;
        if self.fields.is_empty() { Ok(()) } else { Err(Unreadable::Form) }
    }

    fn index(&mut self) -> Result<Definition, Unreadable> {
        let (name, bits) = (self.text()?, self.bits(INDEX_BITS)?);
        let attributes = self.list(ATTRIBUTES_MAX, Self::attribute)?;
        let (key_type, prefixes) = (self.text()?, self.list(WORDS_MAX, Self::text)?);
        let mut options = self.rule()?;
        options.flags.extend(CLEARING.iter().filter(|(bit, _)| bits >> bit & 1 == 0).map(|(_, flag)| flag));
        options.flags.extend((bits & IS_WIDE != 0).then_some("MAXTEXTFIELDS"));
        let stop_words = (bits & HAS_STOP_WORDS != 0).then(|| self.list(WORDS_MAX, Self::bytes)).transpose()?;
        let synonyms = if bits & HAS_SYNONYMS == 0 { 0 } else { self.number()? };
        for _ in 0..synonyms {
            let (_term, _groups) = (self.text()?, self.list(WORDS_MAX, Self::text)?);
        }
        let idle_ms = self.number()?;
        if bits & IS_TEMPORARY != 0 {
            options.set("TEMPORARY", (idle_ms / 1_000).to_string());
        }
        let aliases = self.list(WORDS_MAX, Self::text)?;
        Ok(Definition {
            name,
            key_type,
            prefixes,
            options,
            stop_words,
            attributes,
            aliases,
            has_synonyms: synonyms > 0,
        })
    }

    fn rule(&mut self) -> Result<Options, Unreadable> {
        let mut options = Options::default();
        for option in ["FILTER", "LANGUAGE_FIELD", "SCORE_FIELD", "PAYLOAD_FIELD"] {
            if let Some(text) = self.optional_text()? {
                options.set(option, text);
            }
        }
        options.set("SCORE", self.fraction()?);
        options.set("LANGUAGE", self.choice("LANGUAGE", LANGUAGES)?);
        if self.encoding >= 24 {
            options.set("INDEXALL", self.choice("INDEXALL", "DISABLE ENABLE")?);
        }
        Ok(options)
    }

    fn attribute(&mut self) -> Result<Attribute, Unreadable> {
        let name = self.text()?;
        let path = self.optional_text()?.unwrap_or_else(|| name.clone());
        let (kinds, bits, _sort_slot) = (self.number()?, self.bits(ATTRIBUTE_BITS)?, self.number()?);
        let kind = KINDS.split(' ').nth(kinds.trailing_zeros() as usize).filter(|_| kinds.is_power_of_two());
        let (kind, mut options, mut algorithm) = (kind.ok_or(Unreadable::Form)?, Options::default(), None);
        options.flags.extend(SETTING.iter().filter(|(bit, _)| bits >> bit & 1 == 1).map(|(_, flag)| flag));
        if bits & IS_PHONETIC != 0 {
            // RediSearch treats all matchers alike, and does not save which was named.
            options.set("PHONETIC", "dm:en");
        }
        match kind {
            "TEXT" => {
                let _text_id = self.number()?;
                options.set("WEIGHT", self.fraction()?);
            }
            "TAG" => {
                options.flags.extend((self.number()? & 1 == 1).then_some("CASESENSITIVE"));
                let separator = self.bytes()?;
                options.set("SEPARATOR", if separator == "\0" { Bytes::new() } else { separator });
            }
            "VECTOR" => algorithm = Some(self.vector(&mut options)?.into()),
            "GEOSHAPE" if self.encoding >= 23 => options.flags.push(self.choice(kind, "FLAT SPHERICAL")?),
            "GEOSHAPE" => options.flags.push("FLAT"),
            _ => {}
        }
        Ok(Attribute { path, name, kind: kind.into(), algorithm, options })
    }

    /// Reads the parameters of a vector field, and returns its algorithm.
    fn vector(&mut self, options: &mut Options) -> Result<&'static str, Unreadable> {
        let (_vector_bytes, mut algorithm, mut threshold) = (self.number()?, self.choice("VECTOR", ALGORITHMS)?, 0);
        if algorithm == "TIERED" {
            (algorithm, threshold) = (self.choice("VECTOR", ALGORITHMS)?, self.number()?);
        }
        options.set("TYPE", self.choice("TYPE", ELEMENT_TYPES)?);
        self.numbers(options, &["DIM"])?;
        options.set("DISTANCE_METRIC", self.choice("DISTANCE_METRIC", METRICS)?);
        let (_has_several, _capacity) = (self.number_in(21..=27)?, self.number_in(20..=24)?);
        match algorithm {
            "FLAT" => {
                let _block_size = self.number_in(20..=24)?;
            }
            "HNSW" => {
                self.numbers(options, &["M", "EF_CONSTRUCTION", "EF_RUNTIME"])?;
                if self.encoding >= 25 {
                    options.set("EPSILON", self.fraction()?);
                }
                let _reranks_on_disk = self.number_in(27..=27)?;
            }
            "SVS-VAMANA" => {
                if let Some(compression) = self.compression()? {
                    options.set("COMPRESSION", compression);
                    options.set("TRAINING_THRESHOLD", threshold.to_string());
                }
                self.numbers(
                    options,
                    &["GRAPH_MAX_DEGREE", "CONSTRUCTION_WINDOW_SIZE", "REDUCE", "SEARCH_WINDOW_SIZE"],
                )?;
                options.set("EPSILON", self.fraction()?);
            }
            _ => return Err(Unreadable::Form),
        }
        Ok(algorithm)
    }

    /// The bytes of the number are the bits of a value, the bits of its residual, and the family.
    fn compression(&mut self) -> Result<Option<String>, Unreadable> {
        Ok(match self.number()?.to_le_bytes() {
            [0, ..] => None,
            [bits, 0, ..] => Some(format!("LVQ{bits}")),
            [bits, residual, 0, ..] => Some(format!("LVQ{bits}x{residual}")),
            [bits, residual, ..] => Some(format!("LeanVec{bits}x{residual}")),
        })
    }

    fn number(&mut self) -> Result<u64, Unreadable> {
        let Some(Field::Integer(number)) = Field::take(&mut self.fields) else { return Err(Unreadable::Form) };
        Ok(number)
    }

    /// Reads a number that only some encodings have.
    fn number_in(&mut self, encodings: RangeInclusive<u16>) -> Result<Option<u64>, Unreadable> {
        encodings.contains(&self.encoding).then(|| self.number()).transpose()
    }

    fn numbers(&mut self, options: &mut Options, names: &[&'static str]) -> Result<(), Unreadable> {
        names.iter().try_for_each(|name| self.number().map(|number| options.set(name, number.to_string())))
    }

    /// Reads flags, of which the lowest `known` have a meaning. RediSearch adds flags within an encoding.
    fn bits(&mut self, known: u32) -> Result<u64, Unreadable> {
        let bits = self.number()?;
        if bits >> known == 0 { Ok(bits) } else { Err(Unreadable::Option(format!("in bit {}", bits.ilog2()))) }
    }

    fn choice(&mut self, option: &str, names: &'static str) -> Result<&'static str, Unreadable> {
        let number = self.number()?;
        let name = usize::try_from(number).ok().and_then(|number| names.split(' ').nth(number));
        name.ok_or_else(|| Unreadable::Option(format!("{option} {number}")))
    }

    fn fraction(&mut self) -> Result<String, Unreadable> {
        let Some(Field::Double(number)) = Field::take(&mut self.fields) else { return Err(Unreadable::Form) };
        Ok(number.to_string())
    }

    fn bytes(&mut self) -> Result<Bytes, Unreadable> {
        let Some(Field::String(bytes)) = Field::take(&mut self.fields) else { return Err(Unreadable::Form) };
        Ok(Bytes::copy_from_slice(bytes))
    }

    fn text(&mut self) -> Result<Bytes, Unreadable> {
        let bytes = self.bytes()?;
        bytes.strip_suffix(b"\0").map(|text| bytes.slice_ref(text)).ok_or(Unreadable::Form)
    }

    fn optional_text(&mut self) -> Result<Option<Bytes>, Unreadable> {
        (self.number()? != 0).then(|| self.text()).transpose()
    }

    fn list<T>(&mut self, count_max: u64, item: fn(&mut Self) -> Result<T, Unreadable>) -> Result<Vec<T>, Unreadable> {
        let count = Some(self.number()?).filter(|count| *count <= count_max).ok_or(Unreadable::Form)?;
        (0..count).map(|_| item(self)).collect()
    }
}

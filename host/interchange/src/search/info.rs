//! Reads the definition of an index from the reply to `FT.INFO`, in RESP2 or RESP3.

use super::definition::{ATTRIBUTE_FLAGS, Attribute, Definition, INDEX_FLAGS, Options, Unreadable};
use crate::encoding::show;
use bytes::Bytes;
use outboard_client::Reply;

/// The options with a value: their names in the reply, and in `FT.CREATE`.
const NAMES: [(&str, &str); 20] = [
    ("filter", "FILTER"),
    ("default_language", "LANGUAGE"),
    ("language_field", "LANGUAGE_FIELD"),
    ("default_score", "SCORE"),
    ("score_field", "SCORE_FIELD"),
    ("payload_field", "PAYLOAD_FIELD"),
    ("WEIGHT", "WEIGHT"),
    ("SEPARATOR", "SEPARATOR"),
    ("data_type", "TYPE"),
    ("dim", "DIM"),
    ("distance_metric", "DISTANCE_METRIC"),
    ("M", "M"),
    ("ef_construction", "EF_CONSTRUCTION"),
    ("ef_runtime", "EF_RUNTIME"),
    ("epsilon", "EPSILON"),
    ("graph_max_degree", "GRAPH_MAX_DEGREE"),
    ("construction_window_size", "CONSTRUCTION_WINDOW_SIZE"),
    ("compression", "COMPRESSION"),
    ("training_threshold", "TRAINING_THRESHOLD"),
    ("reduced_dim", "REDUCE"),
];
/// Servers write the values of these options with different numbers of digits.
const FRACTIONS: [&str; 3] = ["SCORE", "WEIGHT", "EPSILON"];

/// Whether a reply comes from RediSearch, which shows the indexes of database 0 in every database,
/// and does not show their aliases.
pub(crate) fn is_of_redisearch(info: &Reply) -> bool {
    field(info, "cursor_stats").is_some() && field(info, "aliases").is_none()
}

impl Definition {
    /// Reads a reply to `FT.INFO`.
    pub fn from_info(info: &Reply) -> Result<Definition, Unreadable> {
        let mut index = Definition {
            name: word(field(info, "index_name"))?,
            stop_words: field(info, "stopwords_list").map(|list| words(Some(list))).transpose()?,
            attributes: items(field(info, "attributes"))?.map(attribute).collect::<Result<_, _>>()?,
            aliases: field(info, "aliases").map_or(Ok(Vec::new()), |list| words(Some(list)))?,
            ..Definition::default()
        };
        index.options.flags = flags(&INDEX_FLAGS, field(info, "index_options"))?;
        // The reply leaves out a score of 0.
        index.options.set("SCORE", "0");
        let mut rest = items(field(info, "index_definition"))?;
        while let (name @ Some(_), value) = (rest.next(), rest.next()) {
            match &word(name)?[..] {
                b"key_type" => index.key_type = word(value)?,
                b"prefixes" => index.prefixes = words(value)?,
                b"indexes_all" => {
                    index.options.set("INDEXALL", if word(value)? == "true" { "ENABLE" } else { "DISABLE" })
                }
                name => set(&mut index.options, name, value)?,
            }
        }
        Ok(index)
    }
}

fn attribute(reply: &Reply) -> Result<Attribute, Unreadable> {
    let (mut attribute, mut rest) = (Attribute::default(), items(Some(reply))?);
    while let name @ Some(_) = rest.next() {
        match &word(name)?[..] {
            b"identifier" => attribute.path = word(rest.next())?,
            b"attribute" => attribute.name = word(rest.next())?,
            b"type" => attribute.kind = word(rest.next())?,
            b"algorithm" => attribute.algorithm = Some(word(rest.next())?),
            b"coord_system" => attribute.options.flags.push(flag(&ATTRIBUTE_FLAGS, &word(rest.next())?)?),
            b"flags" => attribute.options.flags.extend(flags(&ATTRIBUTE_FLAGS, rest.next())?),
            // In RESP2, the flags stand among the names and values.
            name => match flag(&ATTRIBUTE_FLAGS, name) {
                Ok(flag) => attribute.options.flags.push(flag),
                Err(_) => set(&mut attribute.options, name, rest.next())?,
            },
        }
    }
    if attribute.kind == "VECTOR" && attribute.algorithm.is_none() { Err(Unreadable::Vector) } else { Ok(attribute) }
}

fn set(options: &mut Options, name: &[u8], value: Option<&Reply>) -> Result<(), Unreadable> {
    let known = NAMES.iter().find(|(shown, _)| shown.as_bytes() == name);
    let (option, mut value) = (known.ok_or_else(|| Unreadable::Option(show(name)))?.1, word(value)?);
    if FRACTIONS.contains(&option) {
        value = String::from_utf8_lossy(&value).parse::<f64>().map_err(|_| Unreadable::Form)?.to_string().into();
    }
    options.set(option, value);
    Ok(())
}

fn flag(known: &[&'static str], name: &[u8]) -> Result<&'static str, Unreadable> {
    known.iter().copied().find(|flag| flag.as_bytes() == name).ok_or_else(|| Unreadable::Option(show(name)))
}

fn flags(known: &[&'static str], reply: Option<&Reply>) -> Result<Vec<&'static str>, Unreadable> {
    words(reply)?.iter().map(|name| flag(known, name)).collect()
}

/// The items of an array, or the names and values of a map in turn.
fn items(reply: Option<&Reply>) -> Result<std::vec::IntoIter<&Reply>, Unreadable> {
    let items: Vec<&Reply> = match reply {
        Some(Reply::Array(items) | Reply::Set(items)) => items.iter().collect(),
        Some(Reply::Map(pairs)) => pairs.iter().flat_map(|(name, value)| [name, value]).collect(),
        Some(_) | None => return Err(Unreadable::Form),
    };
    Ok(items.into_iter())
}

fn field<'a>(reply: &'a Reply, name: &str) -> Option<&'a Reply> {
    let items = items(Some(reply)).ok()?;
    items.as_slice().as_chunks().0.iter().find(|[own, _]| own.as_bytes() == Some(name.as_bytes())).map(|pair| pair[1])
}

fn word(reply: Option<&Reply>) -> Result<Bytes, Unreadable> {
    match reply {
        // A slice would keep the whole reply in memory.
        Some(Reply::Text(bytes) | Reply::Bytes(bytes)) => Ok(Bytes::copy_from_slice(bytes)),
        Some(Reply::Integer(number)) => Ok(number.to_string().into()),
        Some(Reply::Double(number)) => Ok(number.to_string().into()),
        Some(_) | None => Err(Unreadable::Form),
    }
}

pub(super) fn words(reply: Option<&Reply>) -> Result<Vec<Bytes>, Unreadable> {
    items(reply)?.map(Some).map(word).collect()
}

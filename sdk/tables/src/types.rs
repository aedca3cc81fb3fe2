//! The types of fields, and the hashes by which stored rows name their type.

use crate::description::Rows;
use std::fmt;

/// The type of a field. Each variant shows its notation.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum Type {
    /// `u8` to `u128`, and `i8` to `i128`.
    Integer {
        /// Whether it can be negative.
        is_signed: bool,
        /// Its size: 1, 2, 4, 8 or 16.
        bytes: usize,
    },
    /// `f64`
    Float,
    /// `bool`
    Bool,
    /// `string`
    Text,
    /// `bytes`, or `list<u8>`
    Bytes,
    /// `option<T>`
    Option(Box<Type>),
    /// `list<T>`
    List(Box<Type>),
    /// `set<T>`
    Set(Box<Type>),
    /// `map<K,V>`
    Map(Box<[Type; 2]>),
    /// `array<T,3>`
    Array(Box<Type>, usize),
    /// `tuple<A,B>`
    Tuple(Vec<Type>),
    /// `struct{a:A,b:B}`. Members without a name have their position as one.
    Struct(Vec<Member>),
    /// `enum{Open,Paid{0:u64}}`
    Enum(Vec<(String, Vec<Member>)>),
    /// `custom<HASH>`: an encoding of the engine's own. Rows with such a field cannot be decoded.
    Custom(u64),
}

/// A member of a struct or of a variant: its name and its type.
pub type Member = (String, Type);

/// The same as `outboard_sdk::rows::type_hash`.
pub(crate) fn hash(description: &str, parts: &[u64]) -> u64 {
    let mix = |hash: u64, part: u64| {
        let hash = (hash ^ part).wrapping_mul(0xff51_afd7_ed55_8ccd);
        hash ^ (hash >> 33)
    };
    description.bytes().map(u64::from).chain(parts.iter().copied()).fold(mix(1, description.len() as u64), mix)
}

impl Type {
    /// The types of which this one consists.
    pub(crate) fn inner(&self) -> Vec<&Type> {
        match self {
            Type::Integer { .. } | Type::Float | Type::Bool | Type::Text | Type::Bytes | Type::Custom(_) => Vec::new(),
            Type::Option(inner) | Type::List(inner) | Type::Set(inner) | Type::Array(inner, _) => vec![inner],
            Type::Map(pair) => pair.iter().collect(),
            Type::Tuple(parts) => parts.iter().collect(),
            Type::Struct(members) => members.iter().map(|(_, kind)| kind).collect(),
            Type::Enum(variants) => variants.iter().flat_map(|(_, members)| members).map(|(_, kind)| kind).collect(),
        }
    }

    /// The types of the elements of a [`Value::List`](crate::Value::List), to be repeated as needed.
    pub(crate) fn elements(&self) -> Vec<Type> {
        if let Type::Map(pair) = self {
            vec![Type::Tuple(pair.to_vec())]
        } else {
            self.inner().into_iter().cloned().collect()
        }
    }

    /// Whether only the engine can decode values of this type.
    pub fn is_custom(&self) -> bool {
        matches!(self, Type::Custom(_)) || self.inner().into_iter().any(Type::is_custom)
    }

    pub(crate) fn hash(&self) -> u64 {
        let mut parts: Vec<u64> = self.inner().into_iter().map(Type::hash).collect();
        let names = |variant: &str, members: &[Member]| {
            members.iter().fold(format!("|{variant}"), |text, (name, _)| text + " " + name)
        };
        let description = match self {
            Type::Custom(hash) => return *hash,
            Type::Bytes => return hash("list", &[hash("u8", &[])]),
            Type::Integer { .. } | Type::Float | Type::Bool | Type::Text => self.to_string(),
            Type::Option(_) => "option".to_owned(),
            Type::List(_) => "list".to_owned(),
            Type::Set(_) => "set".to_owned(),
            Type::Map(_) => "map".to_owned(),
            Type::Tuple(_) => "tuple".to_owned(),
            Type::Array(_, length) => {
                parts.push(*length as u64);
                "array".to_owned()
            }
            Type::Struct(members) => names("", members),
            Type::Enum(variants) => variants.iter().map(|(name, members)| names(name, members)).collect(),
        };
        hash(&description, &parts)
    }
}

impl Rows {
    /// The hash that `#[derive(Row)]` gives a struct with these fields and indexes.
    pub fn derived_hash(&self) -> u32 {
        let mut description = "row".to_owned();
        for field in &self.fields {
            description += &format!(" {}{}", if field.is_key { "#" } else { "" }, field.name);
        }
        for index in &self.indexes {
            description += if index.is_unique { "; unique" } else { "; index" };
            for (position, is_optional) in &index.fields {
                description += &format!(" {}{}", self.fields[*position].name, if *is_optional { "?" } else { "" });
            }
        }
        hash(&description, &self.fields.iter().map(|field| field.kind.hash()).collect::<Vec<_>>()) as u32
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let joined = |parts: Vec<String>| parts.join(",");
        let listed = |members: &[Member]| joined(members.iter().map(|(name, kind)| format!("{name}:{kind}")).collect());
        match self {
            Type::Integer { is_signed, bytes } => write!(f, "{}{}", if *is_signed { "i" } else { "u" }, bytes * 8),
            Type::Float => f.write_str("f64"),
            Type::Bool => f.write_str("bool"),
            Type::Text => f.write_str("string"),
            Type::Bytes => f.write_str("bytes"),
            Type::Option(inner) => write!(f, "option<{inner}>"),
            Type::List(inner) => write!(f, "list<{inner}>"),
            Type::Set(inner) => write!(f, "set<{inner}>"),
            Type::Map(pair) => write!(f, "map<{},{}>", pair[0], pair[1]),
            Type::Array(inner, length) => write!(f, "array<{inner},{length}>"),
            Type::Tuple(parts) => write!(f, "tuple<{}>", joined(parts.iter().map(Type::to_string).collect())),
            Type::Struct(members) => write!(f, "struct{{{}}}", listed(members)),
            Type::Enum(variants) => {
                let variant = |(name, members): &(String, Vec<Member>)| match members.is_empty() {
                    true => name.clone(),
                    false => format!("{name}{{{}}}", listed(members)),
                };
                write!(f, "enum{{{}}}", joined(variants.iter().map(variant).collect()))
            }
            Type::Custom(hash) => write!(f, "custom<{hash:016x}>"),
        }
    }
}

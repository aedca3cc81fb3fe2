//! Reads and writes descriptions. The text comes from an engine, so nothing in it is trusted.

use crate::description::{
    Action, Converts, Description, Field, INDEX_TABLES, INDEXED, Index, Part, Rows, Rule, Shape, Table, ValueType,
    first_of, range_of,
};
use crate::key_form::KeyForm;
use crate::key_types::Readable;
use crate::module::Module;
use crate::types::{Member, Type};
use std::fmt;
use std::str::FromStr;

/// Maximum length of the description of an engine, in bytes.
pub const DESCRIPTION_BYTES_MAX: usize = 256 << 10;
/// Maximum number of types that enclose each other.
const DEPTH_MAX: usize = 32;
/// Maximum length of a name, in bytes.
const NAME_BYTES_MAX: usize = 256;
const INDEX_FIELDS_MAX: usize = 6;
/// Maximum length of a layout with all its extensions and its number.
const LAYOUT_BYTES_MAX: usize = 1_024 + 11;

/// A line of a description is not valid.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Malformed {
    /// The beginning of the line.
    pub line: String,
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the line {:?} of the description of the tables is not valid", self.line)
    }
}

impl std::error::Error for Malformed {}

impl FromStr for Description {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Description, Malformed> {
        let mut description = Description::default();
        for line in text.lines() {
            let words: Vec<&str> = line.split(' ').collect();
            add(&mut description, &words).ok_or_else(|| Malformed { line: line.chars().take(100).collect() })?;
        }
        Ok(description)
    }
}

fn add(description: &mut Description, words: &[&str]) -> Option<()> {
    if let ["part", layout, first] = words {
        let first = first.parse().ok().filter(|first| [0, range_of(layout)].contains(first))?;
        let part = Part { name: name(layout)?, first, ..Part::default() };
        return description.part(first).is_none().then(|| description.parts.push(part));
    }
    // These lines concern no table, so an engine without parts can have them too.
    if let ["frees" | "takes" | "feeds" | "tracks", commands @ ..] = words {
        return commands.iter().try_for_each(|command| name(command).map(drop));
    }
    let part = description.parts.last_mut()?;
    let stored = |number: &str| number.parse::<u32>().ok()?.checked_add(part.first);
    match words {
        ["commands", names @ ..] => part.commands = names.iter().map(|it| name(it)).collect::<Option<_>>()?,
        ["categories", words @ ..] if words.len() > 1 => words.iter().try_for_each(|word| name(word).map(drop))?,
        ["module", words @ ..] => drop(Module::parse(&part.name, words).filter(|_| part.first != 0)?),
        [kind @ ("rows" | "counter" | "values"), table, number, rest @ ..] => {
            let table =
                Table { name: name(table)?, number: stored(number)?, shape: shape(kind, rest)?, is_left: false };
            let is_valid = first_of(table.number) == part.first
                && table.number & (INDEXED >> 1) == 0
                && (table.rows().is_none() || table.own_number() < INDEX_TABLES)
                && part.named(&table.name).or(part.numbered(table.number)).is_none();
            is_valid.then(|| part.tables.push(table))?;
        }
        [kind @ ("index" | "unique"), index, fields @ ..] => {
            let Shape::Rows(rows) = &mut part.tables.last_mut()?.shape else { return None };
            let fields = fields.iter().map(|field| index_field(rows, field)).collect::<Option<Vec<_>>>()?;
            let index = Index { name: name(index)?, fields, is_unique: *kind == "unique" };
            ((1..=INDEX_FIELDS_MAX).contains(&index.fields.len()) && rows.indexes.len() < 256)
                .then(|| rows.indexes.push(index))?;
        }
        ["renamed", number, old, new] => part.add_rename(stored(number)?, &name(old)?, &name(new)?),
        ["triggers", keys @ ..] if part.first != 0 => keys.iter().try_for_each(|key| name(key).map(drop))?,
        ["trigger", _, _, _, ..] | ["derives" | "definitions", _, _] | ["kind", _] if part.first != 0 => {
            words.iter().all(|word| name(word).is_some()).then(|| part.add_note(words))?;
        }
        ["keytype", .., kind] if part.first != 0 && words.len() == 6 => {
            Readable::parse(words).and(word(kind, DESCRIPTION_BYTES_MAX)).map(|_| part.add_note(words))?;
        }
        ["keyshape", own, stored, encoding, shape] if part.first != 0 => {
            let encoding = encoding.parse().ok()?;
            KeyForm::new(own, encoding, 0).and(KeyForm::new(stored, encoding, 0))?;
            word(shape, DESCRIPTION_BYTES_MAX).map(|_| part.add_note(words))?;
        }
        ["left"] => part.tables.last_mut()?.is_left = true,
        ["converts", source, target, others] => {
            let (source, target) = (word(source, LAYOUT_BYTES_MAX)?, word(target, LAYOUT_BYTES_MAX)?);
            part.converts.push(Converts { source, target, rules: Vec::new(), others: action(others)? });
        }
        ["rule", number, what, fields @ ..] => {
            let fields = fields.iter().map(|field| name(field)).collect::<Option<_>>()?;
            let rule = Rule { number: stored(number)?, action: action(what)?, fields };
            part.converts.last_mut()?.rules.push(rule);
        }
        _ => return None,
    }
    Some(())
}

/// Names appear in messages and terminals.
fn name(text: &str) -> Option<String> {
    word(text, NAME_BYTES_MAX)
}

fn word(word: &str, bytes_max: usize) -> Option<String> {
    // Engines parse shapes within their commands, so the usual case comes first.
    let is_plain = word.bytes().all(|byte| byte.is_ascii_graphic())
        || !word.contains(|c: char| c.is_control() || c.is_whitespace());
    let is_valid = (1..=bytes_max).contains(&word.len()) && is_plain;
    is_valid.then(|| word.to_owned())
}

const ACTIONS: [(&str, Action); 3] = [("copies", Action::Copies), ("keeps", Action::Keeps), ("other", Action::Other)];

fn action(word: &str) -> Option<Action> {
    ACTIONS.into_iter().find(|(known, _)| *known == word).map(|(_, action)| action)
}

fn shape(kind: &str, words: &[&str]) -> Option<Shape> {
    Some(match (kind, words) {
        ("counter", []) => Shape::Counter,
        ("values", ["bytes"]) => Shape::Values(ValueType::Bytes),
        ("values", ["string"]) => Shape::Values(ValueType::Text),
        ("values", ["unit"]) => Shape::Values(ValueType::Unit),
        ("values", ["custom"]) => Shape::Values(ValueType::Custom),
        ("values", [number]) => {
            let number = whole_type(number).filter(|kind| matches!(kind, Type::Integer { .. } | Type::Float))?;
            Shape::Values(ValueType::Number(number))
        }
        ("rows", [hash, fields @ ..]) => {
            let mut rows = Rows { hash: u32::from_str_radix(hash, 16).ok()?, fields: Vec::new(), indexes: Vec::new() };
            for word in fields {
                let field = field(word).filter(|field| rows.position(&field.name).is_none())?;
                rows.fields.push(field);
            }
            rows.key().next()?;
            Shape::Rows(rows)
        }
        _ => return None,
    })
}

fn field(word: &str) -> Option<Field> {
    let (is_key, word) = word.strip_prefix('#').map_or((false, word), |word| (true, word));
    let (field, rest) = word.split_once(':')?;
    let (kind, default) = rest.split_once('=').map_or((rest, None), |(kind, default)| (kind, Some(default)));
    let kind = whole_type(kind)?;
    let default = match default {
        Some(digits) => {
            let byte = |at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
            let bytes = (0..digits.len()).step_by(2).map(byte).collect::<Option<Vec<u8>>>()?;
            (kind.is_custom() || kind.is_default(&bytes)).then_some(Some(bytes))?
        }
        None => None,
    };
    Some(Field { name: name(field)?, kind, is_key, default })
}

fn index_field(rows: &Rows, word: &str) -> Option<(usize, bool)> {
    let (field, is_optional) = word.strip_suffix('?').map_or((word, false), |field| (field, true));
    let position = rows.position(field)?;
    (!is_optional || matches!(rows.fields[position].kind, Type::Option(_))).then_some((position, is_optional))
}

pub(crate) fn whole_type(text: &str) -> Option<Type> {
    Parser { rest: text, name_bytes_max: NAME_BYTES_MAX }.whole()
}

/// The same for a type whose names are the labels of a [`Shape`](crate::keys::Shape).
pub(crate) fn labeled_type(text: &str) -> Option<Type> {
    Parser { rest: text, name_bytes_max: DESCRIPTION_BYTES_MAX }.whole()
}

/// Reads the notation of a type.
struct Parser<'a> {
    rest: &'a str,
    name_bytes_max: usize,
}

impl<'a> Parser<'a> {
    fn whole(mut self) -> Option<Type> {
        self.kind(0).filter(|_| self.rest.is_empty())
    }

    fn name(&mut self) -> Option<String> {
        word(self.word(), self.name_bytes_max)
    }

    fn word(&mut self) -> &'a str {
        let is_sign = |byte| matches!(byte, b'<' | b'>' | b'{' | b'}' | b',' | b':');
        let (word, rest) = self.rest.split_at(self.rest.bytes().position(is_sign).unwrap_or(self.rest.len()));
        self.rest = rest;
        word
    }

    fn sign(&mut self, sign: char) -> Option<()> {
        self.rest.strip_prefix(sign).map(|rest| self.rest = rest)
    }

    fn list<T>(&mut self, [open, close]: [char; 2], item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        self.sign(open)?;
        let mut items = Vec::new();
        while self.sign(close).is_none() {
            if !items.is_empty() {
                self.sign(',')?;
            }
            items.push(item(self)?);
        }
        Some(items)
    }

    fn types<const N: usize>(&mut self, depth: usize) -> Option<[Type; N]> {
        self.list(['<', '>'], |parser| parser.kind(depth))?.try_into().ok()
    }

    fn members(&mut self, depth: usize) -> Option<Vec<Member>> {
        self.list(['{', '}'], |parser| Some((parser.name()?, parser.sign(':').and_then(|()| parser.kind(depth))?)))
    }

    fn kind(&mut self, depth: usize) -> Option<Type> {
        let depth = Some(depth + 1).filter(|depth| *depth <= DEPTH_MAX)?;
        let one = |parser: &mut Self| parser.types(depth).map(|[inner]| Box::new(inner));
        Some(match self.word() {
            "f64" => Type::Float,
            "bool" => Type::Bool,
            "string" => Type::Text,
            "bytes" => Type::Bytes,
            "option" => Type::Option(one(self)?),
            "set" => Type::Set(one(self)?),
            "list" => match one(self)? {
                inner if *inner == (Type::Integer { is_signed: false, bytes: 1 }) => Type::Bytes,
                inner => Type::List(inner),
            },
            "map" => Type::Map(Box::new(self.types(depth)?)),
            "tuple" => Type::Tuple(self.list(['<', '>'], |parser| parser.kind(depth))?),
            "struct" => Type::Struct(self.members(depth)?),
            "enum" => {
                let variant = |parser: &mut Self| {
                    let variant = parser.name()?;
                    Some((variant, if parser.rest.starts_with('{') { parser.members(depth)? } else { Vec::new() }))
                };
                Type::Enum(self.list(['{', '}'], variant).filter(|variants| (1..=256).contains(&variants.len()))?)
            }
            "array" => {
                let inner = self.sign('<').and_then(|()| self.kind(depth))?;
                let length = self.sign(',').and_then(|()| self.word().parse::<u32>().ok())?;
                self.sign('>').map(|()| Type::Array(Box::new(inner), length as usize))?
            }
            "custom" => {
                let hash = self.sign('<').and_then(|()| u64::from_str_radix(self.word(), 16).ok())?;
                self.sign('>').map(|()| Type::Custom(hash))?
            }
            integer => {
                let (sign, bits) = integer.split_at_checked(1).filter(|(sign, _)| ["i", "u"].contains(sign))?;
                let bytes = 1 << ["8", "16", "32", "64", "128"].iter().position(|known| *known == bits)?;
                Type::Integer { is_signed: sign == "i", bytes }
            }
        })
    }
}

impl fmt::Display for ValueType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ValueType::Number(number) => number.fmt(f),
            ValueType::Bytes => f.write_str("bytes"),
            ValueType::Text => f.write_str("string"),
            ValueType::Unit => f.write_str("unit"),
            ValueType::Custom => f.write_str("custom"),
        }
    }
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = |action| ACTIONS.into_iter().find(|(_, known)| *known == action).map_or("", |(word, _)| word);
        let spaced = |words: &[String]| words.iter().flat_map(|word| [" ", word]).collect::<String>();
        for part in &self.parts {
            writeln!(f, "part {} {}", part.name, part.first)?;
            if !part.commands.is_empty() {
                writeln!(f, "commands{}", spaced(&part.commands))?;
            }
            part.tables.iter().try_for_each(|table| table.fmt(f))?;
            for Converts { source, target, rules, others } in &part.converts {
                writeln!(f, "converts {source} {target} {}", word(*others))?;
                for Rule { number, action, fields } in rules {
                    writeln!(f, "rule {} {}{}", number - part.first, word(*action), spaced(fields))?;
                }
            }
        }
        Ok(())
    }
}

/// The lines of the table.
impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, number) = (&self.name, self.own_number());
        match &self.shape {
            Shape::Counter => writeln!(f, "counter {name} {number}")?,
            Shape::Values(kind) => writeln!(f, "values {name} {number} {kind}")?,
            Shape::Rows(rows) => {
                write!(f, "rows {name} {number} {:08x}", rows.hash)?;
                for Field { name, kind, is_key, default } in &rows.fields {
                    write!(
                        f,
                        " {}{name}:{kind}{}",
                        if *is_key { "#" } else { "" },
                        default.as_ref().map_or("", |_| "=")
                    )?;
                    default.iter().flatten().try_for_each(|byte| write!(f, "{byte:02x}"))?;
                }
                for Index { name, fields, is_unique } in &rows.indexes {
                    write!(f, "\n{} {name}", if *is_unique { "unique" } else { "index" })?;
                    for (position, is_optional) in fields {
                        write!(f, " {}{}", rows.fields[*position].name, if *is_optional { "?" } else { "" })?;
                    }
                }
                writeln!(f)?;
            }
        }
        if self.is_left { writeln!(f, "left") } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "part shop 0\n\
        rows ORDERS 0 81a3cfc5 #id:u64 größe:option<string> state:enum{Open,Paid{0:i64,at:array<u8,4>}}=00 \
        all:tuple<map<string,set<i128>>,list<struct{a:f64,b:bool}>,bytes,custom<00000000000000ff>>\n\
        unique by_größe größe?\nindex by_both state id\ncounter IDS 1\nleft\nvalues TOTALS 2147483650 i64\n\
        converts shop/1 shop/2 copies\nrule 0 keeps id state\npart limiter 874670000\ncommands LIMIT\n\
        values SEEN 7 unit\n";
    const NOTES: &str = "part limiter 874670000\ntrigger @watches follow 2 A B\nderives 10 20\ndefinitions ALL 3\n\
        keytype point 1 000000ff current struct{x:u8}\nkeyshape point point 1 struct{x|y=03:u8}\nrenamed 3 a b\n";

    #[test]
    fn a_description_is_written_as_it_was_read() {
        let description: Description = TEXT.parse().expect("it is valid");
        assert_eq!(description.to_string(), TEXT);
        assert_eq!(description.find("Limiter.seen")[0].number, 874_670_007);
    }

    #[test]
    fn a_rename_is_kept_in_lines_that_released_programs_read() {
        let description: Description = "part shop 0\nrenamed 3 a b".parse().expect("it is valid");
        let text = description.to_string();
        assert_eq!(text, "part shop 0\nconverts renames renames copies\nrule 3 keeps a b\n");
        assert!(text.parse::<Description>().expect("it is valid").parts[0].renames(3).eq([["a", "b"]]));
    }

    #[test]
    fn no_cut_or_changed_text_panics() {
        for (whole, at) in [TEXT, NOTES].into_iter().flat_map(|it| it.char_indices().map(move |(at, _)| (it, at))) {
            for inserted in ["", " ", "\n", "<", "}", "=", "9999999999", "?"] {
                for text in [[&whole[..at], inserted].concat(), [&whole[..at], inserted, &whole[at..]].concat()] {
                    let Ok(description) = text.parse::<Description>() else { continue };
                    assert!(description.triggers().iter().all(|it| it.own_tables.end <= 874_680_000));
                    assert_eq!(description.to_string().parse(), Ok(description), "{text}");
                }
            }
        }
    }

    #[test]
    fn what_could_mislead_a_node_is_refused() {
        let deep = format!("rows A 0 0 #a:{}u8{}", "option<".repeat(99), ">".repeat(99));
        for line in [
            "counter A 0\ncounter B 0",
            "counter A 0\ncounter A 1",
            "counter A 874670000",
            "counter A 1073741824",
            "counter \u{1b}A 0",
            "rows A 1000 0 #a:u8",
            "rows A 0 0 a:u8",
            "rows A 0 0 #a:u8 b:u16=00",
            "rows A 0 0 #a:u8\nindex by_a a?",
            "rows A 0 0 #a:u8\nindex by_a a a a a a a a",
            "rows A 0 0 #a:u8 b:array<tuple<>,2000000>=",
            "part other 874670000",
            "module shop 1.0.0 shop 1",
            "part limiter 874670000\nmodule limiter 1.0.0 a,b 1",
            &deep,
        ] {
            assert!(format!("part shop 0\n{line}").parse::<Description>().is_err(), "{line}");
        }
    }
}

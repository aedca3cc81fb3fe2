//! Reads the values of fields from JSON, and from the words of a command line. It never guesses: a
//! value that the field cannot hold exactly is an error.

use super::syntax::{self, string};
use super::write::{EXACT_MAX, are_unnamed, is_nullable};
use super::{NamedTable, Row};
use crate::encoding::{from_base64, show};
use outboard_tables::{Encoding, Member, Type, Value};
use std::collections::HashSet;
use std::fmt;

/// Maximum number of values in a row, which bounds its memory. A stored row has at most 1 MiB.
const VALUES_MAX: usize = 2 << 20;

/// Finds the name that is most similar to a misspelled one.
pub type Nearest = fn(&str, &[&str]) -> Option<String>;

/// Why a text is no value of a field.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Invalid {
    /// The way to the wrong part: `.lines[2].price`.
    path: String,
    what: String,
}

impl Invalid {
    fn new(what: impl Into<String>) -> Invalid {
        Invalid { path: String::new(), what: what.into() }
    }

    fn expected(wanted: &str, found: &str) -> Invalid {
        Invalid::new(format!("expected {wanted}, and found {}", show(found.as_bytes())))
    }

    /// Says that the error is in this field.
    pub fn within(self, field: &str) -> Invalid {
        Invalid { path: format!(".{}{}", show(field.as_bytes()), self.path), ..self }
    }
}

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.path.trim_start_matches('.') {
            "" => f.write_str(&self.what),
            path => write!(f, "the field {path}: {}", self.what),
        }
    }
}

/// Reads a value as an export has it.
pub fn value_from_json(kind: &Type, text: &str, nearest: Nearest) -> Result<Value, Invalid> {
    Reader { values_left: VALUES_MAX, nearest, renames: &[] }.value(kind, text.trim_ascii())
}

/// Reads a value as a user types it: like JSON, but strings and variants need no quotes.
pub fn value_from_word(kind: &Type, word: &str, nearest: Nearest) -> Result<Value, Invalid> {
    let is_bare = !word.starts_with(['{', '[', '"']);
    match kind {
        Type::Text => Ok(Value::Text(word.to_owned())),
        Type::Bytes => Ok(Value::Bytes(word.into())),
        Type::Option(inner) if word != "null" && !is_nullable(inner) => {
            Ok(Value::Option(Some(Box::new(value_from_word(inner, word, nearest)?))))
        }
        Type::Struct(members) if members.len() == 1 && are_unnamed(members) => {
            Ok(Value::List(vec![value_from_word(&members[0].1, word, nearest)?]))
        }
        Type::Enum(_) if is_bare => value_from_json(kind, &serde_json::Value::from(word).to_string(), nearest),
        Type::Integer { .. }
        | Type::Float
        | Type::Bool
        | Type::Option(_)
        | Type::List(_)
        | Type::Set(_)
        | Type::Map(_)
        | Type::Array(..)
        | Type::Tuple(_)
        | Type::Struct(_)
        | Type::Enum(_)
        | Type::Custom(_) => value_from_json(kind, word, nearest),
    }
}

impl NamedTable {
    /// Returns the key and the value of a record, from the members `row` and `stored` of its line.
    pub(crate) fn record_from_json(
        &self,
        row: Option<&str>,
        stored: Option<&str>,
        nearest: Nearest,
    ) -> Result<(Vec<u8>, Vec<u8>), Invalid> {
        let mut reader = Reader { values_left: VALUES_MAX, nearest, renames: &self.renames };
        let Some(stored) = stored else {
            if self.is_custom() {
                return Err(Invalid::new("a field has a custom type, so the line needs \"stored\", as in an export"));
            }
            let fields = self.fields.iter().map(|field| (&*field.name, &field.kind, field.default.as_deref()));
            let values = reader.object(&fields.collect::<Vec<_>>(), row.unwrap_or_default())?;
            return self.encode(&values).ok_or_else(|| Invalid::new("the row does not fit the table"));
        };
        let both = reader.object(&[("key", &Type::Bytes, None), ("value", &Type::Bytes, None)], stored);
        let both = both.map_err(|invalid| invalid.within("stored"))?;
        let Ok([Value::Bytes(key), Value::Bytes(value)]) = <[Value; 2]>::try_from(both) else {
            return Err(Invalid::new("expected a key and a value").within("stored"));
        };
        if self.table.hash().is_some_and(|hash| !value.starts_with(&hash.to_le_bytes())) {
            return Err(Invalid::new("\"stored\" fits only a table with the same fields and indexes as it had"));
        }
        // An edit of `row` would be lost.
        if let (Some(row), Row::Stored(Some(values))) = (row, self.decode(&key, &value)) {
            let fields: Vec<_> = self.key().map(|field| (&*field.name, &field.kind, None)).collect();
            let encoded = |values: &[Value]| {
                let mut bytes = Vec::new();
                let mut each = fields.iter().zip(values);
                each.try_for_each(|((_, kind, _), value)| kind.encode(value, Encoding::Sorted, &mut bytes))?;
                Some(bytes)
            };
            if reader.object(&fields, row).ok().and_then(|given| encoded(&given)) != encoded(&values) {
                return Err(Invalid::new("\"row\" is not the key in \"stored\"; such a line cannot be edited"));
            }
        }
        Ok((key, value))
    }
}

/// The name of a member, its type, and its encoded default.
type Wanted<'a> = (&'a str, &'a Type, Option<&'a [u8]>);

struct Reader<'a> {
    values_left: usize,
    nearest: Nearest,
    renames: &'a [[String; 2]],
}

impl Reader<'_> {
    fn value(&mut self, kind: &Type, text: &str) -> Result<Value, Invalid> {
        let left = self.values_left.checked_sub(1);
        self.values_left = left.ok_or_else(|| Invalid::new("the row is too large: it has at most 1 MiB"))?;
        let expected = |wanted: &str| Invalid::expected(wanted, text);
        let scalar = || string(text).unwrap_or_else(|| text.to_owned());
        Ok(match kind {
            Type::Integer { is_signed, bytes } => {
                integer(*is_signed, *bytes, scalar().trim()).map_err(|it| expected(&it))?
            }
            Type::Float => Value::Float(float(scalar().trim()).ok_or_else(|| expected("a number"))?),
            Type::Bool => Value::Bool(scalar().to_lowercase().parse().map_err(|_| expected("true or false"))?),
            Type::Text => {
                let bytes = bytes(text).map_err(|what| what.map_or_else(|| expected("a string"), Invalid::new))?;
                Value::Text(String::from_utf8(bytes).map_err(|_| expected("text in UTF-8"))?)
            }
            Type::Bytes => {
                let wanted = || expected("a string, {\"utf8\": …} or {\"base64\": …}");
                Value::Bytes(bytes(text).map_err(|what| what.map_or_else(wanted, Invalid::new))?)
            }
            Type::Option(_) if text == "null" => Value::Option(None),
            Type::Option(inner) if is_nullable(inner) => {
                Value::Option(self.tuple([&**inner].into_iter(), text)?.pop().map(Box::new))
            }
            Type::Option(inner) => Value::Option(Some(Box::new(self.value(inner, text)?))),
            Type::List(inner) => Value::List(self.list(text, |reader, item| reader.value(inner, item))?),
            Type::Set(inner) => {
                let elements = self.list(text, |reader, item| reader.value(inner, item))?;
                Value::List(distinct(inner, elements, |element| Some(element))?)
            }
            Type::Map(pair) => self.map(pair, text)?,
            Type::Array(inner, length) => Value::List(self.tuple(std::iter::repeat_n(&**inner, *length), text)?),
            Type::Tuple(types) => Value::List(self.tuple(types.iter(), text)?),
            Type::Struct(members) => Value::List(self.members(members, text)?),
            Type::Enum(variants) => self.variant(variants, text)?,
            Type::Custom(_) => return Err(Invalid::new("it has a custom type, which only the engine can encode")),
        })
    }

    fn list(
        &mut self,
        text: &str,
        mut read: impl FnMut(&mut Reader, &str) -> Result<Value, Invalid>,
    ) -> Result<Vec<Value>, Invalid> {
        let items = syntax::elements(text).ok_or_else(|| Invalid::expected("an array", text))?;
        let at =
            |position: usize, invalid: Invalid| Invalid { path: format!("[{position}]{}", invalid.path), ..invalid };
        items.enumerate().map(|(position, item)| read(self, item).map_err(|invalid| at(position, invalid))).collect()
    }

    fn tuple<'t>(
        &mut self,
        mut types: impl ExactSizeIterator<Item = &'t Type>,
        text: &str,
    ) -> Result<Vec<Value>, Invalid> {
        if syntax::elements(text).map(Iterator::count) != Some(types.len()) {
            return Err(Invalid::expected(&format!("an array of length {}", types.len()), text));
        }
        self.list(text, |reader, item| reader.value(types.next().expect("the lengths are equal"), item))
    }

    fn map(&mut self, pair: &[Type; 2], text: &str) -> Result<Value, Invalid> {
        let entries = match syntax::members(text) {
            Some(members) => {
                let entry = |member: Option<(String, &str)>| {
                    let (name, content) = member.ok_or_else(|| Invalid::expected("valid JSON", text))?;
                    let key = self.value(&pair[0], &serde_json::Value::from(&*name).to_string());
                    let both = key.and_then(|key| Ok(vec![key, self.value(&pair[1], content)?]));
                    both.map(Value::List).map_err(|invalid| invalid.within(&name))
                };
                members.map(entry).collect::<Result<_, _>>()?
            }
            None if !text.starts_with('[') => return Err(Invalid::expected("an object or an array of pairs", text)),
            None => self.list(text, |reader, item| reader.tuple(pair.iter(), item).map(Value::List))?,
        };
        let entries =
            distinct(&pair[0], entries, |entry| if let Value::List(both) = entry { both.first() } else { None });
        entries.map(Value::List)
    }

    fn members(&mut self, members: &[Member], text: &str) -> Result<Vec<Value>, Invalid> {
        match members {
            [(_, only)] if are_unnamed(members) => Ok(vec![self.value(only, text)?]),
            _ if are_unnamed(members) => self.tuple(members.iter().map(|(_, kind)| kind), text),
            _ => self.object(&members.iter().map(|(name, kind)| (&**name, kind, None)).collect::<Vec<_>>(), text),
        }
    }

    fn object(&mut self, wanted: &[Wanted<'_>], text: &str) -> Result<Vec<Value>, Invalid> {
        let names: Vec<&str> = wanted.iter().map(|(name, ..)| *name).collect();
        let mut values = vec![None; wanted.len()];
        for member in syntax::members(text).ok_or_else(|| Invalid::expected("an object", text))? {
            let (name, content) = member.ok_or_else(|| Invalid::expected("valid JSON", text))?;
            let at = self.position("field", &name, &names)?;
            let value = self.value(wanted[at].1, content).map_err(|invalid| invalid.within(names[at]))?;
            if values[at].replace(value).is_some() {
                return Err(Invalid::new("it occurs twice").within(names[at]));
            }
        }
        let complete = |(value, (name, kind, default)): (Option<Value>, &Wanted<'_>)| {
            let value = value.or_else(|| kind.decode_all((*default)?, Encoding::Compact));
            let value = value.or_else(|| matches!(kind, Type::Option(_)).then_some(Value::Option(None)));
            value.ok_or_else(|| Invalid::new("it is missing, and has no default").within(name))
        };
        values.into_iter().zip(wanted).map(complete).collect()
    }

    fn variant(&mut self, variants: &[(String, Vec<Member>)], text: &str) -> Result<Value, Invalid> {
        let only_member = || {
            let mut members = syntax::members(text)?;
            members.next()?.filter(|_| members.next().is_none()).map(|(name, content)| (name, Some(content)))
        };
        let given = string(text).map(|name| (name, None)).or_else(only_member);
        let (name, content) = given.ok_or_else(|| Invalid::expected("\"Variant\" or {\"Variant\": …}", text))?;
        let at = self.position("variant", &name, &variants.iter().map(|(name, _)| &**name).collect::<Vec<_>>())?;
        let (name, members) = &variants[at];
        let values = match content {
            None if members.is_empty() => Vec::new(),
            None => return Err(Invalid::expected(&format!("{{\"{name}\": …}}"), text)),
            Some(content) => self.members(members, content).map_err(|invalid| invalid.within(name))?,
        };
        Ok(Value::Variant(at as u8, values))
    }

    /// Finds a name or the new one for it, in another case too if that means only one.
    fn position(&self, what: &str, name: &str, names: &[&str]) -> Result<usize, Invalid> {
        let similar = || {
            let name = name.trim().to_lowercase();
            let mut found = (0..names.len()).filter(|at| names[*at].to_lowercase() == name);
            found.next().filter(|_| found.next().is_none())
        };
        let exact = |name: &str| names.iter().position(|known| *known == name);
        let renamed = || self.renames.iter().filter(|[old, _]| old == name).find_map(|[_, new]| exact(new));
        exact(name).or_else(renamed).or_else(similar).ok_or_else(|| {
            let name = show(name.as_bytes());
            let help = (self.nearest)(&name, names)
                .map_or_else(|| format!("the {what}s are {}", names.join(", ")), |it| format!("did you mean {it}?"));
            Invalid::new(format!("there is no {what} {name}; {help}"))
        })
    }
}

/// Sorts the elements of a set or a map by their keys, and refuses a key that occurs twice.
fn distinct(kind: &Type, mut elements: Vec<Value>, key: fn(&Value) -> Option<&Value>) -> Result<Vec<Value>, Invalid> {
    let encoded = |element: &Value| {
        let mut bytes = Vec::new();
        key(element).and_then(|key| kind.encode(key, Encoding::Sorted, &mut bytes)).map(|()| bytes)
    };
    let mut seen = HashSet::new();
    if let Some(twice) = elements.iter().find(|element| !seen.insert(encoded(element))).and_then(key) {
        return Err(Invalid::new(format!("{} occurs twice", show(kind.show(twice).as_bytes()))));
    }
    drop(seen);
    elements.sort_by_cached_key(encoded);
    Ok(elements)
}

/// The error says what was expected.
fn integer(is_signed: bool, bytes: usize, digits: &str) -> Result<Value, String> {
    // Some programs write 3.0 for 3. They have rounded larger numbers, and 1.000 can mean 1000.
    let is_exact = |whole: &&str| whole.parse::<i128>().is_ok_and(|whole| whole.unsigned_abs() <= EXACT_MAX);
    let digits = digits.strip_suffix(".0").or(digits.strip_suffix(".00")).filter(is_exact).unwrap_or(digits);
    let unused_bits = 128 - 8 * bytes;
    let range = |least: &dyn fmt::Display, most: &dyn fmt::Display| format!("a whole number from {least} to {most}");
    if is_signed {
        let (least, most) = (i128::MIN >> unused_bits, i128::MAX >> unused_bits);
        let number = digits.parse().ok().filter(|number| (least..=most).contains(number));
        number.map(Value::Signed).ok_or_else(|| range(&least, &most))
    } else {
        let most = u128::MAX >> unused_bits;
        digits.parse().ok().filter(|number| *number <= most).map(Value::Unsigned).ok_or_else(|| range(&0, &most))
    }
}

/// Digits that are too large for an `f64` do not mean infinity.
fn float(text: &str) -> Option<f64> {
    text.parse().ok().filter(|float: &f64| float.is_finite() || !text.contains(|sign: char| sign.is_ascii_digit()))
}

/// The error is `None` if the text has none of the forms.
fn bytes(text: &str) -> Result<Vec<u8>, Option<String>> {
    let Some(mut members) = syntax::members(text) else { return string(text).map(Vec::from).ok_or(None) };
    let (form, content) = members.next().flatten().filter(|_| members.next().is_none()).ok_or(None)?;
    match (&*form.to_lowercase(), string(content).ok_or(None)?) {
        ("utf8", text) => Ok(text.into()),
        ("base64", digits) => from_base64(digits.as_bytes()).map_err(Some),
        _ => Err(None),
    }
}

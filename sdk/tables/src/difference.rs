//! Finds the fields in which a record has not come back from a conversion there and back.
//!
//! The other layout either has no place for such a field, or stores a damaged value. Names cannot
//! tell these apart, because a conversion may rename or move a field. *Probes* can: they are the
//! same record with other values in that field. If all are converted alike, the field has no place.

use crate::description::{Shape, Table, ValueType};
use crate::encoding::Encoding;
use crate::types::Type;
use crate::value::{Value, brief};
use std::borrow::Cow;
use std::collections::BTreeSet;

/// Probes have these numbers. The last one survives a division, and overflows no usual product.
const NUMBERS: [u32; 3] = [0, 1, 1_000_003];
/// Maximum number of variants that are tried.
const VARIANTS_MAX: u32 = 16;
/// Maximum number of values in one probe's field.
const SAMPLE_VALUES_MAX: usize = 4_096;

/// A field of one record, or a member within it.
#[derive(Clone, Debug)]
pub struct Spot {
    /// Its name, as in `address.zip`. It is empty for the number that a table of values holds.
    pub path: String,
    /// The beginning of its value, for a message.
    pub value: String,
    kind: Type,
    /// Its position in the row, and in each value on the way to it.
    positions: Vec<usize>,
}

impl Table {
    /// The names that a [`Spot`] of its rows can have.
    pub fn paths(&self) -> BTreeSet<String> {
        fn add(paths: &mut BTreeSet<String>, path: &str, kind: &Type) {
            let variants = if let Type::Enum(variants) = kind { variants.len() } else { 1 };
            for (name, inner) in (0..variants).flat_map(|variant| parts(kind, variant)) {
                add(paths, &joined(path, name), &inner);
            }
            paths.insert(path.to_owned());
        }
        let mut paths = BTreeSet::new();
        self.rows().iter().flat_map(|rows| &rows.fields).for_each(|field| add(&mut paths, &field.name, &field.kind));
        paths
    }

    /// The innermost fields and members of a row besides its key. Of a list, only the first element counts.
    pub fn spots(&self, key: &[u8], value: &[u8]) -> Vec<Spot> {
        fn add(spots: &mut Vec<Spot>, (path, positions): (&str, &[usize]), kind: &Type, value: &Value) {
            let before = spots.len();
            for (at, ((name, kind), inner)) in parts(kind, variant(value)).iter().zip(children(value)).enumerate() {
                add(spots, (&joined(path, name), &[positions, &[at]].concat()), kind, inner);
            }
            spots.extend((spots.len() == before).then(|| Spot::new(path, kind, value, positions)));
        }
        let (fields, mut spots) = (self.rows().into_iter().flat_map(|rows| &rows.fields), Vec::new());
        for (at, (field, value)) in fields.zip(self.values(key, value).unwrap_or_default()).enumerate() {
            if !field.is_key {
                add(&mut spots, (&field.name, &[at]), &field.kind, &value);
            }
        }
        spots
    }

    /// Where the first value of a record differs from the second, once for each name and type, and what the
    /// second has there. Returns `None` if only the engine can decode them.
    pub fn differences(&self, key: &[u8], [value, returned]: [&[u8]; 2]) -> Option<Vec<(Spot, String)>> {
        let fields: Vec<(&str, &Type)> = match &self.shape {
            Shape::Values(ValueType::Number(kind)) => vec![("", kind)],
            Shape::Rows(rows) => rows.fields.iter().map(|field| (field.name.as_str(), &field.kind)).collect(),
            Shape::Counter | Shape::Values(_) => return None,
        };
        let (values, returned, mut found) = (self.values(key, value)?, self.values(key, returned)?, Vec::new());
        for (at, (name, kind)) in fields.into_iter().enumerate() {
            compare((name, &[at]), kind, [&values[at], &returned[at]], &mut found);
        }
        Some(found)
    }

    /// The value of a record with a few other contents at one of its spots.
    pub fn probes(&self, key: &[u8], value: &[u8], spot: &Spot) -> BTreeSet<Vec<u8>> {
        let probe = |number| {
            let mut row = Value::List(self.values(key, value)?);
            let place = spot.positions.iter().try_fold(&mut row, |outer, at| children_mut(outer).get_mut(*at))?;
            *place = sample(&spot.kind, number, &mut { SAMPLE_VALUES_MAX })?;
            let (row, mut bytes) = (children(&row), Vec::new());
            match self.rows() {
                Some(rows) => rows.encode(self.number, row)?.into_iter().next().map(|(_, _, value)| value),
                None => spot.kind.encode(row.first()?, Encoding::Compact, &mut bytes).map(|()| bytes),
            }
        };
        let variants = if let Type::Enum(variants) = &spot.kind { variants.len() as u32 } else { 0 };
        let numbers = NUMBERS.into_iter().chain(2..variants.min(VARIANTS_MAX));
        numbers.filter_map(probe).filter(|probe| probe != value).collect()
    }

    fn values(&self, key: &[u8], value: &[u8]) -> Option<Vec<Value>> {
        match &self.shape {
            Shape::Rows(rows) => rows.decode(key, value),
            Shape::Values(ValueType::Number(kind)) => Some(vec![kind.decode_all(value, Encoding::Compact)?]),
            Shape::Counter | Shape::Values(_) => None,
        }
    }
}

impl Spot {
    fn new(path: &str, kind: &Type, value: &Value, positions: &[usize]) -> Spot {
        Spot {
            path: path.to_owned(),
            value: brief(kind.show(value)),
            kind: kind.clone(),
            positions: positions.to_vec(),
        }
    }

    /// Says that its value would become this one.
    pub fn describe_change(&self, returned: &str) -> String {
        match self {
            Spot { path, value, .. } if path.is_empty() => format!("{value} would become {returned}"),
            Spot { path, value, .. } => format!("its field {path} is {value} and would become {returned}"),
        }
    }
}

fn compare(
    (path, positions): (&str, &[usize]),
    kind: &Type,
    [one, other]: [&Value; 2],
    found: &mut Vec<(Spot, String)>,
) {
    let is_same = match (one, other) {
        (Value::Float(one), Value::Float(other)) => one.to_bits() == other.to_bits(),
        _ => one == other,
    };
    if is_same {
        return;
    }
    let [inner, others] = [one, other].map(children);
    if !inner.is_empty() && (variant(one), inner.len()) == (variant(other), others.len()) {
        for (at, (name, kind)) in parts(kind, variant(one)).iter().cycle().take(inner.len()).enumerate() {
            compare((&joined(path, name), &[positions, &[at]].concat()), kind, [&inner[at], &others[at]], found);
        }
    } else if found.iter().all(|(known, _)| (&*known.path, &known.kind) != (path, kind)) {
        found.push((Spot::new(path, kind, one, positions), brief(kind.show(other))));
    }
}

/// The names and types of the [`children`] of a value, to be repeated as needed. Elements have no
/// names.
pub(crate) fn parts(kind: &Type, variant: usize) -> Vec<(&str, Cow<'_, Type>)> {
    let members = if let Type::Struct(members) = kind {
        members
    } else if let Type::Enum(variants) = kind {
        &variants[variant].1
    } else if let Type::Map(pair) = kind {
        return vec![("", Cow::Owned(Type::Tuple(pair.to_vec())))];
    } else {
        return kind.inner().into_iter().map(|kind| ("", Cow::Borrowed(kind))).collect();
    };
    members.iter().map(|(name, kind)| (name.as_str(), Cow::Borrowed(kind))).collect()
}

pub(crate) fn variant(value: &Value) -> usize {
    if let Value::Variant(at, _) = value { usize::from(*at) } else { 0 }
}

pub(crate) fn joined(path: &str, name: &str) -> String {
    if name.is_empty() { path.to_owned() } else { format!("{path}.{name}") }
}

pub(crate) fn children(value: &Value) -> &[Value] {
    if let Value::Option(Some(inner)) = value {
        return std::slice::from_ref(inner);
    }
    if let Value::List(values) | Value::Variant(_, values) = value { values } else { &[] }
}

pub(crate) fn children_mut(value: &mut Value) -> &mut [Value] {
    if let Value::Option(Some(inner)) = value {
        return std::slice::from_mut(inner);
    }
    if let Value::List(values) | Value::Variant(_, values) = value { values } else { &mut [] }
}

/// A value that depends on a number, and is empty for 0.
fn sample(kind: &Type, number: u32, room: &mut usize) -> Option<Value> {
    *room = room.checked_sub(1)?;
    let (text, length) = if number == 0 { (String::new(), 0) } else { (number.to_string(), 1) };
    let mut inner = |variant: usize, count: Option<usize>| {
        let parts = parts(kind, variant);
        let repeated = parts.iter().cycle().take(count.unwrap_or(parts.len()));
        repeated.map(|(_, kind)| sample(kind, number, room)).collect::<Option<Vec<Value>>>()
    };
    Some(match kind {
        Type::Integer { is_signed, bytes } => {
            let number = i128::from(number).min(i128::MAX >> (128 - 8 * bytes));
            if *is_signed { Value::Signed(number) } else { Value::Unsigned(number.cast_unsigned()) }
        }
        Type::Float => Value::Float(number.into()),
        Type::Bool => Value::Bool(number > 0),
        Type::Text => Value::Text(text),
        Type::Bytes => Value::Bytes(text.into_bytes()),
        Type::Option(_) => Value::Option(inner(0, Some(length))?.pop().map(Box::new)),
        Type::List(_) | Type::Set(_) | Type::Map(_) => Value::List(inner(0, Some(length))?),
        Type::Array(_, length) => Value::List(inner(0, Some(*length))?),
        Type::Tuple(_) | Type::Struct(_) => Value::List(inner(0, None)?),
        Type::Enum(variants) => {
            let at = (number as usize).checked_rem(variants.len())?;
            Value::Variant(at as u8, inner(at, None)?)
        }
        Type::Custom(_) => return None,
    })
}

//! Decodes and encodes fields and rows by their description, exactly as `outboard_sdk::rows` does
//! by their Rust types.

use crate::description::{INDEX_TABLES, Index, Rows};
use crate::types::Type;
use crate::value::Value;

/// Maximum number of values in a row. Values without bytes could otherwise fill any memory.
pub(crate) const VALUES_MAX: usize = 2 << 20;
/// The longest key that a node stores, in bytes.
pub(crate) const KEY_BYTES_MAX: usize = 65_527;
const NAN: i64 = 0x7ff8 << 48;

/// How a field is written.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Encoding {
    /// For keys and indexes: the bytes have the order of the values.
    Sorted,
    /// For all other fields.
    Compact,
}

/// A stored record: the number of its table, its key and its value.
pub type Record = (u32, Vec<u8>, Vec<u8>);

struct Reader<'a> {
    input: &'a [u8],
    encoding: Encoding,
    values_left: usize,
}

impl<'a> Reader<'a> {
    fn new(input: &'a [u8], encoding: Encoding) -> Reader<'a> {
        Reader { input, encoding, values_left: VALUES_MAX }
    }

    fn byte(&mut self) -> Option<u8> {
        self.input.split_off_first().copied()
    }

    fn bool(&mut self) -> Option<bool> {
        self.byte().filter(|byte| *byte <= 1).map(|byte| byte == 1)
    }

    fn length(&mut self) -> Option<usize> {
        let mut length = 0;
        for shift in [0, 7, 14, 21] {
            let byte = self.byte()?;
            length |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(length);
            }
        }
        None
    }

    /// The bits of an integer, in the highest places.
    fn integer(&mut self, is_signed: bool, bytes: usize) -> Option<u128> {
        let mut digits = [0; 16];
        digits[..bytes].copy_from_slice(self.input.split_off(..bytes)?);
        match self.encoding {
            Encoding::Sorted => digits[0] ^= u8::from(is_signed) << 7,
            Encoding::Compact => digits[..bytes].reverse(),
        }
        Some(u128::from_be_bytes(digits))
    }

    fn bytes(&mut self) -> Option<Vec<u8>> {
        if self.encoding == Encoding::Compact {
            let length = self.length()?;
            return self.input.split_off(..length).map(<[u8]>::to_vec);
        }
        let mut bytes = Vec::new();
        loop {
            match self.byte()? {
                0 if self.byte().filter(|next| [0, 0xff].contains(next))? == 0 => return Some(bytes),
                byte => bytes.push(byte),
            }
        }
    }

    fn each(&mut self, element: impl Fn(&mut Self) -> Option<Value>) -> Option<Value> {
        let mut elements = Vec::new();
        let length = if self.encoding == Encoding::Compact { Some(self.length()?) } else { None };
        while length.map(|length| elements.len() < length).or_else(|| self.bool())? {
            elements.push(element(self)?);
        }
        Some(Value::List(elements))
    }

    fn values<'t>(&mut self, types: impl IntoIterator<Item = &'t Type>) -> Option<Vec<Value>> {
        types.into_iter().map(|kind| self.value(kind)).collect()
    }

    fn value(&mut self, kind: &Type) -> Option<Value> {
        self.values_left = self.values_left.checked_sub(1)?;
        Some(match kind {
            Type::Integer { is_signed: true, bytes } => {
                Value::Signed(self.integer(true, *bytes)?.cast_signed() >> (128 - 8 * bytes))
            }
            Type::Integer { is_signed: false, bytes } => {
                Value::Unsigned(self.integer(false, *bytes)? >> (128 - 8 * bytes))
            }
            Type::Float => {
                let bits = (self.integer(true, 8)? >> 64) as i64;
                let bits = if self.encoding == Encoding::Sorted { float_order(bits) } else { bits };
                Value::Float(f64::from_bits(bits.cast_unsigned()))
            }
            Type::Bool => Value::Bool(self.bool()?),
            Type::Text => Value::Text(String::from_utf8(self.bytes()?).ok()?),
            Type::Bytes => Value::Bytes(self.bytes()?),
            Type::Option(inner) => Value::Option(if self.bool()? { Some(Box::new(self.value(inner)?)) } else { None }),
            Type::List(inner) | Type::Set(inner) => self.each(|reader| reader.value(inner))?,
            Type::Map(pair) => self.each(|reader| reader.values(&**pair).map(Value::List))?,
            Type::Array(inner, length) => Value::List(self.values(std::iter::repeat_n(&**inner, *length))?),
            Type::Tuple(_) | Type::Struct(_) => Value::List(self.values(kind.inner())?),
            Type::Enum(variants) => {
                let at = self.byte()?;
                Value::Variant(at, self.values(variants.get(usize::from(at))?.1.iter().map(|(_, kind)| kind))?)
            }
            Type::Custom(_) => return None,
        })
    }
}

/// Turns the bits of a float into an integer with the same order, and back.
fn float_order(bits: i64) -> i64 {
    if bits < 0 { bits ^ i64::MAX } else { bits }
}

struct Writer<'a> {
    out: &'a mut Vec<u8>,
    encoding: Encoding,
}

impl Writer<'_> {
    fn length(&mut self, mut length: usize) {
        while length >= 0x80 {
            self.out.push(length as u8 | 0x80);
            length >>= 7;
        }
        self.out.push(length as u8);
    }

    fn integer(&mut self, bits: u128, is_signed: bool, bytes: usize) {
        let mut digits = bits.to_be_bytes();
        let digits = &mut digits[16 - bytes..];
        match self.encoding {
            Encoding::Sorted => digits[0] ^= u8::from(is_signed) << 7,
            Encoding::Compact => digits.reverse(),
        }
        self.out.extend_from_slice(digits);
    }

    fn bytes(&mut self, bytes: &[u8]) {
        if self.encoding == Encoding::Compact {
            self.length(bytes.len());
            return self.out.extend_from_slice(bytes);
        }
        for byte in bytes {
            self.out.push(*byte);
            self.out.extend((*byte == 0).then_some(0xff));
        }
        self.out.extend([0, 0]);
    }

    fn each(&mut self, values: &[Value], element: impl Fn(&mut Self, &Value) -> Option<()>) -> Option<()> {
        let is_sorted = self.encoding == Encoding::Sorted;
        if !is_sorted {
            self.length(values.len());
        }
        for value in values {
            self.out.extend(is_sorted.then_some(1));
            element(self, value)?;
        }
        self.out.extend(is_sorted.then_some(0));
        Some(())
    }

    fn values<'t>(&mut self, types: impl ExactSizeIterator<Item = &'t Type>, values: &[Value]) -> Option<()> {
        (types.len() == values.len()).then_some(())?;
        types.zip(values).try_for_each(|(kind, value)| self.value(kind, value))
    }

    fn value(&mut self, kind: &Type, value: &Value) -> Option<()> {
        match (kind, value) {
            (Type::Integer { is_signed: true, bytes }, Value::Signed(number))
                if matches!(number >> (8 * bytes - 1), 0 | -1) =>
            {
                self.integer(number.cast_unsigned(), true, *bytes);
            }
            (Type::Integer { is_signed: false, bytes }, Value::Unsigned(number)) if number >> (8 * bytes - 1) <= 1 => {
                self.integer(*number, false, *bytes);
            }
            (Type::Float, Value::Float(number)) => {
                let bits = if number.is_nan() { NAN } else { number.to_bits().cast_signed() };
                let bits = match self.encoding {
                    Encoding::Sorted if *number == 0.0 => 0,
                    Encoding::Sorted => float_order(bits),
                    Encoding::Compact => bits,
                };
                self.integer(bits.cast_unsigned().into(), true, 8);
            }
            (Type::Bool, Value::Bool(is)) => self.out.push(u8::from(*is)),
            (Type::Text, Value::Text(text)) => self.bytes(text.as_bytes()),
            (Type::Bytes, Value::Bytes(bytes)) => self.bytes(bytes),
            (Type::Option(inner), Value::Option(value)) => {
                self.out.push(u8::from(value.is_some()));
                value.iter().try_for_each(|value| self.value(inner, value))?;
            }
            (Type::List(inner) | Type::Set(inner), Value::List(values)) => {
                self.each(values, |writer, value| writer.value(inner, value))?;
            }
            (Type::Map(pair), Value::List(entries)) => self.each(entries, |writer, entry| {
                if let Value::List(values) = entry { writer.values(pair.iter(), values) } else { None }
            })?,
            (Type::Array(inner, length), Value::List(values)) => {
                self.values(std::iter::repeat_n(&**inner, *length), values)?;
            }
            (Type::Tuple(_) | Type::Struct(_), Value::List(values)) => self.values(kind.inner().into_iter(), values)?,
            (Type::Enum(variants), Value::Variant(at, values)) => {
                self.out.push(*at);
                self.values(variants.get(usize::from(*at))?.1.iter().map(|(_, kind)| kind), values)?;
            }
            _ => return None,
        }
        Some(())
    }
}

impl Type {
    /// Decodes bytes that hold exactly one value.
    pub fn decode_all(&self, bytes: &[u8], encoding: Encoding) -> Option<Value> {
        let mut reader = Reader::new(bytes, encoding);
        reader.value(self).filter(|_| reader.input.is_empty())
    }

    /// Whether bytes are a value that can be a default. A row can get thousands of defaults, so each
    /// has only as many values as its bytes explain.
    pub(crate) fn is_default(&self, bytes: &[u8]) -> bool {
        let mut reader = Reader { values_left: 64 + 8 * bytes.len(), ..Reader::new(bytes, Encoding::Compact) };
        reader.value(self).is_some() && reader.input.is_empty()
    }

    /// Appends a value. Returns `None` if it does not have this type, or is out of its range.
    pub fn encode(&self, value: &Value, encoding: Encoding, out: &mut Vec<u8>) -> Option<()> {
        Writer { out, encoding }.value(self, value)
    }
}

impl Rows {
    /// Decodes the fields of a key.
    pub fn decode_key(&self, key: &[u8]) -> Option<Vec<Value>> {
        let mut key = Reader::new(key, Encoding::Sorted);
        key.values(self.key().map(|field| &field.kind)).filter(|_| key.input.is_empty())
    }

    /// Decodes a record: one value for each field. Returns `None` if it was written with another
    /// type, or if a field [is custom](Type::is_custom).
    pub fn decode(&self, key: &[u8], value: &[u8]) -> Option<Vec<Value>> {
        let mut key = Reader::new(key, Encoding::Sorted);
        let mut value = Reader::new(value.strip_prefix(&self.hash.to_le_bytes())?, Encoding::Compact);
        let row = self.fields.iter().map(|field| if field.is_key { &mut key } else { &mut value }.value(&field.kind));
        row.collect::<Option<_>>().filter(|_| key.input.is_empty() && value.input.is_empty())
    }

    /// The records of a row in the table `number`: its own, and then its entries in the indexes.
    /// Returns `None` if the values do not fit the fields. The list ends with the first key that is
    /// too long for a node.
    pub fn encode(&self, number: u32, row: &[Value]) -> Option<Vec<Record>> {
        (row.len() == self.fields.len()).then_some(())?;
        let (mut key, mut value) = (Vec::new(), self.hash.to_le_bytes().to_vec());
        for (field, content) in self.fields.iter().zip(row) {
            match field.is_key {
                true => field.kind.encode(content, Encoding::Sorted, &mut key)?,
                false => field.kind.encode(content, Encoding::Compact, &mut value)?,
            }
        }
        let mut records = vec![(number, key.clone(), value)];
        for (index, position) in self.indexes.iter().zip(0..=u8::MAX) {
            if records.last().is_some_and(|(_, key, _)| key.len() > KEY_BYTES_MAX) {
                break;
            }
            let mut entry = vec![position];
            if self.write_entry(index, row, &mut entry).is_some() {
                entry.extend(key.iter().filter(|_| !index.is_unique));
                records.push((number + INDEX_TABLES, entry, key.clone()));
            }
        }
        Some(records)
    }

    /// Decodes the fields with which the key of an entry in an index begins after its position.
    pub(crate) fn decode_entry(&self, index: &Index, entry: &[u8]) -> Option<Vec<(&str, &Type, Value)>> {
        let mut reader = Reader::new(entry, Encoding::Sorted);
        let fields = index.fields.iter().map(|&(at, is_optional)| {
            let field = &self.fields[at];
            let kind = if let (Type::Option(inner), true) = (&field.kind, is_optional) { inner } else { &field.kind };
            Some((field.name.as_str(), kind, reader.value(kind)?))
        });
        fields.collect()
    }

    /// Returns `None` if the index omits the row.
    fn write_entry(&self, index: &Index, row: &[Value], out: &mut Vec<u8>) -> Option<()> {
        index.fields.iter().try_for_each(|&(at, is_optional)| match (&self.fields[at].kind, &row[at]) {
            (Type::Option(inner), Value::Option(value)) if is_optional => {
                inner.encode(value.as_ref()?, Encoding::Sorted, out)
            }
            (kind, value) => kind.encode(value, Encoding::Sorted, out),
        })
    }
}

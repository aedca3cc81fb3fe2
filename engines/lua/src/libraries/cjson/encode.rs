//! `cjson.encode`.

use super::{Choice, Settings};
use crate::api::{Lua, LuaError, NESTING_MAX, Outcome, Table, Val, failure};
use crate::numbers;

pub(super) fn encode(lua: &Lua, settings: Settings, value: Val) -> Outcome<Vec<u8>> {
    let mut encoder = Encoder { lua, settings, out: Vec::with_capacity(64) };
    encoder.value(value, 0)?;
    Ok(encoder.out)
}

struct Encoder<'a> {
    lua: &'a Lua,
    settings: Settings,
    out: Vec<u8>,
}

fn refusal(type_name: &str, reason: &str) -> LuaError {
    failure(format!("Cannot serialise {type_name}: {reason}"))
}

impl Encoder<'_> {
    #[inline(always)]
    fn value(&mut self, value: Val, depth: u32) -> Outcome<()> {
        match value {
            Val::Table(table) => return self.table(self.lua.table(table), depth + 1),
            Val::Num(number) => return self.number(number),
            Val::Str(_) => self.string(value),
            Val::Bool(truth) => self.out.extend_from_slice(if truth { b"true" } else { b"false" }),
            Val::Nil | Val::Null => self.out.extend_from_slice(b"null"),
            Val::Function(_) | Val::Thread(_) => {
                return Err(refusal(value.type_name(), "type not supported"));
            }
        }
        Ok(())
    }

    fn table(&mut self, table: &Table, depth: u32) -> Outcome<()> {
        if depth > self.settings.encode_depth_max.min(NESTING_MAX) {
            return Err(failure(format!("Cannot serialise, excessive nesting ({depth})")));
        }
        if let Some(length) = self.array_length(table)? {
            for index in 1..length.saturating_add(1) {
                self.out.push(if index == 1 { b'[' } else { b',' });
                self.value(table.element(index).val(), depth)?;
            }
            self.out.push(b']');
            return Ok(());
        }
        self.out.push(b'{');
        for (at, (key, value)) in table.entries().enumerate() {
            self.out.extend((at > 0).then_some(b','));
            self.key(key)?;
            self.value(value, depth)?;
        }
        self.out.push(b'}');
        Ok(())
    }

    /// The highest index of a table that is an array. An empty table is an object.
    fn array_length(&self, table: &Table) -> Outcome<Option<i64>> {
        let mut length = table.array.iter().rposition(|value| !value.is_nil()).map_or(0, |last| last as i64 + 1);
        for (key, _) in table.fields() {
            match key.as_number().filter(|index| *index >= 1.0 && index.fract() == 0.0) {
                Some(index) => length = length.max(index as i64),
                None => return Ok(None),
            }
        }
        let (ratio, safe) = (i64::from(self.settings.sparse_ratio), i64::from(self.settings.sparse_safe));
        let is_too_sparse = ratio > 0 && length > safe.max(table.count() as i64 * ratio);
        if is_too_sparse && self.settings.converts_sparse == Choice::Off {
            return Err(refusal("table", "excessively sparse array"));
        }
        Ok((length > 0 && !is_too_sparse).then_some(length))
    }

    fn key(&mut self, key: Val) -> Outcome<()> {
        if let Val::Num(number) = key {
            self.out.push(b'"');
            self.number(number)?;
            self.out.push(b'"');
        } else if let Val::Str(_) = key {
            self.string(key);
        } else {
            return Err(refusal(key.type_name(), "table key must be a number or string"));
        }
        self.out.push(b':');
        Ok(())
    }

    #[inline(always)]
    fn number(&mut self, number: f64) -> Outcome<()> {
        match self.settings.encodes_invalid {
            Choice::Off if !number.is_finite() => return Err(refusal("number", "must not be NaN or Inf")),
            Choice::Null if !number.is_finite() => self.out.extend_from_slice(b"null"),
            Choice::On if number.is_nan() => self.out.extend_from_slice(b"nan"),
            Choice::Off | Choice::Null | Choice::On => {
                numbers::write_general(number, self.settings.digits as usize, &mut self.out);
            }
        }
        Ok(())
    }

    fn string(&mut self, string: Val) {
        let (out, mut rest) = (&mut self.out, self.lua.bytes(string).unwrap_or_default());
        out.reserve(rest.len() + 8);
        out.push(b'"');
        while let Some(plain) = rest.iter().position(|byte| ESCAPES[usize::from(*byte)] != 0) {
            let (byte, hex) = (rest[plain], |digit: u8| b"0123456789abcdef"[usize::from(digit)]);
            out.extend_from_slice(&rest[..plain]);
            match ESCAPES[usize::from(byte)] {
                b'u' => out.extend_from_slice(&[b'\\', b'u', b'0', b'0', hex(byte >> 4), hex(byte & 15)]),
                letter => out.extend_from_slice(&[b'\\', letter]),
            }
            rest = &rest[plain + 1..];
        }
        out.extend_from_slice(rest);
        out.push(b'"');
    }
}

/// For each byte, what follows the backslash of its escape, or 0 if it needs none.
const ESCAPES: [u8; 256] = {
    let (mut escapes, mut byte) = ([0; 256], 0u8);
    while byte < 128 {
        escapes[byte as usize] = match byte {
            b'"' | b'\\' | b'/' => byte,
            8 | b'\t' | b'\n' | 12 | b'\r' => b"btn fr"[byte as usize - 8],
            ..32 | 127 => b'u',
            _ => 0,
        };
        byte += 1;
    }
    escapes
};

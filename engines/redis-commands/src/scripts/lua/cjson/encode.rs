//! `cjson.encode`.

use super::{Choice, NULL, Settings};
use crate::scripts::lua::api::{Api, Lua, LuaError, NESTING_MAX, Outcome, TableRef, Val, failure};
use crate::scripts::lua::numbers;

pub(super) fn encode(lua: &Lua, settings: Settings, value: Val) -> Outcome<Vec<u8>> {
    let mut encoder = Encoder { lua, settings, out: Vec::new() };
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
    fn value(&mut self, value: Val, depth: u32) -> Outcome<()> {
        match value {
            Val::Table(table) => return self.table(table, depth + 1),
            Val::Num(number) => return self.number(number),
            Val::Str(_) => self.string(value),
            Val::Bool(truth) => self.out.extend_from_slice(if truth { b"true" } else { b"false" }),
            _ if value.is_nil() || value == NULL => self.out.extend_from_slice(b"null"),
            Val::Nil | Val::Function(_) | Val::Userdata(_) | Val::Thread(_) | Val::LightUserdata(_) => {
                return Err(refusal(value.type_name(), "type not supported"));
            }
        }
        Ok(())
    }

    fn table(&mut self, table: TableRef, depth: u32) -> Outcome<()> {
        if depth > self.settings.encode_depth_max.min(NESTING_MAX) {
            return Err(failure(format!("Cannot serialise, excessive nesting ({depth})")));
        }
        let entries = self.lua.entries(table);
        if let Some(length) = self.array_length(&entries)? {
            for index in 1..=length {
                self.out.push(if index == 1 { b'[' } else { b',' });
                self.value(self.lua.table(table).get_int(index), depth)?;
            }
            self.out.push(b']');
            return Ok(());
        }
        self.out.push(b'{');
        for (at, (key, value)) in entries.into_iter().enumerate() {
            self.out.extend((at > 0).then_some(b','));
            self.key(key)?;
            self.value(value, depth)?;
        }
        self.out.push(b'}');
        Ok(())
    }

    /// The highest index of a table that is an array. An empty table is an object.
    fn array_length(&self, entries: &[(Val, Val)]) -> Outcome<Option<i64>> {
        let mut length = 0;
        for (key, _) in entries {
            match key.as_number().filter(|index| *index >= 1.0 && index.fract() == 0.0) {
                Some(index) => length = length.max(index as i64),
                None => return Ok(None),
            }
        }
        let (ratio, safe) = (i64::from(self.settings.sparse_ratio), i64::from(self.settings.sparse_safe));
        let is_too_sparse = ratio > 0 && length > safe.max(entries.len() as i64 * ratio);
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

    fn number(&mut self, number: f64) -> Outcome<()> {
        let text = match self.settings.encodes_invalid {
            Choice::Off if !number.is_finite() => return Err(refusal("number", "must not be NaN or Inf")),
            Choice::Null if !number.is_finite() => "null".to_owned(),
            Choice::On if number.is_nan() => "nan".to_owned(),
            Choice::Off | Choice::Null | Choice::On => numbers::general(number, self.settings.digits as usize),
        };
        self.out.extend_from_slice(text.as_bytes());
        Ok(())
    }

    fn string(&mut self, string: Val) {
        let out = &mut self.out;
        out.push(b'"');
        for &byte in self.lua.bytes(string).unwrap_or_default() {
            match byte {
                b'"' | b'\\' | b'/' => out.extend([b'\\', byte]),
                8 | b'\t' | b'\n' | 12 | b'\r' => out.extend([b'\\', b"btn fr"[usize::from(byte - 8)]]),
                ..32 | 127 => out.extend_from_slice(format!("\\u{byte:04x}").as_bytes()),
                _ => out.push(byte),
            }
        }
        out.push(b'"');
    }
}

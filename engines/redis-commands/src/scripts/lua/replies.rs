//! Converts replies of commands to Lua values, and the result of a script to a reply.

use outboard_lua::{Lua, TableRef, Val, Word, numbers, until_zero};
use outboard_sdk::args::parse_i64;
use outboard_sdk::reply::{self, KeptError};
use outboard_sdk::{Error, Protocol, Reply};

use super::redis;
use crate::numbers::format_double;

/// The node accepts no longer error.
const ERROR_BYTES_MAX: usize = 4 << 10;

/// Maximum length of a reply, in bytes. Usually the limit `memory` or `replies` is reached first.
const REPLY_BYTES_MAX: usize = 512 << 20;

/// The deepest nesting of a reply. The node accepts 32 levels, and EXEC adds one.
const DEPTH_MAX: u32 = 31;

const VALID: &str = "a command replies with one valid value";

/// Takes a value from the front of a command's reply, as a client of this protocol would see it.
///
/// The most frequent values have a header of a fixed length, and need no search for its end.
#[inline(always)]
pub(super) fn to_value(lua: &mut Lua, rest: &mut &[u8], protocol: Protocol) -> Val {
    let (kind, number, after) = match **rest {
        [kind @ (b'$' | b':'), ones, b'\r', _, ref after @ ..] => (kind, ones & 15, after),
        [kind @ (b'$' | b':'), tens @ b'0'..=b'9', ones, b'\r', _, ref after @ ..] => {
            (kind, 10 * (tens & 15) + (ones & 15), after)
        }
        [b'_', _, _, ref after @ ..] => {
            *rest = after;
            return nil(protocol);
        }
        _ => return other_to_value(lua, rest, protocol),
    };
    if kind == b':' {
        *rest = after;
        return Val::Num(number.into());
    }
    *rest = &after[usize::from(number) + 2..];
    lua.string(&after[..number.into()])
}

fn nil(protocol: Protocol) -> Val {
    if protocol == Protocol::Resp2 { Val::Bool(false) } else { Val::Nil }
}

fn other_to_value(lua: &mut Lua, rest: &mut &[u8], protocol: Protocol) -> Val {
    let end = rest.iter().position(|byte| *byte == b'\r').expect(VALID);
    let (kind, line) = (rest[0], &rest[1..end]);
    *rest = &rest[end + 2..];
    let count = || parse_i64(line).expect(VALID);
    let is_resp2 = protocol == Protocol::Resp2;
    let (field, value) = match kind {
        b':' => return Val::Num(count() as f64),
        b'-' => return command_error(lua, line),
        b'*' if line == b"-1" => return nil(protocol),
        b'#' if is_resp2 => return Val::Num(f64::from(line == b"t")),
        b'#' => return Val::Bool(line == b"t"),
        b',' | b'(' if is_resp2 => return lua.string(line),
        b'$' | b'=' => {
            let text = &rest[..count() as usize];
            *rest = &rest[text.len() + 2..];
            if kind == b'$' {
                return lua.string(text);
            }
            let string = lua.string(&text[4..]);
            if is_resp2 {
                return string;
            }
            let (verbatim, format) = (lua.record("string", string), lua.string(&text[..3]));
            lua.set_field(verbatim, "format", format);
            ("verbatim_string", Val::Table(verbatim))
        }
        b'+' => ("ok", lua.string(line)),
        b',' => ("double", Val::Num(numbers::parse(line).expect(VALID))),
        b'(' => ("big_number", lua.string(line)),
        _ if is_resp2 => {
            let count = count() as usize * if kind == b'%' { 2 } else { 1 };
            let mut elements = Vec::with_capacity(count.next_power_of_two());
            elements.extend((0..count).map(|_| Word::from(to_value(lua, rest, protocol))));
            return lua.array(elements);
        }
        _ => {
            let table = lua.new_table();
            for index in 1..=count() {
                let key = if kind == b'*' { Val::Num(index as f64) } else { to_value(lua, rest, protocol) };
                let value = if kind == b'~' { Val::Bool(true) } else { to_value(lua, rest, protocol) };
                assert!(lua.set(table, key, value).is_ok(), "no command replies with nil as a key");
            }
            match kind {
                b'%' => ("map", Val::Table(table)),
                b'~' => ("set", Val::Table(table)),
                _ => return Val::Table(table),
            }
        }
    };
    Val::Table(lua.record(field, value))
}

/// The table that stands for the error of a command. It has the same fields as in Redis.
pub(super) fn command_error(lua: &mut Lua, text: &[u8]) -> Val {
    let text = lua.string(text);
    let table = lua.record("err", text);
    lua.set_field(table, "ignore_error_stats_update", Val::Bool(true));
    Val::Table(table)
}

/// Makes an error from a script's text, which is shortened so that the suffix fits.
pub(super) fn error(text: &[u8], suffix: &str) -> Error {
    let text = String::from_utf8_lossy(until_zero(text));
    Error::new([&text[..text.floor_char_boundary(ERROR_BYTES_MAX - suffix.len())], suffix].concat())
}

/// Converts the result of a script.
pub(super) fn from_value(lua: &mut Lua, value: Val) -> Result<Vec<u8>, Error> {
    lua.load_deeply(value);
    let protocol = redis::caller(lua).protocol();
    let mut writer = Writer { lua, protocol, out: Vec::with_capacity(512) };
    writer.value(value, 0)?;
    Ok(writer.out)
}

struct Writer<'a> {
    lua: &'a mut Lua,
    /// The protocol that the script has chosen, which decides what booleans become.
    protocol: Protocol,
    out: Vec<u8>,
}

impl Writer<'_> {
    #[inline(always)]
    fn value(&mut self, value: Val, depth: u32) -> Result<(), Error> {
        let out = &mut self.out;
        if out.len() > REPLY_BYTES_MAX {
            return Err("ERR the reply of the script is too large".into());
        }
        match value {
            Val::Table(table) => return self.table(table, depth),
            Val::Str(_) => self.lua.bytes(value).write(out),
            Val::Num(number) => numbers::truncate(number).write(out),
            Val::Bool(truth) if self.protocol == Protocol::Resp3 => truth.write(out),
            Val::Bool(truth) => truth.then_some(1).write(out),
            Val::Nil | Val::Function(_) | Val::Thread(_) | Val::Null => reply::write_nil(out),
        }
        Ok(())
    }

    #[inline(never)]
    fn table(&mut self, table: TableRef, depth: u32) -> Result<(), Error> {
        let has_fields = self.lua.table(table).has_nodes();
        if has_fields && self.scalar(table).is_some() {
            return Ok(());
        }
        if depth == DEPTH_MAX {
            KeptError("ERR reached lua stack limit".into()).write(&mut self.out);
            return Ok(());
        }
        if has_fields && let Val::Table(map) = self.lua.field(table, "map") {
            reply::write_map_header(&mut self.out, self.lua.table(map).count());
            self.entries(map, 2, depth + 1)
        } else if has_fields && let Val::Table(set) = self.lua.field(table, "set") {
            reply::write_set_header(&mut self.out, self.lua.table(set).count());
            self.entries(set, 1, depth + 1)
        } else {
            let count = (1..).take_while(|index| !self.lua.table(table).element(*index).is_nil()).count();
            reply::write_array_header(&mut self.out, count);
            for index in 1..count as i64 + 1 {
                self.value(self.lua.table(table).element(index).val(), depth + 1)?;
            }
            Ok(())
        }
    }

    /// Writes each key of a table, and with two parts its value too.
    fn entries(&mut self, table: TableRef, parts: usize, depth: u32) -> Result<(), Error> {
        let entries = self.lua.table(table).entries().flat_map(|(key, value)| [key, value].into_iter().take(parts));
        let words: Vec<Word> = entries.map(Word::from).collect();
        words.into_iter().try_for_each(|word| self.value(word.val(), depth))
    }

    /// Writes a table such as `{ok = "OK"}`. Returns `None` if it stands for no single value.
    fn scalar(&mut self, table: TableRef) -> Option<()> {
        if let Some(text) = self.text(table, "err") {
            KeptError(error(&text, "")).write(&mut self.out);
        } else if let Some(text) = self.text(table, "ok") {
            self.line(b'+', until_zero(&text));
        } else if let Val::Num(number) = self.lua.field(table, "double") {
            self.line(b',', if number.is_nan() { "nan".to_owned() } else { format_double(number) }.as_bytes());
        } else if let Some(text) = self.text(table, "big_number") {
            match text.strip_prefix(b"-").unwrap_or(&text) {
                digits @ [_, ..] if digits.iter().all(u8::is_ascii_digit) => self.line(b'(', &text),
                // The node accepts only valid numbers.
                _ => one_line(&text).write(&mut self.out),
            }
        } else {
            let Val::Table(verbatim) = self.lua.field(table, "verbatim_string") else { return None };
            let (format, text) = (self.text(verbatim, "format")?, self.text(verbatim, "string")?);
            self.line(b'=', (text.len() + 4).to_string().as_bytes());
            self.out.extend(until_zero(&format).iter().chain(b"   ").take(3));
            self.out.extend([b":", &text[..], b"\r\n"].concat());
        }
        Some(())
    }

    fn text(&mut self, table: TableRef, field: &str) -> Option<Vec<u8>> {
        let value = self.lua.field(table, field);
        self.lua.bytes(value).map(<[u8]>::to_vec)
    }

    fn line(&mut self, kind: u8, text: &[u8]) {
        self.out.extend([&[kind], &one_line(text)[..], b"\r\n"].concat());
    }
}

fn one_line(text: &[u8]) -> Vec<u8> {
    text.iter().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte }).collect()
}

//! `string.format`, with the results of C's `printf`.

use crate::api::{Lua, Outcome, failure, until_zero};
use crate::numbers;

pub(super) fn format(lua: &mut Lua) -> Outcome {
    let template = lua.text_at(1)?;
    let (mut rest, mut out, mut n) = (&template[..], Vec::with_capacity(template.len() + 32), 1);
    while let Some(&byte) = rest.split_off_first() {
        if byte != b'%' {
            out.push(byte);
        } else if let Some(after) = rest.strip_prefix(b"%") {
            out.push(b'%');
            rest = after;
        } else {
            n += 1;
            if n > lua.argument_count() {
                return Err(lua.arg_error(n, "no value"));
            }
            Conversion::parse(&mut rest)?.write(lua, n, &mut out)?;
        }
    }
    lua.give_string(out)
}

/// What follows a `%`.
struct Conversion<'a> {
    flags: &'a [u8],
    width: usize,
    precision: Option<usize>,
    letter: u8,
}

impl<'a> Conversion<'a> {
    fn parse(rest: &mut &'a [u8]) -> Outcome<Conversion<'a>> {
        let flags = take_while(rest, |byte| b"-+ #0".contains(byte));
        if flags.len() > 5 {
            return Err(failure("invalid format (repeated flags)"));
        }
        let number = |rest: &mut &[u8]| match take_while(rest, u8::is_ascii_digit) {
            [_, _, _, ..] => Err(failure("invalid format (width or precision too long)")),
            digits => Ok(digits.iter().fold(0, |number, digit| 10 * number + usize::from(digit - b'0'))),
        };
        let (width, mut precision) = (number(rest)?, None);
        if let Some(after) = rest.strip_prefix(b".") {
            *rest = after;
            precision = Some(number(rest)?);
        }
        Ok(Conversion { flags, width, precision, letter: rest.split_off_first().copied().unwrap_or(0) })
    }

    fn has(&self, flag: u8) -> bool {
        self.flags.contains(&flag)
    }

    fn write(&self, lua: &Lua, n: usize, out: &mut Vec<u8>) -> Outcome<()> {
        let is_bare = self.flags.is_empty() && self.width == 0;
        match self.letter {
            b'd' | b'i' if is_bare && self.precision.is_none() => numbers::write_integer(lua.integer_at(n)?, out),
            b'd' | b'i' => {
                let integer = lua.integer_at(n)?;
                self.integer(self.sign(integer < 0), integer.unsigned_abs(), out);
            }
            b'u' | b'o' | b'x' | b'X' => self.integer("", numbers::truncate_unsigned(lua.number_at(n)?), out),
            b'e' | b'E' | b'f' | b'g' | b'G' => self.float(lua.number_at(n)?, out),
            b'c' => {
                let mut padded = Vec::new();
                self.pad("", &[lua.integer_at(n)? as u8], false, &mut padded);
                out.extend_from_slice(until_zero(&padded));
            }
            b's' => match (lua.text_at(n)?, self.precision) {
                // Lua passes only shorter strings through C, which ends them at a zero byte.
                (text, None) if text.len() >= 100 => out.extend_from_slice(&text),
                (text, limit) => self.pad("", until_zero(&text[..text.len().min(limit.unwrap_or(100))]), false, out),
            },
            b'q' => quote(&lua.text_at(n)?, out),
            letter => {
                let letter = String::from_utf8_lossy(until_zero(&[letter])).into_owned();
                return Err(failure(format!("invalid option '%{letter}' to 'format'")));
            }
        }
        Ok(())
    }

    fn sign(&self, is_negative: bool) -> &'static str {
        match (is_negative, self.has(b'+'), self.has(b' ')) {
            (true, _, _) => "-",
            (false, true, _) => "+",
            (false, false, true) => " ",
            (false, false, false) => "",
        }
    }

    fn integer(&self, mut prefix: &str, magnitude: u64, out: &mut Vec<u8>) {
        let mut digits = match self.letter {
            _ if magnitude == 0 => String::new(),
            b'o' => format!("{magnitude:o}"),
            b'x' => format!("{magnitude:x}"),
            b'X' => format!("{magnitude:X}"),
            _ => magnitude.to_string(),
        };
        digits.insert_str(0, &"0".repeat(self.precision.unwrap_or(1).saturating_sub(digits.len())));
        match self.letter {
            _ if !self.has(b'#') => {}
            b'o' if !digits.starts_with('0') => prefix = "0",
            b'x' if magnitude != 0 => prefix = "0x",
            b'X' if magnitude != 0 => prefix = "0X",
            _ => {}
        }
        self.pad(prefix, digits.as_bytes(), self.precision.is_none(), out);
    }

    fn float(&self, number: f64, out: &mut Vec<u8>) {
        let (magnitude, precision) = (number.abs(), self.precision.unwrap_or(6));
        let mut text = match self.letter {
            _ if number.is_nan() => "nan".to_owned(),
            _ if number.is_infinite() => "inf".to_owned(),
            b'f' if precision == 0 && numbers::exact(magnitude).is_some() => (magnitude as u64).to_string(),
            b'f' => format!("{magnitude:.precision$}"),
            b'e' | b'E' => numbers::scientific(magnitude, precision).0,
            _ if self.has(b'#') => numbers::general_with_zeros(magnitude, precision.max(1)),
            _ => numbers::general(magnitude, precision.max(1)),
        };
        if self.has(b'#') && number.is_finite() && !text.contains('.') {
            text.insert(text.find('e').unwrap_or(text.len()), '.');
        }
        if self.letter.is_ascii_uppercase() {
            text.make_ascii_uppercase();
        }
        self.pad(self.sign(number.is_sign_negative() || number.is_nan()), text.as_bytes(), number.is_finite(), out);
    }

    fn pad(&self, prefix: &str, body: &[u8], allows_zeros: bool, out: &mut Vec<u8>) {
        let missing = self.width.saturating_sub(prefix.len() + body.len());
        let (before, zeros, after) = match (self.has(b'-'), allows_zeros && self.has(b'0')) {
            (true, _) => (0, 0, missing),
            (false, true) => (0, missing, 0),
            (false, false) => (missing, 0, 0),
        };
        out.resize(out.len() + before, b' ');
        out.extend_from_slice(prefix.as_bytes());
        out.resize(out.len() + zeros, b'0');
        out.extend_from_slice(body);
        out.resize(out.len() + after, b' ');
    }
}

fn take_while<'a>(rest: &mut &'a [u8], is_taken: fn(&u8) -> bool) -> &'a [u8] {
    let taken;
    (taken, *rest) = rest.split_at(rest.iter().take_while(|byte| is_taken(byte)).count());
    taken
}

fn quote(text: &[u8], out: &mut Vec<u8>) {
    out.push(b'"');
    for &byte in text {
        match byte {
            b'"' | b'\\' | b'\n' => out.extend([b'\\', byte]),
            b'\r' => out.extend_from_slice(b"\\r"),
            0 => out.extend_from_slice(b"\\000"),
            _ => out.push(byte),
        }
    }
    out.push(b'"');
}

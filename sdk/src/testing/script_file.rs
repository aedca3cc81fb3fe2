//! Reads the file of a script as editors and shells save it, for native tests and for
//! `outboard engine test`.

/// Returns the text of a script in UTF-8 or UTF-16, with or without a byte order mark, with an LF
/// at the end of each line. The encoding of a comment does not matter. The error says what is wrong.
pub fn script_text(file: &[u8]) -> Result<String, String> {
    // Without a mark, the zeros beside the first ASCII characters tell the byte order.
    let (units, _) = file.as_chunks::<2>();
    let zeros = |half: usize| units.iter().take(2_048).filter(|unit| unit[half] == 0).count();
    let is_utf16 = |half: usize| zeros(half) > zeros(1 - half) && 8 * zeros(half) > units.len().min(2_048);
    let decoded = match file {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => return Err("it is UTF-32; save it as UTF-8".to_owned()),
        [0xff, 0xfe, ..] => Some(utf16(file, u16::from_le_bytes)?),
        [0xfe, 0xff, ..] => Some(utf16(file, u16::from_be_bytes)?),
        _ if is_utf16(1) => Some(utf16(file, u16::from_le_bytes)?),
        _ if is_utf16(0) => Some(utf16(file, u16::from_be_bytes)?),
        _ => None,
    };
    let lines = decoded.as_ref().map_or(file, String::as_bytes).split(|byte| *byte == b'\n');
    let lines = lines.flat_map(|line| line.strip_suffix(b"\r").unwrap_or(line).split(|byte| *byte == b'\r'));
    let mut text = String::new();
    for (number, line) in (1_u64..).zip(lines) {
        // `cat` leaves a mark at the start of a line when it joins files.
        let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
        if !line.trim_ascii_start().starts_with(b"#") {
            let not_text = |_| format!("line {number} is not UTF-8; save it as UTF-8, and write bytes as \"\\xff\"");
            text.push_str(str::from_utf8(line).map_err(not_text)?);
        }
        text.push('\n');
    }
    Ok(text)
}

fn utf16(file: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, String> {
    let (units, rest) = file.as_chunks();
    let text: Result<String, _> = char::decode_utf16(units.iter().copied().map(unit)).collect();
    text.ok().filter(|_| rest.is_empty()).ok_or_else(|| "it is UTF-16 with an invalid character".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_and_line_end_gives_the_same_lines() {
        for (mark, end) in [("", "\n"), ("\u{feff}", "\r\n"), ("", "\r\n"), ("\u{feff}", "\r")] {
            let text = format!("{mark}# 日本語{end}SET ž 🙂 => OK{end}GET a => (nil)");
            let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
            for file in [text.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                assert_eq!(script_text(&file).as_deref(), Ok("\nSET ž 🙂 => OK\nGET a => (nil)\n"), "{file:?}");
            }
        }
    }

    #[test]
    fn other_encodings_are_refused_outside_of_comments() {
        assert_eq!(script_text(b"# caf\xe9\nPING => PONG").as_deref(), Ok("\nPING => PONG\n"));
        assert!(script_text(b"\nGET caf\xe9 => (nil)").is_err_and(|why| why.starts_with("line 2 ")));
        assert!(script_text(b"\xff\xfeG\0E").is_err() && script_text(b"\xff\xfe\0\0G\0\0\0").is_err());
    }
}

//! Texts that are put together at compile time: the names of layouts, and errors.

/// Maximum length of the name of a layout with extensions, as a node checks it.
pub(super) const LAYOUT_BYTES_MAX: usize = 1_024;

/// A text that is put together at compile time.
pub struct Text {
    bytes: [u8; LAYOUT_BYTES_MAX],
    length: usize,
}

impl Text {
    pub(super) const fn of(mut pieces: &[&str]) -> Text {
        let mut text = Text { bytes: [0; _], length: 0 };
        while let [piece, rest @ ..] = pieces {
            (text, pieces) = (text.then(piece.as_bytes()), rest);
        }
        text
    }

    const fn then(mut self, text: &[u8]) -> Text {
        assert!(
            self.length + text.len() <= LAYOUT_BYTES_MAX,
            "the layouts of a base and its modules have at most 1,024 characters together"
        );
        self.bytes.split_at_mut(self.length).1.split_at_mut(text.len()).0.copy_from_slice(text);
        self.length += text.len();
        self
    }

    /// Continues the name of a layout with its number and the name of an extension.
    pub(super) const fn extended(self, number: u32, name: &str) -> Text {
        self.then(b"/").then_number(number).then(&[super::range::SEPARATOR]).then(name.as_bytes())
    }

    const fn then_number(self, number: u32) -> Text {
        let before = if number < 10 { self } else { self.then_number(number / 10) };
        before.then(&[b'0' + (number % 10) as u8])
    }

    pub(super) const fn as_str(&self) -> &str {
        match str::from_utf8(self.bytes.split_at(self.length).0) {
            Ok(text) => text,
            Err(_) => panic!("all parts are text"),
        }
    }
}

/// Ends the compilation with a message that consists of these pieces.
pub(crate) const fn refuse(pieces: &[&str]) -> ! {
    panic!("{}", Text::of(pieces).as_str())
}

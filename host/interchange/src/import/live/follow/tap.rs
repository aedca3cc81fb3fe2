//! Finds the commands in the source's stream as it arrives, however far the cluster is behind.

/// The number of words that are kept of a command: enough for a channel and its message.
const WORDS: usize = 3;
/// A longer word, or a longer line with a length, is cut to this many bytes.
const WORD_BYTES_MAX: usize = 1 << 10;
/// The length of the end of a line, in bytes.
const END_BYTES: u64 = 2;

/// A parser that can stop at any byte. It leaves errors to `changes`, which reads the same bytes.
#[derive(Default)]
pub(super) struct Tap {
    /// The part of a line with a length that has arrived.
    line: Vec<u8>,
    words: [Vec<u8>; WORDS],
    /// The number of words of the current command.
    count: u64,
    /// The index of the current word.
    index: u64,
    /// What the current word lacks, with the end of its line, in bytes.
    bytes_left: u64,
}

impl Tap {
    /// Calls `on_command` with the first words of each command that ends in these bytes.
    pub(super) fn feed(&mut self, mut bytes: &[u8], mut on_command: impl FnMut(&[Vec<u8>])) {
        while !bytes.is_empty() {
            if self.bytes_left == 0 {
                bytes = self.feed_line(bytes);
                continue;
            }
            let count = self.bytes_left.min(bytes.len() as u64);
            if let Some(word) = self.words.get_mut(self.index as usize) {
                append(word, &bytes[..count.min(self.bytes_left.saturating_sub(END_BYTES)) as usize]);
            }
            (bytes, self.bytes_left) = (&bytes[count as usize..], self.bytes_left - count);
            if self.bytes_left == 0 {
                self.index += 1;
                if self.index == self.count {
                    on_command(&self.words[..self.count.min(WORDS as u64) as usize]);
                }
            }
        }
    }

    /// Reads the line that begins a command or a word, and returns the bytes after it.
    fn feed_line<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else {
            append(&mut self.line, bytes);
            return &[];
        };
        append(&mut self.line, &bytes[..end]);
        let length = self.line.get(1..).and_then(|digits| str::from_utf8(digits).ok()?.trim_end().parse::<u64>().ok());
        match (self.line.first(), length) {
            (Some(b'*'), Some(count)) => {
                (self.count, self.index) = (count, 0);
                self.words.iter_mut().for_each(Vec::clear);
            }
            (Some(b'$'), Some(length)) => self.bytes_left = length.saturating_add(END_BYTES),
            _ => {}
        }
        self.line.clear();
        &bytes[end + 1..]
    }
}

fn append(word: &mut Vec<u8>, bytes: &[u8]) {
    word.extend_from_slice(&bytes[..bytes.len().min(WORD_BYTES_MAX - word.len())]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_commands_are_found_wherever_the_stream_is_cut() {
        let (long, inner) = ("v".repeat(3 * WORD_BYTES_MAX), "*1\r\n$4\r\nVADD\r\n");
        let commands = [&["PING"][..], &["SET", "", inner], &["RPUSH", "k", &long, inner, ""], &["DEL", "k"]];
        let (mut stream, mut expected) = (String::new(), Vec::new());
        for words in commands {
            stream += &format!("*{}\r\n", words.len());
            words.iter().for_each(|word| stream += &format!("${}\r\n{word}\r\n", word.len()));
            let cut = |word: &&str| word.bytes().take(WORD_BYTES_MAX).collect::<Vec<_>>();
            expected.push(words.iter().take(WORDS).map(cut).collect::<Vec<_>>());
        }
        for size in 1..=stream.len() {
            let (mut tap, mut found) = (Tap::default(), Vec::new());
            stream.as_bytes().chunks(size).for_each(|chunk| tap.feed(chunk, |words| found.push(words.to_vec())));
            assert_eq!(found, expected, "in chunks of {size} bytes");
        }
    }

    #[test]
    fn other_bytes_are_no_command() {
        for bytes in ["\n\n", "*0\r\n", "$1\r\na\r\n", "*-1\r\n+OK\r\n", "*1\r\n$18446744073709551615\r\nPING\r\n"] {
            Tap::default().feed(bytes.as_bytes(), |words| panic!("{bytes:?} has {words:?}"));
        }
    }
}

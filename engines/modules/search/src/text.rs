//! Divides text into words and tags, in the same way for documents and for queries.

/// The stop words of an index that names none, as in RediSearch. They are sorted.
pub(crate) const STOP_WORDS: [&str; 33] = [
    "a", "an", "and", "are", "as", "at", "be", "but", "by", "for", "if", "in", "into", "is", "it", "no", "not", "of",
    "on", "or", "such", "that", "the", "their", "then", "there", "these", "they", "this", "to", "was", "will", "with",
];

/// Whether a byte belongs to a word without a backslash before it.
pub(crate) fn is_in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

/// Whether a backslash before a byte escapes it in a query.
pub(crate) fn is_escapable(byte: u8) -> bool {
    byte.is_ascii_punctuation() || matches!(byte, b' ' | b'\t'..=b'\r')
}

/// Returns the position of the first of these bytes that has no backslash before it.
pub(crate) fn unescaped_position(text: &[u8], bytes: &[u8]) -> Option<usize> {
    let mut position = 0;
    while !bytes.contains(text.get(position)?) {
        position += if text[position] == b'\\' { 2 } else { 1 };
    }
    Some(position)
}

/// Returns a tag or a name of a query without the backslashes that escape something.
pub(crate) fn unescape(mut text: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(text.len());
    while let Some(byte) = text.split_off_first() {
        let is_escape = *byte == b'\\' && text.first().is_some_and(|next| is_escapable(*next));
        plain.extend(if is_escape { text.split_off_first() } else { Some(byte) });
    }
    plain
}

/// The same for a word of a query. As in RediSearch, an escaped backslash can escape the next byte.
pub(crate) fn without_escapes(word: &[u8]) -> Vec<u8> {
    let is_escape = |at: usize| word[at] == b'\\' && word.get(at + 1).is_some_and(|next| is_escapable(*next));
    (0..word.len()).filter(|at| !is_escape(*at)).map(|at| word[at]).collect()
}

/// Returns text in lowercase. Each character is converted alone, so a prefix remains a prefix. That
/// is why Greek's final sigma becomes the usual one.
pub(crate) fn lowercase(text: &[u8]) -> Vec<u8> {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let mut lower = Vec::with_capacity(text.len());
    for chunk in text.utf8_chunks() {
        let characters = chunk.valid().chars().flat_map(char::to_lowercase).map(|it| if it == 'ς' { 'σ' } else { it });
        lower.extend_from_slice(characters.collect::<String>().as_bytes());
        lower.extend_from_slice(chunk.invalid());
    }
    lower
}

/// Takes the word at the start of `rest`, and returns it without its backslashes. It may be empty.
pub(crate) fn take_word(rest: &mut &[u8]) -> Vec<u8> {
    let mut word = Vec::new();
    loop {
        let (byte, after) = match *rest {
            [b'\\', byte, after @ ..] => (*byte, after),
            [byte, after @ ..] if is_in_word(*byte) => (*byte, after),
            _ => return word,
        };
        word.push(byte);
        *rest = after;
    }
}

/// Iterates over the words of a text, in lowercase.
pub(crate) fn words(mut rest: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    std::iter::from_fn(move || {
        loop {
            let word = take_word(&mut rest);
            if !word.is_empty() {
                return Some(lowercase(&word));
            }
            rest.split_off_first()?;
        }
    })
}

/// Iterates over the tags of a value, without the spaces around them. Some may be empty.
pub(crate) fn tags(value: &[u8], separator: Option<u8>) -> impl Iterator<Item = &[u8]> {
    value.split(move |byte| Some(*byte) == separator).map(<[u8]>::trim_ascii)
}

//! Splits a script into commands and their words. Commands are separated by `;` or line ends, and
//! words by whitespace. Quoted text can contain both.
//!
//! Text in `'…'` is literal. `"…"` supports the escapes `\n \r \t \\ \" \xHH`. Outside of quotes, a
//! backslash escapes a character that has a meaning here, and is itself before any other, as in
//! `C:\Users`. A JSON object or array is one word, as typed. A `#` at the start of a command begins
//! a comment that ends with the line. Words are bytes: `"\xff"` is one byte.
//!
//! Quotes and backslashes that may have been meant as data, as in `name="Ana"`, are an error.
//!
//! A command can end with the reply that it must have: `incr visits => 1`.

use outboard_wire::passwords::WithPassword;
use std::borrow::Cow;

/// A command.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) struct Line {
    /// The original text of the command.
    pub(crate) text: String,
    /// The words of the command; at least one.
    pub(crate) words: Vec<Vec<u8>>,
    /// The words of the expected reply, if the script has one.
    pub(crate) expected: Option<Vec<Vec<u8>>>,
}

impl Line {
    /// Returns the text for the output, which is without the arguments if they may contain a password.
    pub(crate) fn shown(&self) -> Cow<'_, str> {
        let words = &self.words[usize::from(self.words[0].eq_ignore_ascii_case(b"call"))..];
        match WithPassword::find(words).filter(|secret| words.len() > 1 || secret.name != words[0]) {
            Some(secret) => format!("{} (redacted)", String::from_utf8_lossy(secret.name)).into(),
            None => self.text.as_str().into(),
        }
    }

    /// Returns whether this is a `put` with more than a key and a value.
    pub(crate) fn is_long_put(&self) -> bool {
        self.words[0].eq_ignore_ascii_case(b"put") && self.words.len() > 3
    }
}

/// Separates a command from its expected reply.
const EXPECTS: &[u8] = b"=>";

/// Returns the commands of a script, without empty ones.
pub(crate) fn split(script: &str) -> Result<Vec<Line>, String> {
    let mut splitter = Splitter { rest: script, from: script, ..Splitter::default() };
    while splitter.step()? {}
    splitter.end_line();
    Ok(splitter.lines)
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Backslash {
    Escape,
    Data,
}

#[derive(Default)]
struct Splitter<'a> {
    rest: &'a str,
    lines: Vec<Line>,
    words: Vec<Vec<u8>>,
    /// The current word. `Some` with no bytes is an empty quoted word.
    word: Option<Vec<u8>>,
    /// Whether a part of the current word is quoted.
    is_quoted: bool,
    /// What the backslashes outside of quotes mean in the current word.
    backslashes: Option<Backslash>,
    /// Number of words before the expected reply.
    expected_from: Option<usize>,
    /// The rest of the script from the start of the current command.
    from: &'a str,
}

impl Splitter<'_> {
    fn step(&mut self) -> Result<bool, String> {
        let from_here = self.rest;
        match self.take() {
            None => return Ok(false),
            Some(';' | '\n' | '\r') => self.end_line(),
            // A script from `$(cat FILE)` has the byte order mark of the file.
            Some('\u{feff}') if self.is_at_start() => self.from = self.rest,
            Some('#') if self.is_at_start() => {
                while self.take().is_some_and(|next| !matches!(next, '\n' | '\r')) {}
                self.from = self.rest;
            }
            Some(space) if space.is_whitespace() => self.end_word(),
            Some('{' | '[')
                if self.word.is_none()
                    && let Some((json, rest)) = split_json(from_here) =>
            {
                (self.word, self.rest) = (Some(json.into()), rest);
            }
            Some(quote @ ('\'' | '"')) => self.quotes(quote)?,
            Some('\\') => self.backslash()?,
            Some(other) => self.push(other),
        }
        Ok(true)
    }

    fn is_at_start(&self) -> bool {
        self.words.is_empty() && self.word.is_none()
    }

    /// Reads quoted text, after its opening quote.
    fn quotes(&mut self, quote: char) -> Result<(), String> {
        let is_within_word = self.word.is_some() && !self.is_quoted;
        let before = self.rest;
        self.is_quoted = true;
        self.word.get_or_insert_default();
        loop {
            match self.take().ok_or_else(|| format!("a closing {quote} is missing; {}", quoting_help(quote)))? {
                closing if closing == quote => break,
                '\\' if quote == '"' => self.escape()?,
                other => self.push(other),
            }
        }
        let inside = &before[..before.len() - self.rest.len() - 1];
        let is_needless = is_within_word && !inside.contains(is_special);
        let is_continued = self.rest.starts_with(|next| next == quote || !is_special(next));
        if is_needless || is_continued {
            return Err(format!("a {quote} within a word may be a quote or data; {}", quoting_help(quote)));
        }
        Ok(())
    }

    /// Reads what follows a backslash outside of quotes.
    fn backslash(&mut self) -> Result<(), String> {
        let meaning = match self.rest.chars().next() {
            None | Some('\n' | '\r') => return Err(format!("a line ends with a backslash; {}", quoting_help('\\'))),
            Some(next) if is_special(next) || (self.word.is_none() && matches!(next, '#' | '=')) => {
                self.take();
                self.push(next);
                self.is_quoted = true;
                Backslash::Escape
            }
            Some(_) => {
                self.push('\\');
                Backslash::Data
            }
        };
        if self.backslashes.replace(meaning).is_some_and(|earlier| earlier != meaning) {
            return Err(format!("a backslash in a word may be an escape or data; {}", quoting_help('\\')));
        }
        Ok(())
    }

    fn escape(&mut self) -> Result<(), String> {
        match self.take() {
            Some('n') => self.push('\n'),
            Some('r') => self.push('\r'),
            Some('t') => self.push('\t'),
            Some(same @ ('\\' | '"' | '\'' | ';')) => self.push(same),
            Some('x') => {
                let digits = self.rest.get(..2).ok_or("\\x needs two hexadecimal digits")?;
                let is_hex = digits.bytes().all(|byte| byte.is_ascii_hexdigit());
                let byte = u8::from_str_radix(digits, 16).ok().filter(|_| is_hex);
                self.word.get_or_insert_default().push(byte.ok_or("\\x needs two hexadecimal digits")?);
                self.rest = &self.rest[2..];
            }
            Some(other) => {
                let valid = r#"\n \r \t \\ \" \xHH"#;
                return Err(format!("unknown escape \\{other}; valid are {valid}; {}", quoting_help('\\')));
            }
            None => return Err("a closing \" is missing".to_owned()),
        }
        Ok(())
    }

    fn push(&mut self, letter: char) {
        let mut buffer = [0; 4];
        self.word.get_or_insert_default().extend_from_slice(letter.encode_utf8(&mut buffer).as_bytes());
    }

    fn take(&mut self) -> Option<char> {
        let letter = self.rest.chars().next()?;
        self.rest = &self.rest[letter.len_utf8()..];
        Some(letter)
    }

    fn end_word(&mut self) {
        let word = self.word.take();
        self.backslashes = None;
        let is_quoted = std::mem::take(&mut self.is_quoted);
        let can_expect = !is_quoted && !self.words.is_empty() && self.expected_from.is_none();
        if can_expect && word.as_deref() == Some(EXPECTS) {
            self.expected_from = Some(self.words.len());
            return;
        }
        self.words.extend(word);
    }

    fn end_line(&mut self) {
        self.end_word();
        let text = &self.from[..self.from.len() - self.rest.len()];
        if !self.words.is_empty() {
            let text = text.trim().trim_end_matches(';').trim_end().to_owned();
            let mut words = std::mem::take(&mut self.words);
            let expected = self.expected_from.take().map(|place| words.split_off(place));
            self.lines.push(Line { text, words, expected });
        }
        self.from = self.rest;
    }
}

fn ends_word(letter: char) -> bool {
    letter.is_whitespace() || letter == ';'
}

/// Returns whether a character has to be quoted to be a part of a word.
fn is_special(letter: char) -> bool {
    ends_word(letter) || matches!(letter, '\'' | '"' | '\\')
}

fn quoting_help(letter: char) -> String {
    let quotes = if letter == '\'' { "\"…\"" } else { "'…'" };
    format!("to keep a {letter}, put the whole word in {quotes}")
}

/// Splits off the JSON document that is the first word of `text`, if there is one.
fn split_json(text: &str) -> Option<(&str, &str)> {
    let mut documents = serde_json::Deserializer::from_str(text).into_iter::<serde_json::Value>();
    documents.next()?.ok()?;
    let (json, rest) = text.split_at(documents.byte_offset());
    rest.chars().next().is_none_or(ends_word).then_some((json, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(script: &str) -> Vec<Vec<String>> {
        let text = |word: &Vec<u8>| String::from_utf8_lossy(word).into_owned();
        split(script).expect("a script").iter().map(|line| line.words.iter().map(text).collect()).collect()
    }

    #[test]
    fn steps_end_at_semicolons_and_lines() {
        assert_eq!(
            words("put a 1; get a;\n:kill leader\n\n;; get a"),
            [vec!["put", "a", "1"], vec!["get", "a"], vec![":kill", "leader"], vec!["get", "a"],]
        );
    }

    #[test]
    fn a_step_can_have_an_expected_reply() {
        let line = &split("get a => some text").expect("a script")[0];
        assert_eq!(line.words, [b"get", &b"a"[..]]);
        assert_eq!(line.expected, Some(vec![b"some".to_vec(), b"text".to_vec()]));
        assert_eq!(split("get a").expect("a script")[0].expected, None);
        let quoted = &split("rpush list a '=>' b").expect("a script")[0];
        assert_eq!((quoted.words.len(), &quoted.expected), (5, &None));
    }

    #[test]
    fn quotes_keep_spaces_and_semicolons() {
        assert_eq!(
            words(r#"put "a; b" 'c "d" e'; put x """#),
            [vec!["put", "a; b", "c \"d\" e"], vec!["put", "x", ""]]
        );
        assert_eq!(words(r"put a\ b c\;d"), [vec!["put", "a b", "c;d"]]);
    }

    #[test]
    fn json_and_paths_stay_as_typed() {
        for value in [r#"{"a":1}"#, r#"{"a": ["b; c", "\"'"]}"#, "[1, 2]", "{tag}:1", "[a", r"C:\Users\ana", r"^\d+\.$"]
        {
            assert_eq!(words(&format!("put k {value}; get k")), [vec!["put", "k", value], vec!["get", "k"]]);
        }
    }

    #[test]
    fn quotes_and_backslashes_that_may_be_data_are_errors() {
        for value in [
            r#"name="Ana""#,
            r#"<a href="x y">"#,
            r#"{"a":1,}"#,
            "{'a': 1}",
            r#""a","b""#,
            r#""say ""hi""""#,
            "O'Brien; put j O'Neil",
            "it's",
            r"\\server\share",
            "C:\\dir\\\nget k",
            r#""C:\Users""#,
        ] {
            let error = split(&format!("put k {value}")).expect_err(value);
            assert!(error.contains("put the whole word in"), "{value}: {error}");
        }
        assert_eq!(words(r#"put user:"a b" 'it'\''s' 'a'"\n""#), [vec!["put", "user:a b", "it's", "a\n"]]);
    }

    #[test]
    fn every_line_end_ends_a_command_and_a_comment() {
        for end in ["\n", "\r\n", "\r"] {
            let script = "\u{feff}# a script\nput a 1\nget a\n".replace('\n', end);
            assert_eq!(words(&script), [vec!["put", "a", "1"], vec!["get", "a"]]);
        }
    }

    #[test]
    fn escapes_make_any_byte() {
        let lines = split(r#"put k "\x00\xff\n\"""#).expect("a script");
        assert_eq!(lines[0].words[2], b"\0\xff\n\"");
    }

    #[test]
    fn comments_begin_where_a_step_would() {
        assert_eq!(
            words("# a comment; with steps\nput tag #1 # no comment"),
            [vec!["put", "tag", "#1", "#", "no", "comment"]]
        );
    }

    #[test]
    fn a_step_is_remembered_as_it_was_written() {
        let lines = split("  put a 'x y' ;get a").expect("a script");
        assert_eq!([lines[0].text.as_str(), lines[1].text.as_str()], ["put a 'x y'", "get a"]);
    }

    #[test]
    fn unclosed_quotes_and_invalid_escapes_are_errors() {
        for script in ["put 'a", "put \"a", "put \"\\", "put \"\\x4", "put \"\\q\"", "put \\", "put \"\\xé\""] {
            assert!(split(script).is_err(), "{script} was taken");
        }
    }
}

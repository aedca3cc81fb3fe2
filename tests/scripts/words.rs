//! Splits a line into words, with the quotes of a shell, and inserts the values of variables.
//!
//! A word remembers which of its parts were quoted, because only a bare `=>`, `[` or `nil` has a
//! meaning of its own.

use crate::fault::Fault;
use crate::source::Line;
use std::fmt;

/// Stands for any text in an expectation.
pub(crate) const WILDCARD: &str = "...";

/// Returns the value of a variable.
pub(crate) type Lookup<'a> = &'a mut dyn FnMut(&str) -> Result<Vec<u8>, Fault>;

/// A part of a word.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) enum Token {
    /// A character outside of quotes.
    Bare(char),
    /// Quoted text, or the value of a variable.
    Literal(Vec<u8>),
    Wildcard,
    /// `${=NAME}`
    Capture(String),
}

/// An argument or an expectation.
#[derive(Clone, Default, Debug)]
pub(crate) struct Word(pub(crate) Vec<Token>);

impl Word {
    /// Returns the word as an argument, in which wildcards mean nothing.
    pub(crate) fn bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for token in &self.0 {
            match token {
                Token::Bare(letter) => bytes.extend(letter.to_string().bytes()),
                Token::Literal(text) => bytes.extend(text),
                Token::Wildcard => bytes.extend(WILDCARD.bytes()),
                Token::Capture(name) => bytes.extend(format!("${{={name}}}").bytes()),
            }
        }
        bytes
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes()).into_owned()
    }

    /// Whether the word is this text, without quotes or variables.
    pub(crate) fn is(&self, keyword: &str) -> bool {
        self.0.iter().cloned().eq(keyword.chars().map(Token::Bare))
    }

    /// Whether the word has a wildcard or a capture.
    pub(crate) fn has_gap(&self) -> bool {
        self.0.iter().any(|token| matches!(token, Token::Wildcard | Token::Capture(_)))
    }

    /// Splits `NAME=VALUE`.
    pub(crate) fn assignment(&self) -> Result<(String, String), Fault> {
        let text = self.text();
        let (name, value) = text.split_once('=').ok_or_else(|| Fault::invalid(format!("{self} is not NAME=VALUE")))?;
        Ok((name.to_owned(), value.to_owned()))
    }
}

impl fmt::Display for Word {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.text();
        if text.is_empty() || text.contains(char::is_whitespace) { write!(f, "{text:?}") } else { write!(f, "{text}") }
    }
}

/// Shows words as a line.
pub(crate) fn shown(words: &[Word]) -> String {
    words.iter().map(Word::to_string).collect::<Vec<_>>().join(" ")
}

/// Splits words at the first `=>` into a command and its expectation.
pub(crate) fn split_at_arrow(words: &[Word]) -> (&[Word], Option<&[Word]>) {
    match words.iter().position(|word| word.is("=>")) {
        Some(arrow) => (&words[..arrow], Some(&words[arrow + 1..])),
        None => (words, None),
    }
}

/// Returns the words of a line. Its block is the last one.
pub(crate) fn split(line: &Line, lookup: Lookup<'_>) -> Result<Vec<Word>, Fault> {
    let text = with_pasted_variables(&line.text, lookup)?;
    let mut words = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        words.push(word(&mut rest, lookup)?);
        rest = rest.trim_start();
    }
    if let Some(block) = &line.block {
        let mut rest = block.as_str();
        let mut tokens = Vec::new();
        while !rest.is_empty() {
            tokens.push(quoted_token(&mut rest, lookup)?);
        }
        words.push(Word(tokens));
    }
    Ok(words)
}

/// Replaces each `${@NAME}` by its value, as if the script had that text.
fn with_pasted_variables(line: &str, lookup: Lookup<'_>) -> Result<String, Fault> {
    let mut pasted = String::new();
    let mut rest = line;
    while let Some((before, after)) = rest.split_once("${@") {
        rest = after;
        let name = variable_name(&mut rest, lookup)?;
        pasted.push_str(before);
        pasted.push_str(&String::from_utf8_lossy(&lookup(&name)?));
    }
    Ok(pasted + rest)
}

fn word(rest: &mut &str, lookup: Lookup<'_>) -> Result<Word, Fault> {
    let mut tokens = Vec::new();
    while rest.starts_with(|letter: char| !letter.is_whitespace()) {
        if skip(rest, "'") {
            let (text, after) = rest.split_once('\'').ok_or_else(|| Fault::invalid("a quote is not closed"))?;
            tokens.push(Token::Literal(text.into()));
            *rest = after;
        } else if skip(rest, "\"") {
            // This keeps "" a word, and "..." apart from the bare wildcard.
            tokens.push(Token::Literal(Vec::new()));
            while !skip(rest, "\"") {
                tokens.push(if skip(rest, "\\") { escape(rest)? } else { quoted_token(rest, lookup)? });
            }
        } else {
            tokens.push(token(rest, lookup)?);
        }
    }
    Ok(Word(tokens))
}

fn token(rest: &mut &str, lookup: Lookup<'_>) -> Result<Token, Fault> {
    if skip(rest, WILDCARD) {
        Ok(Token::Wildcard)
    } else if skip(rest, "${=") {
        variable_name(rest, lookup).map(Token::Capture)
    } else if skip(rest, "${") {
        let name = variable_name(rest, lookup)?;
        lookup(&name).map(Token::Literal)
    } else {
        letter(rest).map(Token::Bare)
    }
}

fn quoted_token(rest: &mut &str, lookup: Lookup<'_>) -> Result<Token, Fault> {
    let token = token(rest, lookup)?;
    Ok(if let Token::Bare(letter) = token { Token::Literal(letter.to_string().into()) } else { token })
}

/// Reads up to the closing brace. A name can contain variables itself.
fn variable_name(rest: &mut &str, lookup: Lookup<'_>) -> Result<String, Fault> {
    let mut tokens = Vec::new();
    while !skip(rest, "}") {
        tokens.push(token(rest, lookup)?);
    }
    Ok(Word(tokens).text())
}

/// Reads what follows a backslash.
fn escape(rest: &mut &str) -> Result<Token, Fault> {
    let byte = match letter(rest)? {
        'n' => b'\n',
        'r' => b'\r',
        't' => b'\t',
        '"' => b'"',
        '$' => b'$',
        '\\' => b'\\',
        'x' => {
            let digits = String::from_iter([letter(rest)?, letter(rest)?]);
            u8::from_str_radix(&digits, 16).map_err(|_| Fault::invalid("\\x needs two hexadecimal digits"))?
        }
        other => return Err(Fault::invalid(format!("there is no escape \\{other}"))),
    };
    Ok(Token::Literal(vec![byte]))
}

fn letter(rest: &mut &str) -> Result<char, Fault> {
    let letter = rest.chars().next().ok_or_else(|| Fault::invalid("a quote or a variable is not closed"))?;
    *rest = &rest[letter.len_utf8()..];
    Ok(letter)
}

/// Removes a prefix, and returns whether it was there.
fn skip(rest: &mut &str, prefix: &str) -> bool {
    let Some(after) = rest.strip_prefix(prefix) else { return false };
    *rest = after;
    true
}

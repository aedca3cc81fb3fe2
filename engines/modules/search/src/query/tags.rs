//! Parses the tags between the braces of a query.
//!
//! RediSearch divides a tag into tokens, and joins them with spaces. That changes a tag with
//! unescaped punctuation, so such a query is refused. A tag that is a syntax error there is taken as
//! it is written.

use outboard_sdk::Result;

use super::Query;
use super::clauses::{self, Stars, any};
use super::parse::{Parser, TERMS_MAX, no_wildcards};
use super::scanner::{Text, Token};
use super::words::NO_EMPTY;
use crate::schema::Kind;
use crate::text::{lowercase, unescape, without_escapes};

const ESCAPE: &str = "put a backslash before its punctuation and spaces";

impl Parser<'_> {
    pub(super) fn tags(&mut self, position: usize) -> Result<Query> {
        let (attribute, mut all) = (&self.schema.attributes[position], Vec::new());
        while all.is_empty() || self.input.take(b'|') {
            self.input.skip_spaces();
            let (written, stars) = self.joined_tag(attribute.kind)?.map_or_else(|| self.literal_tag(), Ok)?;
            let mut tag = &written[..];
            // The first layout has all tags without the spaces around them.
            if self.schema.additions.is_none() {
                tag = if stars.before { tag } else { tag.trim_ascii_start() };
                tag = if stars.after { tag } else { tag.trim_ascii_end() };
            }
            self.count(tag.len())?;
            if tag.is_empty() && !attribute.indexes_empty {
                return Err(NO_EMPTY);
            }
            all.push(clauses::value(position, &attribute.kind.normalize(tag), stars));
        }
        self.input.expect(b'}')?;
        let mut after = self.input;
        if self.is_first_dialect()
            && after.take(b'|')
            && matches!(after.peek(), Token::Text(Text::Word(_) | Text::Number(_), _))
        {
            return Err(after.quirk("takes this word for a tag", "put it into parentheses, or use DIALECT 2"));
        }
        Ok(any(all))
    }

    /// Takes a tag that RediSearch accepts.
    fn joined_tag(&mut self, kind: Kind) -> Result<Option<(Vec<u8>, Stars)>> {
        let (at, mut input, mut texts, mut is_changed) = (self.input, self.input, Vec::new(), false);
        loop {
            let (before, token) = (input, input.peek());
            let (gap, is_inner) = (input.since(&before), !texts.is_empty() && matches!(token, Token::Text(..)));
            is_changed |= is_inner && gap.is_empty();
            is_changed |= gap.iter().any(|byte| !byte.is_ascii_whitespace() && (is_inner || *byte != b'\''));
            match token {
                Token::Text(text, stars) if texts.len() < TERMS_MAX => texts.push((text, stars)),
                Token::Sign(b'|' | b'}') if !texts.is_empty() => break,
                Token::Wildcard if texts.is_empty() => return Err(no_wildcards()),
                Token::Text(..) | Token::Field(_) | Token::Sign(_) => return Ok(None),
                Token::Arrow | Token::Missing | Token::Wildcard | Token::End => return Ok(None),
            }
            input.next();
        }
        let (mut words, stars) = (Vec::new(), texts[0].1);
        for (position, (text, stars)) in texts.iter().enumerate() {
            let written = input.resolve(*text)?;
            let is_stop_word = !matches!(text, Text::Parameter(_)) && self.schema.is_stop_word(&lowercase(written));
            if texts.len() > 1 && (*stars != Stars::NONE || is_stop_word && position < 2 && self.is_first_dialect()) {
                return Ok(None);
            }
            let word = unescape(written);
            // These are first treated like the words of a text.
            if texts.len() > 1 || *stars != Stars::NONE {
                self.count(word.len())?;
                let is_lowered = texts.len() > 1 || matches!(text, Text::Parameter(_));
                is_changed |= is_lowered && kind.normalize(&word) != lowercase(&word);
                is_changed |= is_stop_word && position >= 2 || word != unescape(&without_escapes(written));
            }
            words.push(word);
        }
        if is_changed {
            return Err(at.quirk("would look for another tag than this one", ESCAPE));
        }
        self.input = input;
        Ok(Some((words.join(&b' '), stars)))
    }

    fn literal_tag(&mut self) -> Result<(Vec<u8>, Stars)> {
        let input = &mut self.input;
        let before = input.take_bytes("*");
        let written = input.quoted().or_else(|| input.until(b"|}*{").filter(|tag| !tag.is_empty()));
        let tag = unescape(written.ok_or_else(|| input.syntax_error())?);
        let after = input.take_bytes("*");
        Ok((if after { tag } else { tag.trim_ascii_end().to_vec() }, Stars { before, after }))
    }
}

//! Parses the words and phrases of a query.

use std::rc::Rc;

use outboard_sdk::{Error, Result};

use super::clauses::{self, Stars, any};
use super::parse::{Parser, Scope, TERMS_MAX};
use super::scanner::{Scanner, Text, Token};
use super::tree::Clause;
use super::{Fields, Query};
use crate::fuzzy::{self, Fuzzy};
use crate::schema::Kind;
use crate::term::Role;
use crate::text::{self, is_in_word, lowercase, without_escapes};

pub(super) const NO_EMPTY: Error =
    Error::constant("ERR Use `INDEXEMPTY` in field creation in order to index and query for empty strings");

/// Maximum number of percent signs before a word, each of which allows one edit.
const EDITS_MAX: u8 = 3;

impl<'a> Parser<'a> {
    /// Parses a text that began at `at`. In dialect 1, adjacent words form one clause. It ends before
    /// a stop word, and before a number other than its first two members.
    pub(super) fn words(
        &mut self,
        scope: &Scope,
        text: Text<'a>,
        stars: Stars,
        at: Scanner<'a>,
    ) -> Result<Option<Clause>> {
        let mut all = Vec::from_iter(self.text(scope, text, stars, at)?);
        let is_member = |text, position| match text {
            Text::Word(word) => !self.schema.is_stop_word(&lowercase(word)),
            Text::Number(_) => position < 2,
            Text::Parameter(_) => true,
            Text::Quoted(_) => false,
        };
        let is_list = self.is_first_dialect() && stars == Stars::NONE && is_member(text, 0);
        while is_list
            && let Token::Text(text, Stars::NONE) = self.input.peek()
            && is_member(text, all.len())
        {
            let at = self.input;
            self.input.next();
            all.extend(self.text(scope, text, Stars::NONE, at)?);
        }
        let mut members = all.into_iter().map(Clause::of);
        let Some(mut list) = members.next() else { return Ok(None) };
        for member in members {
            list = list.and(member, self.settings.proximity)?;
        }
        Ok(Some(list))
    }

    /// Parses what follows the first percent sign of `%word%`. A stop word is sought too.
    pub(super) fn fuzzy(&mut self, scope: &Scope) -> Result<Query> {
        let mut edits = 1;
        while edits < EDITS_MAX && self.input.take(b'%') {
            edits += 1;
        }
        let at = self.input;
        let written = self.input.value()?;
        for _ in 0..edits {
            self.input.expect(b'%')?;
        }
        self.count_in(scope, written)?;
        let word = lowercase(&without_escapes(written));
        // RediSearch measures the distance from an empty text in bytes.
        let finds_empty_text = !self.is_first_dialect() && word.len() <= edits.into();
        let Some(fuzzy) = Fuzzy::new(&word, edits, finds_empty_text) else {
            return Err(at.error(&format!("Expected a fuzzy word of at most {} characters", fuzzy::CHARACTERS_MAX)));
        };
        Ok(Query::Fuzzy { fields: Rc::clone(&scope.fields), fuzzy: Box::new(fuzzy) })
    }

    fn text(&mut self, scope: &Scope, text: Text<'a>, stars: Stars, at: Scanner<'a>) -> Result<Option<Query>> {
        let written = self.input.resolve(text)?;
        self.count_in(scope, written)?;
        let word = lowercase(&without_escapes(written));
        let is_cut = self.input.rest.first().is_some_and(|next| is_in_word(*next));
        Ok(Some(match text {
            Text::Number(_) if is_cut && stars == Stars::NONE && word.ends_with(b"inf") => {
                return Err(at.quirk("takes the beginning of this word for infinity", "put the word into parentheses"));
            }
            _ if word.is_empty() => {
                if !scope.fields.iter().any(|field| self.schema.attributes[*field].indexes_empty) {
                    return Err(NO_EMPTY);
                }
                Query::word(Role::Value, word, &scope.fields)
            }
            _ if stars != Stars::NONE => partial(scope, &word, stars),
            Text::Quoted(_) => return self.phrase(scope, written),
            Text::Number(_) => Query::word(Role::Value, word, &scope.fields),
            // A parameter is sought even if it is a stop word.
            Text::Parameter(_) if !self.is_first_dialect() => self.stemmed(scope, word),
            _ if self.schema.is_stop_word(&word) => return Ok(None),
            Text::Word(_) | Text::Parameter(_) => self.stemmed(scope, word),
        }))
    }

    fn count_in(&mut self, scope: &Scope, word: &[u8]) -> Result<()> {
        (0..scope.fields.len().max(1)).try_for_each(|_| self.count(word.len()))
    }

    /// A field has this word, another word with its stem, or the stem itself. The latter also counts
    /// in a field with NOSTEM, unless the query names its fields.
    fn stemmed(&self, scope: &Scope, word: Vec<u8>) -> Query {
        let mut forms = vec![Query::word(Role::Value, word.clone(), &scope.fields)];
        if !self.settings.is_verbatim {
            let is_stemmed = |field: &usize| self.schema.attributes[*field].kind == Kind::Text { is_stemmed: true };
            let stemmed: Fields = scope.fields.iter().copied().filter(is_stemmed).collect();
            let stem = self.settings.language.unwrap_or(self.schema.extensions.language).stem(&word);
            forms.push(Query::word(Role::Stem, stem.clone().unwrap_or(word), &stemmed));
            let fields = if scope.is_named { &stemmed } else { &scope.fields };
            forms.extend(stem.map(|stem| Query::word(Role::Value, stem, fields)));
        }
        any(forms)
    }

    fn phrase(&mut self, scope: &Scope, text: &'a [u8]) -> Result<Option<Query>> {
        let written = if self.is_first_dialect() { self.tokens(text) } else { Some(pieces(text)) };
        let mut words: Vec<Vec<u8>> = match written {
            Some(words) => words.into_iter().map(|word| lowercase(&without_escapes(word))).collect(),
            None => text::words(text).take(TERMS_MAX + 1).collect(),
        };
        words.iter().try_for_each(|word| self.count_in(scope, word))?;
        // Documents are compared without their stop words too.
        words.retain(|word| !self.schema.is_stop_word(word));
        Ok(match words.len() {
            // Leaving the clause out would widen a filter.
            0 if !self.is_first_dialect() => Some(any(Vec::new())),
            0 | 1 => words.pop().map(|word| Query::word(Role::Value, word, &scope.fields)),
            _ => Some(Query::Phrase { fields: Rc::clone(&scope.fields), words }),
        })
    }

    /// The words of a phrase in dialect 1, unless it has operators.
    fn tokens(&self, phrase: &'a [u8]) -> Option<Vec<&'a [u8]>> {
        let (mut input, mut words) = (Scanner::new(phrase, self.settings), Vec::new());
        while words.len() <= TERMS_MAX && input.peek() != Token::End {
            let Token::Text(Text::Word(word) | Text::Number(word), Stars::NONE) = input.next() else { return None };
            words.push(word);
        }
        Some(words)
    }
}

/// A field has a word with this beginning, end or part. As for a fuzzy word, stems do not count.
fn partial(scope: &Scope, part: &[u8], stars: Stars) -> Query {
    Query::Partial(scope.fields.iter().map(|field| (*field, clauses::value(*field, part, stars))).collect())
}

/// The words of a phrase from dialect 2 on. Unlike in a document, `$` does not divide them.
fn pieces(phrase: &[u8]) -> Vec<&[u8]> {
    let mut is_escaped = false;
    let divides = |byte: &u8| {
        let divides = !is_escaped && !is_in_word(*byte) && !b"$\\".contains(byte);
        is_escaped = !is_escaped && *byte == b'\\';
        divides
    };
    phrase.split(divides).filter(|word| !word.is_empty()).take(TERMS_MAX + 1).collect()
}

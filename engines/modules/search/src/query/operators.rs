//! Parses the operators of a query, by their precedence in RediSearch.
//!
//! The group after an operator ends before the first token that [pulls](Parser::pull) no more than
//! the operator [holds](Parser::hold). The groups that have begun are kept in a list, and not on
//! the stack, because programs nest thousands of them. A clause that has only stop words is `None`,
//! and is left out.

use outboard_sdk::Result;

use super::Query;
use super::clauses::{Stars, any};
use super::parse::{Parser, Scope, TERMS_MAX};
use super::scanner::{Text, Token};
use super::tree::Clause;

/// Maximum number of groups that have begun and not ended. It bounds the memory. Each term can
/// stand behind an operator, a parenthesis and a field.
const OPEN_GROUPS_MAX: usize = 4 * TERMS_MAX;

#[derive(Copy, Clone)]
pub(super) enum Operator {
    Parenthesis,
    Optional,
    Not,
    Field,
    And,
    Or,
    /// From dialect 2 on, a second or later `|` after clauses that name no field. A field ends its
    /// group: `a|b|c @f:d` is `(a|b|c) @f:d`, although `a|b @f:d` is `a|(b @f:d)`.
    TextOr,
    /// The same after other clauses. Its group takes further alternatives until it names a field.
    MixedOr,
}

/// What the parser has read at the beginning of a clause.
pub(super) enum Beginning {
    /// The whole clause.
    Whole(Option<Clause>),
    /// An operator, whose group follows.
    Operator(Operator, Scope),
}

/// The clauses after an operator.
struct Group {
    after: Operator,
    scope: Scope,
    /// How many clauses had named a field when it began.
    field_clauses_before: usize,
    /// Whether the last operator within it was `|`.
    is_union: bool,
    /// What it has so far.
    clause: Option<Clause>,
}

impl Parser<'_> {
    /// Parses clauses up to the end of the query, to a KNN, or to a `)` that closes nothing.
    pub(super) fn expression(&mut self, scope: Scope) -> Result<Option<Clause>> {
        let mut outer = Vec::new();
        let mut group = self.begin(Operator::Parenthesis, scope);
        loop {
            let (operator, scope) = match self.beginning(&group.scope)? {
                Beginning::Operator(operator, scope) => (operator, scope),
                Beginning::Whole(clause) => {
                    group.clause = clause;
                    // End groups until one goes on.
                    loop {
                        if let Some(operator) = self.continuation(&mut group)? {
                            break (operator, group.scope.clone());
                        }
                        let Some(parent) = outer.pop() else { return Ok(group.clause) };
                        group = self.end(group, parent)?;
                    }
                }
            };
            if outer.len() == OPEN_GROUPS_MAX {
                let limit = format!("{OPEN_GROUPS_MAX} parentheses and operators inside each other");
                return Err(format!("ERR a query has at most {limit}; nest fewer clauses").into());
            }
            outer.push(group);
            group = self.begin(operator, scope);
        }
    }

    fn begin(&self, after: Operator, scope: Scope) -> Group {
        Group { after, scope, field_clauses_before: self.field_clauses, is_union: false, clause: None }
    }

    /// Takes the attributes after a clause, and the operator that continues its group. Returns
    /// `None` if the group ends here.
    fn continuation(&mut self, group: &mut Group) -> Result<Option<Operator>> {
        while self.pull() > self.hold(group.after) {
            let next = self.input.peek();
            let is_text = self.field_clauses == group.field_clauses_before;
            match (group.after, next) {
                (Operator::TextOr, Token::Field(_) | Token::Missing) if is_text => break,
                (Operator::MixedOr, Token::Sign(b'|')) if !is_text => break,
                (Operator::Field, Token::Arrow) if !self.is_first_dialect() => break,
                _ => {}
            }
            let was_union = std::mem::replace(&mut group.is_union, next == Token::Sign(b'|'));
            if next == Token::Arrow {
                self.apply_attributes(group.clause.as_mut())?;
                continue;
            }
            if !self.input.take(b'|') {
                return Ok(Some(Operator::And));
            }
            if !was_union || self.is_first_dialect() {
                return Ok(Some(Operator::Or));
            }
            return Ok(Some(if is_text { Operator::TextOr } else { Operator::MixedOr }));
        }
        Ok(None)
    }

    /// Applies the operator of a group that has ended, and returns the group around it.
    fn end(&mut self, group: Group, mut parent: Group) -> Result<Group> {
        if let Operator::Parenthesis = group.after {
            self.input.expect(b')')?;
        }
        let Some(mut clause) = group.clause else { return Ok(parent) };
        // Within fields that exclude each other, not even two negations match.
        let is_void = parent.scope.is_named && parent.scope.fields.is_empty();
        parent.clause = Some(match (group.after, parent.clause.take()) {
            (Operator::Not, _) => clause.under(Query::Not)?,
            (Operator::Optional, _) => clause.under(Query::Optional)?,
            (Operator::Field, _) => {
                clause.make_unit();
                clause
            }
            (Operator::Parenthesis, _) | (_, None) => clause,
            (Operator::And, Some(_)) if is_void => Clause::of(any(Vec::new())),
            (Operator::And, Some(first)) => first.and(clause, self.settings.proximity)?,
            (Operator::Or | Operator::TextOr | Operator::MixedOr, Some(first)) => first.or(clause)?,
        });
        Ok(parent)
    }

    fn hold(&self, operator: Operator) -> u8 {
        let [first, later] = match operator {
            Operator::Parenthesis | Operator::MixedOr => [0, 0],
            Operator::Optional => [1, 2],
            Operator::Not => [2, 2],
            Operator::Field => [3, 2],
            Operator::And => [3, 3],
            Operator::Or | Operator::TextOr => [4, 1],
        };
        if self.is_first_dialect() { first } else { later }
    }

    /// How strongly the next token attaches to what precedes it.
    fn pull(&mut self) -> u8 {
        let [first, later] = match self.input.peek() {
            Token::End | Token::Sign(b')') => [0, 0],
            Token::Arrow if self.input.rest[2..].trim_ascii_start().starts_with(b"[") => [0, 0],
            Token::Arrow => [5, 5],
            Token::Sign(b'|') => [4, 1],
            Token::Sign(b'~') => [1, 2],
            Token::Sign(b'-') | Token::Text(Text::Quoted(_), Stars::NONE) => [2, 2],
            Token::Sign(b'%') => [3, 3],
            Token::Sign(_) | Token::Field(_) | Token::Missing | Token::Text(Text::Word(_), Stars::NONE) => [3, 2],
            Token::Text(..) | Token::Wildcard => [3, 3],
        };
        if self.is_first_dialect() { first } else { later }
    }
}

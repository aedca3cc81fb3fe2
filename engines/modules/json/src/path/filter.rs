//! Filters, which the library checks and evaluates.
//!
//! The library gets the expression with its operands numbered: `@.price < 10 && @.tags[*]` becomes
//! `$[?@[0][0] < @[1][0] && @[2][*]]`. For each candidate, it gets a tree with the values of each
//! operand, such as `[[[8], [10], [[]]]]`. So the size of the tree does not depend on the rest of
//! the candidate.

use outboard_sdk::Result;
use serde_json::Value;
use serde_json_path::JsonPath;

use super::operand::{Need, RegexTest, Source};
use super::select::{Match, Walk};
use crate::text::Kind;

/// A part of a filter's text.
pub(super) enum Token {
    Operand(Source),
    Sign(&'static str),
    Function(&'static str),
}

pub(super) struct Filter {
    /// The number of the filter in its path.
    index: usize,
    expression: JsonPath,
    operands: Vec<(Source, Need)>,
}

/// The trees of a path's filters. They keep the operands that are the same for all candidates.
#[derive(Default)]
pub(super) struct Trees {
    by_filter: Vec<Option<Value>>,
    /// The size of the arrays and objects in all of them, in bytes of text.
    pub(super) compared_bytes: usize,
}

impl Filter {
    /// Checks an expression. An error says what is wrong with it.
    pub(super) fn new(index: usize, tokens: Vec<Token>) -> std::result::Result<Filter, String> {
        use Token::{Function, Operand, Sign};
        let mut tokens = combine_regex_tests(tokens)?;
        for at in 0..tokens.len() {
            match &tokens[at..] {
                // The library needs exponential time for nested functions. Only these make sense.
                [Function("length"), Sign("("), Function("value"), ..] => {}
                [Function("length" | "count" | "value"), Sign("("), Operand(_), Sign(")"), ..] => {}
                [Function(name), ..] => return Err(format!("wrong arguments for `{name}`")),
                _ => {}
            }
        }
        mirror_comparisons(&mut tokens);

        let needs: Vec<Need> = (0..tokens.len()).map(|at| need(&tokens, at)).collect();
        let (mut text, mut operands) = ("$[?".to_owned(), Vec::new());
        for (token, need) in tokens.into_iter().zip(needs) {
            match (token, need) {
                (Sign(word) | Function(word), _) => text += word,
                (Operand(Source::Literal(_)), Need::Existence | Need::Count) => return Err(INVALID.to_owned()),
                (Operand(Source::Regex(_)), Need::Count | Need::Scalar | Need::Everything) => {
                    return Err(INVALID.to_owned());
                }
                (Operand(source), _) => {
                    text += &format!("@[{}][{}]", operands.len(), if source.is_singular() { "0" } else { "*" });
                    operands.push((source, need));
                }
            }
        }
        // The library's error would describe a text that the client has not written.
        let expression = JsonPath::parse(&(text + "]")).map_err(|_| INVALID)?;
        Ok(Filter { index, expression, operands })
    }

    pub(super) fn accepts(&self, walk: &mut Walk, candidate: Match) -> Result<bool> {
        if walk.trees.by_filter.len() <= self.index {
            walk.trees.by_filter.resize(self.index + 1, None);
        }
        let kept = walk.trees.by_filter[self.index].take();
        let is_first = kept.is_none();
        let mut tree = kept.unwrap_or_else(|| vec![vec![Value::Array(Vec::new()); self.operands.len()]].into());

        let mut varying_bytes = 0;
        for ((source, need), values) in self.operands.iter().zip(slots(&mut tree)) {
            if is_first || source.varies() {
                let before = walk.trees.compared_bytes;
                source.push_values(*need, walk, candidate, values)?;
                varying_bytes += if source.varies() { walk.trees.compared_bytes - before } else { 0 };
            }
        }
        walk.charge(self.operands.len())?;
        let is_accepted = !self.expression.query(with_exact_order(&mut tree).as_ref().unwrap_or(&tree)).is_empty();

        for (_, values) in self.operands.iter().zip(slots(&mut tree)).filter(|((source, _), _)| source.varies()) {
            values.clear();
        }
        walk.trees.compared_bytes -= varying_bytes;
        walk.trees.by_filter[self.index] = Some(tree);
        Ok(is_accepted)
    }
}

const INVALID: &str = "the filter must test paths, or compare single values";

/// Returns the values of each operand in a filter's tree.
fn slots(tree: &mut Value) -> impl Iterator<Item = &mut Vec<Value>> {
    tree[0].as_array_mut().into_iter().flatten().filter_map(Value::as_array_mut)
}

/// Replaces each test with a regular expression by one operand.
fn combine_regex_tests(tokens: Vec<Token>) -> std::result::Result<Vec<Token>, String> {
    use Token::{Function, Operand, Sign};
    let mut out = Vec::with_capacity(tokens.len());
    for token in tokens {
        out.push(token);
        let (length, is_anchored) = match out[..] {
            [.., Operand(_), Sign("=~"), Operand(_)] => (3, false),
            [.., Function(name @ ("match" | "search")), Sign("("), Operand(_), Sign(","), Operand(_), Sign(")")] => {
                (6, name == "match")
            }
            _ => continue,
        };
        let test = out.split_off(out.len() - length).into_iter();
        let mut sources = test.filter_map(|token| if let Operand(source) = token { Some(source) } else { None });
        let (subject, pattern) = sources.next().zip(sources.next()).expect("both forms have two operands");
        out.push(Operand(Source::Regex(Box::new(RegexTest::new(subject, pattern, is_anchored)?))));
    }
    Ok(out)
}

/// Turns each `a > b` into `b < a`. The library takes `a > b` for true if the two differ but have no
/// order.
fn mirror_comparisons(tokens: &mut [Token]) {
    use Token::{Function, Operand, Sign};
    // The number of tokens of the first side of a comparison.
    let side = |tokens: &[Token]| match tokens {
        [Operand(_), ..] => Some(1),
        [Function(_), Sign("("), Operand(_), Sign(")"), ..] => Some(4),
        [Function(_), Sign("("), Function(_), Sign("("), Operand(_), Sign(")"), Sign(")"), ..] => Some(7),
        _ => None,
    };
    for start in 0..tokens.len() {
        let Some(left) = side(&tokens[start..]) else { continue };
        let [Sign(sign @ (">" | ">=")), rest @ ..] = &mut tokens[start + left..] else { continue };
        let Some(right) = side(rest) else { continue };
        *sign = if *sign == ">" { "<" } else { "<=" };
        let comparison = &mut tokens[start..=start + left + right];
        comparison.rotate_left(left);
        comparison[..=right].rotate_left(1);
    }
}

/// Tells from its neighbours how the operand at an index is used.
fn need(tokens: &[Token], at: usize) -> Need {
    use Token::{Function, Operand, Sign};
    let is_comparison = |sign| matches!(sign, "==" | "!=" | "<" | "<=" | ">" | ">=");
    let compared_with = |other: &Token| match other {
        Operand(Source::Literal(text)) if !Kind::of(text).is_container() => Need::Scalar,
        Operand(_) | Sign(_) | Function(_) => Need::Everything,
    };
    match (&tokens[..at], &tokens[at + 1..]) {
        ([.., Function("count"), Sign("(")], _) => Need::Count,
        ([.., Function(_), Sign("(")], _) => Need::Everything,
        ([.., other, Sign(sign)], _) | (_, [Sign(sign), other, ..]) if is_comparison(*sign) => compared_with(other),
        _ => Need::Existence,
    }
}

/// The library compares numbers as floats, so it can't tell neighbouring integers from 2^53 on
/// apart. If a tree has such integers, returns a copy in which floats of the same order stand for
/// all numbers of that size.
fn with_exact_order(tree: &mut Value) -> Option<Value> {
    const EXACT_MAX: f64 = (1u64 << 53) as f64;
    let magnitude = |values: &[Value]| {
        let [Value::Number(number)] = values else { return None };
        let rounded = number.as_f64().map(f64::abs).filter(|rounded| *rounded >= EXACT_MAX)?;
        Some((rounded.to_bits(), number.as_i128().map_or(rounded as u128, i128::unsigned_abs)))
    };
    let mut magnitudes: Vec<(u64, u128)> = slots(tree).filter_map(|values| magnitude(values)).collect();
    if magnitudes.len() < 2 {
        return None;
    }
    magnitudes.sort_unstable();
    let mut copy = tree.clone();
    for values in slots(&mut copy) {
        if let Some(own) = magnitude(values) {
            let rank = magnitudes.partition_point(|other| *other < own);
            values[0] = (EXACT_MAX + 2.0 * rank as f64).copysign(values[0].as_f64()?).into();
        }
    }
    Some(copy)
}

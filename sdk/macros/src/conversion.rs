//! The field `converts` of `engine!`. Each direction of a conversion becomes a `Plan` of the SDK.

use proc_macro2::{Span, TokenStream};
use quote::{quote, quote_spanned};
use syn::parse::{Parse, ParseStream};
use syn::punctuated::Punctuated;
use syn::spanned::Spanned;
use syn::{Error, Expr, Ident, Path, Result, Token, braced, parenthesized, token};

use crate::layout::Layout;

/// Conversions from and to another layout: `"kv/1" => (from_v1, to_v1)`, or
/// `"kv/1" => { forward: { rules }, back: { rules } }`. The way back is optional.
pub(crate) struct Conversion {
    pub(crate) other: Layout,
    forward: Plan,
    back: Option<Plan>,
}

/// The rules of one direction, and the function for all other tables.
#[derive(Default)]
struct Plan {
    rules: Vec<Rule>,
    others: Option<Path>,
}

/// `TABLES => action`, where the action may be wrapped in a fate: `altered(function)`.
struct Rule {
    tables: Expr,
    action: Action,
    fate: Option<TokenStream>,
}

enum Action {
    Copy,
    Ignore,
    Convert(Path),
    Rows(Box<Expr>),
    Merge { table: Box<Expr>, merge: Path, key_of: Option<Path> },
}

const FORMS: &str = "expected `(forward, back)` with one function for each direction, or \
                     `{ forward: { TABLE => function }, back: { TABLE => function } }`; the way back is optional";
const ACTIONS: &str = "expected a function, `rows(function)`, `merge(TABLE, function)`, `copied`, `rebuilt`, \
                       `dropped`, `dropped(function)` or `altered(function)`";
const MERGE: &str = "expected `merge(TABLE, function)`, or `merge(TABLE, function, key_of)` if the pieces have \
                     other keys than the merged record";

impl Parse for Conversion {
    fn parse(input: ParseStream<'_>) -> Result<Conversion> {
        let other = input.parse()?;
        input.parse::<Token![=>]>()?;
        let span = input.span();
        let (mut forward, mut back) = (None, None);
        let inner;
        if input.peek(token::Paren) {
            parenthesized!(inner in input);
            let functions = Punctuated::<Path, Token![,]>::parse_terminated(&inner)?;
            let mut plans = functions.into_iter().map(|function| Plan { rules: Vec::new(), others: Some(function) });
            (forward, back) = (plans.next(), plans.next());
            if plans.next().is_some() {
                return Err(Error::new(span, FORMS));
            }
        } else if input.peek(token::Brace) {
            braced!(inner in input);
            while !inner.is_empty() {
                let field: Ident = inner.parse().map_err(|error| Error::new(error.span(), FORMS))?;
                let plan = match field.to_string().as_str() {
                    "forward" => &mut forward,
                    "back" => &mut back,
                    _ => return Err(Error::new(field.span(), FORMS)),
                };
                inner.parse::<Token![:]>()?;
                if plan.replace(inner.parse()?).is_some() {
                    return Err(Error::new(field.span(), format!("duplicate field `{field}`")));
                }
                comma(&inner)?;
            }
        }
        Ok(Conversion { other, forward: forward.ok_or_else(|| Error::new(span, FORMS))?, back })
    }
}

fn comma(input: ParseStream<'_>) -> Result<()> {
    if input.is_empty() { Ok(()) } else { input.parse::<Token![,]>().map(drop) }
}

impl Parse for Plan {
    fn parse(input: ParseStream<'_>) -> Result<Plan> {
        if !input.peek(token::Brace) {
            return Err(input.error("expected rules in braces: `{ TABLE => function }`, or `{ _ => function }`"));
        }
        let rules;
        braced!(rules in input);
        let mut plan = Plan::default();
        while !rules.is_empty() {
            if plan.others.is_some() {
                return Err(rules.error("the rule for `_` must be the last one"));
            }
            let tables = rules.parse()?;
            rules.parse::<Token![=>]>()?;
            let written: Expr = rules.parse()?;
            match (tables, fate_and_action(&written)?) {
                (Expr::Infer(_), (None, Action::Convert(function))) => plan.others = Some(function),
                (Expr::Infer(_), (None, Action::Copy)) => {}
                (Expr::Infer(_), _) => {
                    let text = "`_` takes only a function of records; name each table that has any other rule";
                    return Err(Error::new_spanned(written, text));
                }
                (tables, (fate, action)) => plan.rules.push(Rule { tables, action, fate }),
            }
            comma(&rules)?;
        }
        Ok(plan)
    }
}

/// Splits `word` or `word(arguments)`. The word is empty for any other expression.
fn word_and_arguments(written: &Expr) -> (String, Option<Vec<&Expr>>) {
    if let Expr::Call(call) = written {
        return (word_and_arguments(&call.func).0, Some(call.args.iter().collect()));
    }
    (path(written, "").ok().and_then(|path| Some(path.get_ident()?.to_string())).unwrap_or_default(), None)
}

fn path(written: &Expr, expected: &str) -> Result<Path> {
    syn::parse2(quote!(#written)).map_err(|_| Error::new_spanned(written, expected))
}

fn fate_and_action(written: &Expr) -> Result<(Option<TokenStream>, Action)> {
    let (word, arguments) = word_and_arguments(written);
    let refuse = |text| Err(Error::new_spanned(written, text));
    let wrapped = |inner| match fate_and_action(inner)? {
        (None, action) => Ok(action),
        (Some(_), _) => Err(Error::new_spanned(written, "a table is only one of rebuilt, altered and dropped")),
    };
    Ok(match (word.as_str(), arguments.as_deref()) {
        ("copied", None) => (None, Action::Copy),
        ("rebuilt", None) => (Some(quote!(Rebuilt)), Action::Ignore),
        ("rebuilt", Some(_)) => {
            return refuse("`rebuilt` takes no function: the opposite direction derives the table from other ones");
        }
        ("dropped", None) => (Some(quote!(Dropped)), Action::Ignore),
        ("dropped", Some([inner])) => (Some(quote!(Dropped)), wrapped(inner)?),
        ("altered", Some([inner])) => (Some(quote!(Altered)), wrapped(inner)?),
        ("altered", _) => return refuse("`altered` needs the function that converts the table: `altered(function)`"),
        ("rows", Some([function])) => (None, Action::Rows(Box::new((*function).clone()))),
        ("merge", Some([table, merge, key_of @ ..])) if key_of.len() <= 1 => {
            let key_of = key_of.first().map(|key_of| path(key_of, MERGE)).transpose()?;
            (None, Action::Merge { table: Box::new((*table).clone()), merge: path(merge, MERGE)?, key_of })
        }
        ("merge", Some(_)) => return refuse(MERGE),
        _ => (None, Action::Convert(path(written, ACTIONS)?)),
    })
}

/// Returns the items that define `OUTBOARD_CONVERSIONS` and `OUTBOARD_PLANS`.
pub(crate) fn expand(conversions: &[Conversion], own: &Option<TokenStream>, declares_tables: bool) -> TokenStream {
    let (mut list, mut plans, mut checks) = (Vec::new(), Vec::new(), Vec::new());
    let function = |at: usize| quote!(|record, converted| OUTBOARD_PLANS[#at].convert(record, converted));
    let declared = optional(declares_tables.then(|| quote!(OUTBOARD_TABLES)));
    for Conversion { other, forward, back } in conversions {
        let merges = forward.merges() || back.as_ref().is_some_and(Plan::merges);
        let first = plans.len();
        let directions = [
            Some((forward, quote!(source: #other, target: #own), back.is_some().then_some(first + 1))),
            back.as_ref().map(|back| (back, quote!(source: #own, target: #other), Some(first))),
        ];
        for (plan, layouts, opposite) in directions.into_iter().flatten() {
            let at = plans.len();
            let convert = function(at);
            list.push(quote!(::outboard_sdk::Conversion { #layouts, convert: #convert }));
            let (opposite, is_back) = (optional(opposite.map(function)), at > first);
            plans.push(
                plan.expand(quote!(opposite: #opposite, merges: #merges, declared: #declared, is_back: #is_back)),
            );
            checks.extend(plan.rules.iter().enumerate().map(|(number, rule)| {
                let holds = quote!(OUTBOARD_PLANS[#at].has_new_tables(#number));
                quote_spanned!(rule.span()=> const _: () = assert!(#holds, "this direction names a table twice");)
            }));
        }
    }
    let count = plans.len();
    quote! {
        #[allow(dead_code, reason = "an engine may only list modules")]
        const OUTBOARD_CONVERSIONS: &[::outboard_sdk::Conversion] = &[#(#list),*];
        #[allow(dead_code, reason = "an engine need not have conversions")]
        static OUTBOARD_PLANS: [::outboard_sdk::plan::Plan; #count] = [#(#plans),*];
        #(#checks)*
    }
}

/// Statements that append the description of the conversions to `out`.
pub(crate) fn describe(conversions: &[Conversion]) -> TokenStream {
    let sdk = quote!(::outboard_sdk::describe);
    let plans = conversions.iter().flat_map(|conversion| std::iter::once(&conversion.forward).chain(&conversion.back));
    let described = plans.enumerate().map(|(at, Plan { rules, others })| {
        let others = if others.is_some() { "other" } else { "copies" };
        let rules = rules.iter().enumerate().map(|(number, rule)| {
            let action = match (&rule.action, &rule.fate) {
                (Action::Copy, None) => quote!("copies"),
                (Action::Rows(function), _) => quote!(&#sdk::rows_action(#function)),
                _ => quote!("other"),
            };
            quote!(#sdk::rule(out, OUTBOARD_PLANS[#at].rules[#number].tables, #action);)
        });
        quote!(#sdk::conversion(out, &OUTBOARD_CONVERSIONS[#at], #others); #(#rules)*)
    });
    described.collect()
}

fn optional(value: Option<TokenStream>) -> TokenStream {
    value.map_or_else(|| quote!(::core::option::Option::None), |value| quote!(::core::option::Option::Some(#value)))
}

fn number(table: &Expr) -> TokenStream {
    let reference = quote!(&(#table));
    quote_spanned!(table.span()=> ::outboard_sdk::plan::Named(#reference).table_number())
}

impl Plan {
    fn merges(&self) -> bool {
        self.rules.iter().any(|rule| matches!(rule.action, Action::Merge { .. }))
    }

    fn expand(&self, other_fields: TokenStream) -> TokenStream {
        let rules = self.rules.iter().map(Rule::expand);
        let others = self.others.as_ref().map_or_else(|| quote!(::outboard_sdk::plan::copy), |others| quote!(#others));
        quote!(::outboard_sdk::plan::Plan { rules: &[#(#rules),*], others: #others, #other_fields })
    }
}

impl Rule {
    fn span(&self) -> Span {
        self.tables.span()
    }

    fn expand(&self) -> TokenStream {
        let plan = quote!(::outboard_sdk::plan);
        let tables = &self.tables;
        let tables = if let Expr::Array(list) = tables {
            let numbers = list.elems.iter().map(number);
            quote!(&[#(#numbers),*])
        } else {
            let reference = quote!(const { &(#tables) });
            quote_spanned!(self.span()=> ::outboard_sdk::plan::Named(#reference).table_numbers())
        };
        let action = match &self.action {
            Action::Copy => quote!(Copy),
            Action::Rows(function) => {
                quote!(Convert(|record, converted| #plan::ConvertRow::convert_row(#function, record, converted)))
            }
            Action::Ignore => quote!(Convert(#plan::ignore)),
            Action::Convert(function) => quote!(Convert(#function)),
            Action::Merge { table, merge, key_of } => {
                let (table, key_of) = (number(table), optional(key_of.as_ref().map(|key_of| quote!(#key_of))));
                quote!(Merge(#plan::Merge { table: #table, merge: #merge, key_of: #key_of }))
            }
        };
        let fate = optional(self.fate.as_ref().map(|fate| quote!(#plan::Fate::#fate)));
        quote!(#plan::Rule { tables: #tables, action: #plan::Action::#action, fate: #fate })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_malformed_conversion_is_explained() {
        for (written, expected) in [
            ("()", "one function for each direction"),
            ("(a, b, c)", "one function for each direction"),
            ("convert", "one function for each direction"),
            ("{ ACCOUNTS => split }", "forward: { TABLE => function }"),
            ("{ back: {} }", "forward: { TABLE => function }"),
            ("{ forward: {}, forward: {} }", "duplicate field `forward`"),
            ("{ forward: convert }", "`{ _ => function }`"),
            ("{ forward: { _ => dropped } }", "name each table"),
            ("{ forward: { _ => convert, A => dropped } }", "must be the last one"),
            ("{ forward: { A => altered } }", "`altered(function)`"),
            ("{ forward: { A => rebuilt(convert) } }", "takes no function"),
            ("{ forward: { A => altered(dropped) } }", "only one of"),
            ("{ forward: { A => merge(join) } }", "`merge(TABLE, function)`, or"),
            ("{ forward: { A => split(convert) } }", "expected a function"),
        ] {
            let parsed = syn::parse_str::<Conversion>(&format!("\"a/1\" => {written}"));
            let error = parsed.err().map(|error| error.to_string()).unwrap_or_default();
            assert!(error.contains(expected), "{written}: {error}");
        }
    }
}

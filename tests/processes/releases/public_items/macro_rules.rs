//! Expands `macro_rules!`, with which the libraries define types, functions and implementations.

use proc_macro2::{Delimiter, Group, TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::parse::{ParseStream, Parser, discouraged::Speculative};

/// An element of the pattern or the body of a rule.
enum Element {
    Token(TokenTree),
    Group(Delimiter, Vec<Element>),
    Variable { name: String, kind: String },
    Repetition { inner: Vec<Element>, separator: Option<TokenTree> },
}

/// A variable, its round in each enclosing repetition, and its value.
type Capture = (String, Vec<usize>, TokenStream);

/// Returns the pattern and the body of each rule.
pub(super) fn rules(definition: &syn::Macro) -> Vec<(TokenStream, TokenStream)> {
    let content = |token| if let TokenTree::Group(group) = token { Some(group.stream()) } else { None };
    let groups: Vec<_> = definition.tokens.clone().into_iter().filter_map(content).collect();
    groups.chunks(2).map(|rule| (rule[0].clone(), rule[1].clone())).collect()
}

pub(super) fn expand(definition: &syn::Macro, arguments: &TokenStream) -> TokenStream {
    let apply = |(pattern, body)| {
        let captures = (|input: ParseStream| capture(&parse(pattern, true), input, &[])).parse2(arguments.clone());
        Some(substitute(&parse(body, false), &captures.ok()?, &[]))
    };
    rules(definition).into_iter().find_map(apply).unwrap_or_else(|| panic!("no rule matches `{arguments}`"))
}

fn parse(tokens: TokenStream, is_pattern: bool) -> Vec<Element> {
    let (mut tokens, mut elements) = (tokens.into_iter().peekable(), Vec::new());
    while let Some(token) = tokens.next() {
        elements.push(match (tokens.next_if(|_| token.to_string() == "$"), token) {
            (Some(TokenTree::Group(group)), _) => {
                let separator = tokens.next_if(|token| !matches!(&*token.to_string(), "*" | "+" | "?"));
                tokens.next();
                Element::Repetition { inner: parse(group.stream(), is_pattern), separator }
            }
            (Some(name), _) if name.to_string() == "crate" => Element::Token(name),
            (Some(name), _) => {
                let kind = if is_pattern { tokens.nth(1) } else { None };
                Element::Variable { name: name.to_string(), kind: quote!(#kind).to_string() }
            }
            (None, TokenTree::Group(group)) => Element::Group(group.delimiter(), parse(group.stream(), is_pattern)),
            (None, token) => Element::Token(token),
        });
    }
    elements
}

fn capture(pattern: &[Element], input: ParseStream, rounds: &[usize]) -> syn::Result<Vec<Capture>> {
    let takes = |input: ParseStream, token: &TokenTree| {
        input.parse::<TokenTree>().is_ok_and(|found| found.to_string() == token.to_string())
    };
    let mut captures = Vec::new();
    for element in pattern {
        match element {
            Element::Token(token) if takes(input, token) => {}
            Element::Token(_) => return Err(input.error("another token")),
            Element::Group(delimiter, inner) => {
                let group: Group = input.parse()?;
                if group.delimiter() != *delimiter {
                    return Err(input.error("another delimiter"));
                }
                captures.extend((|input: ParseStream| capture(inner, input, rounds)).parse2(group.stream())?);
            }
            Element::Variable { name, kind } => {
                let value = match kind.as_str() {
                    "ident" => input.parse::<syn::Ident>()?.into_token_stream(),
                    "literal" => input.parse::<syn::Lit>()?.into_token_stream(),
                    "lifetime" => input.parse::<syn::Lifetime>()?.into_token_stream(),
                    "ty" | "path" => input.parse::<syn::Type>()?.into_token_stream(),
                    "expr" => input.parse::<syn::Expr>()?.into_token_stream(),
                    "meta" => input.parse::<syn::Meta>()?.into_token_stream(),
                    "vis" => input.parse::<syn::Visibility>()?.into_token_stream(),
                    "tt" | "block" => input.parse::<TokenTree>()?.into_token_stream(),
                    _ => panic!("a macro takes a `{kind}`: add that kind here"),
                };
                captures.push((name.clone(), rounds.to_vec(), value));
            }
            Element::Repetition { inner, separator } => {
                for round in 0.. {
                    let ahead = input.fork();
                    if round > 0 && separator.as_ref().is_some_and(|separator| !takes(&ahead, separator)) {
                        break;
                    }
                    let Ok(more) = capture(inner, &ahead, &[rounds, &[round]].concat()) else { break };
                    captures.extend(more);
                    input.advance_to(&ahead);
                }
            }
        }
    }
    Ok(captures)
}

fn substitute(body: &[Element], captures: &[Capture], rounds: &[usize]) -> TokenStream {
    let tokens = |element: &Element| match element {
        Element::Token(token) => quote!(#token),
        Element::Group(delimiter, inner) => {
            Group::new(*delimiter, substitute(inner, captures, rounds)).into_token_stream()
        }
        Element::Variable { name, .. } => {
            let found = captures.iter().find(|(other, at, _)| other == name && rounds.starts_with(at));
            found.expect("the pattern has the variable").2.clone()
        }
        Element::Repetition { inner, separator } => {
            let mut parts = (0..)
                .map(|round| [rounds, &[round]].concat())
                .take_while(|rounds| captures.iter().any(|(name, at, _)| at.starts_with(rounds) && uses(inner, name)))
                .map(|rounds| substitute(inner, captures, &rounds));
            let first = parts.next();
            quote!(#first #(#separator #parts)*)
        }
    };
    body.iter().map(tokens).collect()
}

fn uses(body: &[Element], variable: &str) -> bool {
    body.iter().any(|element| match element {
        Element::Token(_) => false,
        Element::Variable { name, .. } => name == variable,
        Element::Group(_, inner) | Element::Repetition { inner, .. } => uses(inner, variable),
    })
}

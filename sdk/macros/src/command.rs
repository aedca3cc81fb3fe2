//! Implements `#[command(write)]` and `#[command(read)]`, each with an optional `name = "…"` and
//! `waits` and `finds_keys`. A write can also declare its [`KINDS`].

use proc_macro2::{Span, TokenStream};
use quote::{ToTokens, format_ident, quote};
use syn::ext::IdentExt;
use syn::parse::{Parse, ParseStream};
use syn::spanned::Spanned;
use syn::{Error, Expr, ExprLit, FnArg, Ident, ItemFn, Lit, LitStr, Meta, Result, Token, Type};

/// What a write can declare about its effect on space and queues.
const KINDS: [&str; 2] = ["frees", "takes"];
/// Kinds that the manual of 0.6.0 shows. They have no effect.
const FORMER_KINDS: [&str; 2] = ["feeds", "tracks"];

/// The arguments of the attribute.
pub(crate) struct Attribute {
    writes: bool,
    waits: bool,
    kinds: Vec<Ident>,
    name: Option<LitStr>,
}

impl Parse for Attribute {
    fn parse(input: ParseStream<'_>) -> Result<Attribute> {
        let direction = "expected #[command(read)] or #[command(write)]";
        let word: Ident = input.parse().map_err(|error| Error::new(error.span(), direction))?;
        let writes = match word.to_string().as_str() {
            "write" => true,
            "read" => false,
            _ => return Err(Error::new(word.span(), direction)),
        };
        let mut attribute = Attribute { writes, waits: false, kinds: Vec::new(), name: None };
        while input.parse::<Option<Token![,]>>()?.is_some() && !input.is_empty() {
            let key: Ident = input.call(Ident::parse_any)?;
            if key == "waits" {
                attribute.waits = true;
            } else if key == "finds_keys" {
                attribute.kinds.push(key);
            } else if KINDS.iter().any(|kind| key == kind) {
                if !writes {
                    return Err(Error::new(key.span(), format!("only a command that writes can declare `{key}`")));
                }
                attribute.kinds.push(key);
            } else if key == "name" {
                input.parse::<Token![=]>()?;
                attribute.name = Some(input.parse()?);
            } else if !FORMER_KINDS.iter().any(|kind| key == kind) {
                let known = "expected name = \"…\", waits, finds_keys, frees or takes";
                return Err(Error::new(key.span(), known));
            }
        }
        Ok(attribute)
    }
}

/// Returns the unchanged function and a type that describes the command, for `engine!`.
pub(crate) fn expand(attribute: &Attribute, function: &ItemFn) -> Result<TokenStream> {
    refuse_what_cannot_run(function)?;
    let ident = &function.sig.ident;
    let visibility = &function.vis;
    let name = command_name(attribute, ident)?;
    let types = argument_types(function)?;
    let summary = with_usage(&summary(function)?, types.last());

    let places: Vec<Ident> = (0..types.len()).map(|place| format_ident!("argument_{place}")).collect();
    let parsed: Vec<TokenStream> = types.iter().map(|kind| kind.owned.to_token_stream()).collect();
    let passed =
        types.iter().zip(&places).map(|(kind, place)| if kind.borrowed { quote!(&#place) } else { quote!(#place) });
    let (variant, store) = if attribute.writes {
        (quote!(Write), quote!(&mut ::outboard_sdk::Store<'_>))
    } else {
        (quote!(Read), quote!(&::outboard_sdk::View<'_>))
    };
    // The second word of a subcommand is an argument that the function does not see.
    let (second_word, first_spec) =
        if name.contains('|') { (quote!(args.take()?;), quote!(ONE)) } else { (quote!(), quote!(EMPTY)) };
    let waits = attribute.waits.then(|| quote!(| ::outboard_sdk::engine::WAITS));
    let kinds = attribute.kinds.iter().map(|kind| format_ident!("{}", kind.to_string().to_ascii_uppercase()));
    let function = crate::print::redirect(function.to_token_stream());

    Ok(quote! {
        #function

        #[doc(hidden)]
        #[allow(non_camel_case_types)]
        #visibility struct #ident {}

        impl ::outboard_sdk::CommandDefinition for #ident {
            const COMMAND: ::outboard_sdk::Command = {
                fn outboard_run(
                    store: #store,
                    mut args: ::outboard_sdk::Args,
                ) -> ::outboard_sdk::Result<::std::vec::Vec<u8>> {
                    #second_word
                    #(let #places = <#parsed as ::outboard_sdk::FromArgs>::from_args(&mut args)?;)*
                    args.finish()?;
                    let reply = #ident(store, #(#passed),*)?;
                    ::core::result::Result::Ok(::outboard_sdk::reply::encode(&reply))
                }
                ::outboard_sdk::Command {
                    name: #name,
                    summary: #summary,
                    arguments: ::outboard_sdk::ArgumentSpec::#first_spec
                        #(.then(<#parsed as ::outboard_sdk::FromArgs>::SPEC))*,
                    run: ::outboard_sdk::Handler::#variant(outboard_run),
                    code: ::outboard_sdk::engine::name_code(#name.as_bytes()) #waits
                        #(| ::outboard_sdk::engine::#kinds)*,
                }
            };
        }
    })
}

/// The type to parse an argument into, and whether the function takes it by reference.
struct ArgumentType {
    owned: TokenStream,
    borrowed: bool,
}

/// Returns the types of all parameters except the first one, which is the store or the view.
fn argument_types(function: &ItemFn) -> Result<Vec<ArgumentType>> {
    let mut inputs = function.sig.inputs.iter();
    if inputs.next().is_none() {
        let what = "the first parameter of a command must be `store: &mut Store` or `store: &View`";
        return Err(Error::new(function.sig.paren_token.span.join(), what));
    }
    inputs.map(argument_type).collect()
}

fn argument_type(input: &FnArg) -> Result<ArgumentType> {
    let FnArg::Typed(input) = input else {
        return Err(Error::new(input.span(), "a command can't have a `self` parameter"));
    };
    let Type::Reference(reference) = &*input.ty else {
        return Ok(ArgumentType { owned: input.ty.to_token_stream(), borrowed: false });
    };
    let element = &*reference.elem;
    let owned = if let Type::Slice(slice) = element {
        let of = &slice.elem;
        quote!(::std::vec::Vec<#of>)
    } else if matches!(element, Type::Path(path) if path.path.is_ident("str")) {
        quote!(::std::string::String)
    } else {
        element.to_token_stream()
    };
    Ok(ArgumentType { owned, borrowed: true })
}

fn refuse_what_cannot_run(function: &ItemFn) -> Result<()> {
    let signature = &function.sig;
    if let Some(token) = signature.asyncness {
        return Err(Error::new(token.span(), "a command can't be async"));
    }
    if signature.generics.type_params().next().is_some() {
        return Err(Error::new(signature.generics.span(), "a command can't have type parameters"));
    }
    Ok(())
}

/// Returns the command's name, in the characters that the host accepts.
fn command_name(attribute: &Attribute, ident: &Ident) -> Result<String> {
    let (name, span) = match &attribute.name {
        Some(name) => (name.value(), name.span()),
        None => (ident.unraw().to_string(), ident.span()),
    };
    let name = name.to_ascii_uppercase();
    let fits = |byte: u8| byte.is_ascii_uppercase() || byte.is_ascii_digit() || matches!(byte, b'_' | b'-' | b'.');
    if name.splitn(2, '|').any(|word| word.is_empty() || !word.bytes().all(fits)) {
        let rule = "a command's name consists of ASCII letters, digits, '_', '-' and '.', or is two such words with \
                    '|' between them";
        return Err(Error::new(span, rule));
    }
    Ok(name)
}

/// Returns the first paragraph of the doc comment as one line.
fn summary(function: &ItemFn) -> Result<String> {
    let mut summary = String::new();
    for attribute in function.attrs.iter().filter(|attribute| attribute.path().is_ident("doc")) {
        let Meta::NameValue(doc) = &attribute.meta else { continue };
        let Expr::Lit(ExprLit { lit: Lit::Str(line), .. }) = &doc.value else { continue };
        let line = line.value();
        let line = line.trim();
        if line.is_empty() {
            break;
        }
        summary.push_str(if summary.is_empty() { "" } else { " " });
        summary.push_str(line);
    }
    if summary.is_empty() {
        let what = "a command needs a doc comment, whose first paragraph is the help text for users: \
                    /// NAME argument -- what it does";
        return Err(Error::new(Span::call_site(), what));
    }
    Ok(summary)
}

/// Returns an expression for the summary with the options that the last parameter takes.
fn with_usage(summary: &str, last: Option<&ArgumentType>) -> TokenStream {
    let Some(ArgumentType { owned, .. }) = last else { return quote!(#summary) };
    let (usage, texts) = (quote!(::outboard_sdk::usage), quote!(#summary, <#owned as ::outboard_sdk::FromArgs>::USAGE));
    quote!(#usage::or(const { &#usage::with::<{ #usage::bytes_with(#texts) }>(#texts) }, #summary))
}

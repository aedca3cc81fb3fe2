//! The macros of the Outboard SDK. Engines import them from `outboard_sdk`, which documents them.
//!
//! `#[command]` leaves its function unchanged and adds a type with the same name that describes the
//! command. (In Rust, functions and types have separate namespaces.) `engine!` collects these
//! types. The derives list the fields of a type for the traits of `outboard_sdk`.

mod categories;
mod command;
mod conversion;
mod deprecated;
mod engine;
mod extension;
mod field;
mod hook;
mod import;
mod layout;
mod mark;
mod names;
mod options;
mod print;
mod renamed;
mod reply;
mod row;
mod tables;
mod triggers;

use proc_macro::TokenStream;
use quote::ToTokens;

/// Turns a function into a command. See `outboard_sdk`.
#[proc_macro_attribute]
pub fn command(attribute: TokenStream, item: TokenStream) -> TokenStream {
    let function = syn::parse_macro_input!(item as syn::ItemFn);
    let made = syn::parse(attribute).and_then(|attribute| command::expand(&attribute, &function));
    or_unchanged(made, &function)
}

/// Turns a function into a hook. See `outboard_sdk`.
#[proc_macro_attribute]
pub fn hook(attribute: TokenStream, item: TokenStream) -> TokenStream {
    let function = syn::parse_macro_input!(item as syn::ItemFn);
    or_unchanged(hook::expand(attribute.into(), &function), &function)
}

/// Keeps the function if there is an error. Otherwise, each use of it would cause another error.
fn or_unchanged(made: syn::Result<proc_macro2::TokenStream>, function: &syn::ItemFn) -> TokenStream {
    made.unwrap_or_else(|error| {
        let mut tokens = error.into_compile_error();
        function.to_tokens(&mut tokens);
        tokens
    })
    .into()
}

/// Turns the crate into an engine. See `outboard_sdk`.
#[proc_macro]
pub fn engine(input: TokenStream) -> TokenStream {
    syn::parse(input)
        .map(|engine: engine::Engine| engine.expand())
        .unwrap_or_else(syn::Error::into_compile_error)
        .into()
}

/// Turns the crate into a module. See `outboard_sdk`.
#[proc_macro]
pub fn module(input: TokenStream) -> TokenStream {
    syn::parse::Parser::parse(engine::Engine::parse_module, input)
        .map_or_else(syn::Error::into_compile_error, engine::Engine::expand)
        .into()
}

/// Lets a table hold a struct. See `outboard_sdk`.
#[proc_macro_derive(Row, attributes(key, index, unique, added, renamed_from))]
pub fn row(item: TokenStream) -> TokenStream {
    derive(item, row::expand)
}

/// Lets a type be a field of a row. See `outboard_sdk`.
#[proc_macro_derive(Field, attributes(added, renamed_from))]
pub fn field(item: TokenStream) -> TokenStream {
    derive(item, field::expand)
}

/// Lets a command return a type. See `outboard_sdk`.
#[proc_macro_derive(Reply)]
pub fn reply(item: TokenStream) -> TokenStream {
    derive(item, reply::expand)
}

/// Parses options in words. See `outboard_sdk`.
#[proc_macro_derive(Options, attributes(option))]
pub fn options(item: TokenStream) -> TokenStream {
    derive(item, options::expand)
}

fn derive(item: TokenStream, expand: fn(&syn::DeriveInput) -> syn::Result<proc_macro2::TokenStream>) -> TokenStream {
    syn::parse(item).and_then(|item| expand(&item)).unwrap_or_else(syn::Error::into_compile_error).into()
}

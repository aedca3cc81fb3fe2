//! Implements `extends` in `engine!`: replaces the fields that the author has written with those of
//! the base and the extension together.

use proc_macro2::{Span, TokenStream};
use quote::quote;
use syn::{Error, Expr, ExprLit, Lit, Result, parse_quote};

use crate::engine::{Commands, Engine};
use crate::layout::Layout;

/// Gives an extension its default layout, and refuses the fields that only a base can have.
pub(crate) fn complete(engine: &mut Engine) -> Result<()> {
    if engine.extends.is_none() {
        return Ok(());
    }
    if let Some(databases) = &engine.databases {
        return Err(Error::new_spanned(databases, "an extension has the databases of the engine that it extends"));
    }
    if let Some(storage) = &engine.storage {
        return Err(Error::new_spanned(storage, "an engine that extends another cannot have a `storage`"));
    }
    if let (None, Some(Expr::Lit(ExprLit { lit: Lit::Str(name), .. }))) = (&engine.layout, &engine.name) {
        engine.layout = Some(Layout::first(name.value()));
    }
    engine.layout.as_ref().map(drop).ok_or_else(|| Error::new(Span::call_site(), "missing field `layout`"))
}

/// Rewrites the fields, and returns the items to which they then refer.
pub(crate) fn expand(engine: &mut Engine) -> TokenStream {
    let Some(base) = &engine.extends else { return TokenStream::new() };
    let definition = quote!(::outboard_sdk::extension::definition);
    let exported = quote!(<#base as ::outboard_sdk::guest::ExportedEngine>);
    let layout = &engine.layout;
    let commands = engine.commands.replace(Commands::Shared(parse_quote!(OUTBOARD_COMMANDS)));
    let open = engine.open.replace(parse_quote!(#definition::open::<OutboardExtension>));
    let open = open.map_or_else(|| quote!(None), |open| quote!(Some(#open)));
    let reports_keys = engine.reports_keys.replace(parse_quote!(#exported::REPORTS_KEYS));
    let reports_keys = reports_keys.unwrap_or_else(|| parse_quote!(false));
    let caches = engine.caches.iter();
    engine.caches = Some(parse_quote!(#exported::ENGINE.caches #(|| #caches)*));
    engine.long_arguments.get_or_insert_with(|| parse_quote!(#exported::LONG_ARGUMENTS));
    engine.databases = Some(parse_quote!(#exported::DATABASES));
    let items = quote! {
        struct OutboardExtension;
        impl #definition::Extension for OutboardExtension {
            type Base = #base;
            const OWN_LAYOUT: ::outboard_sdk::Layout = #layout;
            const COMMANDS: &'static [::outboard_sdk::Command] = #commands;
            const OPEN: ::core::option::Option<::outboard_sdk::engine::Open> = ::core::option::Option::#open;
            const REPORTS_KEYS: bool = #reports_keys;
        }
        const OUTBOARD_COMMANDS: &[::outboard_sdk::Command] =
            &#definition::commands::<OutboardExtension, { #definition::command_count::<OutboardExtension>() }>();
    };
    let converted = engine.converts.iter_mut().flatten().map(|conversion| &mut conversion.other);
    engine.layout.iter_mut().chain(engine.reads.iter_mut().flatten()).chain(converted).for_each(Layout::add_base);
    items
}

/// Returns the list of layouts that the engine reads, with those of its base.
pub(crate) fn reads(base: Option<&syn::Path>, own: &[TokenStream]) -> TokenStream {
    let Some(base) = base else { return quote!(&[#(#own),*]) };
    let count = own.len();
    let count = quote!(<#base as ::outboard_sdk::guest::ExportedEngine>::ENGINE.reads.len() + #count);
    quote!(&::outboard_sdk::extension::definition::reads::<OutboardExtension, { #count }>(&[#(#own),*]))
}

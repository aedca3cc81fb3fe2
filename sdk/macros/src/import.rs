//! Lists the declared tables of an engine for `outboard import`.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Expr, Path};

use crate::tables::Tables;

/// Returns the value of `ExportedEngine::IMPORTS`. `caches` is the field as the author has written
/// it.
pub(crate) fn expand(tables: Option<&Tables>, caches: Option<&Expr>, base: Option<&Path>) -> TokenStream {
    let sdk = quote!(::outboard_sdk::rows::import);
    let writes = tables.into_iter().flat_map(Tables::each).map(|(name, kind, number)| {
        let name = name.to_string();
        quote!((#name, |store, key, value| #sdk::Import::import(&<#kind>::declared(#number), store, key, value)))
    });
    let caches = caches.map_or_else(|| quote!(false), |caches| quote!(#caches));
    let base = base.map_or_else(
        || quote!(::core::option::Option::None),
        |base| quote!(<#base as ::outboard_sdk::guest::ExportedEngine>::IMPORTS),
    );
    quote! {
        ::core::option::Option::Some(&#sdk::Part {
            layout: ENGINE.layout,
            caches: #caches,
            tables: &[#(#writes),*],
            base: #base,
        })
    }
}

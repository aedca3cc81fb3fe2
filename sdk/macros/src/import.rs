//! Lists the declared tables of an engine for `outboard import`.

use proc_macro2::TokenStream;
use quote::quote;
use syn::Expr;

use crate::tables::Tables;

/// Returns the list with the name of each table and the function that writes to it.
pub(crate) fn tables(tables: Option<&Tables>) -> TokenStream {
    let sdk = quote!(::outboard_sdk::rows::import);
    let writes = tables.into_iter().flat_map(Tables::each).map(|(name, kind, number)| {
        let name = name.to_string();
        quote!((#name, |store, key, value| #sdk::Import::import(&<#kind>::declared(#number), store, key, value)))
    });
    quote!(&[#(#writes),*])
}

/// Returns the item `ExportedEngine::IMPORTS` of an engine without a base.
pub(crate) fn expand(declared: Option<&Tables>, caches: Option<&Expr>) -> TokenStream {
    let (part, option) = (quote!(::outboard_sdk::rows::import::Part), quote!(::core::option::Option));
    let (tables, caches) = (tables(declared), caches.map_or_else(|| quote!(false), |caches| quote!(#caches)));
    quote! {
        const IMPORTS: #option<&'static #part> =
            #option::Some(&#part { layout: ENGINE.layout, caches: #caches, tables: #tables, base: #option::None });
    }
}

//! The constant `MARK` of an engine, which `sdk/src/marks.rs` explains.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};

/// Returns the item for the implementation of `ExportedEngine`.
pub(crate) fn expand(
    name: &impl ToTokens,
    version: &impl ToTokens,
    base: Option<&TokenStream>,
    has_tables: bool,
    converts: usize,
) -> TokenStream {
    let (marks, option) = (quote!(::outboard_sdk::marks), quote!(::core::option::Option));
    let base = base.map_or(quote!(#option::None), Clone::clone);
    let tables = match has_tables {
        true => quote!(#marks::declared::<{ OUTBOARD_TABLES.len() }>(OUTBOARD_TABLES)),
        false => quote!([]),
    };
    quote! {
        const MARK: #option<&'static #marks::EngineMark> = #option::Some(&#marks::EngineMark {
            file: ::core::file!(),
            tables: &#tables,
            base: #base,
            name: #name,
            version: #version,
            converts: #converts,
        });
    }
}

//! Implements `#[hook(…)]`: a command with a reserved name and a fixed signature.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::{Error, Ident, ItemFn, Result, parse_quote};

/// Each hook with its signature in `outboard_sdk::hooks`, and the kind and the name of its command.
const HOOKS: [[&str; 4]; 9] = [
    ["housekeeping", "Housekeeping", "write", "HOUSEKEEPING"],
    ["housekeeping_due", "HousekeepingDue", "read", "HOUSEKEEPING-DUE"],
    ["before_watch", "BeforeWatch", "write", "HOUSEKEEPING-WATCH"],
    ["check_access", "CheckAccess", "read", "HOUSEKEEPING-CHECK"],
    ["is_deleted", "IsDeleted", "read", "HOUSEKEEPING-DELETED"],
    ["count_expiries", "Count", "read", "HOUSEKEEPING-EXPIRES"],
    ["count_scripts", "Count", "read", "HOUSEKEEPING-SCRIPTS"],
    ["get_settings", "GetSettings", "read", "HOUSEKEEPING-CONFIG_RO"],
    ["set_settings", "SetSettings", "write", "HOUSEKEEPING-CONFIG"],
];

pub(crate) fn expand(attribute: TokenStream, function: &ItemFn) -> Result<TokenStream> {
    let given = attribute.to_string();
    let Some([_, signature, kind, name]) = HOOKS.into_iter().find(|[hook, ..]| *hook == given) else {
        let known = HOOKS.map(|[hook, ..]| hook).join(", ");
        return Err(Error::new_spanned(attribute, format!("expected one of these hooks: {known}")));
    };
    let [signature, kind]: [Ident; 2] = [signature, kind].map(|word| format_ident!("{word}"));
    let (mut documented, summary) = (function.clone(), format!("{name} -- the node runs it."));
    documented.attrs.splice(..0, [parse_quote!(#[doc = #summary]), parse_quote!(#[doc = ""])]);
    let command = crate::command::expand(&parse_quote!(#kind, name = #name), &documented)?;
    let function = &function.sig.ident;
    Ok(quote! {
        #command
        const _: ::outboard_sdk::hooks::#signature = #function;
    })
}

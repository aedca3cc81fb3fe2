//! The attribute `#[renamed_from("old")]` of fields, members and variants.

use proc_macro2::TokenStream;
use quote::quote;
use syn::ext::IdentExt;
use syn::{Attribute, Error, Fields, Ident, LitStr, Result};

const FORM: &str = "expected #[renamed_from(\"old_name\")] before a named field or a variant";

/// The name in the first of these attributes.
pub(crate) fn first_name(attributes: &[Attribute]) -> Option<Ident> {
    old_name(attributes.iter().find(|attribute| attribute.path().is_ident("renamed_from"))?).ok()
}

/// A statement that adds the earlier names in these attributes to the shape of a key's value.
pub(crate) fn earlier_names(attributes: &[Attribute]) -> Result<TokenStream> {
    let mut names = String::new();
    for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("renamed_from")) {
        let old = old_name(attribute).map_err(|_| Error::new_spanned(attribute, FORM))?;
        names += &format!("|{}", old.unraw());
    }
    Ok(if names.is_empty() { quote!() } else { quote!(::outboard_sdk::describe::earlier_names(out, #names);) })
}

fn old_name(attribute: &Attribute) -> Result<Ident> {
    attribute.parse_args::<LitStr>()?.parse_with(Ident::parse_any)
}

/// Statements that describe the renames among the fields of a struct or of a variant.
pub(crate) fn of_fields(fields: &Fields) -> Result<TokenStream> {
    among(&fields.iter().map(|field| (field.ident.as_ref(), &field.attrs[..])).collect::<Vec<_>>())
}

/// The same for any names of one level, each with its attributes.
pub(crate) fn among(names: &[(Option<&Ident>, &[Attribute])]) -> Result<TokenStream> {
    let mut taken: Vec<String> = names.iter().filter_map(|(name, _)| Some((*name)?.unraw().to_string())).collect();
    let mut statements = TokenStream::new();
    for (name, attributes) in names {
        for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("renamed_from")) {
            let old = old_name(attribute);
            let (Ok(old), Some(new)) = (old, name) else { return Err(Error::new_spanned(attribute, FORM)) };
            let [old, new] = [&old, *new].map(|name| name.unraw().to_string());
            if taken.contains(&old) {
                let fault =
                    format!("the name `{old}` is still in use here; rename first, and use it in a later version");
                return Err(Error::new_spanned(attribute, fault));
            }
            statements.extend(quote!(::outboard_sdk::describe::renamed(out, #old, #new);));
            taken.push(old);
        }
    }
    Ok(statements)
}

//! Implements `#[derive(Row)]`, with the attributes `key`, `index`, `unique`, `added` and
//! `renamed_from`.

use proc_macro2::TokenStream;
use quote::{format_ident, quote, quote_spanned};
use syn::ext::IdentExt;
use syn::parse::ParseStream;
use syn::punctuated::Punctuated;
use syn::spanned::Spanned;
use syn::{Attribute, Data, DataStruct, DeriveInput, Error, Expr, Fields, Ident, Meta, Result, Token, Type};

use crate::names::{words, wrapped};

/// The longest tuple that the SDK accepts as a key.
const KEY_FIELDS_MAX: usize = 6;
/// The position of an index is stored in one byte.
const INDEXES_MAX: usize = 255;

#[derive(Copy, Clone)]
struct Column<'a> {
    name: &'a Ident,
    kind: &'a Type,
    is_key: bool,
    added: Option<&'a Attribute>,
}

struct Index<'a> {
    method: Ident,
    columns: Vec<Column<'a>>,
    is_unique: bool,
}

pub(crate) fn expand(input: &DeriveInput) -> Result<TokenStream> {
    let (columns, indexes) = parse(input)?;
    let (row, sdk) = (&input.ident, quote!(::outboard_sdk::rows));
    let (key, others): (Vec<Column<'_>>, Vec<Column<'_>>) = columns.iter().partition(|column| column.is_key);
    if !(1..=KEY_FIELDS_MAX).contains(&key.len()) {
        return Err(Error::new(row.span(), format!("mark 1 to {KEY_FIELDS_MAX} fields of a row with #[key]")));
    }
    let (sorted, compact) = (quote!(#sdk::Encoding::Sorted), quote!(#sdk::Encoding::Compact));
    let write = |columns: &[Column<'_>], encoding: &TokenStream| -> TokenStream {
        let names = columns.iter().map(|column| column.name);
        quote!(#(#sdk::Field::write(&self.#names, out, #encoding);)*)
    };
    let (write_key, write_value) = (write(&key, &sorted), write(&others, &compact));
    let reads = columns.iter().map(|Column { name, kind, is_key, .. }| match is_key {
        true => quote!(#name: <#kind as #sdk::Field>::read(key, #sorted)?),
        false => quote!(#name: <#kind as #sdk::Field>::read(value, #compact)?),
    });
    let write_indexes = indexes.iter().zip(0_u8..).map(|(index, position)| index.write(position));
    let descriptions = indexes.iter().map(|Index { columns, is_unique, .. }| {
        let fields = names(columns);
        quote!(#sdk::Index { fields: #fields, is_unique: #is_unique })
    });
    let (name, key_names, hash) = (words(row, ' '), names(&key), hash(&columns, &indexes));
    let key_type = nested(key.iter().map(|column| column.kind));
    let methods = methods(input, &key, &indexes);
    let description = describe(input, &columns, &indexes)?;
    Ok(quote! {
        #[automatically_derived]
        #[allow(unused_variables)]
        impl #sdk::Row for #row {
            type Key = #key_type;
            const SCHEMA: #sdk::Schema =
                #sdk::Schema { name: #name, key: #key_names, hash: #hash as u32, indexes: &[#(#descriptions),*] };

            fn write_key(&self, out: &mut ::std::vec::Vec<u8>) { #write_key }

            fn write_value(&self, out: &mut ::std::vec::Vec<u8>) { #write_value }

            fn write_index(&self, position: u8, out: &mut ::std::vec::Vec<u8>) -> bool {
                #(#write_indexes)*
                false
            }

            fn read(key: &mut &[u8], value: &mut &[u8]) -> ::core::option::Option<Self> {
                ::core::option::Option::Some(#row { #(#reads),* })
            }

            #description
        }

        #methods
    })
}

fn parse(input: &DeriveInput) -> Result<(Vec<Column<'_>>, Vec<Index<'_>>)> {
    let Data::Struct(DataStruct { fields: Fields::Named(fields), .. }) = &input.data else {
        return Err(Error::new(input.ident.span(), "a row is a struct with named fields"));
    };
    if !input.generics.params.is_empty() {
        return Err(Error::new(input.generics.span(), "a row can't have generic parameters"));
    }
    let (mut columns, mut indexes) = (Vec::new(), Vec::new());
    for (field, name) in fields.named.iter().filter_map(|field| Some((field, field.ident.as_ref()?))) {
        let key = field.attrs.iter().find(|attribute| attribute.path().is_ident("key"));
        key.map(|key| key.meta.require_path_only()).transpose()?;
        let added = field.attrs.iter().find(|attribute| attribute.path().is_ident("added"));
        if let Some((added, _)) = added.zip(key) {
            return Err(Error::new_spanned(added, "a field of the key has no default; a new key needs a conversion"));
        }
        let column = Column { name, kind: &field.ty, is_key: key.is_some(), added };
        columns.push(column);
        for (attribute, is_unique) in index_attributes(&field.attrs) {
            attribute.meta.require_path_only().map_err(|_| Error::new_spanned(attribute, FORMS))?;
            indexes.push(Index { method: format_ident!("by_{}", name), columns: vec![column], is_unique });
        }
    }
    if let Some(key) = input.attrs.iter().find(|attribute| attribute.path().is_ident("key")) {
        return Err(Error::new_spanned(key, "write #[key] before each field of the key"));
    }
    for (attribute, is_unique) in index_attributes(&input.attrs) {
        let (method, names) = attribute.parse_args_with(composite).map_err(|error| Error::new(error.span(), FORMS))?;
        let column = |name: &Ident| {
            let found = columns.iter().find(|column| column.name == name);
            found.copied().ok_or_else(|| Error::new(name.span(), format!("the row has no field `{name}`")))
        };
        indexes.push(Index { method, columns: names.iter().map(column).collect::<Result<_>>()?, is_unique });
    }
    for (position, Index { method, columns, .. }) in indexes.iter().enumerate() {
        let fault = if indexes[..position].iter().any(|earlier| earlier.method == *method) {
            format!("two indexes have the name `{method}`")
        } else if !method.to_string().starts_with("by_") {
            "the name of an index begins with `by_`".to_owned()
        } else if position >= INDEXES_MAX || columns.len() > KEY_FIELDS_MAX {
            format!("a row has at most {INDEXES_MAX} indexes, each with at most {KEY_FIELDS_MAX} fields")
        } else {
            continue;
        };
        return Err(Error::new(method.span(), fault));
    }
    Ok((columns, indexes))
}

const FORMS: &str =
    "expected #[index] or #[unique] before a field, or #[index(by_name: field, field)] before the struct";

/// The attributes that declare indexes, and whether each one is unique.
fn index_attributes(attributes: &[Attribute]) -> impl Iterator<Item = (&Attribute, bool)> {
    let all = attributes.iter().map(|attribute| (attribute, attribute.path().is_ident("unique")));
    all.filter(|(attribute, is_unique)| *is_unique || attribute.path().is_ident("index"))
}

/// Parses `by_name: field, field`.
fn composite(input: ParseStream<'_>) -> Result<(Ident, Punctuated<Ident, Token![,]>)> {
    let method = input.parse()?;
    input.parse::<Token![:]>()?;
    Ok((method, Punctuated::parse_separated_nonempty(input)?))
}

fn names(columns: &[Column<'_>]) -> String {
    columns.iter().map(|column| column.name.unraw().to_string()).collect::<Vec<_>>().join(" and ")
}

/// `(A, (B, ()))`.
fn nested<'a>(types: impl DoubleEndedIterator<Item = &'a Type>) -> TokenStream {
    types.rfold(quote!(()), |rest, first| quote!((#first, #rest)))
}

/// The hash of all that decides how rows and indexes are stored. It is stored, so it must not
/// change between versions of the SDK.
fn hash(columns: &[Column<'_>], indexes: &[Index<'_>]) -> TokenStream {
    let mut description = "row".to_owned();
    for Column { name, is_key, .. } in columns {
        description += &format!(" {}{}", if *is_key { "#" } else { "" }, name.unraw());
    }
    for index in indexes {
        description += &format!("; {}{}", index.kind(), index.marked_fields());
    }
    let types =
        columns.iter().map(|Column { kind, .. }| quote_spanned!(kind.span()=> <#kind as ::outboard_sdk::Field>::HASH));
    quote!(::outboard_sdk::rows::type_hash(#description, &[#(#types),*]))
}

/// The items that describe the fields and the indexes.
fn describe(input: &DeriveInput, columns: &[Column<'_>], indexes: &[Index<'_>]) -> Result<TokenStream> {
    let mut fields = Vec::new();
    if let Data::Struct(data) = &input.data {
        fields.push(crate::renamed::of_fields(&data.fields)?);
    }
    for Column { name, kind, is_key, added } in columns {
        let label = format!(" {}{}:", if *is_key { "#" } else { "" }, name.unraw());
        let default = added.map(default).transpose()?;
        let default = default.map_or_else(|| quote!(None), |default| quote!(Some(#default)));
        fields.push(quote!(::outboard_sdk::describe::field::<#kind>(out, #label, ::core::option::Option::#default);));
    }
    let mut lines = "\n".to_owned();
    for index in indexes {
        lines += &format!("{} {}{}\n", index.kind(), index.method, index.marked_fields());
    }
    let names = columns.iter().map(|column| column.name.unraw().to_string()).collect::<Vec<_>>().join(" ");
    Ok(quote! {
        const FIELDS: &'static str = #names;

        fn describe(out: &mut ::std::string::String) {
            #(#fields)*
            out.push_str(#lines);
        }
    })
}

/// The value that `#[added]` or `#[added(default = 3)]` gives a field in existing rows.
pub(crate) fn default(added: &Attribute) -> Result<TokenStream> {
    if let Meta::Path(_) = added.meta {
        return Ok(quote_spanned!(added.span()=> ::core::default::Default::default()));
    }
    let parsed = added.parse_args_with(|input: ParseStream<'_>| {
        input.parse::<Token![default]>()?;
        input.parse::<Token![=]>()?;
        input.parse::<Expr>()
    });
    let value = parsed.map_err(|_| Error::new_spanned(added, "expected #[added] or #[added(default = value)]"))?;
    // A string literal also stands for a `String`.
    let is_text = matches!(&value, Expr::Lit(syn::ExprLit { lit: syn::Lit::Str(_), .. }));
    Ok(if is_text { quote!(::core::convert::From::from(#value)) } else { quote!(#value) })
}

impl<'a> Index<'a> {
    fn kind(&self) -> &'static str {
        if self.is_unique { "unique" } else { "index" }
    }

    /// Each field after a space, and with a question mark if it is optional.
    fn marked_fields(&self) -> String {
        let mark = |kind| if wrapped(kind, "Option").is_some() { "?" } else { "" };
        self.columns
            .iter()
            .flat_map(|Column { name, kind, .. }| [format!(" {}", name.unraw()), mark(kind).into()])
            .collect()
    }

    /// The types of its fields. It has no row whose field is `None`, so they are not optional.
    fn types(&self) -> impl DoubleEndedIterator<Item = &'a Type> {
        self.columns.iter().map(|column| wrapped(column.kind, "Option").unwrap_or(column.kind))
    }

    fn write(&self, position: u8) -> TokenStream {
        let fields = self.columns.iter().map(|Column { name, kind, .. }| match wrapped(kind, "Option") {
            Some(_) => quote!(let ::core::option::Option::Some(field) = &self.#name else { return false };),
            None => quote!(let field = &self.#name;),
        });
        quote! {
            if position == #position {
                #(#fields ::outboard_sdk::Field::write(field, out, ::outboard_sdk::rows::Encoding::Sorted);)*
                return true;
            }
        }
    }
}

/// A trait with the methods of the indexes, and its implementation for the table.
fn methods(input: &DeriveInput, key: &[Column<'_>], indexes: &[Index<'_>]) -> Option<TokenStream> {
    let (row, visibility, sdk) = (&input.ident, &input.vis, quote!(::outboard_sdk::rows));
    let (mut signatures, mut bodies) = (Vec::new(), Vec::new());
    for (index, position) in indexes.iter().zip(0_u8..) {
        let (method, fields) = (&index.method, names(&index.columns));
        let order = nested(index.types().chain(key.iter().filter(|_| !index.is_unique).map(|column| column.kind)));
        let doc = format!("Iterates over the selected rows in the order of their {fields}.");
        signatures.push(quote! {
            #[doc = #doc]
            fn #method<'a, Form>(
                &self, store: &'a impl ::outboard_sdk::ReadAccess, selection: impl #sdk::Select<#order, Form>
            ) -> #sdk::Range<'a, #row, #order>
        });
        bodies.push(quote!(self.index_range(store, #position, selection)));
        if index.is_unique {
            let (get, doc) = (format_ident!("get_{method}"), format!("Returns the row with this {fields}."));
            signatures.push(quote! {
                #[doc = #doc]
                fn #get(&self, store: &impl ::outboard_sdk::ReadAccess, value: impl #sdk::ExactKey<#order>)
                    -> ::core::option::Option<#row>
            });
            bodies.push(quote!(self.index_get(store, #position, value)));
        }
    }
    let (name, doc) = (format_ident!("{}Indexes", row), format!("The indexes of a table of `{row}`."));
    (!indexes.is_empty()).then(|| {
        quote! {
            #[doc = #doc]
            #[allow(dead_code, clippy::type_complexity)]
            #visibility trait #name { #(#signatures;)* }

            #[automatically_derived]
            impl #name for #sdk::Rows<#row> { #(#signatures { #bodies })* }

            #[automatically_derived]
            impl #name for ::outboard_sdk::triggers::ReadOnlyRows<#row> { #(#signatures { #bodies })* }
        }
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_malformed_row_is_explained() {
        for (written, expected) in [
            ("struct A(u64);", "named fields"),
            ("struct A { a: u64 }", "with #[key]"),
            ("#[key(a)] struct A { a: u64 }", "before each field"),
            ("struct A<T> { #[key] a: T }", "generic"),
            ("struct A { #[key] a: u64, #[index(1)] b: u64 }", "before a field"),
            ("struct A { #[key] a: u64, #[index] #[unique] b: u64 }", "two indexes have the name `by_b`"),
            ("struct A { #[key] #[added] a: u64 }", "a new key needs a conversion"),
            ("struct A { #[key] a: u64, #[added(3)] b: u64 }", "#[added(default = value)]"),
            ("struct A { #[key] a: u64, #[renamed_from(c)] b: u64 }", "#[renamed_from(\"old_name\")]"),
            ("struct A { #[key] a: u64, #[renamed_from(\"a\")] b: u64 }", "`a` is still in use"),
            ("#[index(a, b)] struct A { #[key] a: u64, b: u64 }", "#[index(by_name: field, field)]"),
            ("#[index(by_c: c)] struct A { #[key] a: u64 }", "no field `c`"),
            ("#[index(get: a)] struct A { #[key] a: u64 }", "begins with `by_`"),
        ] {
            let error = super::expand(&syn::parse_str(written).unwrap()).unwrap_err().to_string();
            assert!(error.contains(expected), "{written}: {error}");
        }
    }
}

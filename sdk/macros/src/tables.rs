//! The field `tables` of `engine!`: `{ ORDERS: Rows<Order> = 0, … }`.

use proc_macro2::TokenStream;
use quote::{quote, quote_spanned};
use syn::parse::{Parse, ParseStream};
use syn::punctuated::Punctuated;
use syn::spanned::Spanned;
use syn::{Attribute, Error, Expr, Ident, Path, Result, Token, Type, Visibility, braced, parse_quote};

pub(crate) struct Tables(Punctuated<Table, Token![,]>);

struct Table {
    attributes: Vec<Attribute>,
    visibility: Visibility,
    name: Ident,
    kind: Type,
    number: Expr,
}

impl Parse for Tables {
    fn parse(input: ParseStream<'_>) -> Result<Tables> {
        let parse = || {
            let tables;
            braced!(tables in input);
            Punctuated::parse_terminated(&tables).map(Tables)
        };
        let form = "expected tables with a name, a type and a number: `{ ORDERS: Rows<Order> = 0, IDS: Counter = 1 }`";
        parse().map_err(|error| Error::new(error.span(), form))
    }
}

impl Parse for Table {
    fn parse(input: ParseStream<'_>) -> Result<Table> {
        let (attributes, visibility, name) = (input.call(Attribute::parse_outer)?, input.parse()?, input.parse()?);
        input.parse::<Token![:]>()?;
        let kind = input.parse()?;
        input.parse::<Token![=]>()?;
        Ok(Table { attributes, visibility, name, kind, number: input.parse()? })
    }
}

impl Tables {
    /// Statements that append the description of the tables to `out`.
    pub(crate) fn describe(&self) -> TokenStream {
        let described = self.0.iter().enumerate().map(|(position, Table { kind, .. })| {
            quote!(<#kind as ::outboard_sdk::rows::declared::TableType>::describe(out, &OUTBOARD_TABLES[#position]);)
        });
        described.collect()
    }

    /// The name, the type and the number of each table.
    pub(crate) fn each(&self) -> impl Iterator<Item = (&Ident, &Type, &Expr)> {
        self.0.iter().map(|table| (&table.name, &table.kind, &table.number))
    }

    /// Returns a constant for each table, their list `OUTBOARD_TABLES`, and its checks. Replaces
    /// `open` by a function that first checks the types of the stored rows.
    pub(crate) fn expand(&self, open: &mut Option<Path>) -> TokenStream {
        let sdk = quote!(::outboard_sdk::rows::declared);
        let (mut items, mut list) = (Vec::new(), Vec::new());
        for (position, Table { attributes, visibility, name, kind, number }) in self.0.iter().enumerate() {
            let (text, holds) = (name.to_string(), quote!(#sdk::has_own_number(OUTBOARD_TABLES, #position)));
            let twice = format!("{name} has the number of another table");
            items.push(quote!(#(#attributes)* #visibility const #name: #kind = <#kind>::declared(#number);));
            items.push(quote_spanned!(number.span()=> const _: () = assert!(#holds, #twice);));
            list.push(quote!(#sdk::Declared { name: #text, number: #number, hash: <#kind as #sdk::TableType>::HASH }));
        }
        let own_open = open.replace(parse_quote!(outboard_open)).map(|open| quote!(#open(view);));
        quote! {
            #(#items)*
            const OUTBOARD_TABLES: &[#sdk::Declared] = &[#(#list),*];

            fn outboard_open(view: &::outboard_sdk::View<'_>) {
                // A storage may have to be opened before it can be read.
                let storage = const { ENGINE.storage };
                let is_stored = storage.is_some();
                if is_stored { #own_open }
                #sdk::check_types(view, OUTBOARD_TABLES, storage);
                if !is_stored { #own_open }
            }
        }
    }
}

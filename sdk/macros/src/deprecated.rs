//! The fields of `engine!` in release cf07655: `schema`, `reads_schemas` and `migrate`.
//!
//! A schema is a layout that is named after the engine. Nodes treat an engine that was built with
//! that release in the same way, so the rebuilt engine can replace it.

use proc_macro2::TokenStream;
use quote::{quote, quote_spanned};
use syn::parse::ParseStream;
use syn::spanned::Spanned;
use syn::{Error, Expr, Ident, Path, Result};

use crate::engine::{list, once};

#[derive(Default)]
pub(crate) struct Schemas {
    schema: Option<Expr>,
    reads: Option<Vec<Expr>>,
    migrate: Option<Path>,
}

impl Schemas {
    /// Parses the value of one of the three fields.
    pub(crate) fn parse_field(&mut self, field: &Ident, input: ParseStream<'_>) -> Result<()> {
        match field.to_string().as_str() {
            "schema" => once(field, &mut self.schema, input.parse()?),
            "reads_schemas" => once(field, &mut self.reads, list(input)?),
            _ => once(field, &mut self.migrate, input.parse()?),
        }
    }

    /// Whether the engine has a schema. It cannot have a layout as well.
    pub(crate) fn replaces_layout(&self, has_layout: bool) -> Result<bool> {
        match &self.schema {
            Some(schema) if has_layout => Err(Error::new(schema.span(), "`layout` replaces `schema`: remove `schema`")),
            schema => Ok(schema.is_some()),
        }
    }

    /// The layout that `schema` stands for.
    pub(crate) fn layout(&self, name: &Option<Expr>) -> Option<TokenStream> {
        self.schema.as_ref().map(|number| layout(name, number))
    }

    /// The layouts that `reads_schemas` stands for.
    pub(crate) fn reads(&self, name: &Option<Expr>) -> Vec<TokenStream> {
        self.reads.iter().flatten().map(|number| layout(name, number)).collect()
    }

    /// Items that cause a warning about `schema`, and check the type of `migrate`.
    pub(crate) fn checks(&self) -> TokenStream {
        let warning = self.schema.as_ref().map(|schema| {
            quote_spanned! { schema.span()=> const _: () = ::outboard_sdk::engine::SCHEMA; }
        });
        let migrate = self.migrate.as_ref().map(|migrate| {
            quote_spanned! { migrate.span()=> const _: ::outboard_sdk::engine::Migrate = #migrate; }
        });
        quote!(#warning #migrate)
    }
}

fn layout(name: &Option<Expr>, number: &Expr) -> TokenStream {
    quote!(::outboard_sdk::Layout { name: #name, number: #number })
}

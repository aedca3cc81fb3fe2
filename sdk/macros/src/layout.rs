//! The name of a layout in `engine!`.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::parse::{Parse, ParseStream};
use syn::{Error, LitStr, Result};

/// A layout in the form `"kv/1"`.
pub(crate) struct Layout {
    name: String,
    number: u32,
}

impl Parse for Layout {
    fn parse(input: ParseStream<'_>) -> Result<Layout> {
        let text: LitStr = input.parse()?;
        let value = text.value();
        let parts = value.rsplit_once('/').and_then(|(name, number)| Some((name, number.parse().ok()?)));
        let Some((name, number)) = parts else {
            return Err(Error::new(text.span(), "a layout is a name, a slash and a number, such as \"kv/1\""));
        };
        Ok(Layout { name: name.to_owned(), number })
    }
}

impl ToTokens for Layout {
    fn to_tokens(&self, tokens: &mut TokenStream) {
        let Layout { name, number } = self;
        tokens.extend(quote!(::outboard_sdk::Layout { name: #name, number: #number }));
    }
}

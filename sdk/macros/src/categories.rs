//! Implements `categories: { "FT.DROPINDEX": [slow, dangerous] }` in `engine!` and `module!`.
//! Admission refuses a command or a category that does not exist.

use proc_macro2::TokenStream;
use quote::quote;
use syn::parse::{Parse, ParseStream};
use syn::punctuated::Punctuated;
use syn::{Error, Ident, LitStr, Result, Token, braced};

use crate::engine::list;

/// The ACL categories of some commands.
pub(crate) struct Categories(Punctuated<Line, Token![,]>);

/// A line of the description.
struct Line(String);

impl Parse for Categories {
    fn parse(input: ParseStream<'_>) -> Result<Categories> {
        let lines;
        braced!(lines in input);
        Punctuated::parse_terminated(&lines).map(Categories)
    }
}

impl Parse for Line {
    fn parse(input: ParseStream<'_>) -> Result<Line> {
        let command: LitStr = input.parse()?;
        input.parse::<Token![:]>()?;
        let names: Vec<String> = list::<Ident>(input)?.iter().map(Ident::to_string).collect();
        if names.is_empty() || command.value().contains(char::is_whitespace) {
            return Err(Error::new(
                command.span(),
                "expected a command and its categories: \"ORDER|PURGE\": [dangerous]",
            ));
        }
        Ok(Line(format!("categories {} {}\n", command.value().to_ascii_uppercase(), names.join(" "))))
    }
}

impl Categories {
    /// A statement that describes them.
    pub(crate) fn describe(&self) -> TokenStream {
        let text: String = self.0.iter().map(|Line(line)| line.as_str()).collect();
        quote!(out.push_str(#text);)
    }
}

//! Implements `on_change: { "pattern" => function, watches => function }`.

use proc_macro2::TokenStream;
use quote::quote;
use syn::parse::{Parse, ParseStream};
use syn::punctuated::Punctuated;
use syn::{Error, Ident, LitStr, Path, Result, Token, braced};

use crate::engine::Commands;

/// The triggers of an extension.
pub(crate) struct Triggers(Vec<Trigger>);

struct Trigger {
    /// `None` for the named watches.
    pattern: Option<LitStr>,
    function: Path,
}

impl Parse for Trigger {
    fn parse(input: ParseStream<'_>) -> Result<Trigger> {
        let span = input.span();
        let pattern: Option<LitStr> = input.parse()?;
        if pattern.is_none() && !input.parse::<Ident>().is_ok_and(|word| word == "watches") {
            return Err(Error::new(span, "expected a pattern such as \"user:*\", or `watches`"));
        }
        input.parse::<Token![=>]>()?;
        Ok(Trigger { pattern, function: input.parse()? })
    }
}

impl Parse for Triggers {
    fn parse(input: ParseStream<'_>) -> Result<Triggers> {
        let list;
        let braces = braced!(list in input);
        let all: Vec<Trigger> = Punctuated::<Trigger, Token![,]>::parse_terminated(&list)?.into_iter().collect();
        let pattern = |trigger: &Trigger| trigger.pattern.as_ref().map(LitStr::value);
        for (position, trigger) in all.iter().enumerate() {
            if all[..position].iter().any(|earlier| pattern(earlier) == pattern(trigger)) {
                return Err(Error::new_spanned(&trigger.function, "these keys already have a trigger"));
            }
        }
        if all.is_empty() {
            return Err(Error::new(braces.span.join(), "expected `\"pattern\" => function` or `watches => function`"));
        }
        Ok(Triggers(all))
    }
}

impl Triggers {
    /// Returns the items that define the triggers as `OUTBOARD_TRIGGERS`, and replaces the commands
    /// with those that also run the catch-up.
    pub(crate) fn expand(&self, base: &Path, commands: &mut Option<Commands>) -> TokenStream {
        let (definition, option) = (quote!(::outboard_sdk::triggers::definition), quote!(::core::option::Option));
        let own = commands.replace(Commands::Shared(syn::parse_quote!(OUTBOARD_WITH_CATCH_UP)));
        let declared = self.0.iter().map(|Trigger { pattern, function }| {
            let pattern = pattern.as_ref().map_or(quote!(#option::None), |pattern| quote!(#option::Some(#pattern)));
            quote!(#definition::Declared { pattern: #pattern, run: #function })
        });
        quote! {
            const OUTBOARD_TRIGGERS: &#definition::Triggers =
                &#definition::Triggers::new::<#base>(&[#(#declared),*], #own);
            const OUTBOARD_WITH_CATCH_UP: &[::outboard_sdk::Command] =
                &OUTBOARD_TRIGGERS.commands::<{ OUTBOARD_TRIGGERS.command_count() }>();
        }
    }
}

//! Implements the fields `derives`, `on_write` and `on_change`. Each lists triggers, in the long form
//! `function: { keys: […], … }` or in the short form `"pattern" => function`.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::parse::ParseStream;
use syn::punctuated::Punctuated;
use syn::{Error, Expr, Field, FieldsNamed, Ident, LitStr, Path, Result, Token, braced, bracketed, token};

use crate::engine::Commands;

/// The field that lists a trigger.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd)]
enum Kind {
    OnChange,
    Derives,
    OnWrite,
}

impl Kind {
    /// The error for a malformed trigger.
    fn forms(self) -> &'static str {
        match self {
            Kind::Derives => "expected `function: { keys: [\"user:*\"], tables: { TOTALS: Sums<String> } }`",
            Kind::OnWrite => "expected `\"user:*\" => function` or `watches => function`",
            Kind::OnChange => {
                "expected `function: { keys: [\"user:*\"], derives: { TOTALS: Table<i64> } }`, \
                 `\"user:*\" => function` or `watches => function`"
            }
        }
    }

    /// The error for an unknown field of the long form.
    fn fields(self) -> &'static str {
        match self {
            Kind::Derives => "expected `keys`, `key_type`, `tables` or `revision`",
            Kind::OnWrite => "expected `keys` or `key_type`; a function with tables belongs into `derives`",
            Kind::OnChange => "expected `keys`, `derives`, `definitions` or `revision`",
        }
    }
}

/// The triggers of an extension.
#[derive(Default)]
pub(crate) struct Triggers(Vec<Trigger>);

struct Trigger {
    kind: Kind,
    function: Path,
    /// Empty for the named watches, and with a type.
    patterns: BTreeSet<String>,
    key_type: Option<Path>,
    /// `None` in the short form of `on_change`.
    revision: Option<Expr>,
    /// By name, so that their order has no effect.
    tables: BTreeMap<String, Field>,
    own_tables: Option<Expr>,
    definitions: Option<Path>,
}

/// Parses a pattern, a list of patterns, or `watches`.
fn keys(input: ParseStream<'_>) -> Result<BTreeSet<String>> {
    let error = input.error("expected patterns such as [\"user:*\"], or `watches`");
    if input.peek(token::Bracket) {
        let list;
        bracketed!(list in input);
        let patterns = Punctuated::<LitStr, Token![,]>::parse_terminated(&list)?;
        return if patterns.is_empty() { Err(error) } else { Ok(patterns.iter().map(LitStr::value).collect()) };
    }
    match input.parse::<Option<LitStr>>()? {
        Some(pattern) => Ok([pattern.value()].into()),
        None if input.parse::<Ident>().is_ok_and(|word| word == "watches") => Ok(BTreeSet::new()),
        None => Err(error),
    }
}

fn last_name(path: &Path) -> String {
    path.segments.last().map(|segment| segment.ident.to_string()).unwrap_or_default()
}

impl Trigger {
    fn parse(kind: Kind, input: ParseStream<'_>) -> Result<Trigger> {
        let short = if input.peek2(Token![=>]) { Some((keys(input)?, input.parse::<Token![=>]>()?).0) } else { None };
        let function = input.parse().map_err(|error| Error::new(error.span(), kind.forms()))?;
        let (patterns, tables) = (short.clone().unwrap_or_default(), BTreeMap::new());
        let revision = (short.is_none() || kind != Kind::OnChange).then(|| syn::parse_quote!(1));
        let (key_type, own_tables, definitions) = (None, None, None);
        let trigger = Trigger { kind, function, patterns, key_type, revision, tables, own_tables, definitions };
        if short.is_some() { Ok(trigger) } else { trigger.with_fields(input) }
    }

    fn with_fields(mut self, input: ParseStream<'_>) -> Result<Trigger> {
        input.parse::<Token![:]>().map_err(|error| Error::new(error.span(), self.kind.forms()))?;
        let fields;
        braced!(fields in input);
        let mut given = BTreeSet::new();
        while !fields.is_empty() {
            let (name, _) = (fields.parse::<Ident>()?, fields.parse::<Token![:]>()?);
            match (&*name.to_string(), self.kind) {
                (twice, _) if !given.insert(twice.to_owned()) => {
                    return Err(Error::new(name.span(), "duplicate field"));
                }
                ("keys", _) => self.patterns = keys(&fields)?,
                ("key_type", Kind::Derives | Kind::OnWrite) => self.key_type = Some(fields.parse()?),
                ("tables", Kind::Derives) => self.parse_tables(&fields)?,
                ("derives", Kind::OnChange) if fields.peek(token::Brace) => self.parse_tables(&fields)?,
                ("derives", Kind::OnChange) => self.own_tables = Some(fields.parse()?),
                ("definitions", Kind::OnChange) => self.definitions = Some(fields.parse()?),
                ("revision", Kind::OnChange | Kind::Derives) => self.revision = Some(fields.parse()?),
                _ => return Err(Error::new(name.span(), self.kind.fields())),
            }
            if !fields.is_empty() {
                fields.parse::<Token![,]>()?;
            }
        }
        if self.definitions.is_some() && !self.patterns.is_empty() {
            return Err(Error::new_spanned(self.definitions, "only `keys: watches` have definitions"));
        }
        match (given.contains("keys"), &self.key_type) {
            (false, None) => Err(Error::new_spanned(self.function, "missing field `keys`")),
            (true, Some(key_type)) => Err(Error::new_spanned(key_type, "a trigger has `keys` or `key_type`, not both")),
            (true, None) | (false, Some(_)) => Ok(self),
        }
    }

    fn parse_tables(&mut self, input: ParseStream<'_>) -> Result<()> {
        let form = "expected tables with a name and a type, but no number: `{ USERS: Rows<User> }`";
        for table in input.parse::<FieldsNamed>().map_err(|error| Error::new(error.span(), form))?.named {
            if table.default.is_some() {
                return Err(Error::new_spanned(table, form));
            }
            if let Some(twice) = self.tables.insert(table.ident.to_token_stream().to_string(), table) {
                return Err(Error::new_spanned(twice, "two tables have this name"));
            }
        }
        Ok(())
    }

    /// Whether the same function has further patterns in the short form.
    fn is_continued_by(&self, other: &Trigger) -> bool {
        let is_short = |it: &Trigger| it.revision.is_none() || it.kind != Kind::OnChange && it.tables.is_empty();
        [self, other].iter().all(|it| is_short(it) && !it.patterns.is_empty())
            && self.kind == other.kind
            && self.function.to_token_stream().to_string() == other.function.to_token_stream().to_string()
    }

    /// Whether `triggers::status` or the stored progress would have to tell the two apart, and could not.
    fn clashes_with(&self, other: &Trigger) -> bool {
        let has_no_tables = self.tables.is_empty() && other.tables.is_empty();
        let [own_type, other_type] = [self, other].map(|it| it.key_type.as_ref().map(last_name));
        let share_keys = !self.patterns.is_disjoint(&other.patterns) || own_type.is_some() && own_type == other_type;
        [self, other].iter().all(|it| it.patterns.is_empty() && it.key_type.is_none())
            || self.kind == other.kind && has_no_tables && share_keys
    }
}

impl Triggers {
    /// Adds the triggers of a field of the macro.
    pub(crate) fn parse(&mut self, field: &Ident, input: ParseStream<'_>) -> Result<()> {
        let kind = match &*field.to_string() {
            "derives" => Kind::Derives,
            "on_write" => Kind::OnWrite,
            _ => Kind::OnChange,
        };
        let Triggers(all) = self;
        if all.iter().any(|earlier| earlier.kind == kind) {
            return Err(Error::new(field.span(), format!("duplicate field `{field}`")));
        }
        let list;
        let braces = braced!(list in input);
        if list.is_empty() {
            return Err(Error::new(braces.span.join(), kind.forms()));
        }
        while !list.is_empty() {
            let trigger = Trigger::parse(kind, &list)?;
            if !list.is_empty() {
                list.parse::<Token![,]>()?;
            }
            if all.iter().any(|earlier| earlier.clashes_with(&trigger)) {
                return Err(Error::new_spanned(&trigger.function, "these keys already have a trigger"));
            }
            match all.iter_mut().find(|earlier| earlier.is_continued_by(&trigger)) {
                Some(earlier) => earlier.patterns.extend(trigger.patterns),
                None => all.push(trigger),
            }
        }
        // A pattern means the first trigger that has it. Derived tables have a status of their own.
        all.sort_by_key(|trigger| (trigger.kind, !trigger.tables.is_empty()));
        Ok(())
    }

    /// Returns the items that define the triggers as `OUTBOARD_TRIGGERS` and their tables, and replaces
    /// the commands with those that also run the catch-up.
    pub(crate) fn expand(&self, base: &Path, commands: &mut Option<Commands>) -> TokenStream {
        let (sdk, option) = (quote!(::outboard_sdk::triggers), quote!(::core::option::Option));
        let optional =
            |value: Option<TokenStream>| value.map_or(quote!(#option::None), |it| quote!(#option::Some(#it)));
        let layout = quote!(<OutboardExtension as ::outboard_sdk::extension::definition::Extension>::LAYOUT);
        let own = commands.replace(Commands::Shared(syn::parse_quote!(OUTBOARD_WITH_CATCH_UP)));
        let (mut constants, mut declared) = (Vec::new(), Vec::new());
        for (trigger, Trigger { kind, function, patterns, key_type, revision, tables, own_tables, definitions }) in
            self.0.iter().enumerate()
        {
            let (variant, constant) = match kind {
                Kind::Derives => (quote!(Derives), quote!(DerivedTable)),
                Kind::OnWrite => (quote!(OnWrite), quote!()),
                Kind::OnChange => (quote!(OnChange), quote!(Derived)),
            };
            constants.extend(tables.values().zip(0_u32..).map(|(Field { attrs, vis, ident, ty, .. }, position)| {
                let value = quote!(#sdk::#constant::declared(#layout, #trigger, #position));
                quote!(#(#attrs)* #vis const #ident: #sdk::#constant<#ty> = #value;)
            }));
            let (name, revision) = (last_name(function), optional(revision.as_ref().map(Expr::to_token_stream)));
            let tables = tables.iter().map(|(name, Field { ty, .. })| {
                let written: String = ty.to_token_stream().to_string().split_whitespace().collect();
                match kind {
                    Kind::Derives => quote!((#name, <#ty as #sdk::Contributed>::HASH)),
                    Kind::OnWrite | Kind::OnChange => quote!((#name, #sdk::definition::table_hash::<#ty>(#written))),
                }
            });
            let own_tables = own_tables.as_ref().map_or(quote!(0..0), Expr::to_token_stream);
            let definitions = definitions.as_ref().map(|table| (last_name(table), table));
            let definitions = optional(definitions.map(|(name, number)| quote!((#name, #number))));
            let patterns =
                key_type.as_ref().map_or(quote!(&[#(#patterns),*]), |it| quote!(const { &[#it.names()[1]] }));
            let key_type = optional(key_type.as_ref().map(|it| {
                let declared = quote!(::outboard_sdk::extension::key_types::Declared);
                quote!(const { #declared { names: #it.names(), definition: &(&#it).definition() } })
            }));
            declared.push(quote! {
                #sdk::definition::Declared {
                    name: #name, patterns: #patterns, key_type: #key_type, revision: #revision,
                    function: #sdk::definition::Function::#variant(#function),
                    tables: &[#(#tables),*], own_tables: #own_tables, definitions: #definitions,
                }
            });
        }
        quote! {
            #(#constants)*
            const OUTBOARD_TRIGGERS: &#sdk::definition::Triggers =
                &#sdk::definition::Triggers::new::<#base>(&[#(#declared),*], #own);
            const OUTBOARD_WITH_CATCH_UP: &[::outboard_sdk::Command] =
                &OUTBOARD_TRIGGERS.commands::<{ OUTBOARD_TRIGGERS.command_count() }>();
        }
    }
}

#[cfg(test)]
mod tests {
    fn assert_refused(written: &str, expected: &str) {
        let error = syn::parse_str::<crate::engine::Engine>(written).err().expect(written).to_string();
        assert!(error.contains(expected), "{written}: {error}");
    }

    #[test]
    fn a_malformed_trigger_is_explained() {
        for (written, expected) in [
            ("{}", "expected `function: {"),
            ("{ f }", "expected `function: {"),
            ("{ watch => f }", "or `watches`"),
            ("{ f: { keys: [] } }", "expected patterns"),
            ("{ f: { revision: 2 } }", "missing field `keys`"),
            ("{ f: { keys: watches, keys: watches } }", "duplicate"),
            ("{ f: { keys: watches, version: 2 } }", "or `revision`"),
            ("{ f: { keys: watches, derives: { A: Counter = 0 } } }", "but no number"),
            ("{ f: { keys: watches, derives: { A: Counter, A: Counter } } }", "two tables"),
            ("{ f: { keys: watches, derives: { A: Counter } }, watches => g }", "already have a trigger"),
            (r#"{ "a" => f, g: { keys: ["b", "a"] } }"#, "already have a trigger"),
        ] {
            assert_refused(&format!("on_change: {written}"), expected);
        }
        assert_refused(r#"derives: { f: { keys: ["a"], key_type: A } }"#, "not both");
        assert_refused("on_change: { f: { key_type: A } }", "expected `keys`");
        assert_refused("on_write: { f: { key_type: A }, g: { key_type: A } }", "already have a trigger");
        assert_refused("derives: { f }", "tables: { TOTALS: Sums<String> }");
        assert_refused("derives: { f: { keys: watches, derives: { A: Counter } } }", "`tables`");
        assert_refused("on_write: { f: { keys: watches, tables: { A: Counter } } }", "belongs into `derives`");
        assert_refused("on_write: { watches => f }, derives: { watches => g }", "already have a trigger");
        assert_refused(r#"on_write: { "a" => f }, on_write: { "b" => g }"#, "duplicate field `on_write`");
    }
}

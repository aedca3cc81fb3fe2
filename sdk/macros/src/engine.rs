//! Implements `engine! { name: "…", version: "…", layout: "…/1", commands: [a, b] }`.

use proc_macro2::{Span, TokenStream};
use quote::{ToTokens, quote};
use syn::parse::{Parse, ParseStream};
use syn::punctuated::Punctuated;
use syn::{Error, Expr, Ident, LitBool, Path, Result, Token, bracketed, token};

use crate::categories::Categories;
use crate::conversion::{self, Conversion};
use crate::deprecated::Schemas;
use crate::extension::{self, Stack};
use crate::layout::Layout;
use crate::tables::Tables;
use crate::triggers::Triggers;

/// The fields of the macro call, which can have any order.
#[derive(Default)]
pub(crate) struct Engine {
    pub(crate) name: Option<Expr>,
    version: Option<Expr>,
    pub(crate) layout: Option<Layout>,
    pub(crate) reads: Option<Vec<Layout>>,
    pub(crate) converts: Option<Vec<Conversion>>,
    pub(crate) caches: Option<Expr>,
    pub(crate) databases: Option<Expr>,
    pub(crate) reports_keys: Option<Expr>,
    pub(crate) long_arguments: Option<Expr>,
    pub(crate) open: Option<Path>,
    pub(crate) storage: Option<Path>,
    pub(crate) commands: Option<Commands>,
    pub(crate) categories: Option<Categories>,
    pub(crate) extends: Option<Path>,
    pub(crate) modules: Option<Vec<Path>>,
    /// Whether the macro is `module!`.
    pub(crate) is_module: bool,
    pub(crate) listed_as: Option<Expr>,
    library: Option<LitBool>,
    replaceable: Option<Expr>,
    timers: Option<LitBool>,
    pub(crate) key_types: Option<Vec<Path>>,
    pub(crate) settings: Option<Vec<Path>>,
    pub(crate) tables: Option<Tables>,
    pub(crate) triggers: Option<Triggers>,
    pub(crate) key_table: Option<Expr>,
    schemas: Schemas,
}

/// A list of functions, or the path of a list that several engines share.
pub(crate) enum Commands {
    Listed(Vec<Path>),
    Shared(Path),
}

impl Parse for Commands {
    fn parse(input: ParseStream<'_>) -> Result<Commands> {
        if input.peek(token::Bracket) { list(input).map(Commands::Listed) } else { input.parse().map(Commands::Shared) }
    }
}

impl ToTokens for Commands {
    fn to_tokens(&self, tokens: &mut TokenStream) {
        tokens.extend(match self {
            Commands::Listed(commands) => quote!(::outboard_sdk::commands![#(#commands),*]),
            Commands::Shared(path) => quote!(#path),
        });
    }
}

impl Parse for Engine {
    fn parse(input: ParseStream<'_>) -> Result<Engine> {
        Engine::parse_fields(input, Engine::default())
    }
}

impl Engine {
    pub(crate) fn parse_module(input: ParseStream<'_>) -> Result<Engine> {
        Engine::parse_fields(input, Engine { is_module: true, ..Engine::default() })
    }

    fn parse_fields(input: ParseStream<'_>, mut engine: Engine) -> Result<Engine> {
        while !input.is_empty() {
            let field: Ident = input.parse()?;
            input.parse::<Token![:]>()?;
            match field.to_string().as_str() {
                "name" => once(&field, &mut engine.name, input.parse()?)?,
                "version" => once(&field, &mut engine.version, input.parse()?)?,
                "layout" => once(&field, &mut engine.layout, input.parse()?)?,
                "tables" => once(&field, &mut engine.tables, input.parse()?)?,
                "key_types" => once(&field, &mut engine.key_types, list(input)?)?,
                "settings" => once(&field, &mut engine.settings, list(input)?)?,
                "reads" => once(&field, &mut engine.reads, list(input)?)?,
                "converts" => once(&field, &mut engine.converts, list(input)?)?,
                "caches" => once(&field, &mut engine.caches, input.parse()?)?,
                "databases" => once(&field, &mut engine.databases, input.parse()?)?,
                "reports_keys" => once(&field, &mut engine.reports_keys, input.parse()?)?,
                "long_arguments" => once(&field, &mut engine.long_arguments, input.parse()?)?,
                "open" => once(&field, &mut engine.open, input.parse()?)?,
                "storage" => once(&field, &mut engine.storage, input.parse()?)?,
                "commands" => once(&field, &mut engine.commands, input.parse()?)?,
                "categories" => once(&field, &mut engine.categories, input.parse()?)?,
                "extends" => once(&field, &mut engine.extends, input.parse()?)?,
                "modules" => once(&field, &mut engine.modules, list(input)?)?,
                "listed_as" => once(&field, &mut engine.listed_as, input.parse()?)?,
                "library" => once(&field, &mut engine.library, input.parse()?)?,
                "replaceable" => once(&field, &mut engine.replaceable, input.parse()?)?,
                "derives" | "on_write" | "on_change" => engine.triggers.get_or_insert_default().parse(&field, input)?,
                "key_table" => once(&field, &mut engine.key_table, input.parse()?)?,
                "timers" => once(&field, &mut engine.timers, input.parse()?)?,
                "schema" | "reads_schemas" | "migrate" => engine.schemas.parse_field(&field, input)?,
                _ => {
                    let known = "unknown field: an engine has name, version, layout and commands, and optionally \
                                 extends, modules, tables, key_types, settings, derives, on_write, on_change, \
                                 categories, reads, converts, databases, reports_keys, key_table, long_arguments, \
                                 caches, open, storage, timers, library and replaceable";
                    return Err(Error::new(field.span(), known));
                }
            }
            if !input.is_empty() {
                input.parse::<Token![,]>()?;
            }
        }
        extension::complete(&mut engine)?;
        engine.refuse_missing()?;
        if let (Some(storage), Some(_)) = (&engine.storage, &engine.categories) {
            return Err(Error::new_spanned(storage, "an engine with a `storage` cannot declare `categories`"));
        }
        Ok(engine)
    }
}

pub(crate) fn once<T>(field: &Ident, place: &mut Option<T>, value: T) -> Result<()> {
    if place.replace(value).is_some() {
        return Err(Error::new(field.span(), format!("duplicate field `{field}`")));
    }
    Ok(())
}

pub(crate) fn list<T: Parse>(input: ParseStream<'_>) -> Result<Vec<T>> {
    let list;
    bracketed!(list in input);
    Ok(Punctuated::<T, Token![,]>::parse_terminated(&list)?.into_iter().collect())
}

impl Engine {
    fn refuse_missing(&self) -> Result<()> {
        let needed = [
            ("name", self.name.is_some()),
            ("version", self.version.is_some()),
            (
                "layout",
                self.schemas.replaces_layout(self.layout.is_some())? || self.layout.is_some() || self.modules.is_some(),
            ),
            ("commands", self.commands.is_some()),
        ];
        match needed.iter().find(|(_, present)| !present) {
            Some((field, _)) => Err(Error::new(Span::call_site(), format!("missing field `{field}`"))),
            None => Ok(()),
        }
    }

    /// Statements that describe the engine's own tables, conversions and categories.
    fn describe(&self) -> TokenStream {
        let tables = self.tables.as_ref().map(Tables::describe);
        let conversions = self.converts.as_deref().map(conversion::describe);
        let categories = self.categories.as_ref().map(Categories::describe);
        quote!(#tables #conversions #categories)
    }

    /// Generates `ENGINE` and, for the Wasm target, the exports of the component.
    pub(crate) fn expand(mut self) -> TokenStream {
        let described = self.describe();
        // This comes first, because it replaces the function `open` that the author has written.
        let tables = self.tables.as_ref().map(|tables| tables.expand(&mut self.open));
        let stack = self.extends.clone().map(|base| {
            let own_layout = extension::add_base(&mut self);
            extension::expand(&mut self, &base, &own_layout, &described)
        });
        let name = self.name;
        let version = self.version;
        let converts = self.converts.as_ref().map_or(0, Vec::len);
        let base_mark = stack.as_ref().map(|stack| &stack.base_mark);
        let mark = crate::mark::expand(&name, &version, base_mark, tables.is_some(), converts);
        let layout = self.layout.map(ToTokens::into_token_stream).or_else(|| self.schemas.layout(&name));
        let reads = self.reads.into_iter().flatten().map(ToTokens::into_token_stream).chain(self.schemas.reads(&name));
        let checks = self.schemas.checks();
        let plans = conversion::expand(&self.converts.unwrap_or_default(), &layout, tables.is_some());
        let (extension, [layout, reads, conversions], exported) = match stack {
            Some(Stack { items, layouts, exported, .. }) => (Some(items), layouts, exported),
            None => {
                let imports = crate::import::expand(self.tables.as_ref(), self.caches.as_ref());
                let key_table = self.key_table.iter();
                let exported = quote! {
                    #imports
                    #(const KEY_TABLE: ::core::option::Option<fn(u32) -> u32> = ::core::option::Option::Some(#key_table);)*
                    fn describe_own_tables(out: &mut ::std::string::String) {
                        ::outboard_sdk::describe::part(out, ENGINE.layout, &[]);
                        #described
                    }
                };
                (None, [quote!(#layout), quote!(&[#(#reads),*]), quote!(OUTBOARD_CONVERSIONS)], exported)
            }
        };
        let commands = self.commands;
        let caches = self.caches.map_or_else(|| quote!(false), |caches| quote!(#caches));
        let optional = |path: Option<Path>| match path {
            Some(path) => quote!(::core::option::Option::Some(#path)),
            None => quote!(::core::option::Option::None),
        };
        let databases = self.databases.map_or_else(|| quote!(1), |databases| quote!(#databases));
        let reports_keys = self.reports_keys.map_or_else(|| quote!(false), |reports| quote!(#reports));
        let long_arguments = self.long_arguments.map_or_else(|| quote!(false), |long| quote!(#long));
        let open = match self.open {
            Some(open) => quote! {
                ::core::option::Option::Some(|view| if !::outboard_sdk::describe::answers::<ENGINE>() { #open(view) })
            },
            None => optional(None),
        };
        let storage = optional(self.storage);
        let has_timers = self.timers.is_none_or(|timers| timers.value);
        let replaceable = self.replaceable.as_ref().map(|names| quote!(&#names)).or_else(|| {
            self.extends.as_ref().map(|base| quote!(<#base as ::outboard_sdk::guest::ExportedEngine>::REPLACEABLE))
        });
        let replaceable = replaceable.map(|names| quote!(const REPLACEABLE: &'static [&'static str] = #names;));
        let is_library = self.library.is_some_and(|library| library.value);
        // The `ENGINE` of a module is a constant, which costs no code in a build that does not use it.
        let (kind, is_exported) = match self.is_module {
            true => (quote!(const), quote!(feature = "outboard-engine")),
            false => (quote!(static), quote!(not(feature = "outboard-library"))),
        };
        let export = (!is_library).then(|| quote!(#[cfg(#is_exported)] ::outboard_sdk::export!(ENGINE);));
        quote! {
            /// The definition of this engine. The component exports it, and tests run it natively.
            pub #kind ENGINE: ::outboard_sdk::Engine = ::outboard_sdk::Engine {
                name: #name,
                version: #version,
                layout: #layout,
                reads: #reads,
                conversions: #conversions,
                caches: #caches,
                commands: #commands,
                open: #open,
                storage: #storage,
            }
            .checked();

            #tables
            #checks
            #plans
            #extension

            const OUTBOARD_DATABASES: u32 = #databases;
            const OUTBOARD_REPORTS_KEYS: bool = #reports_keys;
            const _: () = assert!(matches!(OUTBOARD_DATABASES, 1..=256), "an engine has 1 to 256 databases");

            // Types have a namespace of their own, so one path names both the static and this type.
            #[doc(hidden)]
            #[allow(dead_code, clippy::upper_case_acronyms)]
            pub struct ENGINE {}
            #[allow(unexpected_cfgs)]
            impl ::outboard_sdk::guest::ExportedEngine for ENGINE {
                const IS_LIBRARY: bool = #is_library | !cfg!(#is_exported);
                const ENGINE: &'static ::outboard_sdk::Engine = &ENGINE;
                #mark
                #exported
                #replaceable
                const HAS_TIMERS: bool = #has_timers;
                const DATABASES: u32 = OUTBOARD_DATABASES;
                const REPORTS_KEYS: bool = OUTBOARD_REPORTS_KEYS;
                const LONG_ARGUMENTS: bool = #long_arguments;
                const PLANS: &'static [::outboard_sdk::plan::Plan] = &OUTBOARD_PLANS;
            }

            #[allow(unexpected_cfgs)]
            const _: () = { #export };
        }
    }
}

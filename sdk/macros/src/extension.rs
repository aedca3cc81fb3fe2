//! Implements `extends` and `modules` in `engine!`, and the part that `module!` defines. An engine
//! with a base is a *stack*: the base, the listed modules, and a part with its own fields.

use proc_macro2::{Span, TokenStream};
use quote::{ToTokens, quote};
use syn::{Error, Expr, LitStr, Path, Result, parse_quote};

use crate::engine::{Commands, Engine};
use crate::layout::Layout;

/// Whether an engine with a base adds anything besides the listed modules.
pub(crate) fn has_own_part(engine: &Engine) -> bool {
    engine.modules.is_none()
        || engine.commands.as_ref().is_some_and(|commands| !matches!(commands, Commands::Listed(it) if it.is_empty()))
        || engine.tables.is_some()
        || engine.key_types.is_some()
        || engine.settings.is_some()
        || engine.categories.is_some()
        || engine.layout.is_some()
        || engine.reads.is_some()
        || engine.converts.is_some()
        || engine.open.is_some()
        || engine.triggers.is_some()
        || engine.caches.is_some()
}

/// Gives an extension its defaults, and refuses the fields that it cannot have.
pub(crate) fn complete(engine: &mut Engine) -> Result<()> {
    let refuse = |text: &str| Err(Error::new(Span::call_site(), text));
    if let (Some(listed_as), false) = (&engine.listed_as, engine.is_module) {
        return Err(Error::new_spanned(listed_as, "only a `module!` is listed under a name"));
    }
    if engine.is_module && engine.modules.is_some() {
        return refuse("a module has no `modules`; list all of them in the `engine!`");
    }
    if engine.extends.is_none() {
        let needs_base = engine.is_module
            || engine.modules.is_some()
            || engine.key_types.is_some()
            || engine.settings.is_some()
            || engine.triggers.is_some();
        return if needs_base { refuse("missing field `extends`, such as `extends: redis::ENGINE`") } else { Ok(()) };
    }
    if let Some(databases) = &engine.databases {
        return Err(Error::new_spanned(databases, "an extension has the databases of the engine that it extends"));
    }
    if let Some(key_table) = &engine.key_table {
        return Err(Error::new_spanned(key_table, "an extension has the keys of the engine that it extends"));
    }
    if let Some(storage) = &engine.storage {
        return Err(Error::new_spanned(storage, "an engine that extends another cannot have a `storage`"));
    }
    if engine.is_module || engine.modules.is_some() || engine.settings.is_some() || engine.triggers.is_some() {
        engine.commands.get_or_insert(Commands::Listed(Vec::new()));
    }
    if !has_own_part(engine) {
        return Ok(());
    }
    if let (None, Ok(name)) = (&engine.layout, syn::parse2::<LitStr>(engine.name.to_token_stream())) {
        engine.layout = Some(Layout::first(name.value()));
    }
    if engine.layout.is_some() { Ok(()) } else { refuse("missing field `layout`") }
}

/// Lets the layouts that the author has written follow that of the base. Returns the own layout as
/// it was.
pub(crate) fn add_base(engine: &mut Engine) -> TokenStream {
    let layout = &engine.layout;
    let own = quote!(#layout);
    let converted = engine.converts.iter_mut().flatten().map(|conversion| &mut conversion.other);
    engine.layout.iter_mut().chain(engine.reads.iter_mut().flatten()).chain(converted).for_each(Layout::add_base);
    own
}

/// The items that define the part with the engine's own fields, and the name of its static.
fn own_part(engine: &Engine, base: &Path, layout: &TokenStream, described: &TokenStream) -> (TokenStream, TokenStream) {
    let (sdk, option) = (quote!(::outboard_sdk), quote!(::core::option::Option));
    let Engine { commands, is_module, .. } = engine;
    let optional = |value: Option<TokenStream>| value.map_or(quote!(#option::None), |it| quote!(#option::Some(#it)));
    let flag = |flag: &Option<Expr>| flag.as_ref().map_or(quote!(false), |flag| quote!(#flag));
    let open = optional(engine.open.as_ref().map(|open| quote!(#open)));
    let listed_as = optional(engine.listed_as.as_ref().map(|listed_as| quote!(#listed_as)));
    let (caches, reports_keys, long_arguments) =
        (flag(&engine.caches), flag(&engine.reports_keys), flag(&engine.long_arguments));
    let reads = engine.reads.iter().flatten();
    let declared = quote!(#sdk::extension::key_types::Declared);
    let key_types = engine.key_types.iter().flatten();
    let key_types = key_types.map(|it| quote!(#declared { names: #it.names(), definition: &(&#it).definition() }));
    let setting = quote!(#sdk::settings::declared::Declared);
    let settings = engine.settings.iter().flatten();
    let triggers: Vec<TokenStream> = engine.triggers.iter().map(|_| quote!(OUTBOARD_TRIGGERS)).collect();
    let imports = crate::import::tables(engine.tables.as_ref());
    let (definition, name) = match is_module {
        true => (quote!(#[doc = "This module, for the list `modules` of an engine."] pub static), quote!(MODULE)),
        false => (quote!(static), quote!(OUTBOARD_PART)),
    };
    let items = quote! {
        struct OutboardExtension;
        impl #sdk::extension::definition::Extension for OutboardExtension {
            type Base = #base;
            const MARK: #option<&'static #sdk::marks::EngineMark> = <ENGINE as #sdk::guest::ExportedEngine>::MARK;
            const IS_MODULE: bool = #is_module;
            const LISTED_AS: #option<(&'static str, u32)> = #listed_as;
            const OWN_LAYOUT: #sdk::Layout = #layout;
            const READS: &'static [#sdk::Layout] = &[#(#reads),*];
            const CONVERSIONS: &'static [#sdk::Conversion] = OUTBOARD_CONVERSIONS;
            const PLANS: &'static [#sdk::plan::Plan] = &OUTBOARD_PLANS;
            const IMPORTS: &'static [(&'static str, #sdk::rows::import::Write)] = #imports;
            const COMMANDS: &'static [#sdk::Command] = #commands;
            const KEY_TYPES: &'static [#declared] = &[#(#key_types),*];
            const SETTINGS: &'static [#setting] = &[#(#setting::of(&#settings)),*];
            const OPEN: #option<#sdk::engine::Open> = #open;
            const CACHES: bool = #caches;
            const REPORTS_KEYS: bool = #reports_keys;
            const LONG_ARGUMENTS: bool = #long_arguments;
            #(const TRIGGERS: #option<&'static #sdk::triggers::definition::Triggers> = #option::Some(#triggers);)*

            fn describe(out: &mut ::std::string::String) {
                #sdk::describe::part(out, Self::LAYOUT, Self::COMMANDS);
                #described
            }
        }
        #definition #name: #sdk::Module = #sdk::Module::of::<OutboardExtension>();
    };
    (items, name)
}

/// What an engine with a base has in place of its own fields.
pub(crate) struct Stack {
    /// The items to which the other tokens refer.
    pub(crate) items: TokenStream,
    /// The layout, the layouts that it reads, and the conversions.
    pub(crate) layouts: [TokenStream; 3],
    /// Items of `ExportedEngine`.
    pub(crate) exported: TokenStream,
    /// The mark below the engine's own.
    pub(crate) base_mark: TokenStream,
}

/// Replaces the fields that the author has written with those of all parts together. `described`
/// describes the own tables.
pub(crate) fn expand(engine: &mut Engine, base: &Path, own_layout: &TokenStream, described: &TokenStream) -> Stack {
    let (sdk, option) = (quote!(::outboard_sdk), quote!(::core::option::Option));
    let stack = quote!(#sdk::extension::stack);
    let (of_base, of_stack) =
        (quote!(<#base as #sdk::guest::ExportedEngine>), quote!(<OutboardStack as #stack::Stack>));
    let triggers = engine.triggers.as_ref().map(|triggers| triggers.expand(base, &mut engine.commands));
    let (own_items, own): (Option<_>, Option<_>) =
        has_own_part(engine).then(|| own_part(engine, base, own_layout, described)).unzip();
    let listed = engine.modules.take().unwrap_or_default();
    let count = listed.len();
    let sorted: Vec<TokenStream> = (0..count).map(|at| quote!(OUTBOARD_LISTED[#at])).collect();
    let added: Vec<TokenStream> = sorted.iter().cloned().chain(own.map(|own| quote!(&#own))).collect();
    let above = |parts: &[TokenStream], method: TokenStream, bottom: TokenStream| {
        parts.iter().fold(bottom, |below, part| quote!(#option::Some(&const { #sdk::Module::#method(#part, #below) })))
    };
    let imports = above(&added, quote!(imports_above), quote!(#of_base::IMPORTS));
    let joined = |list: TokenStream| quote!(&#stack::#list::<OutboardStack, { #of_stack::SUMS.#list }>());
    let modules = if added.is_empty() { quote!(#of_base::MODULES) } else { joined(quote!(modules)) };
    let commands = joined(quote!(commands));

    engine.commands = Some(Commands::Shared(parse_quote!(OUTBOARD_COMMANDS)));
    engine.open = Some(parse_quote!(#stack::open::<OutboardStack>));
    engine.reports_keys = Some(parse_quote!(#of_base::REPORTS_KEYS));
    engine.caches = Some(parse_quote!(#of_stack::SUMS.caches));
    engine.long_arguments.get_or_insert_with(|| parse_quote!(#of_stack::SUMS.long_arguments));
    engine.databases = Some(parse_quote!(#of_base::DATABASES));
    Stack {
        items: quote! {
            #triggers
            #own_items
            #[allow(dead_code)]
            const OUTBOARD_LISTED: [&#sdk::Module; #count] = #stack::sorted([#(&#listed),*]);
            struct OutboardStack;
            impl #stack::Stack for OutboardStack {
                type Base = #base;
                const ADDED: &'static [&'static #sdk::Module] = &[#(#added),*];
            }
            const OUTBOARD_MODULES: &[&#sdk::Module] = #modules;
            const OUTBOARD_COMMANDS: &[#sdk::Command] = const { #commands }.as_slice();
        },
        layouts: [quote!(#of_stack::LAYOUT), joined(quote!(reads)), joined(quote!(conversions))],
        exported: quote! {
            const BASE: #option<&'static #sdk::Engine> =
                #option::Some(#sdk::extension::definition::first_base::<#base>());
            const MODULES: &'static [&'static #sdk::Module] = OUTBOARD_MODULES;
            const KEY_TABLE: #option<fn(u32) -> u32> = #of_base::KEY_TABLE;
            const HOUSEKEEPERS: u64 = #of_stack::SUMS.housekeepers;
            const IMPORTS: #option<&'static #sdk::rows::import::Part> = #imports;

            fn describe_own_tables(out: &mut ::std::string::String) {
                #stack::describe::<OutboardStack>(out);
            }
        },
        base_mark: above(&sorted, quote!(mark_above), quote!(#of_base::MARK)),
    }
}

//! Lists what users can rely on in the public items, in a form that ignores how they are spelled.
#![allow(clippy::wildcard_enum_match_arm, reason = "syn's enums are open")]

use super::macro_rules;
use super::sources::{Namespace, Sources, Target, arguments, has, head, is_hidden, is_public, without_arguments};
use quote::{ToTokens, format_ident, quote};
use std::collections::{BTreeMap, BTreeSet};
use syn::visit_mut::{self, VisitMut};
use syn::{Attribute, Fields, Generics, Ident, ImplItem, Item, TraitItem, Type, parse_quote};

/// Subjects, such as `outboard_raft::Raft::step fn`, each with what is promised about it.
pub(super) type Listing = BTreeSet<(String, String)>;

/// An item with several paths is described under the same path as in `release`. So a new path, or
/// a new name with an alias for the old one, changes no line.
pub(super) fn list(sources: &Sources, crates: &[String], release: &Listing) -> Listing {
    let subjects = release.iter().filter_map(|(subject, _)| subject.split_once(' '));
    let described: BTreeSet<_> =
        subjects.filter(|(_, aspect)| !matches!(*aspect, "is" | "constructor")).map(|(path, _)| path).collect();
    let type_name = |target: &Target| match target {
        Target::Item(index) => match &sources.items[*index].1 {
            Item::Struct(item) => Some(&item.ident),
            Item::Enum(item) => Some(&item.ident),
            Item::Trait(item) => Some(&item.ident),
            _ => None,
        },
        _ => None,
    };
    let mut exports: Vec<_> = crates.iter().flat_map(|name| sources.exports(name, name)).collect();
    exports.sort_by_cached_key(|((path, _), target)| {
        let is_alias = type_name(target).is_some_and(|name| !path.ends_with(&format!("::{name}")));
        (!described.contains(&**path), is_alias, path.matches("::").count(), path.clone())
    });
    let (names, unlisted, listing, parameters) = Default::default();
    let mut lister = Lister { sources, names, unlisted, listing, module: "", parameters, this: None };
    for ((path, namespace), target) in exports {
        match target {
            _ if namespace == Namespace::Value && type_name(&target).is_some() => lister.add(&path, "constructor", ""),
            Target::Module(_) => lister.add(&path, "is", "mod"),
            Target::External(name) => lister.add(&path, "is", name),
            Target::Item(index) if lister.names.contains_key(&index) => {
                lister.add(&path, "is", lister.names[&index].clone());
            }
            Target::Item(index) => lister.names.extend([(index, path)]),
        }
    }
    for index in 0..sources.items.len() {
        match (lister.enter(index), lister.names.get(&index).cloned()) {
            (Item::Impl(block), _) => lister.implementation(block.clone()),
            (item, Some(path)) => lister.item(&path, item.clone()),
            (_, None) => {}
        }
    }
    // Users cannot name such a struct, but they can read its fields.
    let mut done = BTreeSet::new();
    while let Some((index, name)) = lister.unlisted.pop() {
        if let Item::Struct(item) = lister.enter(index)
            && lister.listing.iter().any(|(_, promise)| promise.contains(&name))
            && done.insert(index)
        {
            lister.generics(&item.generics);
            lister.fields(&name, &[parse_quote!(#[non_exhaustive])], &item.fields, is_public_field);
        }
    }
    lister.listing
}

fn is_public_field(field: &syn::Field) -> bool {
    is_public(&field.attrs, &field.vis)
}

/// Prints tokens with spaces only between words and after commas, and without trailing commas.
fn text(tokens: impl ToTokens) -> String {
    let mut text = String::new();
    for word in tokens.to_token_stream().to_string().split_whitespace() {
        let is_letter = |c: char| c.is_alphanumeric() || c == '_';
        if text.ends_with(is_letter) && word.starts_with(is_letter) {
            text.push(' ');
        }
        text += word;
    }
    // The comma of `(T,)` matters, so signatures drop theirs before they are printed.
    text.replace(",>", ">").trim_end_matches(',').replace(',', ", ").replace("->", " -> ")
}

struct Lister<'a> {
    sources: &'a Sources,
    /// The public path of each item that has one.
    names: BTreeMap<usize, String>,
    /// The types that have occurred and have no public path.
    unlisted: Vec<(usize, String)>,
    listing: Listing,
    module: &'a str,
    /// The generic parameters in scope. They are printed by their index, as `T0`.
    parameters: Vec<Ident>,
    /// The meaning of `Self`.
    this: Option<Type>,
}

impl<'a> Lister<'a> {
    /// Begins the scope of an item.
    fn enter(&mut self, index: usize) -> &'a Item {
        let (module, item) = &self.sources.items[index];
        (self.module, self.parameters, self.this) = (module, Vec::new(), None);
        item
    }

    fn add(&mut self, path: &str, aspect: &str, promise: impl Into<String>) {
        self.listing.insert((format!("{path} {aspect}"), promise.into().trim().to_owned()));
    }

    fn item(&mut self, path: &str, item: Item) {
        match item {
            Item::Struct(item) => {
                self.data_type(path, "struct", &item.attrs, &item.ident, &item.generics);
                self.fields(path, &item.attrs, &item.fields, is_public_field);
            }
            Item::Enum(item) => {
                self.data_type(path, "enum", &item.attrs, &item.ident, &item.generics);
                if !has(&item.attrs, "non_exhaustive") {
                    self.add(path, "variants", sorted(item.variants.iter().map(|variant| &variant.ident)));
                }
                for variant in item.variants.iter().filter(|variant| !is_hidden(&variant.attrs)) {
                    let path = format!("{path}::{}", variant.ident);
                    self.add(&path, "variant", text(variant.discriminant.as_ref().map(|(_, value)| value)));
                    self.fields(&path, &variant.attrs, &variant.fields, |field| !is_hidden(&field.attrs));
                }
            }
            Item::Trait(item) => self.a_trait(path, item),
            Item::Fn(item) if has(&item.attrs, "proc_macro") => self.add(path, "macro", ""),
            Item::Fn(item) if has(&item.attrs, "proc_macro_attribute") => self.add(path, "attribute", ""),
            Item::Fn(item) if has(&item.attrs, "proc_macro_derive") => {
                let list = arguments(&item.attrs, "proc_macro_derive").concat();
                self.add(path, "derive", "");
                list.split([',', '(', ')']).skip(2).for_each(|attribute| self.add(path, "derive", attribute));
            }
            Item::Fn(item) => self.function(path, "", item.sig),
            Item::Const(item) => self.typed(path, "const", "", &item.ty),
            Item::Static(item) => self.typed(path, "static", &text(item.mutability), &item.ty),
            Item::Type(item) => {
                let generics = self.generics(&item.generics);
                self.typed(path, "type", &generics, &item.ty);
            }
            Item::Macro(item) => {
                for (pattern, _) in macro_rules::rules(&item.mac) {
                    let pattern = text(pattern);
                    let mut parts: Vec<_> = pattern.split('$').collect();
                    for part in &mut parts[1..] {
                        *part = part.trim_start_matches(|c: char| c.is_alphanumeric() || c == '_');
                    }
                    self.add(path, "macro", format!("({})", parts.join("$")));
                }
            }
            _ => unreachable!("no other item has a name"),
        }
    }

    /// A derived trait gives the same line as the equivalent `impl`.
    fn data_type(&mut self, path: &str, kind: &str, attributes: &[Attribute], name: &Ident, generics: &Generics) {
        for derived in arguments(attributes, "derive").iter().flat_map(|list| list.split_terminator(',')) {
            let (derived, mut generics) = (syn::parse_str::<syn::Path>(derived).expect("a path"), generics.clone());
            generics.type_params_mut().for_each(|parameter| parameter.bounds.push(parse_quote!(#derived)));
            let (parameters, arguments, clause) = generics.split_for_impl();
            self.implementation(parse_quote!(impl #parameters #derived for #name #arguments #clause {}));
            self.parameters.clear();
        }
        let generics = self.generics(generics);
        self.add(path, kind, generics);
    }

    fn fields(&mut self, path: &str, attributes: &[Attribute], fields: &Fields, is_shown: fn(&syn::Field) -> bool) {
        for (name, field) in fields.members().zip(fields).filter(|(_, field)| is_shown(field)) {
            let from = if has(&field.attrs, "from") { &["field", "from"][..] } else { &["field"] };
            from.iter().for_each(|aspect| self.typed(&format!("{path}.{}", text(&name)), aspect, "", &field.ty));
        }
        if fields.iter().all(is_shown) && !has(attributes, "non_exhaustive") {
            let literal = match fields {
                Fields::Named(_) => format!("{{{}}}", sorted(fields.members())),
                Fields::Unnamed(_) => format!("({})", sorted(fields.members())),
                Fields::Unit => "unit".into(),
            };
            self.add(path, "literal", literal);
        }
    }

    fn a_trait(&mut self, path: &str, mut item: syn::ItemTrait) {
        let generics = self.generics(&item.generics);
        item.supertraits.iter_mut().for_each(|bound| self.visit_type_param_bound_mut(bound));
        self.add(path, "trait", format!("{}{generics} {}", text(item.unsafety), sorted(&item.supertraits)));
        let (mut required, mut is_implementable) = (Vec::new(), true);
        for member in item.items {
            let (name, is_required, is_hidden) = match &member {
                TraitItem::Fn(one) => (&one.sig.ident, one.default.is_none(), is_hidden(&one.attrs)),
                TraitItem::Const(one) => (&one.ident, one.default.is_none(), is_hidden(&one.attrs)),
                TraitItem::Type(one) => (&one.ident, one.default.is_none(), is_hidden(&one.attrs)),
                _ => panic!("cannot list an item of {path}"),
            };
            required.extend(is_required.then(|| name.clone()));
            is_implementable &= !(is_required && is_hidden);
            let path = format!("{path}::{name}");
            match member {
                TraitItem::Fn(one) if !is_hidden => self.function(&path, "", one.sig),
                TraitItem::Const(one) if !is_hidden => self.typed(&path, "const", "", &one.ty),
                TraitItem::Type(mut one) if !is_hidden => {
                    self.visit_trait_item_type_mut(&mut one);
                    self.add(&path, "type", format!("{} {}", text(one.generics), sorted(one.bounds)));
                }
                _ => {}
            }
        }
        if is_implementable {
            self.add(path, "requires", sorted(required));
        }
    }

    fn implementation(&mut self, mut block: syn::ItemImpl) {
        let generics = self.generics(&block.generics);
        self.visit_type_mut(&mut block.self_ty);
        let this = text(&block.self_ty);
        self.this = Some(*block.self_ty);
        let implemented = block.trait_.map(|(_, mut path, _)| {
            self.visit_path_mut(&mut path);
            // `derive(Debug)` does not say `std::fmt::Debug`.
            let is_standard = matches!(&*path.segments[0].ident.to_string(), "std" | "core" | "thiserror");
            if is_standard { text(path.segments.last()) } else { text(path) }
        });
        let header = format!("{this} {}", implemented.as_deref().unwrap_or(""));
        let mut paths = header.split(|c: char| !c.is_alphanumeric() && !"_:".contains(c));
        let is_internal = header.contains("private::") || header.split(' ').any(|part| part.starts_with("unlisted::"));
        if is_internal || is_hidden(&block.attrs) || !paths.any(|path| self.names.values().any(|name| name == path)) {
            return;
        }
        if let Some(implemented) = &implemented {
            self.add(&this, &format!("impl {implemented}"), &generics);
        }
        let (owner, arguments) = this.split_at(this.find('<').unwrap_or(this.len()));
        let context = if arguments.is_empty() { generics } else { format!("impl{generics} for {arguments}:") };
        for member in block.items {
            match (member, &implemented) {
                (ImplItem::Type(one), Some(implemented)) => {
                    self.typed(&this, &format!("impl {implemented}::{}", one.ident), "", &one.ty);
                }
                (ImplItem::Fn(one), None) if is_public(&one.attrs, &one.vis) => {
                    self.function(&format!("{owner}::{}", one.sig.ident), &context, one.sig);
                }
                (ImplItem::Const(one), None) if is_public(&one.attrs, &one.vis) => {
                    self.typed(&format!("{owner}::{}", one.ident), "const", &context, &one.ty);
                }
                (ImplItem::Macro(_), None) => panic!("cannot list what a macro adds to {owner}"),
                _ => {}
            }
        }
    }

    fn function(&mut self, path: &str, context: &str, mut signature: syn::Signature) {
        let outer = self.parameters.len();
        let generics = self.generics(&signature.generics);
        self.visit_signature_mut(&mut signature);
        self.parameters.truncate(outer);
        let syn::Signature { constness, asyncness, unsafety, abi, inputs, output, .. } = signature;
        let inputs = inputs.iter().map(|input| match input {
            syn::FnArg::Typed(input) => input.ty.to_token_stream(),
            syn::FnArg::Receiver(syn::Receiver { reference: Some((_, lifetime)), mutability, .. }) => {
                quote!(& #lifetime #mutability self)
            }
            syn::FnArg::Receiver(syn::Receiver { colon_token: Some(_), ty, .. }) => quote!(self: #ty),
            syn::FnArg::Receiver(_) => quote!(self),
        });
        let rest = text(quote!(#asyncness #unsafety #abi (#(#inputs),*) #output));
        self.add(path, "fn", format!("{context}{generics} {rest}"));
        if constness.is_some() {
            self.add(path, "const fn", "");
        }
    }

    fn typed(&mut self, path: &str, aspect: &str, context: &str, written: &Type) {
        let mut resolved = written.clone();
        self.visit_type_mut(&mut resolved);
        self.add(path, aspect, format!("{context} {}", text(resolved)));
    }

    /// Brings generic parameters into scope, and prints them with their bounds.
    fn generics(&mut self, generics: &Generics) -> String {
        self.parameters.extend(generics.lifetimes().map(|parameter| parameter.lifetime.ident.clone()));
        self.parameters.extend(generics.type_params().map(|parameter| parameter.ident.clone()));
        self.parameters.extend(generics.const_params().map(|parameter| parameter.ident.clone()));
        let mut generics = generics.clone();
        self.visit_generics_mut(&mut generics);
        text(&generics) + &text(&generics.where_clause)
    }
}

fn sorted(parts: impl IntoIterator<Item = impl ToTokens>) -> String {
    Vec::from_iter(parts.into_iter().map(text).collect::<BTreeSet<_>>()).join(" ")
}

impl VisitMut for Lister<'_> {
    fn visit_ident_mut(&mut self, name: &mut Ident) {
        if let Some(index) = self.parameters.iter().position(|parameter| parameter == name) {
            *name = format_ident!("T{index}");
        }
    }

    fn visit_type_bare_fn_mut(&mut self, function: &mut syn::TypeBareFn) {
        function.inputs.pop_punct();
        function.inputs.iter_mut().for_each(|input| input.name = None);
        visit_mut::visit_type_bare_fn_mut(self, function);
    }

    fn visit_type_mut(&mut self, written: &mut Type) {
        match (&*written, &self.this) {
            (Type::Path(name), Some(this)) if name.path.is_ident("Self") => *written = this.clone(),
            (Type::Macro(call), _) => {
                *written = syn::parse2(self.sources.expand(self.module, &call.mac)).expect("a type");
                self.visit_type_mut(written);
            }
            _ => visit_mut::visit_type_mut(self, written),
        }
    }

    fn visit_path_mut(&mut self, path: &mut syn::Path) {
        visit_mut::visit_path_mut(self, path);
        let last = path.segments.last().expect("a path has a segment").clone();
        let name = match self.sources.resolve(self.module, &without_arguments(path), Namespace::Type) {
            Some(Target::External(name)) => name,
            Some(Target::Item(index)) => self.names.get(&index).cloned().unwrap_or_else(|| {
                let is_public = is_public(&[], &head(&self.sources.items[index].1).1);
                let name = format!("{}::{}", if is_public { "unlisted" } else { "private" }, last.ident);
                self.unlisted.push((index, name.clone()));
                name
            }),
            Some(Target::Module(_)) | None => return,
        };
        *path = syn::parse_str(&name).expect("a path");
        path.segments.last_mut().expect("a path has a segment").arguments = last.arguments;
    }
}

//! Reads the modules of crates, and resolves paths to the items that they name.

use super::macro_rules;
use proc_macro2::TokenStream;
use quote::ToTokens;
use std::collections::BTreeMap;
use std::path::Path;
use syn::{Attribute, Item, UseTree, Visibility, parse::Parser, parse_quote};

#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd)]
pub(super) enum Namespace {
    Type,
    Value,
    Macro,
}

/// What a path names.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd)]
pub(super) enum Target {
    Module(String),
    /// An index of [`Sources::items`].
    Item(usize),
    /// A path outside the workspace.
    External(String),
}

#[derive(Clone)]
enum Origin {
    Defined(Namespace, Target),
    Imported(String),
    /// `type Old = New;` keeps a renamed type like an import, but without its constructor.
    Alias(String),
}

/// A name in a module. A glob import has the name `*`.
struct Binding {
    name: String,
    origin: Origin,
    is_public: bool,
}

#[derive(Default)]
pub(super) struct Sources {
    /// Each item with the path of its module.
    pub(super) items: Vec<(String, Item)>,
    modules: BTreeMap<String, Vec<Binding>>,
    /// Calls of macros, which wait until all definitions of their crate are read.
    calls: Vec<(String, syn::Macro)>,
}

/// Returns the arguments of all attributes with this name, without spaces.
pub(super) fn arguments(attributes: &[Attribute], name: &str) -> Vec<String> {
    let lists = attributes.iter().filter(|one| one.path().is_ident(name)).flat_map(|one| one.meta.require_list());
    lists.map(|list| compact(&list.tokens)).collect()
}

pub(super) fn has(attributes: &[Attribute], name: &str) -> bool {
    attributes.iter().any(|attribute| attribute.path().is_ident(name))
}

pub(super) fn is_hidden(attributes: &[Attribute]) -> bool {
    is_for_tests(attributes) || arguments(attributes, "doc").contains(&"hidden".into())
}

pub(super) fn is_public(attributes: &[Attribute], visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_)) && !is_hidden(attributes)
}

fn is_for_tests(attributes: &[Attribute]) -> bool {
    arguments(attributes, "cfg").iter().any(|cfg| cfg == "test" || cfg == "doctest" || cfg.starts_with("all(test,"))
}

/// Returns the attributes and the visibility of an item of any kind.
pub(super) fn head(item: &impl ToTokens) -> (Vec<Attribute>, Visibility) {
    let parser = |input: syn::parse::ParseStream| {
        let head = (Attribute::parse_outer(input)?, input.parse()?);
        input.parse::<TokenStream>().map(|_| head)
    };
    parser.parse2(item.to_token_stream()).expect("an item begins with these")
}

pub(super) fn without_arguments(path: &syn::Path) -> String {
    path.segments.iter().map(|segment| segment.ident.to_string()).collect::<Vec<_>>().join("::")
}

fn compact(tokens: &impl ToTokens) -> String {
    tokens.to_token_stream().to_string().replace(' ', "")
}

fn read(file: &Path) -> String {
    std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

fn items_in(file: &Path) -> Vec<Item> {
    syn::parse_file(&read(file)).unwrap_or_else(|error| panic!("{}: {error}", file.display())).items
}

pub(super) fn manifest(folder: &Path) -> toml::Table {
    read(&folder.join("Cargo.toml")).parse().expect("cargo has read this file")
}

fn crate_of(module: &str) -> &str {
    module.split_once("::").map_or(module, |(first, _)| first)
}

impl Sources {
    /// Reads a crate and the crates of the workspace that it uses. Returns its name.
    pub(super) fn add_crate(&mut self, root: &Path, folder: &str) -> String {
        let (workspace, own) = (manifest(root), manifest(&root.join(folder)));
        let name = own["package"]["name"].as_str().expect("a text").replace('-', "_");
        if !self.modules.contains_key(&name) {
            let used = own.get("dependencies").and_then(toml::Value::as_table).into_iter().flatten();
            for path in used.filter_map(|(used, _)| workspace["workspace"]["dependencies"].get(used)?.get("path")) {
                self.add_crate(root, path.as_str().expect("a text"));
            }
            let src = root.join(folder).join("src");
            self.add_items(&name, &src, items_in(&src.join("lib.rs")));
            while let Some((module, call)) = self.calls.pop() {
                let file: syn::File = match without_arguments(&call.path).as_str() {
                    "thread_local" => continue,
                    "outboard_sdk::engine" => parse_quote! { pub static ENGINE: outboard_sdk::Engine = _; },
                    "outboard_sdk::module" => parse_quote! {
                        pub const ENGINE: outboard_sdk::Engine = _;
                        pub static MODULE: outboard_sdk::Module = _;
                    },
                    _ => syn::parse2(self.expand(&module, &call)).expect("the macro defines items"),
                };
                self.add_items(&module, &src, file.items);
            }
        }
        name
    }

    pub(super) fn expand(&self, module: &str, call: &syn::Macro) -> TokenStream {
        let path = without_arguments(&call.path);
        if let Some(Target::Item(index)) = self.resolve(module, &path, Namespace::Macro)
            && let Item::Macro(definition) = &self.items[index].1
        {
            return macro_rules::expand(&definition.mac, &call.tokens);
        }
        panic!("cannot expand `{path}!` in {module}: import it by its path, or add it to `add_crate`")
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "syn's enums are open")]
    fn add_items(&mut self, module: &str, folder: &Path, items: Vec<Item>) {
        use Namespace::{Macro, Type, Value};
        self.modules.entry(module.to_owned()).or_default();
        for item in items {
            let (attributes, visibility) = head(&item);
            let is_public = is_public(&attributes, &visibility);
            let index = self.items.len();
            let defined = |namespace| Origin::Defined(namespace, Target::Item(index));
            match &item {
                _ if is_for_tests(&attributes) => continue,
                Item::Mod(inner) => {
                    let (path, folder) = (format!("{module}::{}", inner.ident), folder.join(inner.ident.to_string()));
                    let file = Some(folder.join("mod.rs")).filter(|file| file.exists());
                    let file = file.unwrap_or_else(|| folder.with_extension("rs"));
                    let items = inner.content.clone().map_or_else(|| items_in(&file), |(_, items)| items);
                    self.add_items(&path, &folder, items);
                    self.bind(module, &inner.ident, Origin::Defined(Type, Target::Module(path)), is_public);
                }
                Item::Use(import) => self.import(module, "", &import.tree, is_public),
                Item::Macro(syn::ItemMacro { ident: Some(name), .. }) => {
                    self.bind(module, name, defined(Macro), false);
                    if has(&attributes, "macro_export") {
                        self.bind(crate_of(module), name, defined(Macro), !is_hidden(&attributes));
                    }
                }
                Item::Macro(call) => self.calls.push((module.to_owned(), call.mac.clone())),
                Item::Fn(function) => match arguments(&attributes, "proc_macro_derive").first() {
                    Some(list) => self.bind(module, list.split(',').next().expect("a name"), defined(Macro), is_public),
                    None => {
                        let is_macro = has(&attributes, "proc_macro") || has(&attributes, "proc_macro_attribute");
                        let namespace = if is_macro { Macro } else { Value };
                        self.bind(module, &function.sig.ident, defined(namespace), is_public);
                    }
                },
                Item::Const(syn::ItemConst { ident, .. }) | Item::Static(syn::ItemStatic { ident, .. }) => {
                    self.bind(module, ident, defined(Value), is_public);
                }
                Item::Struct(syn::ItemStruct { ident, fields, semi_token, .. }) => {
                    self.bind(module, ident, defined(Type), is_public);
                    if semi_token.is_some() && fields.iter().all(|field| self::is_public(&[], &field.vis)) {
                        self.bind(module, ident, defined(Value), is_public);
                    }
                }
                Item::Enum(syn::ItemEnum { ident, .. }) | Item::Trait(syn::ItemTrait { ident, .. }) => {
                    self.bind(module, ident, defined(Type), is_public);
                }
                Item::Type(alias) => {
                    let meaning = compact(&alias.ty);
                    let is_path = |path: &&str| path.chars().all(|c| c.is_alphanumeric() || "_:".contains(c));
                    let path = meaning.strip_suffix(&compact(&alias.generics)).filter(is_path);
                    let origin = path.map_or(defined(Type), |path| Origin::Alias(path.into()));
                    self.bind(module, &alias.ident, origin, is_public);
                }
                _ => assert!(!is_public, "add this kind of item here: {}", item.to_token_stream()),
            }
            self.items.push((module.to_owned(), item));
        }
    }

    fn bind(&mut self, module: &str, name: impl ToString, origin: Origin, is_public: bool) {
        self.modules.entry(module.to_owned()).or_default().push(Binding { name: name.to_string(), origin, is_public });
    }

    fn import(&mut self, module: &str, prefix: &str, tree: &UseTree, is_public: bool) {
        let (last, rename) = match tree {
            UseTree::Path(path) => {
                return self.import(module, &format!("{prefix}{}::", path.ident), &path.tree, is_public);
            }
            UseTree::Group(group) => {
                return group.items.iter().for_each(|tree| self.import(module, prefix, tree, is_public));
            }
            UseTree::Name(name) => (name.ident.to_string(), None),
            UseTree::Rename(name) => (name.ident.to_string(), Some(name.rename.to_string())),
            UseTree::Glob(_) => ("self".into(), Some("*".into())),
        };
        let path = format!("{prefix}{last}").trim_end_matches("::self").to_owned();
        let name = rename.unwrap_or_else(|| path.rsplit("::").take(1).collect());
        self.bind(module, name, Origin::Imported(path), is_public);
    }

    pub(super) fn resolve(&self, module: &str, path: &str, namespace: Namespace) -> Option<Target> {
        self.lookup(module, path, namespace, &[])
    }

    /// `open` has the bindings that are being followed, because imports can form a cycle.
    fn lookup(&self, module: &str, path: &str, namespace: Namespace, open: &[&Binding]) -> Option<Target> {
        let Some((parent, name)) = path.rsplit_once("::") else {
            let outside = if self.modules.contains_key(path) { Target::Module } else { Target::External };
            let outside = (namespace == Namespace::Type).then(|| outside(path.into()));
            return self.member(module, path, namespace, open).or(outside);
        };
        match self.lookup(module, parent, Namespace::Type, open)? {
            Target::Module(parent) => self.member(&parent, name, namespace, open),
            Target::External(outer) if namespace == Namespace::Type => {
                // `use anyhow::anyhow` imports a macro, which does not hide its crate.
                let parent = if outer == format!("{parent}::{parent}") { parent } else { &outer };
                Some(Target::External(format!("{parent}::{name}")))
            }
            Target::External(_) | Target::Item(_) => None,
        }
    }

    fn member(&self, module: &str, name: &str, namespace: Namespace, open: &[&Binding]) -> Option<Target> {
        match name {
            "crate" => return Some(Target::Module(crate_of(module).into())),
            "self" => return Some(Target::Module(module.into())),
            "super" => return Some(Target::Module(module.rsplit_once("::")?.0.into())),
            _ => {}
        }
        let bindings = self.modules[module].iter().filter(|one| !open.iter().any(|other| std::ptr::eq(*one, *other)));
        let mut bindings =
            bindings.clone().filter(|one| one.name == name).chain(bindings.filter(|one| one.name == "*"));
        bindings.find_map(|binding| {
            let open = [open, &[binding]].concat();
            if binding.name == name {
                return self.follow(module, binding, namespace, &open);
            }
            let Target::Module(other) = self.follow(module, binding, Namespace::Type, &open)? else { return None };
            self.member(&other, name, namespace, &open)
        })
    }

    fn follow(&self, module: &str, binding: &Binding, namespace: Namespace, open: &[&Binding]) -> Option<Target> {
        match &binding.origin {
            Origin::Defined(own, target) => (*own == namespace).then(|| target.clone()),
            Origin::Alias(_) if namespace != Namespace::Type => None,
            Origin::Imported(path) | Origin::Alias(path) => self.lookup(module, path, namespace, open),
        }
    }

    /// Returns all public paths below a module, which users know as `prefix`.
    pub(super) fn exports(&self, module: &str, prefix: &str) -> BTreeMap<(String, Namespace), Target> {
        let (mut globs, mut named) = (BTreeMap::new(), BTreeMap::new());
        for binding in self.modules[module].iter().filter(|binding| binding.is_public) {
            let path = format!("{prefix}::{}", binding.name);
            let targets = [Namespace::Type, Namespace::Value, Namespace::Macro]
                .map(|namespace| Some((namespace, self.follow(module, binding, namespace, &[binding])?)));
            assert!(targets.iter().any(Option::is_some), "cannot find the definition of {path}");
            for (namespace, target) in targets.into_iter().flatten() {
                if let Target::Module(inner) = &target {
                    if binding.name == "*" {
                        globs.extend(self.exports(inner, prefix));
                        continue;
                    }
                    named.extend(self.exports(inner, &path));
                }
                named.insert((path.clone(), namespace), target);
            }
        }
        globs.extend(named);
        globs
    }
}

//! Compares the public items of the libraries with those of each release. It reads their sources,
//! because a stable compiler does not list them.

mod listing;
mod macro_rules;
mod sources;

use super::{LIBRARIES, RELEASES, fixture};
use listing::{Listing, list};
use outboard_tests::{root, temp_dir, write_file};
use sources::Sources;
use std::path::Path;

/// The first release that has a list. `host/docs/operating/upgrading.md` has the changes up to it.
const FIRST_LISTED: &str = "7c94ccb";

/// Returns the sources of a checkout's libraries, and their names.
fn read(root: &Path) -> (Sources, Vec<String>) {
    let (mut sources, workspace) = (Sources::default(), sources::manifest(root));
    let members = workspace["workspace"]["members"].as_array().expect("a list").iter().filter_map(toml::Value::as_str);
    let libraries = members.filter(|member| LIBRARIES.iter().any(|folder| Path::new(member).starts_with(folder)));
    let crates = libraries.map(|folder| sources.add_crate(root, folder)).collect();
    (sources, crates)
}

fn recording((sources, crates): &(Sources, Vec<String>)) -> String {
    let line = |(subject, promise): (String, String)| match promise.is_empty() {
        true => format!("{subject}\n"),
        false => format!("{subject} = {promise}\n"),
    };
    list(sources, crates, &Listing::new()).into_iter().map(line).collect()
}

/// Returns a line for each promise of a recording that the sources do not keep.
fn breaks(recording: &str, (sources, crates): &(Sources, Vec<String>)) -> String {
    let lines = recording.lines().map(|line| line.split_once(" = ").unwrap_or((line, "")));
    let promised: Listing = lines.map(|(subject, promise)| (subject.into(), promise.into())).collect();
    let present = list(sources, crates, &promised);
    let broken = |(subject, promise): &(String, String)| {
        let Some((_, found)) = present.iter().find(|(other, _)| other == subject) else {
            return Some(format!("{subject}: is gone\n"));
        };
        let requires_less = subject.ends_with(" requires")
            && found.split_whitespace().all(|name| promise.split(' ').any(|old| old == name));
        (!requires_less).then(|| format!("{subject}: was `{promise}`, is `{found}`\n"))
    };
    promised.difference(&present).filter_map(broken).collect()
}

#[test]
fn the_public_items_of_every_release_are_kept() {
    let present = read(&root());
    let first = RELEASES.iter().position(|release| *release == FIRST_LISTED).expect("it is a release");
    for release in &RELEASES[first..] {
        let recording = std::fs::read_to_string(fixture(release, "public-items.txt")).expect("the fixture exists");
        let broken = breaks(&recording, &present);
        assert!(broken.is_empty(), "public items of {release} have changed; keep them, and add new ones:\n{broken}");
    }
}

#[test]
#[ignore = "writes a fixture: see tests/fixtures/releases/README.md"]
fn record_manually() {
    let variable = |name: &str| std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set"));
    let recording = recording(&read(Path::new(&variable("CHECKOUT"))));
    write_file(fixture(&variable("RELEASE"), "public-items.txt"), recording);
}

/// Returns the breaks of a library `a`, in whose source `«old|new»` marks the changes. The text
/// after `---` is the source of a crate `b` that it uses.
fn breaks_of(change: &str) -> String {
    let [old, new] = [0, 1].map(|side| {
        let source: String = change.split(['«', '»']).map(|part| part.split('|').nth(side).unwrap_or(part)).collect();
        let (a, b) = source.split_once("---").unwrap_or((&source, ""));
        let root = temp_dir();
        for (file, content) in [
            ("Cargo.toml", "[workspace]\nmembers = ['sdk/a', 'b']\ndependencies.b.path = 'b'"),
            ("sdk/a/Cargo.toml", "package.name = 'a'\ndependencies.b.workspace = true"),
            ("sdk/a/src/lib.rs", a),
            ("b/Cargo.toml", "package.name = 'b'"),
            ("b/src/lib.rs", b),
        ] {
            let file = root.path().join(file);
            std::fs::create_dir_all(file.parent().expect("it has a folder")).expect("the folder can be created");
            write_file(file, content);
        }
        read(root.path())
    });
    breaks(&recording(&old), &new)
}

#[test]
fn each_kind_of_break_is_reported() {
    for (change, subject) in [
        ("pub fn «f|g»() {}", "a::f fn"),
        ("pub fn f(x: u8«|, y: u8») {}", "a::f fn"),
        ("pub fn f() -> «u8|u16» {}", "a::f fn"),
        ("pub fn f<T>(x: T) «|where T: Send» {}", "a::f fn"),
        ("pub «|async» fn f() {}", "a::f fn"),
        ("pub «const|» fn f() {}", "a::f const fn"),
        ("«|#[doc(hidden)]» pub fn f() {}", "a::f fn"),
        ("use std::«io|fmt»::Error; pub fn f(x: Error) {}", "a::f fn"),
        ("«pub|pub(crate)» mod m { pub fn f() {} }", "a::m::f fn"),
        ("pub mod m { pub fn f() {} } «pub use m::*;|»", "a::f fn"),
        ("pub const C: «u8|u16» = 0;", "a::C const"),
        ("pub type T = Vec<«u8|u16»>;", "a::T type"),
        ("pub struct S { pub x: «u8|u16», y: u8 }", "a::S.x field"),
        ("pub struct S { pub x: u8, «|pub y: u8» }", "a::S literal"),
        ("pub struct S { pub x: u8, «|y: u8» }", "a::S literal"),
        ("pub struct «S|New»(pub u8); «|pub type S = New;»", "a::S constructor"),
        ("pub struct S; mod m { impl super::S { pub fn f(&«|mut» self) {} } }", "a::S::f fn"),
        ("pub enum E { A, «|B» }", "a::E variants"),
        ("«|#[non_exhaustive]» pub enum E { A }", "a::E variants"),
        ("#[non_exhaustive] pub enum E { A, «B|» }", "a::E::B variant"),
        ("pub enum E { A { x: u8, «|y: u8» } }", "a::E::A literal"),
        ("pub enum E { A(«#[from]|» u8) }", "a::E::A.0 from"),
        ("pub trait T { «|fn f();» }", "a::T requires"),
        ("pub trait T { «|#[doc(hidden)] fn f();» }", "a::T requires"),
        ("pub trait T { fn f() «{}|;» }", "a::T requires"),
        ("pub trait T«|: Send» {}", "a::T trait"),
        ("#[derive(Clone, «Copy|»)] pub struct S;", "a::S impl Copy"),
        ("pub struct S; impl Iterator for S { type Item = «u8|u16»; }", "a::S impl Iterator::Item"),
        ("pub trait T {} macro_rules! m { ($($t:ty),*) => { $(impl T for $t {})* } } m!(u8«, i8|»);", "i8 impl a::T"),
        ("mod m { #[macro_export] macro_rules! m { ($x:«expr|ident») => {} } }", "a::m macro"),
        ("#[proc_macro_derive(D, attributes(x«, y|»))] pub fn d() {}", "a::D derive"),
        ("pub use b::E; --- pub enum E { A, «|B» }", "a::E variants"),
        ("pub fn f() -> b::S {} --- pub struct S { pub «x|y»: u8 }", "unlisted::S.x field"),
        ("b::m!(); --- #[macro_export] macro_rules! m { () => { pub fn f(«|x: u8») {} } }", "a::f fn"),
    ] {
        let broken = breaks_of(change);
        assert!(broken.contains(&format!("{subject}: ")), "{change}\n{broken}");
    }
}

#[test]
fn compatible_changes_are_not_reported() {
    for change in [
        "«|/** More. */ #[deprecated]» pub «|const» fn f(«x: u8|mut y: u8,») {} «|pub fn g() {}»",
        "pub fn f«<'a, T>(x: &'a T)|<'b, U>(x: &'b U)» {}",
        "«|pub use m::S; mod m {» pub struct S; «|}» pub fn f(x: «S|crate::m::S») {}",
        "«pub struct S;|pub use b::S;» pub fn f(x: S) {} --- «|pub struct S;»",
        "pub mod m { pub struct S; pub fn f(x: S) {} } «|pub use m::*;»",
        "pub struct «S|New» {} «|pub type S = New;» impl «S|New» { pub fn new() -> «S|Self» {} }",
        "use anyhow::{Error, «|anyhow»}; pub fn f(x: Error) {}",
        "pub fn f() -> b::S {} --- pub struct S { «|pub x: u8» }",
        "pub struct S { x: «u8|u16», «|pub y: u8» }",
        "#[non_exhaustive] pub struct S { «|pub x: u8» } #[non_exhaustive] pub enum E { A, «|B» }",
        "pub trait T { fn f() «;|{} fn g() {}» }",
        "«#[derive(Debug)]|impl std::fmt::Debug for S {}» pub struct S;",
        "#[macro_export] macro_rules! m { ($«x|y»:expr) => {}; «|() => {};» }",
        "pub struct S; «struct P; impl From<P> for S {} #[doc(hidden)] pub fn f() {}|» --- «pub fn g() {}|»",
    ] {
        assert_eq!(breaks_of(change), "", "{change}");
    }
}

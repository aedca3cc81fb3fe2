//! Hand-written components: a core module in text format, with the types of the contract added by
//! the same library that the command line uses. Tests can therefore use engines that no compiler
//! would produce.
//!
//! These components use version 0.1 of the contract, which nodes keep supporting. The engines in
//! `engines/` use the current version.

use wit_component::{ComponentEncoder, StringEncoding};
use wit_parser::Resolve;

const WIT: &str = include_str!("../contracts/engine-0.1.wit");

/// The parts of a module that differ between tests. The defaults result in a valid engine that does
/// nothing.
pub struct ComponentBuilder {
    pub wit: String,
    pub manifest: Manifest,
    /// Function bodies. `apply` and `query` return an address; there are 12 bytes at [`ANSWER`] for
    /// the result. They have two variables, `$n` and `$h`.
    pub describe: String,
    pub open: String,
    pub apply: String,
    pub query: String,
    /// More fields of the module. Imports have to be in `imports`.
    pub imports: String,
    pub fields: String,
    pub memory: String,
}

/// Address for a result: a tag, an address and a length, with four bytes each.
pub const ANSWER: u32 = 16;
/// Address of the text `+OK\r\n`.
pub const OK: u32 = 64;
/// Address of the manifest, which is followed by its strings.
const MANIFEST: u32 = 4096;
/// Start of the memory that `cabi_realloc` allocates. Every call starts here again, so the memory
/// is never full.
const HEAP: u32 = 32768;

pub struct Manifest {
    pub name: String,
    pub version: String,
    pub caches: bool,
    pub reads_schemas: Vec<u32>,
    pub commands: Vec<Command>,
}

#[derive(Clone)]
pub struct Command {
    pub name: String,
    pub summary: String,
    pub writes: bool,
    pub arguments: (u32, Option<u32>),
    pub keys: (u32, i32, u32),
}

pub fn command(name: &str, writes: bool) -> Command {
    Command { name: name.into(), summary: format!("{name} -- a test"), writes, arguments: (0, None), keys: (0, 0, 0) }
}

impl Default for ComponentBuilder {
    fn default() -> ComponentBuilder {
        let ok = format!("(call $ok (i32.const {OK}) (i32.const 5))");
        ComponentBuilder {
            wit: WIT.into(),
            manifest: Manifest {
                name: "by-hand".into(),
                version: "1.0.0".into(),
                caches: false,
                reads_schemas: vec![],
                commands: vec![command("DO", true), command("ASK", false)],
            },
            describe: format!("(i32.const {MANIFEST})"),
            open: String::new(),
            apply: ok.clone(),
            query: ok,
            imports: String::new(),
            fields: String::new(),
            memory: "(memory (export \"memory\") 2)".into(),
        }
    }
}

impl ComponentBuilder {
    pub fn build(&self) -> Vec<u8> {
        let module = wat::parse_str(self.text()).expect("the module is valid");
        component(module, &self.wit)
    }

    pub fn text(&self) -> String {
        let ComponentBuilder { describe, open, apply, query, imports, fields, memory, .. } = self;
        let manifest = escaped(&self.manifest.image(MANIFEST));
        format!(
            r#"(module
            {imports}
            {memory}
            (global $next (mut i32) (i32.const {HEAP}))
            (data (i32.const {OK}) "+OK\r\n")
            (data (i32.const {MANIFEST}) "{manifest}")
            (func (export "cabi_realloc") (param i32 i32 i32 i32) (result i32)
                (local $at i32)
                (local.set $at (i32.and (i32.add (global.get $next) (i32.const 7)) (i32.const -8)))
                (global.set $next (i32.add (local.get $at) (local.get 3)))
                (local.get $at))
            (func $ok (param i32 i32) (result i32)
                (i32.store (i32.const {ANSWER}) (i32.const 0))
                (i32.store offset=4 (i32.const {ANSWER}) (local.get 0))
                (i32.store offset=8 (i32.const {ANSWER}) (local.get 1))
                (i32.const {ANSWER}))
            (func $err (param i32 i32) (result i32)
                (i32.store (i32.const {ANSWER}) (i32.const 1))
                (i32.store offset=4 (i32.const {ANSWER}) (local.get 0))
                (i32.store offset=8 (i32.const {ANSWER}) (local.get 1))
                (i32.const {ANSWER}))
            {fields}
            (func (export "outboard:engine/commands@0.1.0#describe") (result i32) {describe})
            (func (export "outboard:engine/commands@0.1.0#open")
                (global.set $next (i32.const {HEAP})) {open})
            (func (export "outboard:engine/commands@0.1.0#apply") (param i64 i64 i64 i32 i32) (result i32)
                (local $n i32) (local $h i32)
                (global.set $next (i32.const {HEAP})) {apply})
            (func (export "outboard:engine/commands@0.1.0#query") (param i64 i64 i64 i32 i32) (result i32)
                (local $n i32) (local $h i32)
                (global.set $next (i32.const {HEAP})) {query})
            (func (export "outboard:engine/migration@0.1.0#migrate") (param i32 i32 i32 i32 i32 i32) (result i32)
                unreachable)
            )"#
        )
    }
}

/// Turns a module into a component with the types of the world `engine` in `wit`.
pub fn component(mut module: Vec<u8>, wit: &str) -> Vec<u8> {
    let mut resolve = Resolve::default();
    let package = resolve.push_str("engine.wit", wit).expect("the contract parses");
    let world = resolve.select_world(&[package], Some("engine")).expect("it has the world `engine`");
    wit_component::embed_component_metadata(&mut module, &resolve, world, StringEncoding::UTF8).expect("it fits");
    let mut encoder = ComponentEncoder::default().validate(true).module(&module).expect("the module fits the contract");
    encoder.encode().expect("a component")
}

impl Manifest {
    /// The record `manifest` in its memory layout, followed by its strings and lists.
    fn image(&self, at: u32) -> Vec<u8> {
        let mut image = Image { at, bytes: vec![0; 40] };
        image.string(0, &self.name);
        image.string(8, &self.version);
        image.word(16, 7);
        let schemas = self.reads_schemas.iter().flat_map(|schema| schema.to_le_bytes()).collect::<Vec<_>>();
        image.list(20, &schemas, self.reads_schemas.len());
        image.bytes[28] = u8::from(self.caches);
        let commands = image.list(32, &vec![0; 44 * self.commands.len()], self.commands.len());
        for (place, command) in self.commands.iter().enumerate() {
            let field = commands + 44 * place;
            image.string(field, &command.name);
            image.string(field + 8, &command.summary);
            image.bytes[field + 16] = u8::from(command.writes);
            image.word(field + 20, command.arguments.0);
            image.bytes[field + 24] = u8::from(command.arguments.1.is_some());
            image.word(field + 28, command.arguments.1.unwrap_or(0));
            image.word(field + 32, command.keys.0);
            image.word(field + 36, command.keys.1.cast_unsigned());
            image.word(field + 40, command.keys.2);
        }
        image.bytes
    }
}

struct Image {
    at: u32,
    bytes: Vec<u8>,
}

impl Image {
    fn word(&mut self, field: usize, word: u32) {
        self.bytes[field..field + 4].copy_from_slice(&word.to_le_bytes());
    }

    fn string(&mut self, field: usize, text: &str) {
        self.list(field, text.as_bytes(), text.len());
    }

    /// Appends the elements, writes their address and number to the field, and returns their
    /// position in the image.
    fn list(&mut self, field: usize, elements: &[u8], count: usize) -> usize {
        self.bytes.resize(self.bytes.len().next_multiple_of(4), 0);
        let place = self.bytes.len();
        self.bytes.extend_from_slice(elements);
        let number = |size: usize| u32::try_from(size).expect("a small image");
        self.word(field, self.at + number(place));
        self.word(field + 4, number(count));
        place
    }
}

pub fn escaped(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("\\{byte:02x}")).collect()
}

//! Checks that the bindings of the SDKs match `wit/engine.wit`. With `--write`, it first generates
//! those for Rust.

use std::fmt::Write as _;
use std::io::Write as _;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use wit_bindgen_core::wit_parser::{PackageId, Resolve};
use wit_bindgen_core::{Files, WorldGenerator};
use wit_component::{StringEncoding, metadata};

const RUST: &str = "sdk/src/bindings.rs";
const TYPESCRIPT: &str = "sdk/js/contract.d.ts";
const WRITE: &str = "cargo run --manifest-path tests/bindings/Cargo.toml -- --write";

fn main() -> Result<()> {
    std::env::set_current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))?;
    // Without the comments, so that a better explanation changes no engine.
    let wit = std::fs::read_to_string("wit/engine.wit")?.replace("///", "//");
    let wit = wit.lines().map(|line| line.split("//").next().unwrap_or(line)).collect::<Vec<_>>().join("\n");
    let generated = formatted(&rust(&wit)?)?;
    if std::env::args().any(|argument| argument == "--write") {
        std::fs::write(RUST, &generated)?;
    }
    ensure!(std::fs::read_to_string(RUST)? == generated, "{RUST} does not match the contract; run: {WRITE}");
    check_typescript(&wit)
}

fn parse(wit: &str) -> Result<(Resolve, PackageId)> {
    let mut resolve = Resolve::default();
    let package = resolve.push_str("engine.wit", wit)?;
    Ok((resolve, package))
}

fn rust(wit: &str) -> Result<String> {
    let (mut resolve, package) = parse(wit)?;
    let [smallest, complete] = ["engine", "complete-engine"].map(|name| resolve.packages[package].worlds[name]);
    let mut worlds = encoded_world(wit, "required", "include engine;")? + &encoded_world(wit, "nothing", "")?;
    for (name, id) in &resolve.packages[package].interfaces {
        let key = wit_bindgen_core::wit_parser::WorldKey::Interface(*id);
        if [smallest, complete].map(|world| resolve.worlds[world].exports.contains_key(&key)) == [false, true] {
            worlds += &encoded_world(wit, name, &format!("export {name};"))?;
        }
    }
    let options = wit_bindgen_rust::Opts {
        format: true,
        generate_all: true,
        pub_export_macro: true,
        export_macro_name: Some("export_component".to_owned()),
        default_bindings_module: Some("outboard_sdk::bindings".to_owned()),
        ..Default::default()
    };
    let mut files = Files::default();
    options.build().generate(&mut resolve, complete, &mut files)?;
    let bindings = str::from_utf8(files.iter().next().context("wit-bindgen writes one file")?.1)?;
    Ok(format!(
        "//! Rust bindings of `wit/engine.wit`. They are checked in, because the generator would take most of\n\
         //! the time that an engine needs to build. After a change of the contract, run\n//! `{WRITE}`.\n\n\
         {bindings}\n\
         /// Encoded worlds, from which `export!` puts together that of an engine.\npub mod worlds {{\n{worlds}}}\n"
    ))
}

/// Returns a constant with the custom section that describes a world with these items.
fn encoded_world(wit: &str, name: &str, items: &str) -> Result<String> {
    let (resolve, package) = parse(&format!("{wit}\nworld with-{name} {{ {items} }}"))?;
    let world = resolve.packages[package].worlds[&format!("with-{name}")];
    let mut text = format!("pub const {}: &[u8] = b\"", name.to_uppercase().replace('-', "_"));
    for line in metadata::encode(&resolve, world, StringEncoding::UTF8, None)?.chunks(40) {
        write!(text, "\\\n{}", line.escape_ascii().to_string().replace(' ', "\\x20"))?;
    }
    Ok(text + "\";\n")
}

fn formatted(code: &str) -> Result<String> {
    let mut rustfmt =
        Command::new("rustfmt").args(["--edition", "2024"]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    rustfmt.stdin.take().context("its input is a pipe")?.write_all(code.as_bytes())?;
    let output = rustfmt.wait_with_output()?;
    ensure!(output.status.success(), "rustfmt has failed");
    Ok(String::from_utf8(output.stdout)?)
}

/// These declarations are not generated. Each must name an interface of this version, one of its
/// functions, and the parameters of that function.
fn check_typescript(wit: &str) -> Result<()> {
    let (resolve, _) = parse(wit)?;
    for module in std::fs::read_to_string(TYPESCRIPT)?.split("declare module \"").skip(1) {
        let (name, body) = module.split_once('"').context("a module has a name")?;
        let found = resolve.interfaces.iter().find(|(id, _)| resolve.id_of(*id).as_deref() == Some(name));
        let (_, interface) = found.with_context(|| format!("{TYPESCRIPT}: the contract has no {name}"))?;
        for declaration in body.split("function ").skip(1) {
            let mut parts = declaration.split(['(', ')']);
            let (function, parameters) = parts.next().zip(parts.next()).context("a function has parameters")?;
            let declared = parameters.split(',').filter_map(|parameter| Some(parameter.split_once(':')?.0.trim()));
            let known = interface.functions.get(function).map(|it| it.params.iter().map(|it| it.name.as_str()));
            ensure!(known.is_some_and(|known| known.eq(declared)), "{TYPESCRIPT}: {function} differs from {name}");
        }
    }
    Ok(())
}

//! Compiles the library that the benchmark `distant` embeds and preloads into servers.

use std::env::var;
use std::error::Error;
use std::process::Command;

const SOURCE: &str = "preload/slow_sync.rs";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={SOURCE}");
    let mut rustc = Command::new(var("RUSTC")?);
    rustc.args([SOURCE, "--edition=2024", "--crate-type=cdylib", "-O", "-Cpanic=abort", "-Cstrip=symbols"]);
    rustc.args(["--target", &var("TARGET")?, "--out-dir", &var("OUT_DIR")?]);
    if rustc.status()?.success() { Ok(()) } else { Err(format!("{SOURCE} does not compile").into()) }
}

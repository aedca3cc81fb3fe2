//! Builds engines and wraps them into components.
//!
//! `cargo build` for the Wasm target produces a core module, but a node accepts only components.
//! The command line tool wraps modules before it sends them, and the build of the embedded engines
//! does both steps. This crate knows nothing about the contents of an engine. The node that admits
//! a component checks its imports.
//!
//! Invariant: the same sources produce the same bytes, wherever the checkout is and whatever flags
//! the surrounding build has, because the digest of the bytes identifies the engine. The quick
//! build of a project is exempt, because it is incremental and not meant to be deployed.
//!
//! Tests: below, and in `engines/embedded/tests/`, which inspects real components.

mod boundary;
mod build;
mod names;

pub use build::{Build, Built, Linking, build};

use anyhow::{Context, Result, ensure};
use wit_component::ComponentEncoder;

/// The target that engines are built for. It supports std, but imports nothing from its
/// environment.
pub const TARGET: &str = "wasm32-unknown-unknown";

/// The magic number of Wasm binaries. The next four bytes distinguish core modules from components.
const MAGIC: &[u8; 4] = b"\0asm";
const CORE_MODULE: &[u8; 4] = &[0x01, 0x00, 0x00, 0x00];
const COMPONENT: &[u8; 4] = &[0x0d, 0x00, 0x01, 0x00];

/// Wraps a core module that was built with the SDK into a component, and validates the result.
///
/// The module describes its WIT world in a custom section. Returns an error if it has none, or if
/// it lacks an export of that world.
pub fn componentize(module: &[u8]) -> Result<Vec<u8>> {
    ensure!(!is_component(module), "the file is already a component");
    ensure!(is_core_module(module), "the file is not a WebAssembly module");
    let module = names::make_readable(module).context("the module is malformed")?;
    ComponentEncoder::default()
        .validate(true)
        .module(&module)
        .context("the module does not describe its WIT world: it must be built with the Outboard SDK")?
        .encode()
        .context("the module does not match the WIT world that it describes")
}

/// Whether the header of `bytes` is that of a component. Does not check the rest.
pub fn is_component(bytes: &[u8]) -> bool {
    bytes.starts_with(MAGIC) && bytes[4..].starts_with(COMPONENT)
}

/// Whether the header of `bytes` is that of a core module, which [`componentize`] may be able to
/// wrap.
pub fn is_core_module(bytes: &[u8]) -> bool {
    bytes.starts_with(MAGIC) && bytes[4..].starts_with(CORE_MODULE)
}

#[cfg(test)]
mod tests {
    use super::*;

    const EMPTY_MODULE: &[u8] = b"\0asm\x01\0\0\0";
    const EMPTY_COMPONENT: &[u8] = b"\0asm\x0d\0\x01\0";

    #[test]
    fn components_and_core_modules_are_recognized() {
        assert!(is_component(EMPTY_COMPONENT) && !is_core_module(EMPTY_COMPONENT));
        assert!(is_core_module(EMPTY_MODULE) && !is_component(EMPTY_MODULE));
        for garbage in [&b""[..], b"\0as", b"\0asm", b"\0asm\x0d", b"hello, world"] {
            assert!(!is_component(garbage) && !is_core_module(garbage), "{garbage:?}");
        }
    }

    #[test]
    fn what_is_not_a_module_is_refused_with_the_cause() {
        let refusal = |bytes| format!("{:#}", componentize(bytes).expect_err("garbage was wrapped"));
        assert_eq!(refusal(b"hello"), "the file is not a WebAssembly module");
        assert_eq!(refusal(EMPTY_COMPONENT), "the file is already a component");
        let cut_short = b"\0asm\x01\0\0\0\x01\x7f";
        assert!(componentize(cut_short).is_err());
    }
}

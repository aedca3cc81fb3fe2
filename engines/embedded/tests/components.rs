//! Checks the imports and exports of the embedded components.

use std::collections::BTreeSet;

use wasmparser::{Encoding, Parser, Payload};

const ALL: [(&str, &[u8]); 4] = [
    ("redis", outboard_embedded::REDIS),
    ("kv", outboard_embedded::KV),
    ("kv-basic", outboard_embedded::KV_BASIC),
    ("redb", outboard_embedded::REDB),
];

/// Returns the names of the imports and exports of the outermost component.
// The parser defines many kinds of payload, and only four of them matter here.
#[allow(clippy::wildcard_enum_match_arm)]
fn surface(component: &[u8]) -> (BTreeSet<String>, BTreeSet<String>) {
    let mut imports = BTreeSet::new();
    let mut exports = BTreeSet::new();
    let mut depth = 0;
    for payload in Parser::new(0).parse_all(component) {
        match payload.expect("a component that wit-component made parses") {
            Payload::Version { encoding, .. } => {
                assert!(depth > 0 || encoding == Encoding::Component, "the outermost layer is a component");
                depth += 1;
            }
            Payload::End(_) => depth -= 1,
            Payload::ComponentImportSection(section) if depth == 1 => {
                imports.extend(section.into_iter().map(|import| import.expect("an import").name.name.to_owned()));
            }
            Payload::ComponentExportSection(section) if depth == 1 => {
                exports.extend(section.into_iter().map(|export| export.expect("an export").name.name.to_owned()));
            }
            _ => {}
        }
    }
    (imports, exports)
}

#[test]
fn engines_import_only_what_the_contract_offers() {
    // With `callers`, every log entry would be longer.
    let offered = ["types", "values", "tables", "changes", "waiting", "buffer", "log", "returns"]
        .map(|name| format!("outboard:engine/{name}@0.8.0"));
    for (name, component) in ALL {
        let (imports, _) = surface(component);
        assert!(imports.contains("outboard:engine/tables@0.8.0"), "{name} imports {imports:?}");
        let foreign: Vec<_> = imports.iter().filter(|import| !offered.contains(import)).collect();
        assert!(foreign.is_empty(), "{name} imports {foreign:?}");
    }
}

#[test]
fn engines_export_only_the_optional_interfaces_that_they_serve() {
    let of_kv = "housekeeping timers expiry counts";
    let of_redis = format!("{of_kv} access settings key-export key-import");
    for ((name, component), optional) in ALL.into_iter().zip([&of_redis, of_kv, "", of_kv]) {
        let interfaces = ["commands", "buffered-commands", "conversion"].into_iter().chain(optional.split_whitespace());
        assert_eq!(
            surface(component).1,
            interfaces.map(|it| format!("outboard:engine/{it}@0.8.0")).collect(),
            "{name}"
        );
    }
}

#[test]
fn components_contain_no_path_of_the_build_machine() {
    let folders = [env!("CARGO_MANIFEST_DIR"), env!("OUT_DIR")].map(str::to_owned);
    let home = std::env::home_dir().map(|home| home.display().to_string());
    for (name, component) in ALL {
        // A short home directory such as "/" would match anywhere.
        for path in folders.iter().chain(home.as_ref().filter(|home| home.len() > 4)) {
            let found = component.windows(path.len()).any(|window| window == path.as_bytes());
            assert!(!found, "{name} holds {path}");
        }
    }
}

#[test]
fn engines_for_users_are_found_by_name() {
    assert_eq!(outboard_embedded::by_name("kv"), Some(outboard_embedded::KV));
    assert_eq!(outboard_embedded::by_name("kv-basic"), Some(outboard_embedded::KV_BASIC));
    assert_eq!(outboard_embedded::by_name("chaos"), None);
}

//! The engines that `${engine:NAME}` can name.

use crate::fault::Fault;
use outboard_test_engines as engines;
use outboard_tests::root;
use std::io::Read;

/// Returns the component of a test engine, a released engine or an embedded engine.
pub(crate) fn component(name: &str) -> Result<Vec<u8>, Fault> {
    let unknown = || Fault::invalid(format!("there is no engine {name}"));
    if let Some((engine, release)) = name.split_once('@') {
        return released(engine, release).ok_or_else(unknown);
    }
    match name.split_once(':') {
        Some(("shop", version)) => Ok(engines::shop(version)),
        Some(("module-list", list)) => Ok(engines::module_list(list)),
        Some(("module-versions", versions)) => Ok(engines::module_versions(versions)),
        Some(("misbehaving", how)) => Ok(engines::misbehaving(how.as_bytes().try_into().map_err(|_| unknown())?)),
        Some(("with-names-of-listener", notary)) => Ok(engines::with_names_of_listener(&component(notary)?)),
        // A custom section makes another component of the same engine.
        Some(("copy", original)) => Ok([component(original)?.as_slice(), b"\0\x02\x01x"].concat()),
        Some(_) => Err(unknown()),
        None => built(name).map(<[u8]>::to_vec).ok_or_else(unknown),
    }
}

fn built(name: &str) -> Option<&'static [u8]> {
    match name {
        "chaos" => Some(engines::CHAOS),
        "chaos-2" => Some(engines::CHAOS_2),
        "chaos-cache" => Some(engines::CHAOS_CACHE),
        "chores" => Some(engines::CHORES),
        "chores-kv" => Some(engines::CHORES_KV),
        "notary" => Some(engines::NOTARY),
        "notary-redis" => Some(engines::NOTARY_REDIS),
        "relay" => Some(engines::RELAY),
        "stock" => Some(engines::STOCK),
        "stock-kv" => Some(engines::STOCK_KV),
        _ => outboard_embedded::by_name(name),
    }
}

/// Reads an engine that a release has built. The larger ones are compressed.
fn released(engine: &str, release: &str) -> Option<Vec<u8>> {
    let folder = root().join("tests/fixtures/releases").join(release);
    let Ok(file) = std::fs::File::open(folder.join(format!("{engine}.wasm.gz"))) else {
        return std::fs::read(folder.join(format!("{engine}.wasm"))).ok();
    };
    let mut component = Vec::new();
    flate2::read::GzDecoder::new(file).read_to_end(&mut component).expect("the fixture is intact");
    Some(component)
}

//! The variables of a script: those that it has stored, and those that describe its surroundings.

use crate::engines;
use crate::fault::Fault;
use crate::nodes::Nodes;
use crate::text::Captures;
use outboard_raft::SplitMix64;
use outboard_tests::{free_addresses, read_bytes, root, title, utf8, write_file};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub(crate) struct Variables {
    dir: PathBuf,
    stored: BTreeMap<String, Vec<u8>>,
}

impl Variables {
    /// `dir` is the temporary directory of the script.
    pub(crate) fn new(dir: &Path) -> Variables {
        let mut variables = Variables { dir: dir.to_owned(), stored: BTreeMap::new() };
        variables.set("dir", utf8(dir));
        variables.set("root", utf8(&root()));
        variables
    }

    pub(crate) fn set(&mut self, name: &str, value: impl Into<Vec<u8>>) {
        self.stored.insert(name.to_owned(), value.into());
    }

    pub(crate) fn store(&mut self, captures: Captures) {
        self.stored.extend(captures);
    }

    pub(crate) fn get(&mut self, name: &str, nodes: &mut Nodes) -> Result<Vec<u8>, Fault> {
        if let Some(value) = self.stored.get(name) {
            return Ok(value.clone());
        }
        let unknown = || Fault::invalid(format!("there is no variable ${{{name}}}"));
        let text = match name.split_once(':') {
            None if name == "context" => utf8(nodes.cluster()?.context()).to_owned(),
            Some(("name", node)) => format!("n{}", nodes.number(node)?),
            Some((kind @ ("address" | "redis" | "data"), node)) => {
                let n = nodes.number(node)?;
                let cluster = nodes.cluster()?;
                match kind {
                    "address" => cluster.address(n).to_string(),
                    "redis" => cluster.redis(n).to_string(),
                    _ => utf8(cluster.dir(n)).to_owned(),
                }
            }
            Some(("free", _)) => {
                let address = free_addresses(1)[0].to_string();
                self.set(name, address.as_str());
                address
            }
            Some(("port", address)) => address.rsplit_once(':').ok_or_else(unknown)?.1.to_owned(),
            Some(("engine", engine)) => {
                let component = engines::component(engine)?;
                let file = self.dir.join(format!("{}.wasm", engine.replace(':', "_")));
                write_file(&file, &component);
                nodes.add_engine(component);
                self.set(name, utf8(&file));
                utf8(&file).to_owned()
            }
            Some(("title", engine)) => title(engine),
            Some(("file", file)) => return Ok(read_bytes(self.dir.join(file))),
            Some(("noise", count)) => return Ok(noise(count.parse().map_err(|_| unknown())?)),
            Some(("repeat", rest)) => {
                let (count, text) = rest.split_once(':').ok_or_else(unknown)?;
                text.repeat(count.parse().map_err(|_| unknown())?)
            }
            _ => return Err(unknown()),
        };
        Ok(text.into())
    }
}

/// Returns bytes that do not compress, and are the same in every run.
fn noise(count: usize) -> Vec<u8> {
    let mut random = SplitMix64::new(1);
    let mut bytes = Vec::with_capacity(count);
    while bytes.len() < count {
        bytes.extend_from_slice(&random.number().to_le_bytes());
    }
    bytes.truncate(count);
    bytes
}

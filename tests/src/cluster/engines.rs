//! Spares the nodes of a cluster the compiling of engines, with the cache of `tests/engines`. It
//! covers a node's first engine, embedded engines that are pushed by name, and the files of
//! [`Cluster::engine_file`]. A test of compiling pushes a file that it has written itself.

use super::Cluster;
use crate::program::QUICK_ENGINE;
use outboard_test_engines::add_compiled;
use std::ffi::OsString;

impl Cluster {
    /// Writes an engine to `NAME.wasm` in the test's directory, and returns the path. The nodes get
    /// its compiled form.
    pub fn engine_file(&self, name: &str, component: &[u8]) -> String {
        let file = self.folder().join(format!("{name}.wasm"));
        std::fs::write(&file, component).expect("the file can be written");
        self.add_compiled(self.all(), component);
        file.display().to_string()
    }

    /// Prepares the start of a node, if its engine is an embedded one.
    pub(super) fn add_compiled_first_engine(&self, n: usize) {
        let flag = self.node(n).arguments.windows(2).find(|pair| pair[0] == "--engine");
        let name = flag.and_then(|pair| pair[1].to_str()).or(self.engine.as_deref()).unwrap_or(QUICK_ENGINE);
        if let Some(component) = outboard_embedded::by_name(name) {
            self.add_compiled([n], component);
        }
    }

    /// Prepares a command line that sends an embedded engine to the nodes.
    pub(super) fn add_compiled_target(&self, arguments: &[OsString]) {
        let sends = |words: &&[OsString]| words[0] == "engine" && (words[1] == "push" || words[1] == "upgrade");
        let name = arguments.windows(3).find(sends).and_then(|words| words[2].to_str());
        if let Some(component) = name.and_then(outboard_embedded::by_name) {
            self.add_compiled(self.all(), component);
        }
    }

    fn add_compiled(&self, nodes: impl IntoIterator<Item = usize>, component: &[u8]) {
        // A directory that a test has emptied stays empty.
        for dir in nodes.into_iter().map(|n| self.dir(n)).filter(|dir| dir.join("node.toml").exists()) {
            add_compiled(dir, component);
        }
    }
}

//! One Outboard node with one index.

use super::index::{Algorithm, Index, PIPELINE, Search};
use super::options::Options;
use super::vectors::{RESULTS, Vector, tag};
use crate::outboard::Cluster;
use crate::redis::protocol::{Connection, await_set, words};
use crate::redis::threads::Clocks;
use anyhow::Result;

pub(super) struct Node {
    pub(super) connection: Connection,
    ef: Option<usize>,
    cluster: Cluster,
}

impl Node {
    /// Starts a node with the index `items`, which covers the hashes `item:ID`.
    pub(super) fn start(options: &Options, engine: &str, schema: &str) -> Result<Node> {
        let cluster = Cluster::start_local(&options.outboard, 1, &["--memory", &options.memory, "--engine", engine])?;
        await_set(cluster.port(1))?;
        let mut connection = Connection::open(cluster.port(1))?;
        connection.call(&[words(&format!("FT.CREATE items PREFIX 1 item: SCHEMA {schema}"))])?;
        Ok(Node { connection, ef: None, cluster })
    }

    /// Returns the CPU time of the writes so far. It leaves out compaction, which starts in any
    /// pause.
    pub(super) fn cpu_ms(&self) -> f64 {
        Clocks::read(self.cluster.node(1)).us_of("apply") / 1_000.0
    }

    /// Starts a node with an empty index of vectors.
    pub(super) fn empty(options: &Options, engine: &str, algorithm: Algorithm, dimensions: usize) -> Result<Node> {
        let algorithm = algorithm.name();
        let schema = format!("tag TAG v VECTOR {algorithm} 6 TYPE FLOAT32 DIM {dimensions} DISTANCE_METRIC COSINE");
        Node::start(options, engine, &schema)
    }

    /// Starts a node, and writes these vectors in the order of their ids.
    pub(super) fn with_vectors(
        options: &Options,
        engine: &str,
        algorithm: Algorithm,
        vectors: &[Vector],
    ) -> Result<Node> {
        let mut node = Node::empty(options, engine, algorithm, vectors[0].len())?;
        let rate = node.load(vectors, &Vec::from_iter(0..vectors.len()))?;
        eprintln!("wrote {} vectors into {}, {rate:.0} per second", vectors.len(), algorithm.name());
        Ok(node)
    }

    /// Deletes documents, each with its own command.
    pub(super) fn delete(&mut self, ids: &[usize]) -> Result<()> {
        for pipeline in ids.chunks(PIPELINE) {
            let commands: Vec<_> = pipeline.iter().map(|id| words(&format!("DEL item:{id}"))).collect();
            self.connection.call(&commands)?;
        }
        Ok(())
    }
}

impl Index for Node {
    fn write(&mut self, vectors: &[Vector], ids: &[usize]) -> Result<()> {
        let set = |id| with_vector(words(&format!("HSET item:{id} tag t{} v", tag(id))), &vectors[id]);
        self.connection.call(&ids.iter().copied().map(set).collect::<Vec<_>>())?;
        Ok(())
    }

    fn prepare(&mut self, _: Search, ef: Option<usize>) -> Result<()> {
        self.ef = ef;
        Ok(())
    }

    fn nearest(&mut self, query: &Vector, tag: Option<usize>) -> Result<Vec<usize>> {
        let filter = tag.map_or_else(|| "*".to_owned(), |tag| format!("(@tag:{{t{tag}}})"));
        let ef = self.ef.map_or_else(String::new, |ef| format!(" EF_RUNTIME {ef}"));
        let mut command = words("FT.SEARCH items NOCONTENT SORTBY distance DIALECT 2 PARAMS 2 query");
        command.insert(2, format!("{filter}=>[KNN {RESULTS} @v $query{ef} AS distance]"));
        let reply = str::from_utf8(self.connection.call(&[with_vector(command, query)])?)?;
        reply.lines().filter_map(|line| line.strip_prefix("item:")).map(|id| Ok(id.parse()?)).collect()
    }
}

/// Appends a vector to a command.
fn with_vector(command: Vec<String>, vector: &Vector) -> Vec<Vec<u8>> {
    let bytes = vector.iter().flat_map(|number| number.to_le_bytes()).collect();
    command.into_iter().map(String::into_bytes).chain([bytes]).collect()
}

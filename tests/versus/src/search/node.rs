//! One Outboard node with one index.

use super::index::{Index, Search};
use super::options::Options;
use super::vectors::{DIMENSIONS, RESULTS, Vector, tag};
use crate::outboard::Cluster;
use crate::redis::protocol::{Connection, await_set, words};
use crate::redis::threads::Clocks;
use anyhow::Result;
use std::ops::Range;

pub(super) struct Node {
    pub(super) connection: Connection,
    ef: Option<usize>,
    cluster: Cluster,
}

impl Node {
    /// Starts a node with the index `items`, which covers the hashes `item:ID`.
    pub(super) fn start(options: &Options, schema: &str) -> Result<Node> {
        let cluster = Cluster::start_local(&options.outboard, 1, &["--memory", "1GiB", "--engine", &options.engine])?;
        await_set(cluster.port(1))?;
        let mut connection = Connection::open(cluster.port(1))?;
        connection.call(&[words(&format!("FT.CREATE items PREFIX 1 item: SCHEMA {schema}"))])?;
        Ok(Node { connection, ef: None, cluster })
    }

    /// Returns the CPU time of the writes so far. It leaves out compaction, which starts in any pause.
    pub(super) fn cpu_ms(&self) -> f64 {
        Clocks::read(self.cluster.node(1)).us_of("apply") / 1_000.0
    }

    /// Starts a node that has these vectors in an index of the algorithm `FLAT` or `HNSW`.
    pub(super) fn with_vectors(options: &Options, algorithm: &str, vectors: &[Vector]) -> Result<Node> {
        let schema = format!("tag TAG v VECTOR {algorithm} 6 TYPE FLOAT32 DIM {DIMENSIONS} DISTANCE_METRIC COSINE");
        let mut node = Node::start(options, &schema)?;
        let rate = node.load(vectors, 0..vectors.len())?;
        eprintln!("wrote {} vectors into {algorithm}, {rate:.0} per second", vectors.len());
        Ok(node)
    }
}

impl Index for Node {
    fn write(&mut self, vectors: &[Vector], ids: Range<usize>) -> Result<()> {
        let set = |id| with_vector(words(&format!("HSET item:{id} tag t{} v", tag(id))), &vectors[id]);
        self.connection.call(&ids.map(set).collect::<Vec<_>>())?;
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
    let bytes = vector.map(f32::to_le_bytes).as_flattened().to_vec();
    command.into_iter().map(String::into_bytes).chain([bytes]).collect()
}

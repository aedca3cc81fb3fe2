//! A PostgreSQL server with one table of vectors.

use super::index::{Index, Search};
use super::postgres::Connection;
use super::vectors::{RESULTS, Vector, tag};
use crate::pages;
use crate::process::{self, Server, free_ports, output};
use anyhow::{Result, bail, ensure};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

/// The data and the build of the index fit into memory. A query uses one core, as in Outboard.
const SETTINGS: &str = "--listen_addresses=127.0.0.1 --unix_socket_directories= --synchronous_commit=on \
                        --shared_buffers=1GB --maintenance_work_mem=1GB --work_mem=64MB --max_wal_size=8GB \
                        --checkpoint_timeout=1h --max_parallel_workers_per_gather=0 --jit=off";
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The user and the group that replace root, as whom PostgreSQL does not run.
const NOBODY: u32 = 65_534;

pub(super) struct Pgvector {
    connection: Connection,
    stop: Command,
    _server: Server,
    _folder: tempfile::TempDir,
}

impl Pgvector {
    /// Starts a server that has these vectors, but no index of them.
    pub(super) fn with_vectors(programs: &Path, vectors: &[Vector]) -> Result<Pgvector> {
        let (folder, port) = (process::folder()?, free_ports(1)?[0]);
        let user = rustix::process::geteuid().is_root().then_some(NOBODY);
        std::os::unix::fs::chown(folder.path(), user, user)?;
        let [mut init, mut start, mut stop] = ["initdb", "postgres", "pg_ctl"].map(|name| {
            let mut command = Command::new(programs.join(name));
            command.env("PGDATA", folder.path().join("data"));
            if let Some(user) = user {
                command.uid(user).gid(user);
            }
            command
        });
        output(init.args(["--username=postgres", "--auth=trust", "--no-locale"]))?;
        stop.args(["stop", "--mode=immediate"]);
        let (log, began) = (folder.path().join("log"), Instant::now());
        let server = Server::start(start.args(SETTINGS.split(' ')).arg(format!("--port={port}")), &log)?;
        let connection = loop {
            match Connection::open(port) {
                Ok(connection) => break connection,
                Err(error) if began.elapsed() > START_TIMEOUT => bail!("{error}\n{}", pages::read(&log)?),
                Err(_) => std::thread::sleep(Duration::from_millis(100)),
            }
        };
        let mut pgvector = Pgvector { connection, stop, _server: server, _folder: folder };
        let dimensions = vectors[0].len();
        pgvector.connection.run(&format!(
            "CREATE EXTENSION vector;
             CREATE TABLE items (id int PRIMARY KEY, tag int, v vector({dimensions}));
             CREATE INDEX tags ON items (tag);
             PREPARE put (int, int, vector) AS INSERT INTO items VALUES ($1, $2, $3);
             PREPARE nearest AS SELECT"
        ))?;
        pgvector.load(vectors, &Vec::from_iter(0..vectors.len()))?;
        pgvector.connection.run("VACUUM ANALYZE items")?;
        Ok(pgvector)
    }

    /// Builds the HNSW index in bulk, with its default parameters.
    pub(super) fn build_index(&mut self) -> Result<()> {
        let began = Instant::now();
        self.connection.run("CREATE INDEX graph ON items USING hnsw (v vector_cosine_ops)")?;
        eprintln!("built the index of pgvector in {:.0?}", began.elapsed());
        Ok(())
    }
}

impl Index for Pgvector {
    fn write(&mut self, vectors: &[Vector], ids: &[usize]) -> Result<()> {
        self.connection.execute("put", ids.iter().map(|&id| [integer(id), integer(tag(id)), vector(&vectors[id])]))?;
        Ok(())
    }

    fn prepare(&mut self, search: Search, ef: Option<usize>) -> Result<()> {
        let (settings, step) = match search {
            Search::Approximate => ("SET enable_sort = off", "using graph"),
            Search::Filtered | Search::FilteredWidely => {
                ("SET enable_sort = off; SET hnsw.iterative_scan = relaxed_order", "using graph")
            }
            Search::FilteredByTree => ("SET enable_indexscan = off; SET enable_seqscan = off", "Scan on tags"),
            Search::Exact => ("SET enable_indexscan = off", "Seq Scan"),
        };
        let ef = ef.map_or_else(|| "DEFAULT".to_owned(), |ef| ef.to_string());
        let filter = if search.has_filter() { "WHERE tag = $2" } else { "" };
        let plan = self.connection.run(&format!(
            "RESET ALL; {settings}; SET hnsw.ef_search = {ef}; SET plan_cache_mode = force_generic_plan;
             DEALLOCATE nearest;
             PREPARE nearest (vector, int) AS SELECT id FROM items {filter} ORDER BY v <=> $1 LIMIT {RESULTS};
             EXPLAIN EXECUTE nearest (NULL, NULL)"
        ))?;
        ensure!(plan.concat().contains(step), "PostgreSQL's plan lacks `{step}`: {plan:?}");
        Ok(())
    }

    fn nearest(&mut self, query: &Vector, tag: Option<usize>) -> Result<Vec<usize>> {
        let ids = self.connection.execute("nearest", [[vector(query), integer(tag.unwrap_or(0))]])?;
        ids.iter().map(|id| Ok(id.parse()?)).collect()
    }
}

impl Drop for Pgvector {
    /// Stops the server, because a kill would leave its shared memory behind.
    fn drop(&mut self) {
        if let Err(error) = output(&mut self.stop) {
            eprintln!("{error}");
        }
    }
}

fn integer(number: usize) -> Vec<u8> {
    (number as u32).to_be_bytes().to_vec()
}

/// Encodes the dimensions, two unused bytes and the numbers.
fn vector(vector: &Vector) -> Vec<u8> {
    let mut bytes = [(vector.len() as u16).to_be_bytes(), [0, 0]].concat();
    bytes.extend(vector.iter().flat_map(|number| number.to_be_bytes()));
    bytes
}

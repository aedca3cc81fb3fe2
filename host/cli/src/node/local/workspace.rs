//! Prepares the directory of a demo, which is temporary or kept, and finds free ports.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::ops::Range;
use std::path::{Path, PathBuf};

use crate::error::node::not_formed;
use crate::error::{CliError, Code, unreadable, unwritable};
use crate::input::address::HTTP_PORT;
use crate::node::http::HttpListener;
use crate::node::redis::Listener;
use crate::remote::contexts;
use crate::remote::session::ADMIN_CONTEXT;
use outboard_client::Context;
use outboard_node::formation::{self, NodeSpec};
use tempfile::TempDir;

/// Port of the Redis listener of the first node. The other nodes use the following ports.
const REDIS_PORT: u16 = 63_791;
/// Ports for demos that cannot use the default ones. They lie below the range from which operating
/// systems take the ports of outgoing connections, so no connection takes the port of a killed
/// node.
const SPARE_PORTS: Range<u16> = 10_000..20_000;

/// The data directories of the nodes of a demo, and the context to connect to them.
pub(crate) struct DemoWorkspace {
    pub(crate) folder: Folder,
    pub(crate) node_dirs: Vec<PathBuf>,
    pub(crate) context: Context,
    /// Whether the cluster is new. Only then can its nodes still get other ports.
    pub(crate) is_new: bool,
}

/// The directory of a demo. A temporary one is deleted when this value is dropped.
pub(crate) enum Folder {
    Temporary(TempDir),
    Kept(PathBuf),
}

impl Folder {
    pub(super) fn path(&self) -> &Path {
        match self {
            Folder::Temporary(folder) => folder.path(),
            Folder::Kept(path) => path,
        }
    }
}

impl DemoWorkspace {
    /// Creates the directories of a new cluster, or opens those that an earlier demo kept. New
    /// nodes prefer the ports from `first_port` on, and otherwise take spare ones.
    pub(crate) fn prepare(keep: Option<&Path>, nodes: u8, first_port: Option<u16>) -> Result<DemoWorkspace, CliError> {
        let folder = match keep {
            Some(path) if holds_demo(path) => return DemoWorkspace::reopen(path),
            Some(path) => Folder::Kept(path.to_owned()),
            None => {
                Folder::Temporary(tempfile::Builder::new().prefix("outboard-demo-").tempdir().map_err(|error| {
                    unwritable(&std::env::temp_dir(), &error).help("set TMPDIR to a writable directory")
                })?)
            }
        };
        let addresses = free_addresses(nodes, first_port.unwrap_or_else(|| SPARE_PORTS.start + spare_offset()))?;
        let plan: Vec<NodeSpec> = (1..)
            .zip(&addresses)
            .map(|(number, address)| NodeSpec { name: format!("n{number}"), address: address.to_string() })
            .collect();
        let formed = formation::create_cluster(folder.path(), &plan).map_err(not_formed)?;
        let endpoints = addresses.iter().map(SocketAddr::to_string).collect();
        let context = Context::new(endpoints, formed.admin);
        context.save(&folder.path().join(ADMIN_CONTEXT))?;
        Ok(DemoWorkspace { folder, node_dirs: formed.node_dirs, context, is_new: true })
    }

    fn reopen(path: &Path) -> Result<DemoWorkspace, CliError> {
        let context = contexts::load_file(&path.join(ADMIN_CONTEXT))?;
        let entries = std::fs::read_dir(path).map_err(|error| unreadable(path, &error))?;
        let mut node_dirs: Vec<PathBuf> =
            entries.flatten().map(|entry| entry.path()).filter(|dir| dir.join("node.toml").is_file()).collect();
        node_dirs.sort();
        if node_dirs.is_empty() {
            return Err(CliError::new(Code::NotANode, format!("{} does not contain a node", path.display()))
                .help("use a new or empty directory"));
        }
        Ok(DemoWorkspace { folder: Folder::Kept(path.to_owned()), node_dirs, context, is_new: false })
    }
}

/// Whether an earlier demo has kept its cluster in this directory.
pub(crate) fn holds_demo(folder: &Path) -> bool {
    folder.join(ADMIN_CONTEXT).exists()
}

/// Empties the directory of a new cluster whose nodes did not start. This deletes no other files: a
/// cluster is created only in an empty directory.
pub(crate) fn empty_folder(folder: &Path) -> Result<(), CliError> {
    let failed = |error| unwritable(folder, &error);
    for entry in std::fs::read_dir(folder).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let is_folder = entry.file_type().map_err(failed)?.is_dir();
        let path = entry.path();
        let removed = if is_folder { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) };
        removed.map_err(failed)?;
    }
    Ok(())
}

/// Where this process begins to search the spare ports. Demos that start at the same time begin at
/// different ones.
fn spare_offset() -> u16 {
    (16 * std::process::id() as usize % SPARE_PORTS.len()) as u16
}

/// Returns the port `first` and the following ones if all of them are free, and spare ports
/// otherwise. Another program can still take them before the nodes start.
fn free_addresses(count: u8, first: u16) -> Result<Vec<SocketAddr>, CliError> {
    let on = |port| {
        UdpSocket::bind((Ipv4Addr::LOCALHOST, port))
            .map_err(|error| CliError::new(Code::AddressInUse, format!("cannot use UDP port {port}: {error}")))
    };
    let sockets = bind_ports(first, count.into(), "nodes", on)?;
    Ok(sockets.iter().filter_map(|socket| socket.local_addr().ok()).collect())
}

/// Binds the default Redis ports if all of them are free, and spare ports otherwise.
pub(super) fn redis_listeners(count: usize) -> Result<Vec<Listener>, CliError> {
    let on = |port| Listener::on_loopback((Ipv4Addr::LOCALHOST, port).into());
    bind_ports(REDIS_PORT, count, "Redis listeners", on)
}

/// Binds the default ports of status pages if all of them are free, and spare ports otherwise.
pub(super) fn http_listeners(count: usize) -> Result<Vec<HttpListener>, CliError> {
    let on = |port| HttpListener::on_loopback((Ipv4Addr::LOCALHOST, port).into());
    bind_ports(HTTP_PORT, count, "status pages", on)
}

/// Binds `count` ports at the same time, so that they are different: from `first` on if all of
/// these are free, and any spare ports otherwise.
fn bind_ports<T>(
    first: u16,
    count: usize,
    users: &str,
    bind: impl Fn(u16) -> Result<T, CliError>,
) -> Result<Vec<T>, CliError> {
    let usual: Result<Vec<T>, CliError> = (first..).take(count).map(&bind).collect();
    if usual.is_ok() {
        return usual;
    }
    let spare = SPARE_PORTS.cycle().skip(spare_offset().into()).take(SPARE_PORTS.len());
    let (ports, bound): (Vec<String>, Vec<T>) =
        spare.filter_map(|port| Some((port.to_string(), bind(port).ok()?))).take(count).unzip();
    if bound.len() < count {
        return usual;
    }
    eprintln!("the default ports from {first} on are in use; the {users} use {}", ports.join(", "));
    Ok(bound)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Other tests start nodes on the default and the spare ports, which a search would disturb.
    const UNUSED_PORT: u16 = SPARE_PORTS.start - 20;

    #[test]
    fn addresses_are_free_and_different() {
        let addresses = free_addresses(3, UNUSED_PORT).expect("free ports");
        assert_eq!(addresses.len(), 3);
        assert!(
            addresses[0] != addresses[1] && addresses[1] != addresses[2] && addresses.iter().all(|a| a.port() != 0)
        );
    }

    #[test]
    fn a_kept_demo_is_found_again_and_a_temporary_one_goes_away() {
        let home = tempfile::tempdir().expect("a directory");
        let kept = home.path().join("kept");
        let first = DemoWorkspace::prepare(Some(&kept), 3, Some(UNUSED_PORT + 10)).expect("formed");
        let second = DemoWorkspace::prepare(Some(&kept), 5, None).expect("found again");
        assert_eq!(
            (second.node_dirs.clone(), second.context.cluster),
            (first.node_dirs.clone(), first.context.cluster)
        );
        assert_eq!(second.node_dirs.len(), 3);
        let temporary =
            DemoWorkspace::prepare(None, 1, Some(UNUSED_PORT + 10)).expect("formed").folder.path().to_owned();
        assert!(!temporary.exists());
    }
}

//! Creates the data directory of a new node. The node joins an existing cluster if one is given,
//! and creates a new cluster otherwise.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::Path;
use std::time::Duration;

use crate::error::node::{not_formed, not_started};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::address::{PORT, with_port};
use crate::remote::session::{ADMIN_CONTEXT, DEFAULT_CONTEXT};
use crate::remote::{contexts, enrol};
use outboard_client::Context;
use outboard_identity::join::is_local_only;
use outboard_identity::{ClusterId, Credentials, Token};
use outboard_net::local_address_for;
use outboard_node::StartError;
use outboard_node::formation::{self, FirstNodeSetup, FormError, NodeSpec};

/// An address outside of the local network (RFC 5737). The route to it shows which address of this
/// machine others can reach. Nothing is sent to it.
const ROUTE_PROBE_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 9);

/// The settings of a node that has no data directory yet.
pub(crate) struct NewNode<'a> {
    /// Path of the data directory.
    pub(crate) dir: &'a Path,
    /// Address to listen on, if it differs from the advertised address.
    pub(crate) listen: Option<SocketAddr>,
    /// Address at which other nodes and clients reach this node.
    pub(crate) advertise: Option<String>,
    /// Name of the node.
    pub(crate) name: Option<String>,
}

impl NewNode<'_> {
    /// Creates the data directory: joins the cluster of `seed` if there is one, and creates a new
    /// cluster otherwise.
    pub(crate) async fn make(
        &self,
        seed: Option<&str>,
        token: Option<Token>,
        timeout: Duration,
    ) -> Result<(), CliError> {
        let Some(seed) = seed else { return self.create_after(|_| Ok(())) };
        check_vacant(self.dir)?;
        let token = token.ok_or_else(|| {
            CliError::new(Code::Usage, format!("cannot join {seed}: there is no token"))
                .help("set OUTBOARD_TOKEN_FILE=FILE, or run outboard join HOST:PORT TOKEN")
        })?;
        self.check_port(&self.advertised(ROUTE_PROBE_ADDRESS))?;
        let name = self.name.as_deref().unwrap_or_default();
        enrol::node(&[seed.to_owned()], &token, self.dir, name, |seed| self.advertised(seed), timeout).await
    }

    /// Checks that the port is free before anything is created, so that a port that is in use
    /// neither leaves a half-made node behind nor uses up the token.
    pub(crate) fn check_port(&self, advertised: &str) -> Result<(), CliError> {
        let listens = self.listen.or_else(|| advertised.to_socket_addrs().ok()?.next());
        match listens.map(|listen| (listen, UdpSocket::bind(listen))) {
            Some((listen, Err(error))) if error.kind() == ErrorKind::AddrInUse => {
                Err(not_started(StartError::AddressInUse(listen)))
            }
            // Starting the node reports any other problem with the address.
            Some((_, Ok(_) | Err(_))) | None => Ok(()),
        }
    }

    /// Creates a cluster, unless `before_start` refuses it.
    pub(crate) fn create_after(
        &self,
        before_start: impl FnOnce(ClusterId) -> Result<(), CliError>,
    ) -> Result<(), CliError> {
        let dir = self.dir;
        check_vacant(dir)?;
        if formation::has_begun_join(dir) {
            let text = format!("{} belongs to a node that has begun to join a cluster", dir.display());
            return Err(CliError::new(Code::FolderNotEmpty, text)
                .help("run the same outboard join command again, or delete the directory to create a new cluster"));
        }

        let node = self.founder();
        self.check_port(&node.address)?;
        let setup = FirstNodeSetup::begin(dir, &node).map_err(not_formed)?;
        before_start(setup.cluster)?;

        let known = NewNode::save_admin(dir, &node.address, &setup.admin)?;
        let cluster = setup.cluster;
        setup.finish().map_err(not_formed)?;
        NewNode::describe_cluster(dir, &node.address, &cluster.to_string(), known);
        Ok(())
    }

    fn founder_name(&self) -> String {
        self.name.clone().unwrap_or_else(|| "n1".to_owned())
    }

    /// Returns the name and the address of the first node of a new cluster.
    pub(crate) fn founder(&self) -> NodeSpec {
        NodeSpec { name: self.founder_name(), address: self.advertised(ROUTE_PROBE_ADDRESS) }
    }

    /// Saves the administrator's context in the data directory and among the user's contexts.
    /// Returns its name there.
    pub(crate) fn save_admin(dir: &Path, address: &str, admin: &Credentials) -> Result<Option<String>, CliError> {
        let context = Context::new(vec![address.to_owned()], admin.clone());
        context.save(&dir.join(ADMIN_CONTEXT))?;
        // The node does not need it, and the home directory may be missing or read-only.
        Ok(save_context(&context).unwrap_or_else(|error| {
            tracing::debug!("the admin context is only in the data directory: {}", error.message);
            None
        }))
    }

    /// Tells the user about a new cluster. `known` is the name of the administrator's context.
    pub(crate) fn describe_cluster(dir: &Path, address: &str, cluster: &str, known: Option<String>) {
        hint!("created the cluster {cluster}; its certificate authority is in {}", dir.join("ca").display());
        match known {
            Some(name) => hint!("the admin context is {name}; try: outboard -c {name} status"),
            None => hint!("to use the admin context: outboard -c {} status", dir.join(ADMIN_CONTEXT).display()),
        }
        if is_local_only(address) {
            hint!("{address} is reachable only from this machine; for other machines, use --advertise HOST:PORT");
        }
    }

    /// Returns the address at which others reach this node: the one that was given, or the address
    /// that the node listens on, or the local address of the route to `towards`.
    pub(crate) fn advertised(&self, towards: SocketAddr) -> String {
        if let Some(address) = &self.advertise {
            return with_port(address);
        }
        // A node that listens on IPv4 can join over IPv6, but is not reachable there.
        let is_unreachable = towards.is_ipv6() && self.listen.is_some_and(|listen| listen.is_ipv4());
        let towards = if is_unreachable { ROUTE_PROBE_ADDRESS } else { towards };
        let own = || local_address_for(towards).unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
        match self.listen {
            Some(listen) if listen.ip().is_unspecified() => SocketAddr::new(own(), listen.port()).to_string(),
            Some(listen) => listen.to_string(),
            None => SocketAddr::new(own(), PORT).to_string(),
        }
    }
}

/// Checks that a directory can be used for a new node: it is new or empty.
pub(crate) fn check_vacant(dir: &Path) -> Result<(), CliError> {
    if !formation::holds_node(dir) && formation::is_vacant(dir).map_err(not_formed)? {
        return Ok(());
    }
    if !formation::holds_node(dir) && outboard_node::backup::has_begun_restore(dir) {
        let text = format!("{} has an unfinished restore", dir.display());
        return Err(CliError::new(Code::NotANode, text).help("run the same restore again, or empty the directory"));
    }
    let text = FormError::NotEmpty(dir.to_owned()).to_string();
    Err(CliError::new(Code::NotANode, text).help("use a new or empty directory"))
}

/// Checks that a directory for a new cluster or authority holds nothing.
pub(crate) fn check_empty(out: &Path) -> Result<(), CliError> {
    match formation::is_empty(out) {
        Ok(false) => Err(not_formed(FormError::NotEmpty(out.to_owned()))),
        // A missing directory is created later. If the directory cannot be read, creating the
        // cluster reports the reason.
        Ok(true) | Err(_) => Ok(()),
    }
}

/// Replaces the address of a node that has moved in the contexts that its first start has created.
/// Otherwise the operator of a one-node cluster could not reach it any more. Other contexts learn
/// the address from the other nodes.
pub(crate) fn update_contexts(dir: &Path, before: &str, after: &str) {
    let own = dir.join(ADMIN_CONTEXT);
    let Ok(admin) = contexts::load_file(&own) else { return };
    let names = [DEFAULT_CONTEXT.to_owned(), admin.cluster.to_string()];
    let saved = Context::folder().into_iter().flat_map(|folder| names.clone().map(|name| folder.join(name + ".toml")));
    for path in saved.chain([own.clone()]) {
        let Ok(mut context) = contexts::load_file(&path) else { continue };
        let Some(address) = context.endpoints.iter_mut().find(|address| *address == before) else { continue };
        after.clone_into(address);
        if context.cluster == admin.cluster
            && let Err(error) = context.save(&path)
        {
            tracing::warn!(%error, "cannot save the new address of this node in a context");
        }
    }
}

/// Saves a context among those of the user: as the default context if there is none, and otherwise
/// under the id of the cluster.
fn save_context(context: &Context) -> Result<Option<String>, CliError> {
    let Some(folder) = Context::folder() else { return Ok(None) };
    let default = folder.join(format!("{DEFAULT_CONTEXT}.toml"));
    let is_own = |known: Context| known.cluster == context.cluster;
    let free = !default.exists() || contexts::load_file(&default).is_ok_and(is_own);
    let name = if free { DEFAULT_CONTEXT.to_owned() } else { context.cluster.to_string() };
    context.save(&folder.join(format!("{name}.toml")))?;
    Ok(Some(name))
}

/// Checks that a node belongs to the cluster that the token is for.
pub(crate) fn check_same_cluster(dir: &Path, token: &Token) -> Result<(), CliError> {
    match Credentials::load(&dir.join("identity")) {
        Ok(known) if known.authority_pin() != token.pin() => {
            let text = format!(
                "{} already belongs to the cluster {}, and the token is for another cluster or an earlier \
                 certificate authority",
                dir.display(),
                known.cluster()
            );
            Err(CliError::new(Code::NotJoined, text)
                .help("use --data-dir DIR with a new or empty directory, or outboard start without a token"))
        }
        // Starting the node reports damaged credentials.
        Ok(_) | Err(_) => Ok(()),
    }
}

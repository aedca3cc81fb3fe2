//! The flags of `start` with which a node finds its peers, and the files of their secrets.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use crate::error::{CliError, Code, unreadable};
use crate::input::address;
use crate::node::config::Config;
use clap::Args;
use outboard_identity::{ClusterId, SHARED_SECRET_CHARACTERS_MIN, SharedSecret};
use outboard_interchange::text;

#[derive(Args, Debug)]
pub(crate) struct DiscoveryArgs {
    /// Hosts of the nodes, or one name for all; with an empty data directory, the node then never
    /// creates a cluster, but joins theirs in place of its old member
    #[arg(long, env = "OUTBOARD_PEERS", value_name = "HOST,…", value_parser = peers)]
    peers: Option<Peers>,
    /// File with a secret of at least 32 characters that all nodes share; it opens the discovery
    /// port, where nodes with --peers join
    #[arg(long, env = "OUTBOARD_JOIN_SECRET_FILE", value_name = "FILE")]
    pub(super) join_secret: Option<PathBuf>,
    /// File with a second secret, which gives the Jobs of the Helm chart all rights; the node then
    /// also keeps admin.toml valid
    #[arg(long, env = "OUTBOARD_ADMIN_SECRET_FILE", value_name = "FILE")]
    pub(super) admin_secret: Option<PathBuf>,
    /// UDP address of the discovery port [default: port 4409 at the IP address of --listen]
    #[arg(long, env = "OUTBOARD_DISCOVERY_LISTEN", value_name = "IP:PORT", value_parser = address::listener)]
    pub(super) discovery_listen: Option<SocketAddr>,
    /// Cluster that has run here, which a waiting node names if no peer has its data any more
    #[arg(long, env = "OUTBOARD_CLUSTER_ID", value_name = "ID", value_parser = cluster_id)]
    pub(super) cluster_id: Option<ClusterId>,
}

#[derive(Clone, Debug)]
struct Peers(Vec<String>);

fn peers(text: &str) -> Result<Peers, String> {
    address::discovery_ports(text).map(Peers)
}

fn cluster_id(text: &str) -> Result<ClusterId, String> {
    text.trim().parse().map_err(|error| format!("{error}"))
}

impl DiscoveryArgs {
    /// Takes settings from the configuration file if no flag or environment variable sets them.
    pub(crate) fn resolve(self, file: &Config) -> Result<DiscoveryArgs, CliError> {
        Ok(DiscoveryArgs {
            peers: file.or(self.peers, "peers", peers)?,
            join_secret: self.join_secret.or_else(|| file.path_of("join-secret")),
            admin_secret: self.admin_secret.or_else(|| file.path_of("admin-secret")),
            discovery_listen: file.or(self.discovery_listen, "discovery-listen", address::listener)?,
            cluster_id: file.or(self.cluster_id, "cluster-id", cluster_id)?,
        })
    }

    /// The discovery ports of the peers, as `host:port`.
    pub(crate) fn peers(&self) -> &[String] {
        self.peers.as_ref().map_or(&[], |peers| &peers.0)
    }

    /// The cluster that has run here, if the platform remembers one.
    pub(crate) fn cluster_id(&self) -> Option<ClusterId> {
        self.cluster_id
    }

    /// Fails if the settings do not fit together, or a secret cannot be used.
    pub(super) fn check(&self) -> Result<(), CliError> {
        let needs_secret = self.peers.is_some() || self.admin_secret.is_some() || self.discovery_listen.is_some();
        if needs_secret && self.join_secret.is_none() {
            return Err(CliError::new(Code::Usage, "nodes can find each other only with a secret that they share")
                .help("create one with `openssl rand -hex 24 > FILE`, and give all nodes --join-secret FILE"));
        }
        let join = self.join_secret.as_deref().map(read_secret).transpose()?;
        let admin = self.admin_secret.as_deref().map(read_secret).transpose()?;
        if admin.is_some() && admin == join {
            let text = "the admin secret equals the join secret, which would then give all rights";
            return Err(CliError::new(Code::Usage, text).help("use another secret for --admin-secret"));
        }
        Ok(())
    }
}

pub(crate) fn read_secret(path: &Path) -> Result<SharedSecret, CliError> {
    parse_secret(&text::read_file(path).map_err(|error| unreadable(path, &error))?, &path.display().to_string())
}

/// `origin` says where the text is from.
pub(crate) fn parse_secret(text: &str, origin: &str) -> Result<SharedSecret, CliError> {
    SharedSecret::parse(text).ok_or_else(|| {
        let text = format!("{origin} has fewer than {SHARED_SECRET_CHARACTERS_MIN} characters, so it could be guessed");
        CliError::new(Code::Usage, text).help("create a secret with `openssl rand -hex 24`")
    })
}

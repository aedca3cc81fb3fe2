//! The flags of the Redis listener, and the checks that they fit together.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use crate::error::{CliError, Code};
use crate::input::address;
use crate::node::config::Config;
use crate::node::redis_sockets::{self, Places};
use crate::units::{self, parse_size};
use clap::Args;
use outboard_redis::AuthClients;
use outboard_redis::limits::{
    CONNECTIONS_MAX, MASTER_NAME_BYTES_MAX, MASTER_NAMES_MAX, MEMORY_PER_CONNECTION, THREADS_MAX,
};
use outboard_wire::entry_limits::memory_flag;
use outboard_wire::limits::MemoryBudget;
use outboard_wire::listeners::Endpoint;

pub(super) const PROTECT: &str =
    "use --redis-cert FILE and --redis-key FILE, or --redis-require-login, or --redis-users FILE";

/// Flags of the Redis listener.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct RedisArgs {
    /// Serve Redis clients at this address, on this Unix socket, or on both with a comma between
    /// them; outside loopback, clients need a login
    #[arg(long, env = "OUTBOARD_REDIS", value_name = "IP:PORT|PATH", value_parser = Places::parse)]
    pub(crate) redis: Vec<Places>,
    /// Permissions of the Unix socket, in octal; 770 also admits the node's group [default: 700]
    #[arg(long, env = "OUTBOARD_REDIS_UNIXSOCKETPERM", value_name = "MODE", value_parser = redis_sockets::permissions)]
    pub(crate) redis_unixsocketperm: Option<u32>,
    /// Address to which clients of Sentinel and Redis Cluster are sent [default: that of --redis;
    /// for 0.0.0.0, the node's host]
    #[arg(long, env = "OUTBOARD_REDIS_ADVERTISE", value_name = "HOST:PORT", value_parser = advertised)]
    pub(crate) redis_advertise: Option<Endpoint>,
    /// Also listen at this address as a Sentinel that serves no data, with the same TLS and users
    #[arg(long, env = "OUTBOARD_REDIS_SENTINEL", value_name = "IP:PORT", value_parser = address::listener)]
    pub(crate) redis_sentinel: Option<SocketAddr>,
    /// Address at which clients reach the Sentinel port [default: its port, at the host of
    /// --redis-advertise]
    #[arg(long, env = "OUTBOARD_REDIS_SENTINEL_ADVERTISE", value_name = "HOST:PORT", value_parser = advertised)]
    pub(crate) redis_sentinel_advertise: Option<Endpoint>,
    /// Let clients of the Sentinel port find the nodes without a login
    #[arg(long, env = "OUTBOARD_REDIS_SENTINEL_PUBLIC")]
    pub(crate) redis_sentinel_public: bool,
    /// Make go-redis 9 use the Sentinel of a node other than the master; set it on every node
    #[arg(long, env = "OUTBOARD_REDIS_SENTINEL_REFER")]
    pub(crate) redis_sentinel_refer: bool,
    /// Show Sentinel clients the nodes beside the master as its replicas; set it on every node
    #[arg(long, env = "OUTBOARD_REDIS_SENTINEL_REPLICAS")]
    pub(crate) redis_sentinel_replicas: bool,
    /// Open this extra Redis port for clients that connect through HOST, such as the host of a
    /// container
    #[arg(long, env = "OUTBOARD_REDIS_FORWARDED", value_name = "HOST:PORT", value_parser = advertised)]
    pub(crate) redis_forwarded: Option<Endpoint>,
    /// Open this extra Sentinel port for the clients of --redis-forwarded
    #[arg(long, env = "OUTBOARD_REDIS_SENTINEL_FORWARDED", value_name = "HOST:PORT", value_parser = advertised)]
    pub(crate) redis_sentinel_forwarded: Option<Endpoint>,
    /// Appear to Redis clients as a Redis Cluster with one shard
    #[arg(long, env = "OUTBOARD_REDIS_CLUSTER")]
    pub(crate) redis_cluster: bool,
    /// Master names for Sentinel clients that choose from a list, such as redis-py [default:
    /// mymaster,outboard]
    #[arg(long, env = "OUTBOARD_REDIS_MASTER_NAMES", value_name = "NAME,…", value_parser = master_names)]
    pub(crate) redis_master_names: Option<MasterNames>,
    /// File with the users of the Redis listener; outboard redis user NAME prints a line for it
    #[arg(long, env = "OUTBOARD_REDIS_USERS_FILE", value_name = "FILE")]
    pub(crate) redis_users: Option<PathBuf>,
    /// File with the password of the Redis user default, like requirepass; the node reloads it when
    /// it changes
    #[arg(long, env = "OUTBOARD_REDIS_PASSWORD_FILE", value_name = "FILE")]
    pub(crate) redis_password_file: Option<PathBuf>,
    /// Admit only Redis clients with a password, even without --redis-users; outboard redis acl
    /// creates their users
    #[arg(long, env = "OUTBOARD_REDIS_REQUIRE_LOGIN")]
    pub(crate) redis_require_login: bool,
    /// Admit Redis clients without a login even outside loopback, as long as the user default has no
    /// password; whoever reaches the port can then read and delete all data
    #[arg(long, env = "OUTBOARD_REDIS_ALLOW_ANONYMOUS")]
    pub(crate) redis_allow_anonymous: bool,
    /// TLS certificate chain of the Redis listener (PEM); the node reloads it when it changes
    #[arg(long, env = "OUTBOARD_REDIS_CERT_FILE", value_name = "FILE")]
    pub(crate) redis_cert: Option<PathBuf>,
    /// TLS private key of the Redis listener (PEM)
    #[arg(long, env = "OUTBOARD_REDIS_KEY_FILE", value_name = "FILE")]
    pub(crate) redis_key: Option<PathBuf>,
    /// CA certificates that sign the certificates of Redis clients, and trusted self-signed ones (PEM)
    #[arg(long, env = "OUTBOARD_REDIS_CA_CERT_FILE", value_name = "FILE")]
    pub(crate) redis_ca_cert: Option<PathBuf>,
    /// Whether Redis clients need a certificate: yes, optional or no [default: yes with --redis-ca-cert]
    #[arg(long, env = "OUTBOARD_REDIS_TLS_AUTH_CLIENTS", value_name = "WHETHER", value_parser = auth_clients)]
    pub(crate) redis_tls_auth_clients: Option<AuthClients>,
    /// With CN, log a Redis client in as the user that its certificate's common name names [default: off]
    #[arg(long, env = "OUTBOARD_REDIS_TLS_AUTH_CLIENTS_USER", value_name = "FIELD", value_parser = user_field)]
    pub(crate) redis_tls_auth_clients_user: Option<bool>,
    /// Close the connections of Redis clients that are idle for this long [default: 0, never]
    #[arg(long, env = "OUTBOARD_REDIS_TIMEOUT", value_name = "TIME", value_parser = idle_timeout_s)]
    pub(crate) redis_timeout: Option<u64>,
    /// Number of Redis clients that the node serves at once; each needs 32 KiB of --memory [default: 16384]
    #[arg(long, env = "OUTBOARD_REDIS_MAXCLIENTS", value_name = "N", value_parser = clients)]
    pub(crate) redis_maxclients: Option<usize>,
    /// Version of Redis that INFO and HELLO report, for programs that demand one [default: that of the engine]
    #[arg(long, env = "OUTBOARD_REDIS_VERSION", value_name = "VERSION", value_parser = version)]
    pub(crate) redis_version: Option<String>,
    /// If a command fails inside a MULTI or a script, keep the other writes, as Redis does
    #[arg(long, env = "OUTBOARD_REDIS_KEEP_GOING")]
    pub(crate) redis_keep_going: bool,
    /// Number of threads that serve Redis clients [default: half of the cores, 1 to 8]
    #[arg(long, env = "OUTBOARD_REDIS_THREADS", value_name = "N", value_parser = threads)]
    pub(crate) redis_threads: Option<usize>,
    /// Refuse the writes of Redis clients that add data while the node stores more than this
    /// [default: 0, no bound]
    #[arg(long, env = "OUTBOARD_REDIS_MAXMEMORY", value_name = "SIZE", value_parser = parse_size)]
    pub(crate) redis_maxmemory: Option<u64>,
    /// Refuse the writes of Redis clients while fewer than this many other voters are up [default: 0]
    #[arg(long, env = "OUTBOARD_REDIS_MIN_REPLICAS_TO_WRITE", value_name = "N", value_parser = replicas)]
    pub(crate) redis_min_replicas_to_write: Option<u32>,
}

impl RedisArgs {
    /// Takes settings from the configuration file if no flag or environment variable sets them.
    pub(crate) fn resolve(self, file: &Config) -> Result<RedisArgs, CliError> {
        let endpoint = |flag, key| file.or(flag, key, advertised);
        Ok(RedisArgs {
            redis: if self.redis.is_empty() {
                Vec::from_iter(file.or(None, "redis", Places::parse)?)
            } else {
                self.redis
            },
            redis_unixsocketperm: file.or(
                self.redis_unixsocketperm,
                "redis-unixsocketperm",
                redis_sockets::permissions,
            )?,
            redis_advertise: endpoint(self.redis_advertise, "redis-advertise")?,
            redis_sentinel: file.or(self.redis_sentinel, "redis-sentinel", address::listener)?,
            redis_sentinel_advertise: endpoint(self.redis_sentinel_advertise, "redis-sentinel-advertise")?,
            redis_sentinel_public: file.is_on("redis-sentinel-public")? || self.redis_sentinel_public,
            redis_sentinel_refer: file.is_on("redis-sentinel-refer")? || self.redis_sentinel_refer,
            redis_sentinel_replicas: file.is_on("redis-sentinel-replicas")? || self.redis_sentinel_replicas,
            redis_forwarded: endpoint(self.redis_forwarded, "redis-forwarded")?,
            redis_sentinel_forwarded: endpoint(self.redis_sentinel_forwarded, "redis-sentinel-forwarded")?,
            redis_cluster: file.is_on("redis-cluster")? || self.redis_cluster,
            redis_master_names: file.or(self.redis_master_names, "redis-master-names", master_names)?,
            redis_users: self.redis_users.or_else(|| file.path_of("redis-users")),
            redis_password_file: self.redis_password_file.or_else(|| file.path_of("redis-password-file")),
            redis_require_login: file.is_on("redis-require-login")? || self.redis_require_login,
            redis_allow_anonymous: file.is_on("redis-allow-anonymous")? || self.redis_allow_anonymous,
            redis_cert: self.redis_cert.or_else(|| file.path_of("redis-cert")),
            redis_key: self.redis_key.or_else(|| file.path_of("redis-key")),
            redis_ca_cert: self.redis_ca_cert.or_else(|| file.path_of("redis-ca-cert")),
            redis_tls_auth_clients: file.or(self.redis_tls_auth_clients, "redis-tls-auth-clients", auth_clients)?,
            redis_tls_auth_clients_user: file.or(
                self.redis_tls_auth_clients_user,
                "redis-tls-auth-clients-user",
                user_field,
            )?,
            redis_timeout: file.or(self.redis_timeout, "redis-timeout", idle_timeout_s)?,
            redis_maxclients: file.or(self.redis_maxclients, "redis-maxclients", clients)?,
            redis_version: file.or(self.redis_version, "redis-version", version)?,
            redis_keep_going: file.is_on("redis-keep-going")? || self.redis_keep_going,
            redis_threads: file.or(self.redis_threads, "redis-threads", threads)?,
            redis_maxmemory: file.or(self.redis_maxmemory, "redis-maxmemory", parse_size)?,
            redis_min_replicas_to_write: file.or(
                self.redis_min_replicas_to_write,
                "redis-min-replicas-to-write",
                replicas,
            )?,
        })
    }

    /// Returns whether clients need certificates. As in Redis, a CA alone means that they do.
    pub(super) fn auth_clients(&self) -> AuthClients {
        let default = if self.redis_ca_cert.is_some() { AuthClients::Yes } else { AuthClients::No };
        self.redis_tls_auth_clients.unwrap_or(default)
    }

    /// Returns the number of connections, unless the memory budget is too small for it.
    pub(super) fn connections_max(&self, memory: MemoryBudget) -> Result<usize, CliError> {
        let count = self.redis_maxclients.unwrap_or(CONNECTIONS_MAX);
        let needed = count as u64 * MEMORY_PER_CONNECTION;
        if needed > memory.total() {
            let most = memory.total() / MEMORY_PER_CONNECTION;
            let error = CliError::new(Code::Usage, format!("the node's memory is enough for {most} Redis clients"));
            return Err(error.help(format!("lower --redis-maxclients, or use {}", memory_flag(needed))));
        }
        Ok(count)
    }

    /// Returns where to listen, unless a setting lacks the port or socket that it belongs to.
    pub(super) fn places(&self) -> Result<Places, CliError> {
        let places = self.redis.iter().try_fold(Places::default(), Places::and);
        let places = places.map_err(|why| CliError::new(Code::Usage, format!("--redis: {why}")))?;
        let of_sentinel = self.redis_sentinel_advertise.is_some()
            || self.redis_sentinel_forwarded.is_some()
            || self.redis_sentinel_public;
        let of_port = self.redis_cert.is_some() || self.redis_key.is_some() || self.redis_advertise.is_some();
        let of_port = of_port || self.redis_cluster || self.redis_sentinel_refer || self.redis_sentinel_replicas;
        let of_port = of_port || self.redis_sentinel.is_some() || self.redis_forwarded.is_some();
        let of_login = self.redis_users.is_some() || self.redis_password_file.is_some() || self.redis_require_login;
        let of_any = of_login || self.redis_allow_anonymous;
        let of_any = of_any || self.redis_master_names.is_some() || self.redis_threads.is_some();
        let of_any = of_any || self.redis_maxmemory.is_some() || self.redis_min_replicas_to_write.is_some();
        let of_any = of_any || self.redis_timeout.is_some() || self.redis_maxclients.is_some();
        let of_any = of_any || self.redis_version.is_some();
        let checks_clients = self.auth_clients() != AuthClients::No;
        let (text, help) = if of_sentinel && self.redis_sentinel.is_none() {
            ("the settings of the Sentinel port need its address", "use --redis-sentinel IP:PORT")
        } else if self.redis_sentinel_forwarded.is_some() && self.redis_forwarded.is_none() {
            ("a forwarded Sentinel port sends its clients to a forwarded Redis port", "use --redis-forwarded HOST:PORT")
        } else if self.redis_unixsocketperm.is_some() && places.path.is_none() {
            ("the permissions of the Unix socket need its path", "use --redis PATH")
        } else if (of_port || of_any) && self.redis.is_empty() {
            ("the settings of the Redis listener need its address", "use --redis IP:PORT")
        } else if of_port && places.address.is_none() {
            ("TLS, Sentinel and cluster mode need an address beside the Unix socket", "use --redis IP:PORT,PATH")
        } else if self.redis_allow_anonymous && (of_login || self.redis_tls_auth_clients_user == Some(true)) {
            ("another setting demands the logins that --redis-allow-anonymous waives", "remove one of the two")
        } else if self.redis_cert.is_some() != self.redis_key.is_some() {
            ("TLS needs a certificate and its key", PROTECT)
        } else if checks_clients && self.redis_ca_cert.is_none() {
            ("client certificates need the CA that signs them", "use --redis-ca-cert FILE")
        } else if self.redis_ca_cert.is_some() && self.redis_cert.is_none() {
            ("client certificates need TLS", "use --redis-cert FILE and --redis-key FILE")
        } else if self.redis_tls_auth_clients_user == Some(true) && !checks_clients {
            (
                "the name of a user can come only from a certificate that the node checks",
                "use --redis-ca-cert FILE, and not --redis-tls-auth-clients no",
            )
        } else {
            return Ok(places);
        };
        Err(CliError::new(Code::Usage, text).help(help))
    }
}

pub(super) fn advertised(text: &str) -> Result<Endpoint, String> {
    let is_reachable = |at: &Endpoint| at.port != 0 && !at.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
    let expected = || "expected HOST:PORT to which a client can connect, such as db1.example.com:6379".to_owned();
    Endpoint::parse(text.trim()).filter(is_reachable).ok_or_else(expected)
}

fn threads(text: &str) -> Result<usize, String> {
    units::parse_threads(text, THREADS_MAX)
}

fn replicas(text: &str) -> Result<u32, String> {
    text.trim().parse().map_err(|_| "expected a number of voters, such as 2".to_owned())
}

fn clients(text: &str) -> Result<usize, String> {
    let count = text.trim().parse::<u32>().ok().filter(|count| *count > 0);
    count.map(|count| count as usize).ok_or_else(|| "expected a number of connections, such as 30000".to_owned())
}

fn auth_clients(text: &str) -> Result<AuthClients, String> {
    let known = AuthClients::ALL.into_iter().find(|it| it.name().eq_ignore_ascii_case(text.trim()));
    known.ok_or_else(|| "expected yes, optional or no".to_owned())
}

/// Parses whether the common name of a certificate names a user.
fn user_field(text: &str) -> Result<bool, String> {
    match &text.trim().to_ascii_lowercase()[..] {
        "cn" => Ok(true),
        "off" => Ok(false),
        _ => Err("expected CN or off".to_owned()),
    }
}

/// Parses a time, and rounds it up to seconds. A number alone is one of seconds, as in Redis.
fn idle_timeout_s(text: &str) -> Result<u64, String> {
    let seconds = match text.trim().parse() {
        Ok(seconds) => seconds,
        Err(_) => units::millis(units::parse_duration(text)?).div_ceil(1_000),
    };
    i32::try_from(seconds).map(|_| seconds).map_err(|_| "the time is too long; 0 means never".to_owned())
}

/// Parses a version such as `8.2`, and returns it with the three numbers that clients expect.
fn version(text: &str) -> Result<String, String> {
    let numbers: Result<Vec<u8>, _> = text.trim().split('.').map(str::parse).collect();
    match numbers.as_deref() {
        Ok([major]) => Ok(format!("{major}.0.0")),
        Ok([major, minor]) => Ok(format!("{major}.{minor}.0")),
        Ok([major, minor, patch]) => Ok(format!("{major}.{minor}.{patch}")),
        Ok(_) | Err(_) => Err("expected a version of Redis, such as 8.2.0".to_owned()),
    }
}

/// The value of `--redis-master-names`.
#[derive(Clone, Debug)]
pub(crate) struct MasterNames(pub(super) Vec<String>);

pub(super) fn master_names(text: &str) -> Result<MasterNames, String> {
    let names: Vec<String> = text.split(',').map(|name| name.trim().to_owned()).collect();
    if names.len() > MASTER_NAMES_MAX || !names.iter().all(|name| outboard_redis::is_master_name(name.as_bytes())) {
        return Err(format!(
            "expected up to {MASTER_NAMES_MAX} names with commas between them, each of 1 to {MASTER_NAME_BYTES_MAX} \
             printable ASCII characters without spaces"
        ));
    }
    Ok(MasterNames(names))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_threads_has_bounds() {
        assert_eq!(["1", " 64 "].map(threads), [Ok(1), Ok(64)]);
        for wrong in ["0", "65", "-1", "", "two", "1.5"] {
            assert_eq!(threads(wrong), Err("expected a number of threads from 1 to 64".to_owned()), "{wrong}");
        }
    }

    #[test]
    fn the_values_of_redis_are_understood() {
        assert_eq!(["8", "8.2", " 8.2.10"].map(version), ["8.0.0", "8.2.0", "8.2.10"].map(|it| Ok(it.to_owned())));
        assert!(
            ["", "v8", "8.", "8.2.0.1", "8.2-rc1", "8.256", "8.2\r\nrole:x"].map(version).iter().all(Result::is_err)
        );
        assert_eq!(["0", "300", "5m", "1500ms", "1ms"].map(idle_timeout_s), [0, 300, 300, 2, 1].map(Ok));
        assert!(["-1", "soon", "100y"].map(idle_timeout_s).iter().all(Result::is_err));
        assert_eq!(["YES", "optional", "no"].map(auth_clients), AuthClients::ALL.map(Ok));
        assert_eq!(["CN", "cn", "off"].map(user_field), [true, true, false].map(Ok));
        assert!(auth_clients("maybe").is_err() && user_field("OU").is_err() && clients("0").is_err());
    }
}

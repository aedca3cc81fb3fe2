//! The flags of the Redis listener, and its ports. The listener binds them before the node starts,
//! and `redis_serving` runs it.

use std::net::{IpAddr, SocketAddr, TcpListener};
use std::os::unix::net::UnixListener;
use std::path::PathBuf;

use crate::error::{CliError, Code};
use crate::input::address;
use crate::node::config::Config;
use crate::node::redis_serving::Serving;
use crate::node::redis_sockets::{self, DEFAULT_PERMISSIONS, Places, SocketFile};
use crate::node::reload::CredentialFiles;
use crate::units::{self, parse_size};
use clap::Args;
use outboard_node::Node;
use outboard_redis::limits::{MASTER_NAME_BYTES_MAX, MASTER_NAMES_MAX, THREADS_MAX};
use outboard_redis::{Options, Sockets, UpgradeHint};
use outboard_wire::limits::MemoryBudget;
use outboard_wire::listeners::{Advertised, Endpoint, Port};

/// Flags of the Redis listener.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct RedisArgs {
    /// Serve Redis clients at this address, on this Unix socket, or on both with a comma between
    /// them; an address requires TLS or logins unless it is a loopback address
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
    /// File with the users of the Redis listener; outboard redis user NAME prints a line for it,
    /// and SIGHUP reloads it
    #[arg(long, env = "OUTBOARD_REDIS_USERS_FILE", value_name = "FILE")]
    pub(crate) redis_users: Option<PathBuf>,
    /// Admit only Redis clients with a password, even without --redis-users; outboard redis acl
    /// creates their users
    #[arg(long, env = "OUTBOARD_REDIS_REQUIRE_LOGIN")]
    pub(crate) redis_require_login: bool,
    /// TLS certificate chain of the Redis listener (PEM); SIGHUP reloads it and its key
    #[arg(long, env = "OUTBOARD_REDIS_CERT_FILE", value_name = "FILE")]
    pub(crate) redis_cert: Option<PathBuf>,
    /// TLS private key of the Redis listener (PEM)
    #[arg(long, env = "OUTBOARD_REDIS_KEY_FILE", value_name = "FILE")]
    pub(crate) redis_key: Option<PathBuf>,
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
            redis_sentinel_replicas: file.is_on("redis-sentinel-replicas")? || self.redis_sentinel_replicas,
            redis_forwarded: endpoint(self.redis_forwarded, "redis-forwarded")?,
            redis_sentinel_forwarded: endpoint(self.redis_sentinel_forwarded, "redis-sentinel-forwarded")?,
            redis_cluster: file.is_on("redis-cluster")? || self.redis_cluster,
            redis_master_names: file.or(self.redis_master_names, "redis-master-names", master_names)?,
            redis_users: self.redis_users.or_else(|| file.path_of("redis-users")),
            redis_require_login: file.is_on("redis-require-login")? || self.redis_require_login,
            redis_cert: self.redis_cert.or_else(|| file.path_of("redis-cert")),
            redis_key: self.redis_key.or_else(|| file.path_of("redis-key")),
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

    /// Returns where to listen, unless a setting lacks the port or socket that it belongs to.
    fn places(&self) -> Result<Places, CliError> {
        let places = self.redis.iter().try_fold(Places::default(), Places::and);
        let places = places.map_err(|why| CliError::new(Code::Usage, format!("--redis: {why}")))?;
        let of_sentinel = self.redis_sentinel_advertise.is_some()
            || self.redis_sentinel_forwarded.is_some()
            || self.redis_sentinel_public;
        let of_port = self.redis_cert.is_some() || self.redis_key.is_some() || self.redis_advertise.is_some();
        let of_port = of_port || self.redis_cluster || self.redis_sentinel_replicas;
        let of_port = of_port || self.redis_sentinel.is_some() || self.redis_forwarded.is_some();
        let of_any = self.redis_users.is_some() || self.redis_require_login;
        let of_any = of_any || self.redis_master_names.is_some() || self.redis_threads.is_some();
        let of_any = of_any || self.redis_maxmemory.is_some() || self.redis_min_replicas_to_write.is_some();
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
        } else if self.redis_cert.is_some() != self.redis_key.is_some() {
            ("TLS needs a certificate and its key", PROTECT)
        } else {
            return Ok(places);
        };
        Err(CliError::new(Code::Usage, text).help(help))
    }
}

fn advertised(text: &str) -> Result<Endpoint, String> {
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

/// The value of `--redis-master-names`.
#[derive(Clone, Debug)]
pub(crate) struct MasterNames(Vec<String>);

fn master_names(text: &str) -> Result<MasterNames, String> {
    let names: Vec<String> = text.split(',').map(|name| name.trim().to_owned()).collect();
    if names.len() > MASTER_NAMES_MAX || !names.iter().all(|name| outboard_redis::is_master_name(name.as_bytes())) {
        return Err(format!(
            "expected up to {MASTER_NAMES_MAX} names with commas between them, each of 1 to {MASTER_NAME_BYTES_MAX} \
             printable ASCII characters without spaces"
        ));
    }
    Ok(MasterNames(names))
}

/// One port of a listener.
struct Socket {
    port: Port,
    socket: TcpListener,
    address: SocketAddr,
    /// The address for clients, if it does not follow from `address`.
    advertised: Option<Endpoint>,
}

impl Socket {
    fn bind(
        port: Port,
        address: SocketAddr,
        advertised: Option<Endpoint>,
        options: &Options,
    ) -> Result<Socket, CliError> {
        outboard_redis::check_exposure(address, options)
            .map_err(|exposed| CliError::new(Code::Usage, exposed.to_string()).help(PROTECT))?;
        let flag = match port {
            Port::Redis => "--redis IP:PORT",
            Port::Sentinel => "--redis-sentinel IP:PORT",
            Port::ForwardedRedis => "--redis-forwarded HOST:PORT",
            Port::ForwardedSentinel => "--redis-sentinel-forwarded HOST:PORT",
        };
        let taken = |error| {
            CliError::new(Code::AddressInUse, format!("cannot listen for Redis clients on {address}: {error}"))
                .help(format!("find the program with ss -ltnp, or use {flag}"))
        };
        let socket = redis_sockets::listen_at(address).map_err(taken)?;
        Ok(Socket { port, address: socket.local_addr().map_err(taken)?, socket, advertised })
    }

    /// Binds the ports that the flags add to the Redis port at this address.
    fn bind_further(args: &RedisArgs, redis: SocketAddr, options: &Options) -> Result<Vec<Socket>, CliError> {
        let forwarded = |port, beside: SocketAddr, at: &Endpoint| {
            Socket::bind(port, SocketAddr::new(beside.ip(), at.port), Some(at.clone()), options)
        };
        let mut sockets = Vec::new();
        if let Some(at) = &args.redis_forwarded {
            sockets.push(forwarded(Port::ForwardedRedis, redis, at)?);
        }
        let Some(address) = args.redis_sentinel else { return Ok(sockets) };
        let mut sentinel = Socket::bind(Port::Sentinel, address, args.redis_sentinel_advertise.clone(), options)?;
        let beside_redis = args.redis_advertise.clone().map(|at| Endpoint { port: sentinel.address.port(), ..at });
        sentinel.advertised = sentinel.advertised.or(beside_redis);
        sockets.push(sentinel);
        if let Some(at) = &args.redis_sentinel_forwarded {
            sockets.push(forwarded(Port::ForwardedSentinel, address, at)?);
        }
        Ok(sockets)
    }

    fn advertised(&self) -> Advertised {
        self.advertised.clone().map_or_else(|| Advertised::of_listener(self.address), Advertised::At)
    }
}

/// A listener that is bound to its address but does not serve clients yet.
pub(crate) struct Listener {
    redis: Option<Socket>,
    unix: Option<(UnixListener, SocketFile)>,
    further: Vec<Socket>,
    files: CredentialFiles,
    options: Options,
    /// The number of threads, if it does not follow from the cores.
    threads: Option<usize>,
}

impl Listener {
    /// Binds the listener that the flags describe, for a node with this memory budget. Returns
    /// `None` without `--redis`.
    pub(crate) fn prepare(args: &RedisArgs, memory: MemoryBudget) -> Result<Option<Listener>, CliError> {
        let Places { address, path } = args.places()?;
        if args.redis.is_empty() {
            return Ok(None);
        }
        let files = CredentialFiles::new(args.redis_cert.clone().zip(args.redis_key.clone()), args.redis_users.clone());
        let usual = files.read_into(usual_options(memory))?;
        let master_names = args.redis_master_names.clone().map_or_else(|| usual.master_names.clone(), |names| names.0);
        let options = Options {
            requires_login: args.redis_require_login,
            keeps_going: args.redis_keep_going,
            is_cluster: args.redis_cluster,
            master_names,
            is_sentinel_public: args.redis_sentinel_public,
            has_replicas: args.redis_sentinel_replicas,
            stored_bytes_max: args.redis_maxmemory.unwrap_or(0),
            replicas_min: args.redis_min_replicas_to_write.unwrap_or(0),
            ..usual
        };
        let redis =
            address.map(|at| Socket::bind(Port::Redis, at, args.redis_advertise.clone(), &options)).transpose()?;
        let further = address.map_or(Ok(Vec::new()), |address| Socket::bind_further(args, address, &options))?;
        let permissions = args.redis_unixsocketperm.unwrap_or(DEFAULT_PERMISSIONS);
        let unix = path.map(|path| SocketFile::listen(&path, permissions)).transpose()?;
        Ok(Some(Listener { redis, unix, further, files, options, threads: args.redis_threads }))
    }

    /// Binds a listener without TLS and users to a loopback address, for a node with the smallest
    /// memory budget.
    pub(crate) fn on_loopback(address: SocketAddr) -> Result<Listener, CliError> {
        assert!(address.ip().is_loopback(), "a listener without TLS and users must be on loopback");
        let options = usual_options(MemoryBudget::new(MemoryBudget::MIN));
        let redis = Some(Socket::bind(Port::Redis, address, None, &options)?);
        Ok(Listener {
            redis,
            unix: None,
            further: Vec::new(),
            files: CredentialFiles::default(),
            options,
            threads: None,
        })
    }

    /// Returns the address of a listener from [`Listener::on_loopback`].
    pub(crate) fn address(&self) -> SocketAddr {
        self.redis.as_ref().expect("the listener has a Redis port").address
    }

    /// Returns the address of each socket, with the clients that it is for.
    pub(crate) fn addresses(&self) -> Vec<(&'static str, String)> {
        let clients = |port| match port {
            Port::Redis => "Redis clients",
            Port::Sentinel => "Sentinel clients",
            Port::ForwardedRedis => "forwarded Redis clients",
            Port::ForwardedSentinel => "forwarded Sentinel clients",
        };
        let ports = self.redis.iter().chain(&self.further).map(|it| (clients(it.port), it.address.to_string()));
        ports.chain(self.unix.iter().map(|(_, file)| ("local Redis clients", file.0.display().to_string()))).collect()
    }

    /// Returns the files that SIGHUP reloads.
    pub(crate) fn credential_files(&self) -> CredentialFiles {
        self.files.clone()
    }

    /// Begins to accept clients on separate threads, for a node that has yet to start.
    pub(crate) fn open(self) -> Serving {
        let Listener { redis, unix, further, options, threads, .. } = self;
        let cores = || std::thread::available_parallelism().map_or(1, usize::from);
        let threads = threads.unwrap_or_else(|| outboard_redis::default_threads(cores()));
        let ports = further.iter().map(|it| (it.port, it.advertised())).collect();
        let advertised = redis.as_ref().map_or(Advertised::NO_PORT, Socket::advertised);
        Serving::start(advertised, ports, async move |backend| {
            let (unix, file) = unix.unzip();
            let mut sockets = Sockets::default();
            for Socket { port, socket, .. } in redis.into_iter().chain(further) {
                sockets = sockets.with_port(port, tokio::net::TcpListener::from_std(socket)?);
            }
            if let Some((socket, file)) = unix.zip(file.as_ref()) {
                // A process has one such socket, and every connection refers to its path.
                sockets =
                    sockets.with_unix(file.0.display().to_string().leak(), tokio::net::UnixListener::from_std(socket)?);
            }
            outboard_redis::serve_on_sockets(sockets, options, backend, threads).await
        })
    }

    /// Serves clients on separate threads until the node stops.
    pub(crate) fn serve(self, node: &Node) {
        self.open().serve(node);
    }
}

const PROTECT: &str = "use --redis-cert FILE and --redis-key FILE, or --redis-require-login, or --redis-users FILE";

fn usual_options(memory: MemoryBudget) -> Options {
    let databases = "the engine `redis` has this; see: outboard engine upgrade redis --dry-run";
    let upgrade_hint = Some(UpgradeHint { command: |name| crate::error::engine_with(name, "this"), databases });
    Options { upgrade_hint, ..Options::within(memory) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places(text: &str) -> Vec<Places> {
        vec![Places::parse(text).expect("valid")]
    }

    fn options_error(args: RedisArgs) -> CliError {
        Listener::prepare(&args, MemoryBudget::default()).map(drop).expect_err("refused")
    }

    #[test]
    fn off_loopback_it_wants_tls_or_users_and_says_so() {
        let error = options_error(RedisArgs { redis: places("0.0.0.0:0"), ..RedisArgs::default() });
        assert_eq!(error.code, Code::Usage);
        assert!(error.message.contains("0.0.0.0:0") && error.help.is_some_and(|help| help.contains("--redis-users")));
    }

    #[test]
    fn half_of_what_tls_needs_and_settings_without_an_address_are_refused() {
        let loopback = places("127.0.0.1:0");
        let half = RedisArgs { redis: loopback.clone(), redis_cert: Some("x.pem".into()), ..RedisArgs::default() };
        assert_eq!(options_error(half).code, Code::Usage);
        let stray = RedisArgs { redis_users: Some("users".into()), ..RedisArgs::default() };
        assert_eq!(options_error(stray).code, Code::Usage);
        let missing = RedisArgs { redis: loopback, redis_users: Some("/no/such/file".into()), ..RedisArgs::default() };
        assert_eq!(options_error(missing).code, Code::ReadFile);
    }

    #[test]
    fn the_number_of_threads_has_bounds_and_needs_a_listener() {
        assert_eq!(["1", " 64 "].map(threads), [Ok(1), Ok(64)]);
        for wrong in ["0", "65", "-1", "", "two", "1.5"] {
            assert_eq!(threads(wrong), Err("expected a number of threads from 1 to 64".to_owned()), "{wrong}");
        }
        assert_eq!(options_error(RedisArgs { redis_threads: Some(2), ..RedisArgs::default() }).code, Code::Usage);
    }

    fn with_sentinel(address: [u8; 4]) -> RedisArgs {
        let (redis, redis_sentinel) = (places("127.0.0.1:0"), Some((address, 0).into()));
        RedisArgs { redis, redis_sentinel, ..RedisArgs::default() }
    }

    #[test]
    fn further_ports_need_protection_and_the_ports_that_they_belong_to() {
        let (at, usual) = (Endpoint::parse("db1:1"), with_sentinel([127, 0, 0, 1]));
        for (args, advice) in [
            (with_sentinel([0, 0, 0, 0]), "--redis-users"),
            (RedisArgs { redis: places("/no/socket"), ..usual.clone() }, "--redis IP:PORT,PATH"),
            (RedisArgs { redis_unixsocketperm: Some(0o770), ..usual.clone() }, "--redis PATH"),
            (RedisArgs { redis: Vec::new(), ..usual.clone() }, "--redis IP:PORT"),
            (RedisArgs { redis_forwarded: at.clone(), ..RedisArgs::default() }, "--redis IP:PORT"),
            (RedisArgs { redis_sentinel_advertise: at.clone(), ..RedisArgs::default() }, "--redis-sentinel IP:PORT"),
            (
                RedisArgs { redis_sentinel_public: true, redis_sentinel: None, ..usual.clone() },
                "--redis-sentinel IP:PORT",
            ),
            (RedisArgs { redis_sentinel_replicas: true, ..RedisArgs::default() }, "--redis IP:PORT"),
            (RedisArgs { redis_sentinel_forwarded: at, ..usual }, "--redis-forwarded"),
        ] {
            let error = options_error(args);
            assert!(error.code == Code::Usage && error.help.is_some_and(|help| help.contains(advice)), "{advice}");
        }
    }

    #[test]
    fn the_sentinel_port_is_advertised_at_the_host_of_the_redis_port_unless_it_has_an_address() {
        let advertised = |redis_sentinel_advertise| {
            let redis_advertise = Endpoint::parse("db1:6379");
            let args = RedisArgs { redis_advertise, redis_sentinel_advertise, ..with_sentinel([127, 0, 0, 1]) };
            let listener = Listener::prepare(&args, MemoryBudget::default()).expect("free").expect("a listener");
            (listener.further[0].advertised.clone(), listener.further[0].address.port())
        };
        let (at, port) = advertised(None);
        assert_eq!(at, Endpoint::parse(&format!("db1:{port}")));
        assert_eq!(advertised(Endpoint::parse("other:7")).0, Endpoint::parse("other:7"));
    }

    #[test]
    fn a_taken_port_is_named() {
        let first = Listener::on_loopback(([127, 0, 0, 1], 0).into()).expect("free");
        let error = options_error(RedisArgs { redis: places(&first.address().to_string()), ..RedisArgs::default() });
        assert_eq!(error.code, Code::AddressInUse);
        assert!(error.message.contains(&first.address().to_string()), "{}", error.message);
    }
}

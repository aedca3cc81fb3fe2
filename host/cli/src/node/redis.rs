//! The ports of the Redis listener. It binds them before the node starts, and `redis_serving` runs it.

use std::net::{SocketAddr, TcpListener};
use std::os::unix::net::UnixListener;
use std::path::Path;

use crate::error::{CliError, Code};
use crate::node::redis_args::{PROTECT, RedisArgs};
use crate::node::redis_serving::Serving;
use crate::node::redis_sockets::{self, DEFAULT_PERMISSIONS, Places, SocketFile};
use crate::node::reload::{CredentialFiles, TlsFiles};
use outboard_node::Node;
use outboard_redis::{AuthClients, Options, SeenLines, Sockets, UpgradeHint};
use outboard_wire::limits::MemoryBudget;
use outboard_wire::listeners::{Advertised, Endpoint, Port};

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
        outboard_redis::check_exposure(address, options).map_err(|exposed| {
            CliError::new(Code::Usage, exposed.to_string())
                .help(format!("{PROTECT}; to admit everybody, use --redis-allow-anonymous"))
        })?;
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
    pub(crate) fn prepare(
        args: &RedisArgs,
        data_dir: &Path,
        memory: MemoryBudget,
    ) -> Result<Option<Listener>, CliError> {
        let Places { address, path } = args.places()?;
        if args.redis.is_empty() {
            return Ok(None);
        }
        let connections_max = args.connections_max(memory)?;
        let auth_clients = args.auth_clients();
        let tls = args.redis_cert.clone().zip(args.redis_key.clone()).map(|(certificate, key)| TlsFiles {
            certificate,
            key,
            authorities: args.redis_ca_cert.clone().filter(|_| auth_clients != AuthClients::No),
            are_clients_optional: auth_clients == AuthClients::Optional,
        });
        let seen = SeenLines::load(data_dir.join("redis-lines"));
        let files = CredentialFiles::new(tls, args.redis_users.clone(), args.redis_password_file.clone(), seen);
        let usual = files.read_into(usual_options(memory))?;
        let master_names = args.redis_master_names.clone().map_or_else(|| usual.master_names.clone(), |names| names.0);
        let options = Options {
            auth_clients,
            takes_user_from_certificate: args.redis_tls_auth_clients_user == Some(true),
            connections_max,
            idle_timeout_s: args.redis_timeout.unwrap_or(0),
            redis_version: args.redis_version.clone(),
            requires_login: args.redis_require_login,
            allows_anonymous: args.redis_allow_anonymous,
            keeps_going: args.redis_keep_going,
            is_cluster: args.redis_cluster,
            master_names,
            is_sentinel_public: args.redis_sentinel_public,
            has_referrals: args.redis_sentinel_refer,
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

    /// Returns the files that the node reloads.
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
        Listener::prepare(&args, Path::new("/no/such/node"), MemoryBudget::default()).map(drop).expect_err("refused")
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
    fn the_number_of_threads_needs_a_listener() {
        assert_eq!(options_error(RedisArgs { redis_threads: Some(2), ..RedisArgs::default() }).code, Code::Usage);
    }

    #[test]
    fn client_certificates_need_their_ca_and_many_connections_need_memory() {
        let plain = RedisArgs { redis: places("127.0.0.1:0"), ..RedisArgs::default() };
        let tls = RedisArgs { redis_cert: Some("c".into()), redis_key: Some("k".into()), ..plain.clone() };
        for (args, advice) in [
            (RedisArgs { redis_ca_cert: Some("ca".into()), ..plain.clone() }, "--redis-cert FILE"),
            (RedisArgs { redis_tls_auth_clients: Some(AuthClients::Yes), ..plain.clone() }, "--redis-ca-cert FILE"),
            (RedisArgs { redis_tls_auth_clients: Some(AuthClients::Optional), ..tls.clone() }, "--redis-ca-cert FILE"),
            (RedisArgs { redis_tls_auth_clients_user: Some(true), ..tls }, "--redis-ca-cert FILE"),
            (RedisArgs { redis_maxclients: Some(65_536), ..plain }, "--memory 2GiB"),
        ] {
            let error = options_error(args);
            assert!(error.code == Code::Usage && error.help.is_some_and(|help| help.contains(advice)), "{advice}");
        }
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
            let listener = Listener::prepare(&args, Path::new("/no/such/node"), MemoryBudget::default())
                .expect("free")
                .expect("a listener");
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

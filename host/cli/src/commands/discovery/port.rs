//! The discovery port. It has a thread of its own, so that it answers from the start of the process
//! to its end: while the node waits, restores a backup or reads a long log.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use super::args::{DiscoveryArgs, read_secret};
use super::messages::{AdminAccess, Directive, Greeting, Member, Request, Standing, View, encode_reply};
use super::sponsor::{self, Sponsor};
use crate::error::node::not_started;
use crate::error::{CliError, Code};
use crate::input::address::DISCOVERY_PORT;
use crate::remote::session::ADMIN_CONTEXT;
use outboard_net::discovery::{self, Call};
use outboard_node::{Gateway, formation};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::sleep;

/// Maximum number of requests that wait for the check of their secret.
const CALLS_MAX: usize = 64;
/// How often `admin.toml` is written anew. Its certificate lasts for months.
const CONTEXT_RENEWAL: Duration = Duration::from_secs(24 * 3_600);
/// How often that is tried while the node is no voter.
const CONTEXT_RETRY: Duration = Duration::from_millis(500);

pub(crate) struct Port {
    shared: Arc<Shared>,
    orders: mpsc::Receiver<Order>,
}

struct Shared {
    dir: PathBuf,
    join_secret: PathBuf,
    admin_secret: Option<PathBuf>,
    greeting: Mutex<Greeting>,
    gateway: OnceLock<Gateway>,
    sponsor: tokio::sync::Mutex<Sponsor>,
    orders: mpsc::Sender<Order>,
}

/// A directive that waits for the main thread.
pub(crate) struct Order {
    pub(crate) directive: Directive,
    result: oneshot::Sender<Result<(), CliError>>,
    /// Closed when the caller has the result, or has gone.
    ended: oneshot::Receiver<()>,
}

impl Order {
    /// Tells the caller the result. The process may exit afterwards.
    pub(crate) async fn conclude(self, result: Result<(), CliError>) {
        if self.result.send(result).is_ok() {
            self.ended.await.ok();
        }
    }

    /// Refuses an order that was meant for a node in another state.
    pub(crate) async fn refuse(self) {
        self.conclude(Err(CliError::new(Code::Unavailable, "the state of the node has changed"))).await;
    }
}

impl Port {
    /// Returns `None` if the node has no join secret. `listen` is the address of the node's own
    /// port.
    pub(crate) fn open(
        args: &DiscoveryArgs,
        dir: &Path,
        name: Option<&str>,
        listen: Option<SocketAddr>,
    ) -> Result<Option<Port>, CliError> {
        args.check()?;
        let Some(join_secret) = args.join_secret.clone() else { return Ok(None) };
        let ip = listen.map_or(Ipv4Addr::UNSPECIFIED.into(), |listen| listen.ip());
        let address = args.discovery_listen.unwrap_or(SocketAddr::new(ip, DISCOVERY_PORT));
        let failed = |error| {
            CliError::new(Code::AddressInUse, format!("cannot open the discovery port at {address}: {error}"))
                .help("find the program with ss -lunp, or use --discovery-listen IP:PORT")
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
        let (calls, mut received) = mpsc::channel(CALLS_MAX);
        let socket = UdpSocket::bind(address).map_err(failed)?;
        runtime.block_on(async { discovery::listen(socket, calls) }).map_err(failed)?;
        let (give, orders) = mpsc::channel(1);
        let shared = Arc::new(Shared {
            dir: dir.to_owned(),
            join_secret,
            admin_secret: args.admin_secret.clone(),
            greeting: Mutex::new(Greeting { name: name.unwrap_or_default().to_owned(), standing: Standing::Busy }),
            gateway: OnceLock::new(),
            sponsor: tokio::sync::Mutex::default(),
            orders: give,
        });
        let own = shared.clone();
        let serve = async move {
            if own.admin_secret.is_some() {
                spawn_local(own.clone().keep_admin_context());
            }
            while let Some(call) = received.recv().await {
                spawn_local(own.clone().answer(call));
            }
        };
        let work = move || LocalSet::new().block_on(&runtime, serve);
        std::thread::Builder::new().name("discovery".into()).spawn(work).map_err(failed)?;
        Ok(Some(Port { shared, orders }))
    }

    pub(crate) fn set_standing(&self, standing: Standing) {
        self.shared.greeting.lock().unwrap_or_else(PoisonError::into_inner).standing = standing;
    }

    /// Tells the peers about the node in the data directory, which is about to start.
    pub(crate) fn announce_member(&self) -> Result<(), CliError> {
        let resident = formation::resident(&self.shared.dir).map_err(not_started)?;
        let incarnation = formation::incarnation(&self.shared.dir).map_err(not_started)?;
        let member = Member { cluster: resident.cluster.to_string(), incarnation, view: None };
        let greeting = Greeting { name: resident.name, standing: Standing::Member(member) };
        *self.shared.greeting.lock().unwrap_or_else(PoisonError::into_inner) = greeting;
        Ok(())
    }

    /// Tells the peers from now on what the running node knows.
    pub(crate) fn attach(&self, gateway: Gateway) {
        self.shared.gateway.get_or_init(|| gateway);
    }

    /// Whether this is an order to recover from a loss that the node really has before it.
    pub(crate) fn should_recover(&self, order: &Order) -> bool {
        let (Directive::Recover { loss }, Standing::Member(member)) = (&order.directive, self.shared.greet().standing)
        else {
            return false;
        };
        *loss == member.next_loss() && member.view.is_some_and(|view| !view.has_leader)
    }

    /// Waits for an order whose caller still waits. It is safe to cancel this.
    pub(crate) async fn next_order(&mut self) -> Order {
        loop {
            let order = self.orders.recv().await.expect("this port holds a sender");
            if !order.result.is_closed() {
                return order;
            }
        }
    }
}

impl Shared {
    /// Reads the secrets for each call, so that they can be changed without a restart.
    async fn answer(self: Arc<Shared>, call: Call) {
        let known = |path: &Path| read_secret(path).ok().filter(|secret| call.knows(secret));
        let as_admin = self.admin_secret.as_deref().and_then(known);
        let is_admin = as_admin.is_some();
        let Some(secret) = as_admin.or_else(|| known(&self.join_secret)) else {
            tracing::debug!(address = %call.address(), "a caller of the discovery port has another secret");
            return call.refuse();
        };
        let (_running, ended) = oneshot::channel();
        let refuse = |code, why: &str| encode_reply::<()>(Err(CliError::new(code, why)));
        let reply = async {
            match serde_json::from_slice(call.request()) {
                Err(_) => refuse(Code::Protocol, "this version of outboard does not know the request"),
                Ok(Request::Greet) => encode_reply(Ok(self.greet())),
                Ok(Request::Admit { name, address }) => {
                    encode_reply(self.sponsor.lock().await.admit(&self.dir, &name, &address).await)
                }
                Ok(Request::Admin | Request::Order(_)) if !is_admin => {
                    refuse(Code::Forbidden, "this takes the admin secret")
                }
                Ok(Request::Admin) => encode_reply(self.admin_access()),
                Ok(Request::Order(directive)) => encode_reply(self.pass_on(directive, ended).await),
            }
        };
        let reply = tokio::select! {
            reply = reply => reply,
            () = call.abandoned() => return,
        };
        call.reply(&secret, &reply).await;
    }

    fn greet(&self) -> Greeting {
        let mut greeting = self.greeting.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let (Standing::Member(member), Some(gateway)) = (&mut greeting.standing, self.gateway.get()) {
            let report = gateway.report().map(|(report, ..)| report);
            // The promotion of a standby does not end the process.
            member.incarnation = report.as_ref().map_or(member.incarnation, |report| report.standby.incarnation);
            member.view = report.map(|report| View {
                has_leader: report.status.leader.is_some(),
                is_voter: report.is_voter,
                is_intact: !report.status.suspended && report.status.damage.is_none(),
                last: (report.log_last_term, report.status.log_last),
                voters: report.voters,
                members: report.members.iter().map(|(_, name)| name.clone()).collect(),
                port: report.status.address.rsplit_once(':').and_then(|(_, port)| port.parse().ok()),
            });
        }
        greeting
    }

    fn admin_access(&self) -> Result<AdminAccess, CliError> {
        let context = sponsor::admin_context(&self.dir)?;
        Ok(AdminAccess {
            certificate: context.credentials.certificate_pem().to_owned(),
            key: context.credentials.key_pem().to_owned(),
            authority: context.credentials.ca_pem().to_owned(),
            endpoints: context.endpoints,
        })
    }

    async fn pass_on(&self, directive: Directive, ended: oneshot::Receiver<()>) -> Result<(), CliError> {
        let busy = || CliError::new(Code::Unavailable, "the node is busy");
        let (result, concluded) = oneshot::channel();
        self.orders.try_send(Order { directive, result, ended }).map_err(|_| busy())?;
        concluded.await.map_err(|_| busy())?
    }

    /// Lets the `outboard` command work beside every voter, however long nobody has used it.
    async fn keep_admin_context(self: Arc<Shared>) {
        let path = self.dir.join(ADMIN_CONTEXT);
        loop {
            let context = self.gateway.get().and_then(|_| sponsor::admin_context(&self.dir).ok());
            let is_saved = context.is_some_and(|context| context.save(&path).is_ok());
            sleep(if is_saved { CONTEXT_RENEWAL } else { CONTEXT_RETRY }).await;
        }
    }
}

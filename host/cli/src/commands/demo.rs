//! `demo`: runs a cluster in this process and opens a shell. The nodes use QUIC and files on disk,
//! as in a real cluster.

use std::num::NonZeroU8;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use crate::commands::decide::cluster;
use crate::commands::decide::health::{Details, Health};
use crate::commands::shell::Shell;
use crate::commands::shell::prompt::Prompt;
use crate::commands::show;
use crate::commands::start::DurabilityArg;
use crate::component::admission::check_first_engine;
use crate::component::file::{self, Component};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::address::PORT;
use crate::input::global::Global;
use crate::input::signals::Signals;
use crate::node::config::DEFAULT_ENGINE;
use crate::node::local::nodes::Nodes;
use crate::node::local::workspace::{self, DemoWorkspace};
use crate::output::Output;
use crate::remote::contexts;
use crate::remote::session::{self, poll};
use crate::units;
use clap::Args;
use outboard_client::{Client, Context};
use outboard_identity::ClusterId;
use outboard_node::Durability;
use outboard_wire::status::ClusterStatus;

/// Maximum time until the cluster is ready. The first start compiles the engine on every node.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
const READY_EVERY: Duration = Duration::from_millis(20);
/// Maximum number of attempts to start the nodes. An attempt fails if another program takes a port
/// first.
const START_ATTEMPTS_MAX: usize = 5;

/// Flags of `demo`.
#[derive(Args, Debug)]
pub(crate) struct DemoArgs {
    /// Run these commands, separated by ; or newlines, and stop at the first error
    #[arg(long, value_name = "SCRIPT")]
    exec: Option<String>,
    /// Engine to start with: redis, redis-stack, kv, kv-basic, redb or a file
    #[arg(long, value_name = "NAME|FILE", default_value = DEFAULT_ENGINE)]
    engine: String,
    /// Keep the data in this directory; a later demo with the same directory continues with it
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
    /// Number of nodes
    #[arg(long, value_name = "N", default_value_t = NonZeroU8::MIN.saturating_add(2))]
    nodes: NonZeroU8,
    /// When to acknowledge a write
    #[arg(long, value_enum, default_value_t = DurabilityArg::Sync)]
    durability: DurabilityArg,
}

pub(crate) async fn run(global: &Global, args: DemoArgs, out: &mut Output) -> Result<(), CliError> {
    let began = Instant::now();
    let is_new = !args.keep.as_deref().is_some_and(workspace::holds_demo);
    let engine = if is_new { file::named(&args.engine)? } else { file::named_for_member(&args.engine)? };
    let compiled = is_new.then(|| check_first_engine(&engine)).transpose()?;
    let waiting = (!global.quiet && args.engine == DEFAULT_ENGINE).then(explain_a_long_start);
    let prepare = || DemoWorkspace::prepare(args.keep.as_deref(), args.nodes.get(), Some(PORT));
    let mut nodes = start(prepare, args.keep.as_deref(), &engine, args.durability.into()).await?;
    drop((waiting, compiled));
    let client = Client::new(&nodes.context, session::options(global))?;
    let ended = serve(global, &args, &mut nodes, client, &engine, began, out).await;
    let stopped = nodes.stop_all(args.keep.is_some()).await;
    ended.and(stopped)
}

/// Says why the start takes long, unless the result is dropped soon. A program from a package has
/// its engines compiled already.
fn explain_a_long_start() -> Sender<()> {
    let (waiting, started) = channel();
    std::thread::spawn(move || {
        if started.recv_timeout(Duration::from_secs(2)) == Err(RecvTimeoutError::Timeout) {
            hint!("starting the nodes; compiling their engine takes about ten seconds");
        }
    });
    waiting
}

/// Starts the nodes in `folder`, or a new cluster of three there. A cluster keeps the ports of its
/// nodes, so this one avoids the default ports, which other clusters will want.
pub(crate) async fn start_kept(folder: &Path, engine: &Component) -> Result<Nodes, CliError> {
    start(|| DemoWorkspace::prepare(Some(folder), 3, None), Some(folder), engine, Durability::Sync).await
}

/// Starts the nodes. If another program has taken one of the ports in the meantime, a new cluster
/// is created again with other ports.
async fn start(
    mut prepare: impl FnMut() -> Result<DemoWorkspace, CliError>,
    keep: Option<&Path>,
    engine: &Component,
    durability: Durability,
) -> Result<Nodes, CliError> {
    for _ in 1..START_ATTEMPTS_MAX {
        let workspace = prepare()?;
        let is_new = workspace.is_new;
        match Nodes::start_all(workspace, engine, durability).await {
            Err(failure) if failure.code == Code::AddressInUse && is_new => {
                keep.map_or(Ok(()), workspace::empty_folder)?
            }
            outcome => return outcome,
        }
    }
    Nodes::start_all(prepare()?, engine, durability).await
}

async fn serve(
    global: &Global,
    args: &DemoArgs,
    nodes: &mut Nodes,
    client: Client,
    engine: &Component,
    began: Instant,
    out: &mut Output,
) -> Result<(), CliError> {
    let status = wait_until_ready(&client).await?;
    let context = DemoContext::publish("demo", &nodes.context);
    if !global.quiet {
        eprint!("{}", banner(nodes, &status, engine, args.keep.is_some(), began.elapsed(), context.is_some()));
    }
    let mut shell = Shell { client, global, nodes: Some(nodes), prompt: Prompt::new("demo> ") };
    let session = async {
        match &args.exec {
            Some(script) => shell.run_script(script, out).await,
            None => {
                if !global.quiet {
                    eprintln!("Type help for a list of commands. Try :kill leader or :upgrade FILE. Ctrl-D exits.");
                }
                shell.run_input(out).await
            }
        }
    };
    until_stopped(session).await
}

/// Runs a session until it ends or the process is asked to stop.
pub(crate) async fn until_stopped(session: impl Future<Output = Result<(), CliError>>) -> Result<(), CliError> {
    let mut signals = Signals::new()?;
    tokio::select! {
        ended = session => ended,
        () = signals.next() => Ok(()),
    }
}

/// Waits until there is a leader and all nodes respond and have an engine.
pub(crate) async fn wait_until_ready(client: &Client) -> Result<ClusterStatus, CliError> {
    let is_ready = |status: &ClusterStatus| {
        Health::of(status) == Health::Healthy && cluster::nodes(status).all(|node| node.engine.is_some())
    };
    let status = poll((READY_TIMEOUT, READY_EVERY), async || client.status().await, |it| it.iter().any(is_ready));
    match status.await {
        Ok(status) if is_ready(&status) => Ok(status),
        Ok(status) => {
            show::status::text(&status, &Details::default()).iter().for_each(|line| hint!("{line}"));
            Err(CliError::new(Code::Unavailable, "the cluster did not become ready"))
        }
        Err(error) => Err(CliError::from(error).with_context("the cluster did not become ready")),
    }
}

fn banner(
    nodes: &Nodes,
    status: &ClusterStatus,
    engine: &Component,
    is_kept: bool,
    took: Duration,
    has_context: bool,
) -> String {
    let (title, digest, bytes) =
        cluster::engine(status).map(|it| (it.title(), it.digest.short(), it.bytes)).unwrap_or_default();
    let source = if bytes == engine.bytes.len() as u64 { engine.source.as_str() } else { "from the kept data" };
    let voters = status.members.iter().filter(|member| member.voter).count();
    let answering = status.members.iter().filter(|member| member.voter && member.status.is_some()).count();
    let leader = status.leader().map_or("none", |leader| leader.name.as_str());
    let folder = nodes.folder().display();
    let on_exit = if is_kept { "kept" } else { "removed on exit; --keep DIR keeps it" };
    let count = units::plural(nodes.len() as u64, "node");
    let mut text = format!(
        "outboard {}  demo cluster \"{}\"  {count} in this process, data in {folder} ({on_exit})\n",
        env!("CARGO_PKG_VERSION"),
        nickname(nodes.context.cluster.0),
    );
    text.push_str(&format!("  engine   {title}  {digest}  {source}, {}\n", units::size(bytes)));
    text.push_str("  TLS      on, with a temporary certificate authority for nodes and clients\n");
    text.push_str(&format!("  ready    leader {leader}, {answering}/{voters} voters, {:.1} s\n", took.as_secs_f64()));
    text.push_str(&addresses(nodes));
    if has_context {
        text.push_str("  CLI      outboard -c demo put hello world\n");
    }
    if let Some(slot) = nodes.slots.first() {
        let port = slot.redis.port();
        text.push_str(&format!("  try      redis-benchmark -p {port} -t set,get -r 100000 -n 50000 -q\n"));
    }
    text
}

/// The lines of a banner with the Redis ports and the status page.
pub(crate) fn addresses(nodes: &Nodes) -> String {
    let [first, others @ ..] = &nodes.slots[..] else { return String::new() };
    let others = Vec::from_iter(others.iter().map(|slot| format!("{} {}", slot.name, slot.redis.port()))).join(", ");
    let others = if others.is_empty() { others } else { format!("         ({others}; any node accepts writes)") };
    format!("  Redis    redis-cli -p {}{others}\n  status   http://{}/\n", first.redis.port(), first.http)
}

/// Returns a readable name of two words, derived from the id of the cluster.
fn nickname(cluster: u128) -> String {
    const ADJECTIVES: [&str; 16] = [
        "brave", "calm", "clever", "eager", "gentle", "happy", "keen", "lively", "merry", "noble", "patient", "quick",
        "quiet", "steady", "swift", "wise",
    ];
    const ANIMALS: [&str; 16] = [
        "otter", "heron", "seal", "puffin", "beaver", "marten", "lynx", "crane", "osprey", "badger", "dolphin",
        "plover", "stoat", "curlew", "walrus", "tern",
    ];
    format!("{}-{}", ADJECTIVES[(cluster % 16) as usize], ANIMALS[(cluster / 16 % 16) as usize])
}

/// The file of the context. Dropping this value deletes the file, unless another demo has replaced
/// it.
pub(crate) struct DemoContext {
    path: PathBuf,
    cluster: ClusterId,
}

impl DemoContext {
    /// Writes the file. If that fails, prints a warning and returns `None`; the demo works without
    /// it.
    pub(crate) fn publish(name: &str, context: &Context) -> Option<DemoContext> {
        let written = Context::path_of(name).and_then(|path| context.save(&path).map(|()| path));
        match written {
            Ok(path) => Some(DemoContext { path, cluster: context.cluster }),
            Err(error) => {
                eprintln!("`outboard -c {name}` will not work: {error}");
                None
            }
        }
    }
}

impl Drop for DemoContext {
    fn drop(&mut self) {
        // A demo that was started later may have written its own context.
        if contexts::load_file(&self.path).is_ok_and(|context| context.cluster == self.cluster)
            && let Err(error) = std::fs::remove_file(&self.path)
        {
            tracing::error!(%error, "cannot remove the context {}", self.path.display());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nickname_comes_from_the_id() {
        assert_eq!(nickname(0), "brave-otter");
        assert_eq!(nickname(u128::MAX), "wise-tern");
    }

    #[tokio::test]
    async fn a_new_demo_chooses_other_ports_if_one_is_taken_before_its_nodes_start() {
        let home = tempfile::tempdir().expect("a directory");
        let kept = home.path().join("kept");
        let engine = file::named("kv-basic").expect("it is embedded");
        for keep in [None, Some(kept.as_path())] {
            let mut taken = None;
            let prepare = || {
                let workspace = DemoWorkspace::prepare(keep, 2, None)?;
                let address = workspace.context.endpoints[1].clone();
                taken.get_or_insert_with(|| std::net::UdpSocket::bind(&address).expect("free a moment ago"));
                Ok(workspace)
            };
            let nodes = start(prepare, keep, &engine, Durability::None).await.expect("started elsewhere");
            let taken = taken.expect("the first port was taken").local_addr().expect("bound");
            assert!(nodes.len() == 2 && nodes.slots.iter().all(|slot| slot.address != taken));
            assert_eq!(keep.is_some_and(|folder| folder.join("n2").exists()), keep.is_some());
            nodes.stop_all(keep.is_some()).await.expect("stopped");
        }
        // An existing cluster keeps its ports, because its nodes have stored each other's
        // addresses.
        let prepare = || DemoWorkspace::prepare(Some(&kept), 2, None);
        let address = prepare().expect("found again").context.endpoints[0].clone();
        let _taken = std::net::UdpSocket::bind(address).expect("free a moment ago");
        let refused = start(prepare, Some(&kept), &engine, Durability::None).await.err().expect("its port is taken");
        assert_eq!(refused.code, Code::AddressInUse);
        assert!(kept.join("n2").exists(), "what was kept stays");
    }
}

//! Starts and stops the threads of a listener. The first one accepts connections (`sockets`,
//! `accept`) until the node leaves (`drain`), and each runs the same tasks (`run`).

pub(crate) mod accept;
mod drain;
mod run;
mod sockets;

pub use sockets::Sockets;

use crate::backend::Backend;
use crate::features::client_ids::ClientIds;
use crate::options::Options;
use crate::worker::{Common, Worker};
use accept::{Acceptor, Entrance, allow_files};
use outboard_wire::limits::redis::{THREADS_DEFAULT_MAX, THREADS_MAX};
use outboard_wire::listeners::Port;
use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::task::Poll;
use std::thread::JoinHandle;
use tokio::net::TcpListener;
use tokio::sync::oneshot;

/// Serves Redis clients on the current thread until the future is dropped. It then still writes the
/// responses that have already arrived, and closes the connections.
///
/// Run it on a separate single-threaded runtime with I/O and time enabled, so that no client can
/// delay the event loop of the node. Call [`check_exposure`](crate::check_exposure) first to check
/// that the options are safe for the address of the listener.
pub async fn serve(listener: TcpListener, options: Options, backend: impl Backend) -> Infallible {
    let sockets = Sockets::default().with_port(Port::Redis, listener);
    let common = share(&sockets, options, &backend, 1);
    run_first(common, sockets, backend, Vec::new()).await
}

/// Like [`serve`], on this many threads: the current one, and others whose names are its name with
/// a number. Clients see one server, and the limits in the options apply to all threads together.
/// Dropping the future waits until the other threads have ended.
///
/// Fails if `threads` is not between 1 and [`THREADS_MAX`], or if the system cannot start them.
pub async fn serve_on_threads(
    listener: TcpListener,
    options: Options,
    backend: impl Backend + Send,
    threads: usize,
) -> io::Result<Infallible> {
    serve_on_sockets(Sockets::default().with_port(Port::Redis, listener), options, backend, threads).await
}

/// Like [`serve_on_threads`], on any number of sockets.
pub async fn serve_on_sockets(
    sockets: Sockets,
    options: Options,
    backend: impl Backend + Send,
    threads: usize,
) -> io::Result<Infallible> {
    if !(1..=THREADS_MAX).contains(&threads) {
        let text = format!("a listener has 1 to {THREADS_MAX} threads, not {threads}");
        return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
    }
    let common = share(&sockets, options, &backend, threads);
    let mut others = OtherThreads::default();
    let mut entrances = Vec::new();
    for thread in 1..threads {
        entrances.push(others.start(common.clone(), thread, backend.clone()).await?);
    }
    tokio::select! {
        never = run_first(common, sockets, backend, entrances) => Ok(never),
        () = others.until_one_ends() => panic!("a thread of the Redis listener has panicked"),
    }
}

/// Returns the number of threads for a machine with this many cores. The node's other threads need
/// about as much processor time for a request as the listener, so it gets half of the cores.
pub fn default_threads(cores: usize) -> usize {
    (cores / 2).clamp(1, THREADS_DEFAULT_MAX)
}

fn share(sockets: &Sockets, mut options: Options, backend: &impl Backend, threads: usize) -> Common {
    options.connections_max = allow_files(options.connections_max);
    options.is_exposed |= sockets.are_exposed();
    let common = Common::new(options, sockets.address(), threads, backend);
    let replies = common.shared.threads[0].inbox.quota.clone();
    backend.watch_unread_replies(Box::new(move || replies.overdraft()));
    let (pause, slow_log) = (common.shared.pause.clone(), common.shared.slow_log.clone());
    backend.watch_pause(Box::new(move |summary| pause.follow(summary)));
    backend.watch_slow_runs(Box::new(move |run| slow_log.on_run(&run)));
    common
}

/// Runs the first thread, given the entrances of the others.
async fn run_first(
    common: Common,
    sockets: Sockets,
    backend: impl Backend,
    mut entrances: Vec<Entrance>,
) -> Infallible {
    let (own, arrivals) = Entrance::open();
    entrances.insert(0, own);
    let acceptor = Acceptor::new(sockets, entrances, ClientIds::new(backend.peers().is_some()));
    run::run(Worker::new(common, 0, backend), arrivals, Some(acceptor)).await
}

/// The threads after the first. They end when this is dropped.
#[derive(Default)]
struct OtherThreads {
    /// Nothing is sent on these channels. Each side notices that the other is dropped.
    stops: Vec<oneshot::Sender<Infallible>>,
    threads: Vec<JoinHandle<()>>,
}

impl OtherThreads {
    async fn start(&mut self, common: Common, thread: usize, backend: impl Backend + Send) -> io::Result<Entrance> {
        let (stop, stopped) = oneshot::channel();
        // Sending fails only if the start was cancelled.
        let (tell, started) = oneshot::channel();
        let work = move || match tokio::runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime.block_on(async {
                let (entrance, arrivals) = Entrance::open();
                drop(tell.send(Ok(entrance)));
                tokio::select! {
                    never = run::run(Worker::new(common, thread, backend), arrivals, None) => match never {},
                    _ = stopped => {}
                }
            }),
            Err(error) => drop(tell.send(Err(error))),
        };
        let name = format!("{}{}", std::thread::current().name().unwrap_or("redis"), thread + 1);
        self.threads.push(std::thread::Builder::new().name(name).spawn(work)?);
        self.stops.push(stop);
        started.await.map_err(io::Error::other)?
    }

    async fn until_one_ends(&mut self) {
        poll_fn(|cx| {
            let has_ended = self.stops.iter_mut().any(|stop| stop.poll_closed(cx).is_ready());
            if has_ended { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

impl Drop for OtherThreads {
    fn drop(&mut self) {
        self.stops.clear();
        // A panic has already been reported by its thread.
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_listener_gets_half_of_the_cores() {
        assert_eq!([0, 1, 2, 3, 4, 8, 16, 256].map(default_threads), [1, 1, 1, 1, 2, 4, 8, 8]);
    }
}

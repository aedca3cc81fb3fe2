//! Tasks that repeat a request in the background, and keep its results.

use crate::{TEST_TIMEOUT, wait_for};
use outboard_client::{Client, ClientError, Context, Options};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use tokio::task::JoinSet;

const UNPOISONED: &str = "no thread panics while it holds this lock";

/// The results of the successful requests, and the errors of the others.
type Results<T> = (Vec<T>, Vec<ClientError>);

/// Runs until it is stopped or dropped.
#[derive(Debug)]
pub(crate) struct Load<T> {
    is_stopped: Arc<AtomicBool>,
    results: Arc<Mutex<Results<T>>>,
    thread: Option<JoinHandle<()>>,
}

impl<T: Send + 'static> Load<T> {
    /// `request` gets the number of its task, and the number of that task's earlier requests.
    pub(crate) fn start<F: Future<Output = Result<T, ClientError>> + Send>(
        context: Context,
        tasks: usize,
        closes_sessions: bool,
        request: impl Fn(Client, usize, u64) -> F + Copy + Send + 'static,
    ) -> Load<T> {
        let mut load = Load { is_stopped: Arc::default(), results: Arc::default(), thread: None };
        let (is_stopped, results) = (load.is_stopped.clone(), load.results.clone());
        let repeat = move |client: Client, task| async move {
            for number in (0..).take_while(|_| !is_stopped.load(Relaxed)) {
                match request(client.clone(), task, number).await {
                    Ok(result) => results.lock().expect(UNPOISONED).0.push(result),
                    Err(error) => results.lock().expect(UNPOISONED).1.push(error),
                }
            }
        };
        let options = Options { timeout: TEST_TIMEOUT, ..Options::default() };
        let run = async move {
            let client = Client::new(&context, options).expect("the context is valid");
            let tasks: JoinSet<()> = (0..tasks).map(|task| repeat.clone()(client.clone(), task)).collect();
            tasks.join_all().await;
            if closes_sessions {
                client.close().await;
            }
        };
        load.thread = Some(std::thread::spawn(|| crate::runtime().block_on(run)));
        load
    }

    pub(crate) fn wait_for_more(&self, count: usize) {
        let succeeded = || self.results.lock().expect(UNPOISONED).0.len();
        let before = succeeded();
        wait_for("more acknowledged writes", || (succeeded() >= before + count).then_some(()));
    }

    pub(crate) fn stop(&self) {
        self.is_stopped.store(true, Relaxed);
    }

    pub(crate) fn finish(mut self) -> Results<T> {
        self.stop();
        self.thread.take().expect("the thread is joined only once").join().expect("the thread does not panic");
        std::mem::take(&mut self.results.lock().expect(UNPOISONED))
    }
}

impl<T> Drop for Load<T> {
    fn drop(&mut self) {
        self.is_stopped.store(true, Relaxed);
    }
}

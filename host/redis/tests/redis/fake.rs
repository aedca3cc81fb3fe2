//! A fake node that keeps a map, for the tests of the listener and for its example. It responds
//! from its own thread, in an order that can be chosen. It gives the same guarantees as a real node
//! and no more: writes are executed in the order of their arrival, and a read at any time after its
//! arrival.

use bytes::Bytes;
use outboard_raft::SplitMix64;
use outboard_redis::Backend;
use outboard_wire::client::{
    CommandRequest, Consistency, NodeAddress, RequestBody, Response, TransactionRequest, UpdateRequest,
};
use outboard_wire::command::Layout;
use outboard_wire::gateway::{GatewayRequest, NodeSummary, PauseWatcher};
use outboard_wire::listeners::{Endpoint, Listeners, Port};
use outboard_wire::manifest::{CommandSpec, KeyPositions, Manifest};
use outboard_wire::pause::Pause;
use outboard_wire::subscribers::OwnList;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Condvar, Mutex, OnceLock};
use std::time::Duration;

/// The order in which requests are executed and answered.
#[derive(Copy, Clone, Default, Eq, PartialEq, Debug)]
pub(crate) enum Order {
    /// In the order of their arrival.
    #[default]
    AsTheyCome,
    /// In a pseudo-random order with this seed, within the guarantees of a node.
    Shuffled(u64),
    /// Held back until [`Fake::release`].
    Held,
    /// The test answers each request itself: see [`Fake::next`].
    ByHand,
}

/// The fake node.
#[derive(Clone)]
pub(crate) struct Fake {
    jobs: Sender<Job>,
    state: Arc<State>,
}

enum Job {
    Do(Vec<GatewayRequest>),
    /// Answers all held requests, normally or with this response, and then notifies the sender.
    Release(Option<Response>, Sender<()>),
}

/// State that tests can read and change.
#[derive(Default)]
pub(crate) struct State {
    manifest: Mutex<Option<Arc<Manifest>>>,
    listeners: Mutex<Arc<Listeners>>,
    ports: Mutex<Arc<BTreeMap<(u64, Port), Endpoint>>>,
    /// The node's list of subscribers, and the leader.
    pub(crate) subscribers: Mutex<Option<OwnList>>,
    pub(crate) leader: Mutex<Option<NodeAddress>>,
    /// The size of the node's data, and the bound that the listener has reported.
    pub(crate) stored_bytes: AtomicU64,
    pub(crate) stored_bytes_max: AtomicU64,
    pub(crate) is_starting: AtomicBool,
    pub(crate) is_loading: AtomicBool,
    /// Number of requests in each call of `submit`.
    pub(crate) batches: Mutex<Vec<usize>>,
    /// All requests, in order.
    pub(crate) requests: Mutex<Vec<RequestBody>>,
    /// Number of requests without a response.
    pub(crate) waiting: AtomicUsize,
    /// Number of requests that wait for [`Fake::release`].
    pub(crate) held: AtomicUsize,
    /// The maximum of `waiting`.
    pub(crate) waiting_most: AtomicUsize,
    /// The requests that the test has to answer.
    by_hand: Mutex<VecDeque<GatewayRequest>>,
    has_by_hand: Condvar,
    keeps_requests: AtomicBool,
    next_watcher: AtomicU64,
    pause: Mutex<Pause>,
    pause_watcher: OnceLock<PauseWatcher>,
}

impl Fake {
    /// Starts the thread of the node, which ends with the last clone.
    pub(crate) fn start(order: Order) -> Fake {
        let (jobs, received) = channel();
        let state = Arc::new(State {
            manifest: Mutex::new(Some(manifest())),
            keeps_requests: AtomicBool::new(true),
            next_watcher: AtomicU64::new(1),
            ..State::default()
        });
        let worker = Worker { order, state: state.clone(), ..Worker::default() };
        std::thread::spawn(move || worker.run(&received));
        Fake { jobs, state }
    }

    /// Stops recording requests, for a test that sends very many.
    pub(crate) fn forgetful(self) -> Fake {
        self.state.keeps_requests.store(false, Ordering::Relaxed);
        self
    }

    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    /// Answers all held requests, normally or with this response.
    pub(crate) fn release(&self, instead: Option<Response>) {
        let (done, released) = channel();
        self.jobs.send(Job::Release(instead, done)).expect("the worker is running");
        released.recv().expect("the worker is running");
    }

    /// Sets whether the node has its engine.
    pub(crate) fn set_engine(&self, there: bool) {
        *self.state.manifest.lock().expect("no panics") = there.then(manifest);
    }

    /// Changes the engine.
    pub(crate) fn set_manifest(&self, manifest: Manifest) {
        *self.state.manifest.lock().expect("no panics") = Some(Arc::new(manifest));
    }

    /// Changes the listeners of the cluster.
    pub(crate) fn set_ports(&self, ports: BTreeMap<(u64, Port), Endpoint>) {
        *self.state.ports.lock().expect("no panics") = Arc::new(ports);
    }

    pub(crate) fn set_listeners(&self, listeners: Listeners) {
        *self.state.listeners.lock().expect("no panics") = Arc::new(listeners);
    }

    /// Waits for the next request that the test has to answer.
    pub(crate) fn next(&self) -> GatewayRequest {
        let queue = self.state.by_hand.lock().expect("no panics");
        let waited = self.state.has_by_hand.wait_timeout_while(queue, Duration::from_secs(30), |it| it.is_empty());
        let request = waited.expect("no panics").0.pop_front();
        request.expect("a request arrives")
    }

    fn pause(&self, GatewayRequest { body, reply, .. }: GatewayRequest) {
        let RequestBody::Update(UpdateRequest::Pause(change)) = body else { panic!("this is no pause") };
        let before = self.summary().pause;
        *self.state.pause.lock().expect("no panics") = before.changed(change, before.index + 1, NOW_MS);
        self.state.pause_watcher.get().expect("the listener watches")(&NodeSummary {
            time_us: NOW_MS * 1_000,
            ..self.summary()
        });
        reply(Response::index(before.index + 1));
    }

    /// Waits until this many requests are held.
    pub(crate) fn wait_for(&self, count: usize) {
        for _ in 0..20_000 {
            if self.state.held.load(Ordering::SeqCst) >= count {
                return;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        panic!("only {} requests arrived", self.state.held.load(Ordering::SeqCst));
    }
}

impl Backend for Fake {
    fn submit(&self, mut requests: Vec<GatewayRequest>) {
        // A pause begins at once, whatever the order of the other requests.
        let is_pause =
            |request: &mut GatewayRequest| matches!(request.body, RequestBody::Update(UpdateRequest::Pause(_)));
        requests.extract_if(.., is_pause).for_each(|request| self.pause(request));
        if requests.is_empty() {
            return;
        }
        if self.state.keeps_requests.load(Ordering::Relaxed) {
            self.state.batches.lock().expect("no panics").push(requests.len());
            self.state.requests.lock().expect("no panics").extend(requests.iter().map(|request| request.body.clone()));
        }
        let waiting = self.state.waiting.fetch_add(requests.len(), Ordering::SeqCst) + requests.len();
        self.state.waiting_most.fetch_max(waiting, Ordering::SeqCst);
        self.jobs.send(Job::Do(requests)).expect("the worker is running");
    }

    fn manifest(&self) -> Option<Arc<Manifest>> {
        self.state.manifest.lock().expect("no panics").clone()
    }

    fn is_starting(&self) -> bool {
        self.state.is_starting.load(Ordering::SeqCst)
    }

    fn is_loading(&self) -> bool {
        self.state.is_loading.load(Ordering::SeqCst)
    }

    fn stored_bytes(&self) -> u64 {
        self.state.stored_bytes.load(Ordering::SeqCst)
    }

    fn bound_stored_bytes(&self, bound: u64) {
        self.state.stored_bytes_max.store(bound, Ordering::SeqCst);
    }

    fn watch_pause(&self, watcher: PauseWatcher) {
        self.state.pause_watcher.get_or_init(|| watcher);
    }

    fn summary(&self) -> NodeSummary {
        NodeSummary {
            version: "0.0.0".into(),
            name: "n1".into(),
            role: "leader".into(),
            voters: 3,
            live_voters: 2,
            time_us: NOW_MS * 1_000 + 12,
            listeners: self.state.listeners.lock().expect("no panics").clone(),
            ports: self.state.ports.lock().expect("no panics").clone(),
            subscribers: *self.state.subscribers.lock().expect("no panics"),
            leader: self.state.leader.lock().expect("no panics").clone(),
            pause: *self.state.pause.lock().expect("no panics"),
            ..NodeSummary::default()
        }
    }
}

/// The log's time, which stands still.
pub(crate) const NOW_MS: u64 = 1_234_567_890_000;

#[derive(Default)]
struct Worker {
    order: Order,
    state: Arc<State>,
    map: BTreeMap<Bytes, Bytes>,
    /// Time of the last write to each key.
    written: BTreeMap<Bytes, u64>,
    watchers: BTreeMap<u64, (BTreeSet<Bytes>, u64)>,
    time: u64,
    writes: VecDeque<GatewayRequest>,
    reads: Vec<GatewayRequest>,
}

impl Worker {
    fn run(mut self, jobs: &Receiver<Job>) {
        match self.order {
            Order::AsTheyCome => {
                for job in jobs {
                    if let Job::Do(requests) = job {
                        requests.into_iter().for_each(|request| self.answer(request));
                    }
                }
            }
            Order::Held => {
                let mut held = Vec::new();
                for job in jobs {
                    match job {
                        Job::Do(requests) => held.extend(requests),
                        Job::Release(instead, done) => {
                            for request in held.drain(..) {
                                match &instead {
                                    None => self.answer(request),
                                    Some(instead) => self.reply(request, instead.clone()),
                                }
                            }
                            self.state.held.store(0, Ordering::SeqCst);
                            done.send(()).expect("the test is waiting");
                        }
                    }
                    self.state.held.store(held.len(), Ordering::SeqCst);
                }
            }
            Order::ByHand => {
                for job in jobs {
                    if let Job::Do(requests) = job {
                        self.state.by_hand.lock().expect("no panics").extend(requests);
                        self.state.has_by_hand.notify_all();
                    }
                }
            }
            Order::Shuffled(seed) => self.shuffle(jobs, SplitMix64::new(seed)),
        }
    }

    /// Accepts new requests, and answers a random pending one whenever none arrives.
    fn shuffle(&mut self, jobs: &Receiver<Job>, mut random: SplitMix64) {
        loop {
            let job = if self.writes.is_empty() && self.reads.is_empty() {
                jobs.recv().map_err(drop)
            } else {
                match jobs.recv_timeout(Duration::from_micros(100)) {
                    Ok(job) => Ok(job),
                    Err(std::sync::mpsc::RecvTimeoutError::Timeout) => {
                        let pick = random.below(self.reads.len() as u64 + 1) as usize;
                        let request = if pick < self.reads.len() {
                            Some(self.reads.swap_remove(pick))
                        } else {
                            self.writes.pop_front()
                        };
                        request.into_iter().for_each(|request| self.answer(request));
                        continue;
                    }
                    Err(std::sync::mpsc::RecvTimeoutError::Disconnected) => Err(()),
                }
            };
            let Ok(Job::Do(requests)) = job else { return };
            for request in requests {
                if reads(&request.body) { self.reads.push(request) } else { self.writes.push_back(request) }
            }
        }
    }

    fn answer(&mut self, request: GatewayRequest) {
        let response = self.carry_out(&request.body);
        self.reply(request, response);
    }

    fn reply(&self, request: GatewayRequest, response: Response) {
        self.state.waiting.fetch_sub(1, Ordering::SeqCst);
        (request.reply)(response);
    }

    fn carry_out(&mut self, body: &RequestBody) -> Response {
        match body {
            RequestBody::Command(command) | RequestBody::IncidentalRead(command) => self.command(&command.arguments),
            RequestBody::Transaction(TransactionRequest { commands, watcher, .. }) => {
                self.transaction(commands, *watcher)
            }
            RequestBody::Update(UpdateRequest::Watch { watcher, keys }) => {
                let new = || self.state.next_watcher.fetch_add(1, Ordering::Relaxed);
                let watcher = watcher.unwrap_or_else(new);
                let (watched, _) = self.watchers.entry(watcher).or_insert_with(|| (BTreeSet::new(), self.time));
                watched.extend(keys.iter().cloned());
                Response::Watching { watcher }
            }
            RequestBody::Update(UpdateRequest::Unwatch { watcher }) => {
                self.watchers.remove(watcher);
                Response::Done
            }
            other => Response::Invalid(format!("the fake does not know {other:?}")),
        }
    }

    fn transaction(&mut self, commands: &[Vec<Bytes>], watcher: Option<u64>) -> Response {
        if let Some(watcher) = watcher {
            let Some((keys, since)) = self.watchers.remove(&watcher) else { return Response::WatchFailed };
            if keys.iter().any(|key| self.written.get(key).is_some_and(|time| *time > since)) {
                return Response::WatchFailed;
            }
        }
        let map = self.map.clone();
        let written = self.written.clone();
        let mut replies = Vec::new();
        for command in commands {
            match self.command(command) {
                Response::Reply(reply) => replies.push(reply),
                refusal => {
                    self.map = map;
                    self.written = written;
                    return refusal;
                }
            }
        }
        Response::Replies(replies)
    }

    fn command(&mut self, arguments: &[Bytes]) -> Response {
        let name = arguments[0].to_ascii_uppercase();
        let value = |value: Option<&Bytes>| match value {
            Some(value) => [format!("${}\r\n", value.len()).as_bytes(), value, b"\r\n"].concat().into(),
            None => Bytes::from_static(b"_\r\n"),
        };
        let all = |found: Vec<Bytes>| [format!("*{}\r\n", found.len()).into_bytes(), found.concat()].concat().into();
        let reply: Bytes = match (name.as_slice(), &arguments[1..]) {
            (b"GET", [key]) => value(self.map.get(key)),
            (b"SET", [key, new]) => {
                self.put(key, new.clone());
                Bytes::from_static(b"+OK\r\n")
            }
            (b"SET", _) => return Response::Rejected("ERR syntax error".into()),
            (b"MSET", pairs) => {
                pairs.as_chunks().0.iter().for_each(|[key, value]| self.put(key, value.clone()));
                Bytes::from_static(b"+OK\r\n")
            }
            (b"DEL", keys) => {
                let removed = keys.iter().filter(|key| self.remove(key)).count();
                format!(":{removed}\r\n").into()
            }
            (b"INCR", [key]) => {
                let number =
                    self.map.get(key).map_or(Some(0), |text| std::str::from_utf8(text).ok()?.parse::<i64>().ok());
                let Some(number) = number else {
                    return Response::Rejected("ERR value is not an integer or out of range".into());
                };
                self.put(key, (number + 1).to_string().into());
                format!(":{}\r\n", number + 1).into()
            }
            (b"MGET", keys) => all(keys.iter().map(|key| value(self.map.get(key))).collect()),
            (b"KEYS", _) => all(self.map.keys().map(|key| value(Some(key))).collect()),
            (b"SCAN", _) => {
                [&b"*2\r\n$1\r\n0\r\n"[..], &all(self.map.keys().map(|key| value(Some(key))).collect())].concat().into()
            }
            (b"DBSIZE", []) => format!(":{}\r\n", self.map.len()).into(),
            (b"STRLEN", [key]) => format!(":{}\r\n", self.map.get(key).map_or(0, Bytes::len)).into(),
            (b"TYPE", [key]) => {
                if self.map.contains_key(key) {
                    "+string\r\n".into()
                } else {
                    "+none\r\n".into()
                }
            }
            // Contains every type that RESP2 lacks.
            (b"MEDLEY", []) => "%1\r\n#t\r\n~3\r\n,1.5\r\n_\r\n(123456789012345678901234567890\r\n".into(),
            (b"TRAP", []) => return Response::Failed("the engine trapped".into()),
            (b"ODD", []) => return Response::Done,
            _ => return Response::Invalid("the fake does not know this command".into()),
        };
        Response::Reply(reply)
    }

    fn put(&mut self, key: &Bytes, value: Bytes) {
        self.touch(key);
        self.map.insert(key.clone(), value);
    }

    fn remove(&mut self, key: &Bytes) -> bool {
        let there = self.map.remove(key).is_some();
        if there {
            self.touch(key);
        }
        there
    }

    fn touch(&mut self, key: &Bytes) {
        if !self.watchers.is_empty() {
            self.time += 1;
            self.written.insert(key.clone(), self.time);
        }
    }
}

fn reads(body: &RequestBody) -> bool {
    let (RequestBody::Command(command) | RequestBody::IncidentalRead(command)) = body else { return false };
    let CommandRequest { arguments, consistency, .. } = command;
    *consistency == Consistency::Stale
        || manifest()
            .commands
            .iter()
            .any(|spec| !spec.writes && spec.name.as_bytes().eq_ignore_ascii_case(&arguments[0]))
}

/// Returns the manifest of the fake engine.
pub(crate) fn manifest() -> Arc<Manifest> {
    let command = |name: &str, usage: &str, writes, least, most, (first, last, step)| CommandSpec {
        name: name.into(),
        summary: format!("{name}{usage} -- as in Redis."),
        writes,
        waits: false,
        arguments_min: least,
        arguments_max: most,
        keys: KeyPositions { first, last, step },
    };
    let none = (0, 0, 0);
    let commands = vec![
        command("GET", " key", false, 1, Some(1), (1, 1, 1)),
        command("SET", " key value [NX|XX] [EX seconds|PX ms]", true, 2, None, (1, 1, 1)),
        command("MSET", " key value [key value ...]", true, 2, None, (1, -1, 2)),
        command("DEL", " key [key ...]", true, 1, None, (1, -1, 1)),
        command("INCR", " key", true, 1, Some(1), (1, 1, 1)),
        command("MGET", " key [key ...]", false, 1, None, (1, -1, 1)),
        command("KEYS", " pattern", false, 1, Some(1), none),
        command("SCAN", " cursor [MATCH pattern] [COUNT number]", false, 1, None, none),
        command("DBSIZE", "", false, 0, Some(0), none),
        command("STRLEN", " key", false, 1, Some(1), (1, 1, 1)),
        command("TYPE", " key", false, 1, Some(1), (1, 1, 1)),
        command("MEDLEY", "", false, 0, Some(0), none),
        command("TRAP", "", true, 0, Some(0), none),
        command("ODD", "", true, 0, Some(0), none),
        // The listener's own commands must take precedence.
        command("PING", "", true, 0, None, none),
    ];
    Arc::new(Manifest {
        name: "fake".into(),
        version: "0.0.1".into(),
        layout: Layout::new("fake", 1),
        reads: Vec::new(),
        converts: Vec::new(),
        publishes: None,
        caches: false,
        databases: 1,
        reports_keys: false,
        has_context: false,
        long_arguments: false,
        modules: Vec::new(),
        categories: Vec::new(),
        kinds: Vec::new(),
        commands,
    })
}

//! An HTTP proxy before an object store, which counts requests and injects faults.

use super::faults::{Fault, Operation, transient};
use outboard_sim::random::Random;
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// A request or an answer.
pub(crate) struct Message {
    /// The first line and the headers, each with its line end.
    pub(crate) head: String,
    pub(crate) body: Vec<u8>,
}

type Rule = Box<dyn FnMut(Operation, &Message) -> Option<Fault> + Send>;

#[derive(Default)]
struct State {
    rule: Option<Rule>,
    requests: BTreeMap<Operation, usize>,
    faults: usize,
    /// The late requests that the store has not answered yet.
    late: usize,
    /// The pages of divided listings. The signature covers the query, so the store cannot be asked.
    pages: Vec<String>,
}

/// The proxy. Its threads end with the test's process.
#[derive(Clone)]
pub(crate) struct FaultProxy {
    pub(crate) address: SocketAddr,
    store: Option<SocketAddr>,
    state: Arc<Mutex<State>>,
}

impl FaultProxy {
    /// Starts a proxy without faults. Without a store, its rule has to answer every request.
    pub(crate) fn start(store: Option<SocketAddr>) -> FaultProxy {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let proxy = FaultProxy { address: listener.local_addr().expect("bound"), store, state: Arc::default() };
        let server = proxy.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let server = server.clone();
                std::thread::spawn(move || server.serve(&client));
            }
        });
        proxy
    }

    /// Lets `rule` choose the fault of each request from now on.
    pub(crate) fn set(&self, rule: impl FnMut(Operation, &Message) -> Option<Fault> + Send + 'static) {
        self.state().rule = Some(Box::new(rule));
    }

    /// Gives the next requests of one kind these faults, in order.
    pub(crate) fn script(&self, kind: Operation, faults: impl Into<Vec<Fault>>) {
        let mut faults = faults.into().into_iter();
        self.set(move |operation, _| if operation == kind { faults.next() } else { None });
    }

    /// Gives this percentage of all requests a transient fault.
    pub(crate) fn disturb(&self, seed: u64, percent: u32) {
        let mut random = Random::of(seed, "faults");
        self.set(move |operation, _| random.percent(percent).then(|| transient(&mut random, operation)));
    }

    /// Counts the requests since the last call.
    pub(crate) fn take_requests(&self) -> BTreeMap<Operation, usize> {
        std::mem::take(&mut self.state().requests)
    }

    /// Counts all faults so far.
    pub(crate) fn faults(&self) -> usize {
        self.state().faults
    }

    pub(crate) fn has_late_requests(&self) -> bool {
        self.state().late > 0
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no rule panics")
    }

    fn choose(&self, request: &Message) -> Option<Fault> {
        let (mut state, operation) = (self.state(), request.operation());
        *state.requests.entry(operation).or_default() += 1;
        let fault = state.rule.as_mut()?(operation, request)?;
        state.faults += 1;
        state.late += usize::from(matches!(fault, Fault::Late(_)));
        Some(fault)
    }

    fn serve(&self, mut client: &TcpStream) -> io::Result<()> {
        client.set_nodelay(true)?;
        let mut input = BufReader::new(client);
        let reset = |client| Ok(rustix::net::sockopt::set_socket_linger(client, Some(Duration::ZERO))?);
        let pause = |ms| std::thread::sleep(Duration::from_millis(ms));
        loop {
            let mut request = Message::read_head(&mut input)?;
            if request.header("expect").is_some() {
                client.write_all(b"HTTP/1.1 100 Continue\r\n\r\n")?;
            }
            request.body = vec![0; request.length().unwrap_or(0)];
            input.read_exact(&mut request.body)?;
            let answer = match self.choose(&request) {
                None => self.forward(&request)?,
                Some(Fault::Refuse(status, code)) => Message::refusal(status, code),
                Some(Fault::Answer(status, body)) => Message::answer(status, body),
                Some(Fault::Reset) => return reset(client),
                Some(Fault::LoseAnswer) => return self.forward(&request).and_then(|_| reset(client)),
                Some(Fault::FailAfter) => self.forward(&request).map(|_| Message::refusal(500, "InternalError"))?,
                Some(Fault::Late(ms)) => {
                    let closed = client.shutdown(Shutdown::Both);
                    pause(ms);
                    let answer = self.forward(&request);
                    self.state().late -= 1;
                    return answer.and(closed);
                }
                Some(Fault::Delay(ms)) => {
                    pause(ms);
                    self.forward(&request)?
                }
                Some(Fault::Cut(percent)) => {
                    let answer = self.forward(&request)?;
                    let bytes = answer.encode("HTTP/1.1");
                    return client
                        .write_all(&bytes[..bytes.len() - (answer.body.len() * (100 - percent) / 100).max(1)]);
                }
                Some(Fault::Stall) => {
                    let bytes = self.forward(&request)?.encode("HTTP/1.1");
                    client.write_all(&bytes[..bytes.len() / 2])?;
                    return input.fill_buf().map(drop);
                }
                Some(Fault::Damage) => {
                    request.body.iter_mut().take(1).for_each(|byte| *byte ^= 1);
                    self.forward(&request)?
                }
                Some(Fault::Pages(size)) => self.divide(self.forward(&request)?, size),
                Some(Fault::IgnoreCondition) => match self.forward(&request)? {
                    answer if answer.head.contains(" 412 ") => Message::answer("200 OK\r\netag: \"0\"", String::new()),
                    answer => answer,
                },
            };
            client.write_all(&answer.encode("HTTP/1.1"))?;
        }
    }

    fn forward(&self, request: &Message) -> io::Result<Message> {
        if let Some(page) = request.query("continuation-token").and_then(|token| token.strip_prefix("%2B%2F%3D")) {
            return Ok(Message::answer("200 OK", self.state().pages[page.parse::<usize>().expect("a page")].clone()));
        }
        let mut store = BufReader::new(TcpStream::connect(self.store.ok_or(io::ErrorKind::NotConnected)?)?);
        // With this version, the answer has no chunks.
        let request = request.encode("HTTP/1.0");
        // The store may refuse before it has read the body, and then resets the connection.
        store.get_mut().write_all(&request).ok();
        let mut answer = Message::read_head(&mut store)?;
        // The store sometimes closes the connection long after its answer.
        if let Some(length) = answer.length().or(answer.head.starts_with("HTTP/1.0 204").then_some(0)) {
            answer.body = vec![0; length];
            store.read_exact(&mut answer.body)?;
        } else {
            store.read_to_end(&mut answer.body)?;
        }
        Ok(answer)
    }

    /// Returns the first of a chain of pages. The last is the store's own, without its objects.
    fn divide(&self, answer: Message, size: usize) -> Message {
        const END: &str = "</Contents>";
        let mut page = String::from_utf8_lossy(&answer.body).into_owned();
        let (Some(first), Some(last)) = (page.find("<Contents>"), page.rfind(END)) else { return answer };
        let objects: String = page.drain(first..last + END.len()).collect();
        let objects: Vec<&str> = objects.split_inclusive(END).collect();
        let encoding = Some("<EncodingType>url</EncodingType>").filter(|text| page.contains(text)).unwrap_or("");
        let pages = &mut self.state().pages;
        for objects in objects.chunks(size).rev().map(<[&str]>::concat).chain([String::new()]) {
            let next = format!("<NextContinuationToken>+/={}</NextContinuationToken>", pages.len());
            pages.push(page);
            page = format!(
                "<ListBucketResult><IsTruncated>true</IsTruncated>{next}{encoding}{objects}</ListBucketResult>"
            );
        }
        Message::answer("200 OK", page)
    }
}

impl Message {
    fn read_head(input: &mut impl BufRead) -> io::Result<Message> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if input.read_line(&mut head)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        head.truncate(head.len() - 2);
        Ok(Message { head, body: Vec::new() })
    }

    fn answer(status: &str, body: String) -> Message {
        Message { head: format!("HTTP/1.1 {status}\r\n"), body: body.into_bytes() }
    }

    fn refusal(status: u16, code: &str) -> Message {
        Message::answer(&format!("{status} Injected"), format!("\n <Error><Code>{code}</Code></Error>"))
    }

    fn encode(&self, version: &str) -> Vec<u8> {
        let of_hop = ["content-length:", "connection:", "expect:"];
        let lines = self.head.split_inclusive('\n');
        let head: String =
            lines.filter(|line| !of_hop.iter().any(|name| line.to_lowercase().starts_with(name))).collect();
        let head = head.replace("HTTP/1.0", version).replace("HTTP/1.1", version);
        [format!("{head}content-length: {}\r\n\r\n", self.body.len()).as_bytes(), &self.body].concat()
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(": "));
        headers.find_map(|(found, value)| found.eq_ignore_ascii_case(name).then_some(value))
    }

    fn length(&self) -> Option<usize> {
        self.header("content-length")?.parse().ok()
    }

    /// The encoded value of a parameter.
    pub(crate) fn query(&self, name: &str) -> Option<&str> {
        self.head.split(' ').nth(1)?.split(['?', '&']).find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
    }

    fn operation(&self) -> Operation {
        let parameter =
            ["list-type", "uploads", "uploadId", "delete"].into_iter().find(|name| self.query(name).is_some());
        match (self.head.split(' ').next().unwrap_or(""), parameter) {
            ("GET", None) => Operation::Get,
            ("GET", Some("list-type")) => Operation::List,
            ("GET", Some("uploads")) => Operation::ListUploads,
            ("PUT", None) => Operation::Put,
            ("PUT", Some("uploadId")) => Operation::Part,
            ("POST", None) => Operation::AssumeRole,
            ("POST", Some("uploads")) => Operation::Start,
            ("POST", Some("uploadId")) => Operation::Complete,
            ("POST", Some("delete")) => Operation::DeleteMany,
            ("DELETE", None) => Operation::Delete,
            ("DELETE", Some("uploadId")) => Operation::Abort,
            _ => panic!("an unknown request: {}", self.head),
        }
    }
}

//! An HTTP server that records requests and answers them by a rule. It also acts as a proxy.

use outboard_objects::{Address, Bucket, Error};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// No test waits this long.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
pub(crate) struct Request {
    /// The first line and the headers.
    pub(crate) head: String,
    pub(crate) body: String,
}

impl Request {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    pub(crate) fn query(&self, name: &str) -> Option<String> {
        let (_, query) = self.head.split(' ').nth(1)?.split_once('?')?;
        url::form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == name).map(|(_, value)| value.into())
    }
}

/// A status and a body.
pub(crate) type Answer = (u16, String);

pub(crate) fn refusal(status: u16, code: &str, message: &str) -> Answer {
    (status, format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>"))
}

/// Answers like a store that accepts every write.
pub(crate) fn accept(request: &Request) -> Answer {
    let body = if request.query("uploads").is_some() {
        "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>"
    } else if request.head.starts_with("POST") {
        "<CompleteMultipartUploadResult/>"
    } else {
        ""
    };
    (200, body.to_owned())
}

/// The server. Its threads end with the process.
#[derive(Clone)]
pub(crate) struct Mock {
    pub(crate) url: String,
    rule: Arc<dyn Fn(&Request) -> Answer + Send + Sync>,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Mock {
    pub(crate) fn start(rule: impl Fn(&Request) -> Answer + Send + Sync + 'static) -> Mock {
        Mock::start_with("http", |stream| stream, rule)
    }

    /// Starts a server that passes each connection through `wrap`.
    pub(crate) fn start_with<S: Read + Write + Send + 'static>(
        scheme: &str,
        wrap: impl Fn(TcpStream) -> S + Send + 'static,
        rule: impl Fn(&Request) -> Answer + Send + Sync + 'static,
    ) -> Mock {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("{scheme}://{}", listener.local_addr().unwrap());
        let mock = Mock { url, rule: Arc::new(rule), requests: Arc::default() };
        let server = mock.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten().map(wrap) {
                let server = server.clone();
                std::thread::spawn(move || server.serve(stream));
            }
        });
        mock
    }

    fn serve(&self, stream: impl Read + Write) -> io::Result<()> {
        let mut stream = BufReader::new(stream);
        loop {
            let mut request = Request { head: String::new(), body: String::new() };
            while !request.head.ends_with("\r\n\r\n") {
                if stream.read_line(&mut request.head)? == 0 {
                    return Ok(());
                }
            }
            if request.header("expect").is_some() {
                stream.get_mut().write_all(b"HTTP/1.1 100 Continue\r\n\r\n")?;
            }
            let length = request.header("content-length").map_or(0, |length| length.parse().unwrap());
            stream.by_ref().take(length).read_to_string(&mut request.body)?;
            self.requests.lock().unwrap().push(request.clone());
            let (status, body) = (self.rule)(&request);
            let part = request.query("partNumber").unwrap_or("0".into());
            let answer =
                format!("HTTP/1.1 {status} X\r\netag: e{part}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            stream.get_mut().write_all(answer.as_bytes())?;
        }
    }

    /// The requests since the last call.
    pub(crate) fn take(&self) -> Vec<Request> {
        std::mem::take(&mut self.requests.lock().unwrap())
    }

    pub(crate) fn bucket(&self, changes: &[(&str, &str)]) -> Bucket {
        self.open(PATIENCE, changes).unwrap()
    }

    /// A client of this store. Every default address is replaced, so no request leaves the machine.
    pub(crate) fn open(&self, patience: Duration, changes: &[(&str, &str)]) -> Result<Bucket, Error> {
        let usual = [
            ("AWS_ENDPOINT_URL", &*self.url),
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &self.url),
            ("AWS_ACCESS_KEY_ID", "variable"),
            ("AWS_SECRET_ACCESS_KEY", "hush"),
        ];
        Bucket::from_variables(Address::parse("s3://backups").unwrap(), patience, &[&usual, changes].concat())
    }
}

/// Checks that the message or the advice has `text`. Every secret of these tests contains "hush".
#[track_caller]
pub(crate) fn assert_says(error: &Error, text: &str) {
    let all = format!("{error}; {}", error.help().unwrap_or(""));
    assert!(all.contains(text) && !all.contains("hush"), "expected {text:?} and no secret in: {all}");
}

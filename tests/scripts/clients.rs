//! The Redis connections of a script.

use crate::fault::Fault;
use crate::nodes::Nodes;
use crate::words::Word;
use outboard_tests::{Redis, Reply, Value, command, wait_for};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

/// The name of the connection of a plain `>`.
pub(crate) const UNNAMED: &str = "";

#[derive(Default)]
pub(crate) struct Clients(BTreeMap<String, Client>);

pub(crate) struct Client {
    redis: Redis,
    /// The commands that leave with the next write.
    unsent: Vec<u8>,
}

impl Clients {
    /// Carries out `connect`.
    pub(crate) fn connect(&mut self, words: &[Word], nodes: &mut Nodes) -> Result<(), Fault> {
        let usage = || Fault::usage("connect [NAMES…] to NODE [as USER PASSWORD | raw]");
        let (names, rest) = words.split_at(words.iter().position(|word| word.is("to")).ok_or_else(usage)?);
        let [_, node, manner @ ..] = rest else { return Err(usage()) };
        let address = match node.text().parse() {
            Ok(address) => address,
            Err(_) => {
                let n = nodes.number(&node.text())?;
                nodes.cluster()?.redis(n)
            }
        };
        let names = if names.is_empty() { vec![UNNAMED.to_owned()] } else { names.iter().map(Word::text).collect() };
        for name in names {
            let mut redis = wait_for("the Redis listener", || Redis::connect(address).ok());
            match manner {
                [] => wait_for("a node with an engine and a leader", || {
                    (!redis.call(["GET", ""]).is_error()).then_some(())
                }),
                [word] if word.is("raw") => {}
                [word, user, password] if word.is("as") => {
                    let reply = redis.call([b"AUTH".to_vec(), user.bytes(), password.bytes()]);
                    if reply != Reply::ok() {
                        return Err(Fault::mismatch("+OK", format!("{reply:?}")));
                    }
                }
                _ => return Err(usage()),
            }
            self.0.insert(name, Client { redis, unsent: Vec::new() });
        }
        Ok(())
    }

    /// Returns a connection. Only the unnamed one opens by itself.
    pub(crate) fn get(&mut self, name: &str, nodes: &Nodes) -> Result<&mut Client, Fault> {
        if name == UNNAMED && !self.0.contains_key(name) {
            self.0.insert(name.to_owned(), Client { redis: nodes.cluster()?.redis_client(1), unsent: Vec::new() });
        }
        self.0.get_mut(name).ok_or_else(|| no_connection(name))
    }

    pub(crate) fn close(&mut self, name: &str) -> Result<(), Fault> {
        self.0.remove(name).map(drop).ok_or_else(|| no_connection(name))
    }

    /// Sends what the connections have queued.
    pub(crate) fn flush(&mut self) -> Result<(), Fault> {
        self.0.values_mut().try_for_each(Client::flush)
    }
}

impl Client {
    pub(crate) fn queue(&mut self, words: &[Word]) {
        self.unsent.extend(command(words.iter().map(Word::bytes)));
    }

    /// Sends what is queued, and reads a reply. Returns `None` if the connection has ended.
    pub(crate) fn read(&mut self) -> Result<Option<Value>, Fault> {
        self.flush()?;
        unless_closed(self.redis.value())
    }

    fn flush(&mut self) -> Result<(), Fault> {
        // If the connection has ended, the next read reports it.
        unless_closed(self.redis.send(&std::mem::take(&mut self.unsent))).map(drop)
    }
}

/// Tells the end of a connection from a timeout or a malformed reply.
fn unless_closed<T>(result: io::Result<T>) -> Result<Option<T>, Fault> {
    const CLOSED: [ErrorKind; 3] = [ErrorKind::UnexpectedEof, ErrorKind::ConnectionReset, ErrorKind::BrokenPipe];
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if CLOSED.contains(&error.kind()) => Ok(None),
        Err(error) => Err(Fault::invalid(format!("the server did not reply: {error}"))),
    }
}

fn no_connection(name: &str) -> Fault {
    Fault::invalid(format!("there is no connection `{name}`"))
}

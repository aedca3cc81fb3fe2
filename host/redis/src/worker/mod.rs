//! One thread of the listener with its connections: hands them their responses and messages.

pub(crate) mod connections;

use crate::access::user::{User, UserId};
use crate::backend::Backend;
use crate::commands::dispatch::active::ActiveCommands;
use crate::commands::engine::catalog::Commands;
use crate::connection::Turn;
use crate::connection::control::Pushed;
use crate::features::redirects::Route;
use crate::features::subscriptions::message::Message;
use crate::options::Options;
use crate::replies::inbox::{Completion, Ticket};
use crate::state::ListenerState;
use crate::state::shared::SharedState;
use connections::{AllConnections, ConnectionRef};
use outboard_access::Access;
use outboard_wire::client::Response;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

/// What the workers of a listener have in common.
#[derive(Clone)]
pub(crate) struct Common {
    pub(crate) shared: Arc<SharedState>,
    clients: Arc<AllConnections>,
}

impl Common {
    pub(crate) fn new(options: Options, address: SocketAddr, threads: usize, backend: &impl Backend) -> Common {
        let clients = Arc::new(AllConnections::new(threads));
        Common { shared: Arc::new(SharedState::new(options, address, threads, backend, clients.clone())), clients }
    }
}

/// One thread, which all its tasks share.
pub(crate) struct Worker {
    pub(crate) listener: ListenerState,
    /// The connections of all threads.
    pub(crate) clients: Arc<AllConnections>,
    commands: ActiveCommands,
    /// The connections of this thread, by their IDs.
    served: RefCell<BTreeMap<u64, ConnectionRef>>,
}

impl Worker {
    pub(crate) fn new(Common { shared, clients }: Common, thread: usize, backend: impl Backend) -> Worker {
        let listener = ListenerState::new(shared.clone(), thread, backend);
        let commands = ActiveCommands::new(shared, thread, &*listener.backend);
        Worker { commands, listener, clients, served: RefCell::default() }
    }

    /// Returns the command table for the active engine.
    pub(crate) fn commands(&self) -> Rc<Commands> {
        self.commands.current(&*self.listener.backend)
    }

    /// Gives a connection a turn, and queues the requests that it makes.
    pub(crate) fn turn<T>(&self, work: impl FnOnce(&mut Turn<'_>) -> T) -> T {
        let listener = &self.listener;
        listener.requests.submit(|requests| work(&mut Turn { listener, commands: &self.commands, requests }))
    }

    /// Delivers responses to their connections. Each connection is written to once, and the
    /// requests that can start now are queued.
    pub(crate) fn deliver(&self, completions: &mut Vec<(Ticket, Completion)>) {
        let (listener, now) = (&self.listener, Instant::now());
        let served = self.served.borrow();
        let mut touched = Vec::with_capacity(completions.len().min(served.len()));
        let mut bytes = 0;
        let mut completions = completions.drain(..).peekable();
        listener.requests.submit(|requests| {
            while let Some(id) = completions.peek().map(|(ticket, _)| ticket.connection) {
                let mut open = served.get(&id).map(|connection| (connection, connection.lock()));
                while let Some((ticket, completion)) = completions.next_if(|(ticket, _)| ticket.connection == id) {
                    bytes += completion.counted_bytes();
                    if let Some((connection, locked)) = &mut open {
                        if locked.on_completion(ticket.sequence, completion, now, &*listener.backend) {
                            touched.push(*connection);
                        }
                    } else if let Completion::Answer(Response::Watching { watcher }) = completion {
                        listener.requests.unwatch(watcher, requests);
                    }
                }
            }
            let mut turn = Turn { listener, commands: &self.commands, requests };
            touched.into_iter().for_each(|connection| connection.lock().process_completions(&mut turn));
        });
        // The connections count these bytes now.
        listener.accounts.budgets.replies.change(bytes, 0);
    }

    /// Begins to serve a connection that was accepted for this thread.
    pub(crate) fn adopt(&self, id: u64, connection: ConnectionRef) {
        // The users may have changed before other threads could see the connection.
        self.update_user(&connection);
        self.served.borrow_mut().insert(id, connection);
    }

    /// Applies the current users to the connections of all threads. Returns how many that has closed.
    /// A login on another thread is confirmed either before its connection is visited, or with them.
    pub(crate) fn update_connections(&self) -> usize {
        let shared = &self.listener.shared;
        shared.logins.keep_to(&shared.credentials.users());
        self.clients.all().iter().filter(|connection| !self.update_user(connection)).count()
    }

    /// Gives a connection its user as it is now. Returns false if that ends the connection.
    pub(crate) fn update_user(&self, connection: &ConnectionRef) -> bool {
        connection.lock().update_user(&self.listener.shared.credentials, &self.listener.accounts)
    }

    /// Releases everything that a connection of this thread holds, and forgets it.
    pub(crate) fn remove(&self, id: u64) {
        let connection = self.served.borrow_mut().remove(&id).expect("a connection is removed once");
        self.turn(|turn| connection.lock().release(turn));
        self.listener.recipients.answers.remove(id);
        self.clients.remove(self.listener.thread, id);
        self.listener.shared.redirects.remove_target(id);
    }

    /// Returns the connections of this thread.
    pub(crate) fn connections(&self) -> Vec<ConnectionRef> {
        self.served.borrow().values().cloned().collect()
    }

    /// Returns a connection of this thread, if it is still open.
    pub(crate) fn connection(&self, id: u64) -> Option<ConnectionRef> {
        self.served.borrow().get(&id).cloned()
    }

    /// Returns the user of a connection of this thread, if keys or channels are hidden from it.
    fn limited_user(&self, id: u64) -> Option<Arc<User>> {
        let connection = self.listener.shared.credentials.has_patterns().then(|| self.connection(id))??;
        connection.lock().session().user.as_ref().filter(|user| user.rights.hide_names()).cloned()
    }

    /// Returns whether the patterns of a subscriber on this thread allow it a message.
    pub(crate) fn may_receive(&self, id: u64, channel: &[u8], text: &[u8]) -> bool {
        self.limited_user(id).is_none_or(|user| user.rights.may_receive(channel, text))
    }

    /// Tells a client of this thread about those changed keys for which it has a permission.
    /// The message has all of them.
    pub(crate) fn push_changed_keys(&self, id: u64, keys: &[&[u8]], need: Access, message: &Message) -> Pushed {
        let user = self.limited_user(id);
        let Some(patterns) = user.as_ref().and_then(|user| user.rights.keys.as_ref()) else {
            return self.push_invalidation(id, Some(message));
        };
        let own: Vec<&[u8]> = keys.iter().copied().filter(|key| patterns.has(key, need)).collect();
        if own.is_empty() {
            return Pushed::Done(None);
        }
        self.push_invalidation(id, Some(&Message::new(&self.listener.shared.long_messages, &own, true)))
    }

    /// Sends a message that begins with these words to a subscriber on this thread.
    pub(crate) fn push_message(&self, id: u64, words: &[&[u8]], message: &Message) -> Pushed {
        self.served
            .borrow()
            .get(&id)
            .map_or(Pushed::Done(None), |it| it.lock().push_message(words, message, &self.listener.accounts))
    }

    /// Tells a client of this thread that some keys have changed or, without a message, that all
    /// may have. The connection to which it redirects may belong to any thread or node.
    pub(crate) fn push_invalidation(&self, id: u64, keys: Option<&Message>) -> Pushed {
        let Some(connection) = self.connection(id) else { return Pushed::Done(None) };
        let Some(options) = connection.lock().session().tracking else { return Pushed::Done(None) };
        let accounts = &self.listener.accounts;
        let only_user = || connection.lock().session().only_user();
        let pushed = match (options.redirect, options.redirect_node) {
            (None, _) => connection.lock().push_invalidation(keys, accounts),
            (Some(target), None) => match self.target(target, only_user()) {
                Some(target) => target.lock().push_invalidation(keys, accounts),
                None => connection.lock().push_broken_redirect(target, accounts),
            },
            (Some(target), Some(node)) => {
                let route = Route { tracker: id, target, only_user: only_user() };
                self.listener.shared.redirects.add(node, route, keys.map(Message::bytes));
                Pushed::Done(None)
            }
        };
        if keys.is_none() && matches!(pushed, Pushed::Done(_)) {
            self.listener.recipients.tracking.remove_all(id);
        }
        pushed
    }

    /// Returns the connection of this node to which a client redirects its invalidations. A client with
    /// key patterns reaches only the connections of its own user.
    pub(crate) fn target(&self, id: u64, only_user: Option<UserId>) -> Option<ConnectionRef> {
        self.clients.with_id(id).filter(|target| {
            let target = target.lock();
            !target.is_over() && (only_user.is_none() || target.session().user_id() == only_user)
        })
    }
}

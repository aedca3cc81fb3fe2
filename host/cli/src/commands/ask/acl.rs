//! Lets the Redis listeners of the nodes run subcommands of ACL.

use crate::error::{CliError, Code, not_known};
use crate::input::global::Global;
use crate::remote::session;
use outboard_client::Reply;
use outboard_client::{Client, ClientError, Context, Options};

/// The way to the listeners of a cluster.
pub(crate) struct Listeners {
    /// Reaches the node that has answered last.
    client: Client,
    context: Context,
    options: Options,
}

impl Listeners {
    pub(crate) async fn new(global: &Global) -> Result<Listeners, CliError> {
        let (context, options) = (session::context(global)?, Options { pinned: true, ..session::options(global) });
        Ok(Listeners { client: session::client(global).await?, context, options })
    }

    /// Returns the reply of any node that has a listener.
    pub(crate) async fn run(&mut self, words: &[impl AsRef<[u8]>]) -> Result<Reply, CliError> {
        if let Some(reply) = self.client.redis_acl(words).await.map_err(not_known)? {
            return checked(reply);
        }
        for (_, client) in self.members().await? {
            if let Some(reply) = client.redis_acl(words).await.map_err(not_known)? {
                self.client = client;
                return checked(reply);
            }
        }
        Err(no_listener())
    }

    /// Returns the reply to GETUSER. If only the users files of other nodes have the user, one of those
    /// nodes answers, and gets the further commands.
    pub(crate) async fn find_user(&mut self, name: &str) -> Result<Reply, CliError> {
        let user = self.run(&["getuser", name]).await?;
        if user.is_nil() {
            for (_, client) in self.members().await? {
                if let Some(user @ Reply::Map(_)) = client.redis_acl(["getuser", name]).await.map_err(not_known)? {
                    self.client = client;
                    return Ok(user);
                }
            }
        }
        Ok(user)
    }

    /// Returns the replies of all running nodes that have a listener, with their names.
    pub(crate) async fn run_on_all(&self, words: &[&str]) -> Result<Vec<(String, Reply)>, CliError> {
        let mut replies = Vec::new();
        for (name, client) in self.members().await? {
            if let Some(reply) = client.redis_acl(words).await.map_err(not_known)? {
                replies.push((name, checked(reply)?));
            }
        }
        if replies.is_empty() { Err(no_listener()) } else { Ok(replies) }
    }

    /// Returns the name of each running node, and a client that asks only that node.
    async fn members(&self) -> Result<Vec<(String, Client)>, ClientError> {
        let running = self.client.status().await?.members.into_iter().filter(|member| member.status.is_some());
        let client =
            |address| Client::new(&Context::new(vec![address], self.context.credentials.clone()), self.options.clone());
        running.map(|member| Ok((member.name, client(member.address)?))).collect()
    }
}

/// Returns whether the reply to GETUSER has a flag, such as `on`.
pub(crate) fn has_flag(user: &Reply, flag: &str) -> bool {
    elements(user, "flags").iter().any(|it| it.as_bytes() == Some(flag.as_bytes()))
}

/// Returns whether the reply to GETUSER is about a user as which anybody can log in.
pub(crate) fn needs_no_password(user: &Reply) -> bool {
    has_flag(user, "on") && has_flag(user, "nopass")
}

/// Returns whether other users keep nobody out yet.
pub(crate) async fn is_open(listeners: &mut Listeners) -> bool {
    listeners.run(&["getuser", "default"]).await.is_ok_and(|user| needs_no_password(&user))
}

fn elements<'a>(user: &'a Reply, field: &str) -> &'a [Reply] {
    let Reply::Map(fields) = user else { return &[] };
    let found = fields.iter().find(|(name, _)| name.as_bytes() == Some(field.as_bytes()));
    if let Some((_, Reply::Array(items) | Reply::Set(items))) = found { items } else { &[] }
}

fn checked(reply: Reply) -> Result<Reply, CliError> {
    let Reply::Error(error) = reply else { return Ok(reply) };
    let error = String::from_utf8_lossy(&error);
    Err(match error.split_once(' ').unwrap_or(("", &error)) {
        ("ERR", message) => CliError::new(Code::Input, message),
        ("UNKNOWN", message) => CliError::new(Code::Unknown, message).help("outboard redis acl list"),
        (_, message) => CliError::new(Code::Unavailable, message).help("outboard status"),
    })
}

fn no_listener() -> CliError {
    CliError::new(Code::Conflict, "no running node has a Redis listener")
        .help("start a node with --redis IP:PORT; with --redis-require-login, it admits nobody until there is a user")
}

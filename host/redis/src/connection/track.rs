//! CLIENT TRACKING on one connection: its options, the keys that it reads, and the invalidations
//! for it.
//!
//! Invariant: an invalidation never overtakes the reply to an earlier read. The client would
//! otherwise cache a value whose key is no longer tracked.

use super::Connection;
use super::replies::ReplyKind;
use crate::commands::Commands;
use crate::commands::answer::{NOT_AN_INTEGER, SYNTAX};
use crate::glob::check_pattern;
use crate::listener_state::ListenerState;
use crate::pipeline::Concurrency;
use crate::request::integer;
use crate::session::{TrackedKeys, TrackingOptions};
use crate::subscriptions::{Message, Pushed, Topic};
use bytes::Bytes;
use outboard_resp::{Protocol, Writer};
use outboard_wire::client::{CommandRequest, Consistency, RequestBody};
use outboard_wire::gateway::Submission;

/// The channel on which a connection with RESP2 gets the invalidations for another one.
const CHANNEL: &str = "__redis__:invalidate";
/// Time for which a read waits until its node has caught up with the leader, in milliseconds.
const CATCH_UP_TIMEOUT_MS: u32 = 500;

impl Connection {
    /// Answers CLIENT TRACKING.
    pub(super) fn client_tracking(&mut self, arguments: &[Bytes], listener: &ListenerState) {
        let result = parse(&arguments[1..]).and_then(|(options, prefixes)| {
            if arguments[0].eq_ignore_ascii_case(b"on") {
                self.start_tracking(options, prefixes, listener)
            } else if arguments[0].eq_ignore_ascii_case(b"off") {
                self.end_tracking(listener);
                Ok(())
            } else {
                Err(SYNTAX.into())
            }
        });
        match result {
            Ok(()) => self.reply_now(|out, protocol| Writer::new(out, protocol).ok()),
            Err(error) => self.reply_error(error.as_bytes(), listener),
        }
    }

    fn start_tracking(
        &mut self,
        options: TrackingOptions,
        mut prefixes: Vec<Bytes>,
        listener: &ListenerState,
    ) -> Result<(), String> {
        if options.redirect.is_some_and(|id| listener.shared.clients.with_id(id).is_none()) {
            return Err("ERR The client ID you want redirect to does not exist".into());
        }
        if self.session.tracking.is_some_and(|before| before.keys != options.keys) {
            return Err("ERR You can't switch the mode of tracking before disabling it for this client".into());
        }
        if options.keys == TrackedKeys::Broadcast && prefixes.is_empty() {
            prefixes.push(Bytes::new());
        }
        let mut all = [self.session.subscribed.names(Topic::Prefix), prefixes.clone()].concat();
        all.sort_unstable();
        all.dedup();
        if let Some([short, long]) = all.array_windows().find(|[short, long]| long.starts_with(short)) {
            let [short, long] = [short, long].map(|prefix| String::from_utf8_lossy(prefix));
            return Err(format!(
                "ERR Prefix '{long}' overlaps with '{short}'. Prefixes for a single client must not overlap."
            ));
        }
        let mut claim = self.claim_room(Topic::Prefix, &prefixes, listener)?;
        let applied = listener.backend.summary().applied;
        let subscribed = &mut self.session.subscribed;
        listener.subscriptions.add(subscribed, self.info.id, Topic::Flush, b"", applied);
        for prefix in &prefixes {
            claim.release(listener.subscriptions.add(subscribed, self.info.id, Topic::Prefix, prefix, applied));
        }
        self.session.tracking = Some(options);
        Ok(())
    }

    pub(super) fn end_tracking(&mut self, listener: &ListenerState) {
        if self.session.tracking.take().is_some() {
            for topic in [Topic::Prefix, Topic::Flush] {
                listener.subscriptions.remove_all(&mut self.session.subscribed, self.info.id, Some(topic));
            }
            listener.tracking.remove_all(self.info.id);
        }
    }

    /// Answers CLIENT CACHING.
    pub(super) fn client_caching(&mut self, word: &[u8], listener: &ListenerState) {
        let (needed, error) = match &word.to_ascii_lowercase()[..] {
            b"yes" => {
                (TrackedKeys::OptIn, "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
            }
            b"no" => {
                (TrackedKeys::OptOut, "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
            }
            _ => return self.reply_error(SYNTAX.as_bytes(), listener),
        };
        match self.session.tracking.as_mut().filter(|options| options.keys == needed) {
            Some(options) => {
                options.is_exception = true;
                self.reply_now(|out, protocol| Writer::new(out, protocol).ok());
            }
            None => self.reply_error(error.as_bytes(), listener),
        }
    }

    /// Records the keys of a command that is about to be sent, if it is a read that the client
    /// caches. A read whose keys have no fixed positions may use any of its arguments as a key.
    pub(super) fn track(&self, place: usize, arguments: &[Bytes], commands: &Commands, listener: &ListenerState) {
        let Some(spec) = commands.engine_command(place).filter(|spec| !spec.writes && self.session.caches_reads())
        else {
            return;
        };
        let applied = listener.backend.summary().applied;
        let count = arguments.len() as i64;
        let (first, last, step) = match (spec.keys.first, i64::from(spec.keys.last), spec.keys.step) {
            (0, ..) => (1, count, 1),
            (first, last, step) => (first, if last < 0 { count + last } else { last }, step.max(1)),
        };
        let up_to_last = arguments.iter().take(usize::try_from(last + 1).unwrap_or(0));
        for key in up_to_last.skip(first as usize).step_by(step as usize) {
            listener.tracking.add(self.info.id, key, applied);
        }
    }

    /// Returns whether a read has to wait for [`Self::catch_up`].
    pub(super) fn has_to_catch_up(&self, listener: &ListenerState) -> bool {
        self.session.caches_reads()
            && !self.has_caught_up
            && self.consistency() == Consistency::Linearizable
            && listener.backend.summary().role != "leader"
    }

    /// Lets this node apply all writes that the received reads will see, by running one of them
    /// here. Those writes would otherwise invalidate the replies that already show them.
    pub(super) fn catch_up(
        &mut self,
        read: &[Bytes],
        commands: &Commands,
        listener: &ListenerState,
        requests: &mut Vec<Submission>,
    ) {
        self.has_caught_up = true;
        let arguments = self.context(self.session.database, commands, listener).attach(read.to_vec());
        let body = RequestBody::Command(CommandRequest { arguments, consistency: Consistency::Follower, id: None });
        self.send_request(body, ReplyKind::Ignored, Concurrency::Alone, listener, requests);
        let request = requests.last_mut().expect("the request was just added");
        request.timeout_ms = request.timeout_ms.min(CATCH_UP_TIMEOUT_MS);
    }

    /// Sends an invalidation of some keys or, without a message, of all.
    pub(crate) fn push_invalidation(&mut self, keys: Option<&Message>, listener: &ListenerState) -> Pushed {
        let protocol = self.session.protocol;
        // Such a client could not tell it from a reply.
        if protocol == Protocol::Resp2 && self.session.subscribed.count() == 0 {
            return Pushed::Done(None);
        }
        self.is_overtaken |= self.blocking.is_some();
        self.push(keys, listener, |writer| write_invalidation(writer, protocol, keys.is_none()))
    }

    /// Messages do not wait for the reply to a blocking command. If that was a read, the client has
    /// to drop it from its cache.
    pub(super) fn invalidate_overtaken_read(&mut self, writes: bool) {
        let is_direct = self.session.tracking.is_some_and(|options| options.redirect.is_none());
        if std::mem::take(&mut self.is_overtaken) && !writes && is_direct {
            let protocol = self.session.protocol;
            self.write_reply(|writer| write_invalidation(writer, protocol, true));
        }
    }

    /// Tells the client that the connection for its invalidations has ended.
    pub(crate) fn push_broken_redirect(&mut self, id: u64, listener: &ListenerState) -> Pushed {
        if self.session.protocol == Protocol::Resp2 {
            return Pushed::Done(None);
        }
        self.push(None, listener, |writer| {
            writer.push(2);
            writer.bulk("tracking-redir-broken");
            writer.integer(id.cast_signed());
        })
    }
}

/// Writes an invalidation of all keys, or the start of one whose keys follow.
fn write_invalidation(writer: &mut Writer<'_>, protocol: Protocol, is_of_all: bool) {
    let words: &[&str] = if protocol == Protocol::Resp3 { &["invalidate"] } else { &["message", CHANNEL] };
    writer.push(words.len() + 1);
    words.iter().for_each(|word| writer.bulk(word));
    if is_of_all {
        writer.nil();
    }
}

/// Parses what follows ON or OFF into the options and the prefixes.
fn parse(words: &[Bytes]) -> Result<(TrackingOptions, Vec<Bytes>), String> {
    let mut options = TrackingOptions::default();
    let mut prefixes = Vec::new();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let keys = match &word.to_ascii_lowercase()[..] {
            b"bcast" => TrackedKeys::Broadcast,
            b"optin" => TrackedKeys::OptIn,
            b"optout" => TrackedKeys::OptOut,
            b"noloop" => {
                options.no_loop = true;
                continue;
            }
            b"prefix" => {
                let prefix = words.next().ok_or(SYNTAX)?;
                check_pattern(prefix)?;
                prefixes.push(prefix.clone());
                continue;
            }
            b"redirect" => {
                let id = integer(words.next().ok_or(SYNTAX)?).ok_or(NOT_AN_INTEGER)?;
                if options.redirect.replace(id.cast_unsigned()).is_some() {
                    return Err("ERR A client can only redirect to a single other client".into());
                }
                continue;
            }
            _ => return Err(SYNTAX.into()),
        };
        if ![TrackedKeys::Read, keys].contains(&std::mem::replace(&mut options.keys, keys)) {
            return Err("ERR BCAST, OPTIN and OPTOUT are not compatible with each other".into());
        }
    }
    if !prefixes.is_empty() && options.keys != TrackedKeys::Broadcast {
        return Err("ERR PREFIX option requires BCAST mode to be enabled".into());
    }
    Ok((options, prefixes))
}

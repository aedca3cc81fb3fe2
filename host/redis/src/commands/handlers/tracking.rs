//! CLIENT TRACKING and CACHING, and what they add to the reads of a connection.
//!
//! Invariant: an invalidation never overtakes the reply to an earlier read. The client would
//! otherwise cache a value whose key is no longer tracked.

use crate::commands::context::call::Call;
use crate::commands::context::errors::{NOT_AN_INTEGER, SYNTAX};
use crate::commands::context::expected::ReplyKind;
use crate::commands::context::session::Session;
use crate::commands::context::{script_reads, sender};
use crate::features::subscriptions::{Terms, Topic};
use crate::features::tracking::{TrackedKeys, TrackingOptions};
use crate::protocol::glob::check_pattern;
use crate::protocol::request::integer;
use crate::replies::admission::Concurrency;
use crate::state::jobs::{RemoteJob, RemoteWork};
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, argument_bytes};
use outboard_wire::manifest::runs_script;

/// Time for which a read waits until its node has caught up with the leader, in milliseconds.
const CATCH_UP_TIMEOUT_MS: u32 = 500;

/// Answers CLIENT TRACKING. If it redirects to a connection that this node lacks, another task first
/// looks for that connection on the other nodes.
pub(crate) fn switch(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    let (options, prefixes) = match parse(&arguments[3..]) {
        Ok(parsed) => parsed,
        Err(error) => return call.reply_error(error.as_bytes()),
    };
    let result = if arguments[2].eq_ignore_ascii_case(b"off") {
        end(call);
        Ok(())
    } else if !arguments[2].eq_ignore_ascii_case(b"on") {
        Err(SYNTAX.into())
    } else if let Some(id) = options.redirect.filter(|id| !call.listener.shared.clients.has(*id)) {
        let bytes = argument_bytes(&arguments);
        let ticket = call.expect(ReplyKind::Redirect(Box::new((options, prefixes))), Concurrency::Alone, bytes);
        let job = RemoteJob { ticket, id, only_user: call.session.only_user(), work: RemoteWork::Redirect };
        return call.listener.jobs.remote_clients.push(job);
    } else {
        start(call, options, prefixes)
    };
    match result {
        Ok(()) => call.reply(|writer| writer.ok()),
        Err(error) => call.reply_error(error.as_bytes()),
    }
}

/// Ends CLIENT TRACKING … REDIRECT, given the node that has the connection.
pub(crate) fn write_redirect(call: &mut Call<'_>, options: TrackingOptions, prefixes: Vec<Bytes>, node: Option<u64>) {
    if node.is_none() {
        return call.write_error("ERR The client ID you want redirect to does not exist");
    }
    match start(call, TrackingOptions { redirect_node: node, ..options }, prefixes) {
        Ok(()) => call.write(|writer| writer.ok()),
        Err(error) => call.write_error(&error),
    }
}

fn start(call: &mut Call<'_>, options: TrackingOptions, mut prefixes: Vec<Bytes>) -> Result<(), String> {
    if call.session.tracking.is_some_and(|before| before.keys != options.keys) {
        return Err("ERR You can't switch the mode of tracking before disabling it for this client".into());
    }
    if options.keys == TrackedKeys::Broadcast && prefixes.is_empty() {
        prefixes.push(Bytes::new());
    }
    let mut all = [call.session.subscribed.names(Topic::Prefix), prefixes.clone()].concat();
    all.sort_unstable();
    all.dedup();
    if let Some([short, long]) = all.array_windows().find(|[short, long]| long.starts_with(short)) {
        let [short, long] = [short, long].map(|prefix| String::from_utf8_lossy(prefix));
        return Err(format!(
            "ERR Prefix '{long}' overlaps with '{short}'. Prefixes for a single client must not overlap."
        ));
    }
    let mut claim =
        call.listener.recipients.subscriptions.claim_room(&call.session.subscribed, Topic::Prefix, &prefixes)?;
    let terms = Terms::after(call.listener.backend.summary().applied);
    let subscribed = &mut call.session.subscribed;
    call.listener.recipients.subscriptions.add(subscribed, call.info.id, Topic::Flush, b"", terms);
    for prefix in &prefixes {
        claim.release(call.listener.recipients.subscriptions.add(
            subscribed,
            call.info.id,
            Topic::Prefix,
            prefix,
            terms,
        ));
    }
    call.session.tracking = Some(options);
    Ok(())
}

pub(crate) fn end(call: &mut Call<'_>) {
    if call.session.tracking.take().is_some() {
        for topic in [Topic::Prefix, Topic::Flush] {
            call.listener.recipients.subscriptions.remove_all(&mut call.session.subscribed, call.info.id, Some(topic));
        }
        call.listener.recipients.tracking.remove_all(call.info.id);
    }
}

/// Answers CLIENT CACHING.
pub(crate) fn caching(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    let (needed, error) = match &arguments[2].to_ascii_lowercase()[..] {
        b"yes" => (TrackedKeys::OptIn, "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."),
        b"no" => (TrackedKeys::OptOut, "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode."),
        _ => return call.reply_error(SYNTAX.as_bytes()),
    };
    match call.session.tracking.as_mut().filter(|options| options.keys == needed) {
        Some(options) => {
            options.is_exception = true;
            call.reply(|writer| writer.ok());
        }
        None => call.reply_error(error.as_bytes()),
    }
}

/// Records the keys that a command is about to read, for a client that caches its reply. A read whose keys have no fixed
/// positions may use any of its arguments as a key, and so may the script of an engine that reports no reads.
pub(crate) fn track(call: &mut Call<'_>, place: usize, arguments: &mut [Bytes]) {
    let commands = call.commands;
    let Some(spec) = commands.engine_command(place) else { return };
    let is_script = runs_script(&arguments[0]);
    if is_script && commands.reports_script_reads {
        return script_reads::ask_for_keys(call, arguments, spec.writes);
    } else if spec.writes && !is_script {
        return;
    }
    let applied = call.listener.backend.summary().applied;
    let count = arguments.len() as i64;
    let (first, last, step) = match (spec.keys.first, i64::from(spec.keys.last), spec.keys.step) {
        (0, ..) => (1, count, 1),
        (first, last, step) => (first, if last < 0 { count + last } else { last }, step.max(1)),
    };
    let up_to_last = arguments.iter().take(usize::try_from(last + 1).unwrap_or(0));
    for key in up_to_last.skip(first as usize).step_by(step as usize) {
        call.listener.recipients.tracking.add(call.info.id, key, applied);
    }
}

/// Returns whether a read has to wait for [`catch_up`].
pub(crate) fn has_to_catch_up(call: &Call<'_>) -> bool {
    call.session.caches_reads()
        && !*call.has_caught_up
        && call.session.consistency() == Consistency::Linearizable
        && call.listener.backend.summary().role != "leader"
}

/// Lets this node apply all writes that the received reads will see, by running one of them
/// here. Those writes would otherwise invalidate the replies that already show them.
pub(crate) fn catch_up(call: &mut Call<'_>, read: &[Bytes]) {
    *call.has_caught_up = true;
    let command = sender::invocation(call, call.context(call.session.database), read.to_vec());
    let body = RequestBody::Command(CommandRequest::new(command, Consistency::Follower));
    call.send_request(body, ReplyKind::Ignored, Concurrency::Alone);
    let request = call.requests.last_mut().expect("the request was just added");
    request.timeout_ms = request.timeout_ms.min(CATCH_UP_TIMEOUT_MS);
}

pub(crate) fn get_redirect(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.integer(redirect(call.session));
}

/// Returns the reply to CLIENT GETREDIR: -1 without tracking, and 0 without a redirection.
pub(crate) fn redirect(session: &Session) -> i64 {
    session.tracking.map_or(-1, |options| options.redirect.unwrap_or(0).cast_signed())
}

/// Answers CLIENT TRACKINGINFO.
pub(crate) fn info(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    let session = &*call.session;
    let options = session.tracking.unwrap_or_default();
    let flags = [
        (if session.tracking.is_some() { "on" } else { "off" }, true),
        ("bcast", options.keys == TrackedKeys::Broadcast),
        ("optin", options.keys == TrackedKeys::OptIn),
        ("caching-yes", options.keys == TrackedKeys::OptIn && options.is_exception),
        ("optout", options.keys == TrackedKeys::OptOut),
        ("caching-no", options.keys == TrackedKeys::OptOut && options.is_exception),
        ("noloop", options.no_loop),
        ("broken_redirect", options.is_redirect_broken),
    ];
    let flags: Vec<&str> = flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag)).collect();
    let prefixes = session.subscribed.names(Topic::Prefix);
    writer.map(3);
    writer.bulk("flags");
    writer.set(flags.len());
    flags.iter().for_each(|flag| writer.bulk(flag));
    writer.bulk("redirect");
    writer.integer(redirect(session));
    writer.bulk("prefixes");
    writer.array(prefixes.len());
    prefixes.iter().for_each(|prefix| writer.bulk(prefix));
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

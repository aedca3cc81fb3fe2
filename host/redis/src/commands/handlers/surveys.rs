//! PUBSUB, which covers the subscribers of all nodes. Another task creates its replies.

use crate::commands::context::call::Call;
use crate::commands::context::errors::{read_failure, wrong_number};
use crate::commands::context::expected::ReplyKind;
use crate::features::subscriptions::Topic;
use crate::features::subscriptions::survey::{Survey, Surveys};
use crate::protocol::glob::check_pattern;
use crate::replies::admission::Concurrency;
use bytes::Bytes;
use outboard_wire::client::Response;

/// `bytes` is the memory of the arguments, unless a transaction counts it.
pub(crate) fn start(call: &mut Call<'_>, surveys: Surveys, bytes: usize) {
    let kind = match &surveys {
        Surveys::One(Survey::Invalid(error)) => return call.reply_error(error),
        Surveys::One(_) => ReplyKind::Survey,
        Surveys::OfTransaction(_) => ReplyKind::Surveys,
    };
    call.listener.jobs.surveys.push((call.expect(kind, Concurrency::Alone, bytes), surveys));
}

/// Keeps the replies for the EXEC that has waited for them.
pub(crate) fn keep_replies(call: &mut Call<'_>, response: Response) {
    let replies = if let Response::Replies(replies) = response {
        Ok(replies)
    } else {
        Err(read_failure(&response, &*call.listener.backend))
    };
    if let Some(queue) = &mut call.session.transaction {
        queue.surveyed = Some(replies);
    }
}

pub(crate) fn patterns(_: &Call<'_>, _: &[Bytes]) -> Survey {
    Survey::of_names(Topic::Pattern, b"*", None)
}

/// Parses NUMSUB and SHARDNUMSUB.
pub(crate) fn counts(_: &Call<'_>, arguments: &[Bytes]) -> Survey {
    let topic = if arguments[1].eq_ignore_ascii_case(b"NUMSUB") { Topic::Channel } else { Topic::Shard };
    Survey::Counts(topic, arguments[2..].iter().map(|channel| (channel.clone(), 0)).collect())
}

/// Parses CHANNELS and SHARDCHANNELS.
pub(crate) fn channels(call: &Call<'_>, arguments: &[Bytes]) -> Survey {
    let topic = if arguments[1].eq_ignore_ascii_case(b"CHANNELS") { Topic::Channel } else { Topic::Shard };
    let pattern = match &arguments[2..] {
        [] => &b"*"[..],
        [pattern] => pattern,
        _ if topic == Topic::Shard => return Survey::Invalid(wrong_number("pubsub|shardchannels")),
        _ => return Survey::Invalid(wrong_number("pubsub|channels")),
    };
    match check_pattern(pattern) {
        Ok(()) => Survey::of_names(topic, pattern, call.session.user.clone()),
        Err(error) => Survey::Invalid(error.into()),
    }
}

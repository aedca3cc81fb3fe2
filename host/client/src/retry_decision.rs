//! Decides what to do after an attempt. The logic is pure, so that tests can check without a
//! network that no write is executed twice.

use crate::error::ClientError;
use outboard_wire::client::Response;
use outboard_wire::failure::{Failure, Refused};

/// Whether a request may be sent more than once.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum RetryPolicy {
    /// A read, or a write that the caller has declared idempotent.
    Idempotent,
    /// A write with a request ID: the cluster executes it once, however often it is sent.
    Deduplicated,
    /// Executing the request a second time could have a further effect.
    Never,
}

/// The result of one attempt at one node.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) enum Outcome {
    /// The node responded.
    Answered(Response),
    /// The request did not leave this process, for the given reason.
    NotSent(String),
    /// The request was sent and then the connection ended, for the given reason.
    Lost(String),
    /// The request was sent and the node has not responded for suspiciously long, but the deadline
    /// has not passed.
    NoResponse,
    /// The request was sent and the deadline has passed.
    Expired,
    /// The request cannot be sent as it is, for the given reason.
    Unsendable(String),
    /// The response cannot be decoded, for the given reason.
    Undecodable(String),
}

/// What the client does after an attempt.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) enum NextStep {
    /// Return this response.
    Done(Response),
    /// Send the request again, to another node or to the same one.
    Retry {
        /// Whether another node is more likely to succeed.
        prefers_other_node: bool,
        /// Whether this attempt may have applied the request.
        maybe_applied: bool,
        /// The reason to report if the deadline passes first.
        reason: String,
    },
    /// Open a new session: the cluster no longer knows this one, and the attempt did nothing.
    SessionExpired,
    /// Return this error.
    End(ClientError),
}

/// Decides what follows from the result of an attempt.
pub(crate) fn decide(outcome: Outcome, policy: RetryPolicy, timeout_ms: u64) -> NextStep {
    let perhaps_done = |reason: String| match policy {
        RetryPolicy::Idempotent => NextStep::Retry { prefers_other_node: true, maybe_applied: false, reason },
        RetryPolicy::Deduplicated => NextStep::Retry { prefers_other_node: true, maybe_applied: true, reason },
        RetryPolicy::Never => NextStep::End(ClientError::Unknown(reason)),
    };
    match outcome {
        Outcome::Answered(response) => decide_on_response(response, perhaps_done),
        Outcome::NotSent(reason) => NextStep::Retry { prefers_other_node: true, maybe_applied: false, reason },
        Outcome::Lost(reason) => perhaps_done(reason),
        Outcome::NoResponse => perhaps_done("the node did not respond".to_owned()),
        Outcome::Expired => match policy {
            RetryPolicy::Idempotent => NextStep::End(ClientError::Timeout(timeout_ms)),
            RetryPolicy::Deduplicated | RetryPolicy::Never => NextStep::End(ClientError::Unknown(format!(
                "the request was sent, but got no response within {timeout_ms} ms"
            ))),
        },
        Outcome::Unsendable(reason) => NextStep::End(ClientError::Invalid(reason)),
        // The node may have applied a write even if its response cannot be decoded.
        Outcome::Undecodable(reason) => match policy {
            RetryPolicy::Idempotent => NextStep::End(ClientError::Protocol(reason)),
            RetryPolicy::Deduplicated | RetryPolicy::Never => {
                NextStep::End(ClientError::Unknown(format!("cannot decode the response: {reason}")))
            }
        },
    }
}

fn decide_on_response(response: Response, perhaps_done: impl FnOnce(String) -> NextStep) -> NextStep {
    let again = |prefers_other_node, why| NextStep::Retry { prefers_other_node, maybe_applied: false, reason: why };
    let Some(failure) = response.failure() else { return NextStep::Done(response) };
    match failure {
        Failure::NotDone(why) => again(true, why.to_owned()),
        Failure::Overloaded => again(false, "the cluster is overloaded".to_owned()),
        Failure::Unknown(why) => perhaps_done(why.to_owned()),
        Failure::SessionExpired => NextStep::SessionExpired,
        Failure::ReplyEvicted => NextStep::End(ClientError::Unknown(
            "the request was processed, but its reply has been discarded".to_owned(),
        )),
        Failure::WatchFailed => NextStep::End(ClientError::WatchFailed),
        Failure::Rejected(why) => NextStep::End(ClientError::Rejected(why.to_owned())),
        Failure::Failed(why) => NextStep::End(ClientError::Failed(why.to_owned())),
        Failure::Invalid(why) => NextStep::End(ClientError::Invalid(why.to_owned())),
        Failure::Refused(Refused::Upgrade(why)) => NextStep::End(ClientError::Refused(why.to_owned())),
        Failure::Refused(Refused::RiskyChange(why)) => NextStep::End(ClientError::AtRisk(why.to_owned())),
        Failure::Refused(Refused::Change(why)) => NextStep::End(ClientError::Conflict(why.to_owned())),
        Failure::Forbidden(why) => NextStep::End(ClientError::Forbidden(why.to_owned())),
        // The caller reads the reason from the response.
        Failure::Refused(Refused::Enrolment) => NextStep::Done(response),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_asked_again(outcome: Outcome, policy: RetryPolicy) -> bool {
        matches!(decide(outcome, policy, 1_000), NextStep::Retry { .. })
    }

    #[test]
    fn a_request_that_may_have_been_applied_is_retried_only_if_idempotent_or_deduplicated() {
        let maybe_applied = [
            Outcome::Lost("gone".into()),
            Outcome::NoResponse,
            Outcome::Answered(Response::Unknown("the leader changed".into())),
        ];
        for outcome in maybe_applied {
            assert!(is_asked_again(outcome.clone(), RetryPolicy::Idempotent), "{outcome:?}");
            let named = decide(outcome.clone(), RetryPolicy::Deduplicated, 1_000);
            assert!(matches!(named, NextStep::Retry { maybe_applied: true, .. }), "{outcome:?}: {named:?}");
            let end = decide(outcome.clone(), RetryPolicy::Never, 1_000);
            assert!(matches!(end, NextStep::End(ClientError::Unknown(_))), "{outcome:?}: {end:?}");
        }
    }

    #[test]
    fn a_request_that_was_not_applied_is_always_retried() {
        let safe = [
            Outcome::NotSent("closed".into()),
            Outcome::Answered(Response::NotDone("no leader".into())),
            Outcome::Answered(Response::Overloaded),
        ];
        for outcome in safe {
            for policy in [RetryPolicy::Idempotent, RetryPolicy::Deduplicated, RetryPolicy::Never] {
                let step = decide(outcome.clone(), policy, 1_000);
                assert!(matches!(step, NextStep::Retry { maybe_applied: false, .. }), "{outcome:?}");
            }
        }
    }

    #[test]
    fn after_a_timeout_or_an_invalid_response_only_the_outcome_of_a_write_is_unknown() {
        for outcome in [Outcome::Expired, Outcome::Undecodable("version 9".into())] {
            for policy in [RetryPolicy::Deduplicated, RetryPolicy::Never] {
                let write = decide(outcome.clone(), policy, 1_000);
                assert!(matches!(write, NextStep::End(ClientError::Unknown(_))), "{write:?}");
            }
            let read = decide(outcome, RetryPolicy::Idempotent, 1_000);
            assert!(matches!(read, NextStep::End(ClientError::Timeout(_) | ClientError::Protocol(_))), "{read:?}");
        }
    }

    #[test]
    fn an_expired_session_is_left_to_the_caller_and_an_evicted_reply_is_an_unknown_outcome() {
        assert_eq!(
            decide(Outcome::Answered(Response::SessionExpired), RetryPolicy::Deduplicated, 1_000),
            NextStep::SessionExpired
        );
        let forgotten = decide(Outcome::Answered(Response::ReplyEvicted), RetryPolicy::Deduplicated, 1_000);
        assert!(matches!(forgotten, NextStep::End(ClientError::Unknown(_))), "{forgotten:?}");
    }

    #[test]
    fn decisions_are_final() {
        for response in [
            Response::Rejected("ERR".into()),
            Response::Failed("trap".into()),
            Response::Invalid("too long".into()),
            Response::UpgradeRefused("n2 lacks it".into()),
            Response::WatchFailed,
            Response::ChangeRefused { reason: "no majority".into(), can_be_forced: true },
            Response::Forbidden("a reader".into()),
        ] {
            let step = decide(Outcome::Answered(response), RetryPolicy::Idempotent, 1_000);
            assert!(matches!(step, NextStep::End(_)), "{step:?}");
        }
    }
}

//! The responses that say why a request has no result. Code that handles errors matches on these,
//! so a new kind of failure visits every such match, and a new kind of result visits none.

use crate::client::Response;

/// A view of a [`Response`] that is not a result.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
#[expect(missing_docs, reason = "the variant of `Response` with the same name says what it means")]
pub enum Failure<'a> {
    Rejected(&'a str),
    Failed(&'a str),
    NotDone(&'a str),
    Unknown(&'a str),
    Invalid(&'a str),
    Forbidden(&'a str),
    Overloaded,
    WatchFailed,
    SessionExpired,
    ReplyEvicted,
    /// A change of the cluster was refused. A command never fails in this way.
    Refused(Refused<'a>),
}

/// The change of the cluster that was refused, with the reason for the operator.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Refused<'a> {
    /// A switch of the engine.
    Upgrade(&'a str),
    /// A membership change that cannot be forced.
    Change(&'a str),
    /// A membership change that can be forced.
    RiskyChange(&'a str),
    /// The enrolment of a node or client. The response has the reason.
    Enrolment,
}

impl Response {
    /// Returns why the request has no result, or `None` if this response is its result.
    #[inline]
    pub fn failure(&self) -> Option<Failure<'_>> {
        Some(match self {
            Response::Rejected(why) => Failure::Rejected(why),
            Response::Failed(why) => Failure::Failed(why),
            Response::NotDone(why) => Failure::NotDone(why),
            Response::Unknown(why) => Failure::Unknown(why),
            Response::Invalid(why) => Failure::Invalid(why),
            Response::Forbidden(why) => Failure::Forbidden(why),
            Response::Overloaded => Failure::Overloaded,
            Response::WatchFailed => Failure::WatchFailed,
            Response::SessionExpired => Failure::SessionExpired,
            Response::ReplyEvicted => Failure::ReplyEvicted,
            Response::UpgradeRefused(why) => Failure::Refused(Refused::Upgrade(why)),
            Response::ChangeRefused { reason, can_be_forced: false } => Failure::Refused(Refused::Change(reason)),
            Response::ChangeRefused { reason, can_be_forced: true } => Failure::Refused(Refused::RiskyChange(reason)),
            Response::EnrolRefused(_) => Failure::Refused(Refused::Enrolment),
            Response::Reply(_)
            | Response::Status(_)
            | Response::NodeStatus(_)
            | Response::Engines(_)
            | Response::EngineConverting(_)
            | Response::EngineChanges(_)
            | Response::Upgraded(_)
            | Response::Transferred { .. }
            | Response::Done
            | Response::Replies(_)
            | Response::Watching { .. }
            | Response::SessionOpened { .. }
            | Response::Members(_)
            | Response::Enrolled(_)
            | Response::AccessLists(_)
            | Response::Certificate { .. }
            | Response::EngineCommands(_)
            | Response::EngineModules(_)
            | Response::Archives(_)
            | Response::EngineLogs(_)
            | Response::Changes(_)
            | Response::LogTime(_)
            | Response::Blocked(_)
            | Response::Turn(_)
            | Response::HousekeepingFaults(_)
            | Response::MemberFaults(_)
            | Response::RedisUsers(_)
            | Response::Reports(_)
            | Response::Limits(_)
            | Response::Taken { .. }
            | Response::TakenAll { .. }
            | Response::Queues(_)
            | Response::Standby(_)
            | Response::Conditions(_)
            | Response::ChangesGone { .. } => return None,
        })
    }
}

//! Commands of the listener that may need a command of the engine before they can be answered.

use super::call::Call;
use super::expected::ReplyKind;
use super::respond::{write_failure, write_read_failure};
use super::spec::{ConsultedFn, Need, Question};
use crate::replies::admission::Concurrency;
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, Response};

/// A command that waits for the engine.
#[derive(Debug)]
pub(crate) struct Consultation {
    pub(super) answer: ConsultedFn,
    pub(super) arguments: Vec<Bytes>,
    pub(super) need: Need,
}

impl Consultation {
    /// Writes the reply, given that of the engine.
    pub(super) fn write(self, call: &mut Call<'_>, of_engine: Option<Bytes>) {
        let (mut reply, protocol) = (Vec::new(), call.session.protocol);
        (self.answer)(call, &self.arguments, of_engine, &mut Writer::new(&mut reply, protocol));
        call.write(|writer| writer.raw(&reply));
    }

    pub(super) fn respond(self, call: &mut Call<'_>, response: Response) {
        match (response, self.need) {
            (Response::Reply(value), _) => self.write(call, Some(value)),
            (response, Need::Write) => write_failure(call, &response),
            (response, Need::Read) => write_read_failure(call, &response),
            (_, Need::Glance) => self.write(call, None),
        }
    }
}

/// Sends the engine's command outside of a transaction.
pub(super) fn start(call: &mut Call<'_>, question: Question, answer: ConsultedFn, arguments: Vec<Bytes>) {
    let consistency = match question.need {
        Need::Write => Consistency::Linearizable,
        Need::Read if call.listener.backend.summary().leader.is_some() => call.session.consistency(),
        Need::Read | Need::Glance => Consistency::Stale,
    };
    let body = RequestBody::Command(CommandRequest { arguments: question.command, consistency, id: None });
    let consultation = Consultation { answer, arguments, need: question.need };
    call.send_request(body, ReplyKind::Consulted(Box::new(consultation)), Concurrency::Alone);
}

//! Calls the handler that writes a reply: at once, in a transaction, or after the engine has run a
//! command on its behalf.

use crate::commands::context::call::Call;
use crate::commands::context::expected::{Deferred, Need, ReplyKind};
use crate::commands::spec::{Handler, Question, Spec, flag};
use crate::commands::table::builtins::{BUILTINS, row};
use crate::features::discovery::is_master_name;
use crate::replies::admission::Concurrency;
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody};

/// Writes the reply to a command of the listener, given the engine's reply if it was consulted.
pub(super) fn answer(
    call: &mut Call<'_>,
    spec: &Spec,
    arguments: &[Bytes],
    of_engine: Option<Bytes>,
    writer: &mut Writer<'_>,
) {
    if spec.has(flag::CLUSTERED) && !call.listener.options.is_cluster {
        writer.error("ERR This instance has cluster support disabled");
    } else if spec.has(flag::MASTER) && !is_master_name(&arguments[2]) {
        writer.error("ERR No such master with that name");
    } else {
        match spec.handler {
            Some(Handler::Answer(handler) | Handler::Either(_, handler)) => handler(call, arguments, writer),
            Some(Handler::Consult(_, handler)) => handler(call, arguments, of_engine, writer),
            Some(Handler::Describe(handler)) => handler(call, BUILTINS, arguments, writer),
            Some(Handler::Start(_) | Handler::Survey(_) | Handler::Exec) | None => {
                unreachable!("{} is never answered at once", spec.name)
            }
        }
    }
}

/// Like [`answer`], when the response has arrived and is the next in order.
pub(super) fn write_deferred(call: &mut Call<'_>, command: &Deferred, of_engine: Option<Bytes>) {
    let (mut reply, protocol) = (Vec::new(), call.session.protocol);
    answer(call, row(command.name), &command.arguments, of_engine, &mut Writer::new(&mut reply, protocol));
    call.write(|writer| writer.raw(&reply));
}

/// Sends the engine's command outside of a transaction.
pub(super) fn consult(call: &mut Call<'_>, question: Question, command: Deferred) {
    let consistency = match question.need {
        Need::Write => Consistency::Linearizable,
        Need::Read if call.listener.backend.summary().leader.is_some() => call.session.consistency(),
        Need::Read | Need::Glance => Consistency::Stale,
    };
    let body = RequestBody::Command(CommandRequest::new(question.command, consistency));
    call.send_request(body, ReplyKind::Consulted(Box::new(command), question.need), Concurrency::Alone);
}

//! HELLO and AUTH. Another thread checks the password, and the reply follows its outcome.

use super::client::check_name;
use super::fields;
use crate::access::logins::{Check, LoginOutcome};
use crate::access::users::DEFAULT;
use crate::commands::context::call::Call;
use crate::commands::context::errors::{LOGINS_BUSY, SYNTAX};
use crate::commands::context::expected::{Hello, ReplyKind};
use crate::protocol::request::integer;
use crate::replies::admission::Concurrency;
use crate::replies::inbox::Completion;
use crate::state::log_throttle::LogTopic;
use bytes::Bytes;
use outboard_resp::{Protocol, Writer};

const WRONG: &str = "WRONGPASS invalid username-password pair or user is disabled.";
pub(crate) const NO_LOGIN: &str = "NOAUTH Authentication required.";
const NO_LOGIN_IN_HELLO: &str = "NOAUTH HELLO must be called with the client already authenticated, \
     otherwise the HELLO AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol \
     version at the same time";
const NO_PASSWORDS: &str = "ERR AUTH <password> called without any password configured for the default user. \
     Are you sure your configuration is correct?";

/// A name and a password. It has no `Debug`, so that the password cannot reach a log.
struct Login {
    name: Bytes,
    password: Bytes,
}

pub(crate) fn auth(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    match parse_auth(&arguments, !call.listener.options.users.is_empty()) {
        Ok(login) => log_in(call, login, None),
        Err(error) => call.reply_error(error.as_bytes()),
    }
}

pub(crate) fn hello(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    match parse_hello(&arguments) {
        Ok((hello, Some(login))) => log_in(call, login, Some(hello)),
        Ok((hello, None)) => {
            let mut reply = Vec::new();
            settle(hello, call, &mut reply);
            call.reply(|writer| writer.raw(&reply));
        }
        Err(error) => call.reply_error(&error),
    }
}

fn log_in(call: &mut Call<'_>, Login { name, password }: Login, hello: Option<Hello>) {
    if call.listener.options.users.is_empty() {
        let outcome = if name == DEFAULT.as_bytes() { LoginOutcome::Right(None) } else { LoginOutcome::Wrong };
        let write = |call: &mut Call<'_>| write_login(call, name, outcome, hello);
        return if call.is_muted { call.without_output(write) } else { write(call) };
    }
    let ticket = call.expect(ReplyKind::Login(name.clone(), hello), Concurrency::Alone, 0);
    let inbox = call.listener.inbox.clone();
    let answer = Box::new(move |outcome| inbox.push(ticket, Completion::Login(outcome)));
    let check = Check { connection: ticket.connection, name: name.to_vec(), password: password.to_vec(), answer };
    call.listener.shared.logins.check(call.info.peer.into(), check);
}

/// Logs the client in if its password was right, and writes the reply.
pub(crate) fn write_login(call: &mut Call<'_>, user: Bytes, outcome: LoginOutcome, hello: Option<Hello>) {
    let (outcome, patterns, rules) = call.listener.shared.credentials.confirm(&user, outcome);
    match outcome {
        LoginOutcome::Right(revision) => {
            call.session.patterns = patterns;
            call.session.rules = rules;
            call.session.last_word = None;
            call.session.revision = revision;
            call.session.user = Some(String::from_utf8_lossy(&user).into_owned());
            match hello {
                None => call.write(|writer| writer.ok()),
                Some(hello) => {
                    let mut reply = Vec::new();
                    settle(hello, call, &mut reply);
                    call.write(|writer| writer.raw(&reply));
                }
            }
        }
        LoginOutcome::Wrong => {
            call.listener.log_event(
                LogTopic::Login,
                call.info.peer,
                format_args!("login failed: wrong name or password"),
            );
            call.write_error(WRONG);
        }
        LoginOutcome::Busy => call.write_error(LOGINS_BUSY),
    }
}

/// Parses the arguments of AUTH.
fn parse_auth(arguments: &[Bytes], users_known: bool) -> Result<Login, &'static str> {
    match arguments {
        [_, _] if !users_known => Err(NO_PASSWORDS),
        [_, password] => Ok(Login { name: Bytes::from_static(DEFAULT.as_bytes()), password: password.clone() }),
        [_, name, password] => Ok(Login { name: name.clone(), password: password.clone() }),
        _ => Err(SYNTAX),
    }
}

/// Parses the arguments of HELLO.
fn parse_hello(arguments: &[Bytes]) -> Result<(Hello, Option<Login>), Vec<u8>> {
    let mut hello = Hello::default();
    let mut login = None;
    let mut rest = &arguments[1..];
    if let [version, options @ ..] = rest {
        hello.protocol = Some(match integer(version) {
            Some(2) => Protocol::Resp2,
            Some(3) => Protocol::Resp3,
            Some(_) => return Err(b"NOPROTO unsupported protocol version".into()),
            None => return Err(b"ERR Protocol version is not an integer or out of range".into()),
        });
        rest = options;
    }
    loop {
        rest = match rest {
            [] => return Ok((hello, login)),
            [option, name, password, rest @ ..] if option.eq_ignore_ascii_case(b"auth") => {
                login = Some(Login { name: name.clone(), password: password.clone() });
                rest
            }
            [option, name, rest @ ..] if option.eq_ignore_ascii_case(b"setname") => {
                hello.name = Some(check_name(name)?);
                rest
            }
            [option, ..] => {
                let option = &option[..option.len().min(128)];
                return Err([b"ERR Syntax error in HELLO option '", option, b"'"].concat());
            }
        };
    }
}

/// Applies the options and writes the reply, or an error if the client is not logged in.
fn settle(hello: Hello, call: &mut Call<'_>, out: &mut Vec<u8>) {
    let (session, commands) = (&mut *call.session, call.commands);
    if !session.is_logged_in() && !session.is_guest(&call.listener.options) {
        return Writer::new(out, session.protocol).error(NO_LOGIN_IN_HELLO);
    }
    session.name = hello.name.unwrap_or_else(|| std::mem::take(&mut session.name));
    session.protocol = hello.protocol.unwrap_or(session.protocol);
    let mut writer = Writer::new(out, session.protocol);
    writer.map(7);
    fields::texts(&mut writer, &[("server", "redis"), ("version", commands.redis_version())]);
    fields::numbers(&mut writer, &[("proto", session.protocol.number()), ("id", call.info.id.cast_signed())]);
    let is_sentinel = session.discovery.port.is_sentinel();
    let role = if call.listener.followed_master(session.discovery.port).is_some() { "replica" } else { "master" };
    let (mode, role) = if is_sentinel { ("sentinel", "sentinel") } else { (call.listener.options.mode(), role) };
    fields::texts(&mut writer, &[("mode", mode), ("role", role)]);
    writer.bulk("modules");
    writer.array(0);
}

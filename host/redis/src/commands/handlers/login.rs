//! HELLO and AUTH, and the entries of ACL LOG. A task has the password checked, and the reply follows
//! its outcome.

use super::client::{self, check_name};
use super::fields;
use crate::access::directory::Proof;
use crate::access::logins::LoginOutcome;
use crate::access::user::DEFAULT;
use crate::commands::context::call::Call;
use crate::commands::context::errors::{LOGINS_BUSY, SYNTAX};
use crate::commands::context::expected::{Hello, ReplyKind};
use crate::features::acl_log::{Denied, Reason};
use crate::protocol::request::integer;
use crate::replies::admission::Concurrency;
use crate::state::jobs::LoginJob;
use crate::state::log_throttle::LogTopic;
use bytes::Bytes;
use outboard_resp::{Protocol, Writer};
use outboard_wire::audit::{Action, Actor, Outcome};
use outboard_wire::permission::{self, Lack};

const WRONG: &str = "WRONGPASS invalid username-password pair or user is disabled.";
const PROTECTED: &str = "DENIED this node listens outside loopback, where every client needs a login, and the user \
     default has no password. Log in as another user, or set one: outboard redis acl setuser default --add-password. To \
     admit everybody who can reach the node, start it with --redis-allow-anonymous";
const NO_LOGIN: &str = "NOAUTH Authentication required.";
const NO_LOGIN_IN_HELLO: &str = "NOAUTH HELLO must be called with the client already authenticated, \
     otherwise the HELLO AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol \
     version at the same time";
const NO_PASSWORDS: &str = "ERR AUTH <password> called without any password configured for the default user. \
     Are you sure your configuration is correct?";

/// A name and a password. It has no `Debug`, so that the password cannot reach a log.
struct Login {
    name: Option<Bytes>,
    password: Bytes,
}

/// Returns the error for a command of a client that has not logged in.
#[cold]
pub(crate) fn no_login(call: &Call<'_>) -> &'static str {
    if is_protected(call) { PROTECTED } else { NO_LOGIN }
}

/// Returns whether only the address of the listener keeps a client without a login out.
fn is_protected(call: &Call<'_>) -> bool {
    let credentials = &call.listener.shared.credentials;
    let users = credentials.users();
    let knows_users = users.revision.is_some() || !credentials.has_stored_users;
    call.listener.options.is_protected() && knows_users && users.lacks_default_password()
}

pub(crate) fn auth(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    match parse_auth(&arguments) {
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
    let (user, source) = (name.as_deref().unwrap_or(DEFAULT.as_bytes()).to_vec(), call.info.peer.into());
    let has_name = name.is_some();
    let ticket = call.expect(ReplyKind::Login(name, hello), Concurrency::Alone, 0);
    let (failures, password) = (call.session.failed_logins, Some(password.to_vec()));
    call.listener.jobs.logins.push(LoginJob { ticket, source, failures, name: user, has_name, password });
}

/// Logs the client in if its password was right and its user still has it, and writes the reply.
pub(crate) fn write_login(call: &mut Call<'_>, name: Option<Bytes>, outcome: LoginOutcome, hello: Option<Hello>) {
    let credentials = &call.listener.shared.credentials;
    let (users, has_name, name) = (credentials.users(), name.is_some(), name.as_deref().unwrap_or(DEFAULT.as_bytes()));
    match outcome {
        LoginOutcome::Right(Proof::Any) | LoginOutcome::Unconfirmed(Proof::Any) if !has_name => {
            call.write_error(NO_PASSWORDS)
        }
        LoginOutcome::Right(proof) | LoginOutcome::Unconfirmed(proof) if let Some(user) = users.admit(name, proof) => {
            call.session.set_user(Some(user), &users, credentials);
            call.session.failed_logins = 0;
            (call.session.proof, call.session.is_confirmed) = (proof, outcome == LoginOutcome::Right(proof));
            match hello {
                None => call.write(|writer| writer.ok()),
                Some(hello) => {
                    let mut reply = Vec::new();
                    settle(hello, call, &mut reply);
                    call.write(|writer| writer.raw(&reply));
                }
            }
        }
        LoginOutcome::Right(_) | LoginOutcome::Unconfirmed(_) | LoginOutcome::Wrong => {
            call.session.failed_logins = call.session.failed_logins.saturating_add(1);
            // What is no name may be a password.
            let user = users.get(name).map_or("(unknown)", |user| &user.name).to_owned();
            let attempt = Action::login().with(["user"]).with(users.get(name).map(|user| &user.name));
            call.listener.backend.audit(attempt.by(Actor::UNKNOWN.at(call.info.peer), Outcome::Denied));
            log(call, Denied { reason: Reason::Auth, context: "toplevel", object: b"AUTH".into(), user });
            call.listener.accounts.log_event(
                LogTopic::Login,
                call.info.peer,
                format_args!("login failed: wrong name or password"),
            );
            call.write_error(WRONG);
        }
        LoginOutcome::Busy => call.write_error(LOGINS_BUSY),
    }
}

/// Begins the login with the name in the client's certificate. Its first command waits for the outcome.
pub(crate) fn log_in_with_certificate(call: &mut Call<'_>, name: Bytes) {
    let source = call.info.peer.into();
    let ticket = call.expect(ReplyKind::CertificateLogin(name.clone()), Concurrency::Alone, 0);
    let job = LoginJob { ticket, source, failures: 0, name: name.into(), has_name: true, password: None };
    call.listener.jobs.logins.push(job);
}

/// Logs the client in if its certificate names a user. As in Redis, any other client stays one that has
/// not logged in.
pub(crate) fn end_certificate_login(call: &mut Call<'_>, name: &[u8], outcome: LoginOutcome) {
    let credentials = &call.listener.shared.credentials;
    let users = credentials.users();
    if let Some(user) = users.admit(name, Proof::Certificate) {
        call.session.set_user(Some(user), &users, credentials);
        call.session.proof = Proof::Certificate;
        call.session.is_confirmed = outcome == LoginOutcome::Right(Proof::Certificate);
        return;
    }
    let user = name.escape_ascii().to_string();
    log(call, Denied { reason: Reason::Certificate, context: "toplevel", object: b"TLS-CERT".into(), user });
    let attempt = Action::login().with([b"certificate".as_slice(), name]);
    call.listener.backend.audit(attempt.by(Actor::UNKNOWN.at(call.info.peer), Outcome::Denied));
}

/// Adds a denied command to ACL LOG, and returns its error.
#[cold]
pub(crate) fn deny(call: &Call<'_>, denied: permission::Denied) -> String {
    log_lack(call, denied, if call.session.transaction.is_some() { "multi" } else { "toplevel" })
}

/// Adds an error of the engine to ACL LOG, if it is a denial.
pub(crate) fn log_denial_of_engine(call: &Call<'_>, error: &str) {
    if let Some((denied, in_script)) = permission::Denied::of_engine(error) {
        log_lack(call, denied, if in_script { "lua" } else { "toplevel" });
    }
}

fn log_lack(
    call: &Call<'_>,
    permission::Denied { lack, object, error }: permission::Denied,
    context: &'static str,
) -> String {
    let reason = match lack {
        Lack::Command => Reason::Command,
        Lack::Key => Reason::Key,
        Lack::Channel => Reason::Channel,
    };
    log(call, Denied { reason, context, object: object.into(), user: call.session.user_name().unwrap_or("").into() });
    error
}

fn log(call: &Call<'_>, denied: Denied) {
    let client = client::line(call.info, call.session, call.commands, &call.listener.shared.blocked);
    call.listener.shared.acl_log.add(denied, client.trim_end());
}

/// Parses the arguments of AUTH.
fn parse_auth(arguments: &[Bytes]) -> Result<Login, &'static str> {
    match arguments {
        [_, password] => Ok(Login { name: None, password: password.clone() }),
        [_, name, password] => Ok(Login { name: Some(name.clone()), password: password.clone() }),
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
                login = Some(Login { name: Some(name.clone()), password: password.clone() });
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
    let version = call.redis_version();
    let is_replica = call.followed_master().is_some();
    if !call.session.is_logged_in() && !call.session.is_guest(&call.listener.options) {
        let error = if is_protected(call) { PROTECTED } else { NO_LOGIN_IN_HELLO };
        return Writer::new(out, call.session.protocol).error(error);
    }
    let (session, commands) = (&mut *call.session, call.commands);
    session.name = hello.name.unwrap_or_else(|| std::mem::take(&mut session.name));
    session.protocol = hello.protocol.unwrap_or(session.protocol);
    let mut writer = Writer::new(out, session.protocol);
    writer.map(7);
    fields::texts(&mut writer, &[("server", "redis"), ("version", version)]);
    fields::numbers(&mut writer, &[("proto", session.protocol.number()), ("id", call.info.id.cast_signed())]);
    let is_sentinel = session.discovery.port.is_sentinel();
    let role = if is_replica { "replica" } else { "master" };
    let (mode, role) = if is_sentinel { ("sentinel", "sentinel") } else { (call.listener.options.mode(), role) };
    fields::texts(&mut writer, &[("mode", mode), ("role", role)]);
    writer.bulk("modules");
    super::module::write_list(commands, &mut writer);
}

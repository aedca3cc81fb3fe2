//! Creates a client from the global flags, and keeps the file of its context up to date.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use crate::error::{CliError, Code};
use crate::input::global::{Global, ReadConsistency};
use crate::remote::contexts;
use crate::units;
use outboard_client::{Client, ClientError, Consistency, Context, Options};
use outboard_wire::access::MemberInfo;
use tokio::time::{Instant, sleep, timeout_at};

/// Pause between two rounds of attempts to connect.
const CONNECT_PAUSE: Duration = Duration::from_millis(200);
/// Name of the context that is used if none is given.
pub(crate) const DEFAULT_CONTEXT: &str = "default";
/// File name of the admin context in the directory of a new cluster.
pub(crate) const ADMIN_CONTEXT: &str = "admin.toml";

/// Loads the context that the flags select, and applies `--endpoint`.
pub(crate) fn context(global: &Global) -> Result<Context, CliError> {
    let mut context = contexts::load(&name_of(global)?)?;
    if !global.endpoints().is_empty() {
        context.endpoints = global.endpoints();
    }
    Ok(context)
}

/// Creates a client that connects with its first request. If its certificate has to be renewed, it
/// connects immediately.
pub(crate) async fn client(global: &Global) -> Result<Client, CliError> {
    let context = context(global)?;
    let client = Client::new(&context, options(global))?;
    maybe_renew(global, context, &client).await;
    Ok(client.select(global.database.unwrap_or(0)))
}

/// Creates a client and connects it to a node.
pub(crate) async fn connect(global: &Global) -> Result<Client, CliError> {
    let context = context(global)?;
    let client = reach(global, &context).await?;
    maybe_renew(global, context, &client).await;
    Ok(client.select(global.database.unwrap_or(0)))
}

/// Connects to a node of a context. Tries again until `--timeout` has passed.
pub(crate) async fn reach(global: &Global, context: &Context) -> Result<Client, CliError> {
    let deadline = Instant::now() + global.timeout;
    let mut failure = ClientError::Unavailable(format!("no node responded ({})", context.endpoints.join(", ")));
    while let Ok(attempt) = timeout_at(deadline, Client::connect_with(context, options(global))).await {
        match attempt {
            Err(error @ (ClientError::Unavailable(_) | ClientError::Timeout(_))) => failure = error,
            connected_or_refused => return Ok(connected_or_refused?),
        }
        if timeout_at(deadline, sleep(CONNECT_PAUSE)).await.is_err() {
            break;
        }
    }
    Err(CliError::from(failure).help(unreached(global.timeout)))
}

/// Repeats an attempt until its outcome is final or the time is over. Returns the last outcome.
pub(crate) async fn poll<T>(
    (timeout, pause): (Duration, Duration),
    attempt: impl AsyncFn() -> T,
    is_final: impl Fn(&T) -> bool,
) -> T {
    let deadline = Instant::now() + timeout;
    loop {
        let outcome = attempt().await;
        if is_final(&outcome) || Instant::now() >= deadline {
            return outcome;
        }
        sleep(pause).await;
    }
}

/// Renews the certificate of the context after two thirds of its lifetime. After an error, the next
/// command tries again.
async fn maybe_renew(global: &Global, context: Context, client: &Client) {
    if !client.renewal_due() {
        return;
    }
    let renewed = match client.renew().await {
        Ok(renewed) => renewed,
        Err(error) => {
            if !global.quiet {
                eprintln!("{}", not_renewed(context.credentials.valid_until(), &error));
            }
            return;
        }
    };
    let saved = path_of(global).and_then(|path| {
        // Keep the endpoints of the file instead of those from `--endpoint`.
        let endpoints = contexts::load_file(&path).map_or(context.endpoints, |file| file.endpoints);
        Ok(Context::new(endpoints, renewed).save(&path)?)
    });
    if let Err(cli_error) = saved {
        tracing::warn!("the certificate was renewed but cannot be saved: {}", cli_error.message);
    }
}

/// Formats the warning about a failed renewal. Each command prints it, so that the user can act
/// before the certificate expires.
fn not_renewed(until: SystemTime, why: &ClientError) -> String {
    let left = units::age(units::millis(until.duration_since(SystemTime::now()).unwrap_or_default()));
    format!("the certificate of this context expires in {left} and could not be renewed: {why}")
}

/// Saves the current addresses of the members in the context, so that the context still works after
/// the original nodes have left the cluster. With `--endpoint`, it does so only if that names a member
/// and the context names none.
pub(crate) fn save_endpoints(global: &Global, members: &[MemberInfo]) {
    let endpoints: Vec<String> = members.iter().map(|member| member.address.clone()).collect();
    if endpoints.is_empty() {
        return;
    }
    let saved = path_of(global).and_then(|path| {
        let context = contexts::load_file(&path)?;
        let has_member = |some: &[String]| some.iter().any(|address| endpoints.contains(address));
        let given = global.endpoints();
        if context.endpoints != endpoints && (given.is_empty() || has_member(&given) && !has_member(&context.endpoints))
        {
            Context { endpoints, ..context }.save(&path)?;
        }
        Ok(())
    });
    if let Err(error) = saved {
        tracing::warn!("cannot save the addresses of the members in the context: {}", error.message);
    }
}

/// Returns the path of the context that the flags select.
fn path_of(global: &Global) -> Result<PathBuf, CliError> {
    Ok(contexts::path(&name_of(global)?)?)
}

/// Returns the name or the file of the context that the flags select.
fn name_of(global: &Global) -> Result<String, CliError> {
    global.context.clone().map_or_else(|| unnamed(&Context::list()), Ok)
}

/// Returns the client options for the global flags. If one endpoint is given for a stale or
/// follower read, only that node is asked.
pub(crate) fn options(global: &Global) -> Options {
    let (consistency, by_the_asked) = match global.consistency {
        ReadConsistency::Linearizable => (Consistency::Linearizable, false),
        ReadConsistency::Stale => (Consistency::Stale, true),
        ReadConsistency::Follower => (Consistency::Follower, true),
    };
    Options {
        timeout: global.timeout,
        consistency,
        pinned: by_the_asked && global.endpoints().len() == 1,
        sessions: true,
    }
}

fn unnamed(known: &[String]) -> Result<String, CliError> {
    let only = if let [only] = known { Some(only.as_str()) } else { None };
    let default = known.iter().any(|name| name == DEFAULT_CONTEXT).then_some(DEFAULT_CONTEXT);
    match default.or(only) {
        Some(name) => Ok(name.to_owned()),
        None if known.is_empty() => {
            Err(CliError::new(Code::NoContext, "no cluster is configured: there is no context file")
                .help("run outboard demo, or use -c DIR/admin.toml after outboard cluster init"))
        }
        None => Err(CliError::new(Code::NoContext, "there are several contexts; choose one with -c NAME")
            .help(format!("-c {}", known.join(" or -c ")))),
    }
}

fn unreached(timeout: Duration) -> String {
    let timeout = units::short(timeout);
    format!("check that the nodes are running and that no firewall blocks UDP; --timeout was {timeout}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_renewal_is_reported_with_the_remaining_lifetime() {
        let until = SystemTime::now() + Duration::from_secs(12 * 24 * 3_600 + 60);
        let told = not_renewed(until, &ClientError::Conflict("nobody signs".into()));
        assert_eq!(told, "the certificate of this context expires in 12d and could not be renewed: nobody signs");
    }

    #[test]
    fn a_missing_or_ambiguous_context_causes_an_error() {
        let error = unnamed(&[]).expect_err("nothing known");
        assert_eq!(error.code.exit(), 2);
        let several = unnamed(&["a".into(), "b".into()]).expect_err("several known");
        assert_eq!(several.help.as_deref(), Some("-c a or -c b"));
    }
}

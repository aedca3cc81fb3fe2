//! Creates a client from the global flags, and keeps the file of its context up to date.

use std::net::Ipv6Addr;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use crate::code::Code;
use crate::error::CliError;
use crate::global::{Global, ReadConsistency};
use crate::units;
use outboard_client::{Client, ClientError, Consistency, Context, Options};

/// Default port of a node.
pub(crate) const PORT: u16 = 4410;
/// Name of the context that is used if none is given.
pub(crate) const DEFAULT_CONTEXT: &str = "default";
/// File name of the admin context in the directory of a new cluster.
pub(crate) const ADMIN_CONTEXT: &str = "admin.toml";

/// Loads the context that the flags select, and applies `--endpoint`.
pub(crate) fn context(global: &Global) -> Result<Context, CliError> {
    let mut context = match &global.context {
        Some(name) => Context::load(name)?,
        None => Context::load(&unnamed(&Context::list())?)?,
    };
    if !global.endpoint.is_empty() {
        context.endpoints = global.endpoint.iter().map(|endpoint| with_port(endpoint)).collect();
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
    let options = options(global);
    let timeout = options.timeout;
    let context = context(global)?;
    let client = Client::connect_with(&context, options).await.map_err(|error| {
        let is_away = matches!(error, ClientError::Unavailable(_) | ClientError::Timeout(_));
        let cli_error = CliError::from(error);
        if is_away { cli_error.help(unreached(timeout)) } else { cli_error }
    })?;
    maybe_renew(global, context, &client).await;
    Ok(client.select(global.database.unwrap_or(0)))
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
        let endpoints = Context::load_file(&path).map_or(context.endpoints, |file| file.endpoints);
        Ok(Context::new(endpoints, renewed).save(&path)?)
    });
    if let Err(cli_error) = saved {
        tracing::warn!("the certificate was renewed but cannot be saved: {}", cli_error.message);
    }
}

/// Formats the warning about a failed renewal. Each command prints it, so that the user can act
/// before the certificate expires.
fn not_renewed(until: SystemTime, why: &ClientError) -> String {
    let left = until.duration_since(SystemTime::now()).unwrap_or_default();
    let left = units::age(u64::try_from(left.as_millis()).unwrap_or(u64::MAX));
    format!("the certificate of this context expires in {left} and could not be renewed: {why}")
}

/// Saves the current addresses of the members in the context, so that the context still works after
/// the original nodes have left the cluster.
pub(crate) fn save_endpoints(global: &Global, endpoints: Vec<String>) {
    if !global.endpoint.is_empty() || endpoints.is_empty() {
        return;
    }
    let saved = path_of(global).and_then(|path| {
        let context = Context::load_file(&path)?;
        if context.endpoints != endpoints {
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
    match &global.context {
        Some(name) if name.contains(std::path::is_separator) || name.ends_with(".toml") => Ok(PathBuf::from(name)),
        Some(name) => Ok(Context::path_of(name)?),
        None => Ok(Context::path_of(&unnamed(&Context::list())?)?),
    }
}

/// Returns the client options for the global flags. If one endpoint is given for a stale or
/// follower read, only that node is asked.
pub(crate) fn options(global: &Global) -> Options {
    let (consistency, by_the_asked) = match global.consistency {
        ReadConsistency::Linearizable => (Consistency::Linearizable, false),
        ReadConsistency::Stale => (Consistency::Stale, true),
        ReadConsistency::Follower => (Consistency::Follower, true),
    };
    Options { timeout: global.timeout, consistency, pinned: by_the_asked && global.endpoint.len() == 1, sessions: true }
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

/// Appends the default port to an endpoint that has none.
pub(crate) fn with_port(endpoint: &str) -> String {
    let has_port = match endpoint.rsplit_once(':') {
        // An IPv6 address with a port is in brackets.
        Some((host, port)) => port.parse::<u16>().is_ok() && (!host.contains(':') || host.ends_with(']')),
        None => false,
    };
    if has_port {
        endpoint.to_owned()
    } else if endpoint.parse::<Ipv6Addr>().is_ok() {
        format!("[{endpoint}]:{PORT}")
    } else if endpoint.contains(':') && !endpoint.ends_with(']') {
        // The port is invalid. Resolving the address reports that.
        endpoint.to_owned()
    } else {
        format!("{endpoint}:{PORT}")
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
    fn endpoints_get_the_usual_port() {
        assert_eq!(with_port("db1"), "db1:4410");
        assert_eq!(with_port("db1:99"), "db1:99");
        assert_eq!(with_port("10.0.0.5"), "10.0.0.5:4410");
        assert_eq!(with_port("::1"), "[::1]:4410");
        assert_eq!(with_port("[::1]:99"), "[::1]:99");
        assert_eq!(with_port("[::1]"), "[::1]:4410");
        assert_eq!(with_port("db1:x"), "db1:x");
        assert_eq!(with_port("db1:99999"), "db1:99999");
    }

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

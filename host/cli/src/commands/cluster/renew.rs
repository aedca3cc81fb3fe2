//! `cluster renew`: renews the certificate of a context or a node with the key of the authority.

use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::output::Output;
use crate::remote::contexts;
use crate::units;
use clap::Args;
use outboard_client::Context;
use outboard_identity::{Authority, ClusterId, Credentials, Principal, Validity};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Flags of `cluster renew`, and of the steps of `cluster authority`.
#[derive(Args, Debug)]
pub(crate) struct RenewArgs {
    /// Name or file of a context, or data directory of a node
    #[arg(value_name = "CONTEXT|DIR")]
    pub(super) target: String,
    /// Directory of the authority: the output of cluster authority create or, for renew, also ca in
    /// the data directory of a voter
    #[arg(long, value_name = "DIR")]
    pub(super) ca: PathBuf,
    /// Check the request; change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
}

/// The owner of a certificate that is renewed manually, and the path where it is stored.
pub(super) enum RenewalTarget {
    Context(Context, PathBuf),
    Node(Credentials, PathBuf),
}

impl RenewalTarget {
    pub(super) fn find(target: &str) -> Result<RenewalTarget, CliError> {
        let dir = Path::new(target);
        if dir.is_dir() {
            let home = dir.join("identity");
            return Ok(RenewalTarget::Node(Credentials::load(&home)?, home));
        }
        Ok(RenewalTarget::Context(contexts::load(target)?, contexts::path(target)?))
    }

    pub(super) fn credentials(&self) -> &Credentials {
        match self {
            RenewalTarget::Context(context, _) => &context.credentials,
            RenewalTarget::Node(credentials, _) => credentials,
        }
    }

    pub(super) fn save(self, credentials: Credentials) -> Result<(), CliError> {
        match self {
            RenewalTarget::Context(context, path) => Ok(Context::new(context.endpoints, credentials).save(&path)?),
            RenewalTarget::Node(_, home) => Ok(credentials.save(&home)?),
        }
    }
}

pub(super) fn run(args: &RenewArgs, out: &mut Output) -> Result<(), CliError> {
    let target = RenewalTarget::find(&args.target)?;
    let authority = Authority::load_with(&args.ca, outboard_interchange::text::read_pem)?;
    let present = target.credentials();
    check_cluster(&args.target, &args.ca, authority.cluster(), present)?;
    if authority.pin() != present.authority_pin() {
        let text = format!("the certificate of {} is not from the authority in {}", args.target, args.ca.display());
        return Err(CliError::new(Code::Conflict, text).help("outboard cluster authority --help"));
    }
    // The new certificate has the same principal. So renewing grants no new permissions, and does
    // not restore revoked ones.
    let principal = present.principal().clone();
    let request = present.renewal_request()?;
    let certificate = authority.sign(&request, &principal, Validity::usual())?;
    let renewed = present.renewed(&certificate, authority.certificate_pem())?;
    let left_ms = units::millis(renewed.valid_until().duration_since(SystemTime::now()).unwrap_or_default());
    let document = json!({ "$type": "renewed", "principal": principal.to_string(), "expires_in_ms": left_ms });
    if args.dry_run {
        return out.plan([format!("would renew the certificate of {principal} for {}", units::age(left_ms))], document);
    }
    target.save(renewed)?;
    out.report([format!("the certificate of {principal} is now valid for {}", units::age(left_ms))], document)?;
    if matches!(principal, Principal::Node(_)) {
        hint!("a running node loads the new certificate at its next start");
    }
    Ok(())
}

pub(super) fn check_cluster(target: &str, ca: &Path, there: ClusterId, present: &Credentials) -> Result<(), CliError> {
    if there != present.cluster() {
        let here = present.cluster();
        let ca = ca.display();
        let text = format!("the certificate authority in {ca} belongs to {there}, but {target} belongs to {here}");
        return Err(CliError::new(Code::Conflict, text).help("use --ca DIR with the authority of the same cluster"));
    }
    Ok(())
}

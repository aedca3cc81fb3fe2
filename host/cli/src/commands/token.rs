//! `token`: manages the tokens with which nodes and clients join. This program creates the secret
//! and prints it once. The cluster stores only the public key.

use std::time::Duration;

use crate::error::{CliError, Code};
use crate::input::global::Global;
use crate::output::{Output, json, table};
use crate::remote::session;
use crate::units;
use clap::{Args, Subcommand};
use outboard_client::{Client, ClientError, Context};
use outboard_identity::{Token, TokenId};
use outboard_wire::access::{AnyRole, MemberInfo, MemberState, NodeRole, TokenInfo, TokenPurpose, TokenSpec};
use outboard_wire::limits::{TOKEN_TTL_MS_MAX, TOKEN_USES_MAX};
use serde_json::json;

/// Subcommands of `token`.
#[derive(Subcommand, Debug)]
pub(crate) enum TokenCommand {
    /// Create a token; by default it is for one voter and valid for one hour
    Create(CreateArgs),
    /// List all tokens without their secrets
    List,
    /// Revoke a token, so that it can no longer be used
    Revoke {
        /// Id of the token: t- and 13 characters
        id: TokenId,
        /// Check that the token exists; change nothing
        #[arg(long)]
        dry_run: bool,
    },
}

/// Flags of `token create`.
#[derive(Args, Debug)]
pub(crate) struct CreateArgs {
    /// Create a token for a learner, which is a node without a vote
    #[arg(long, conflicts_with = "client")]
    learner: bool,
    /// Create a token for a standby, which is a learner in another region that can be promoted
    #[arg(long, conflicts_with_all = ["client", "learner"])]
    standby: bool,
    /// Create a token for a client with this role: reader, writer, operator, deployer, backup or admin
    #[arg(long, value_name = "ROLE")]
    client: Option<AnyRole>,
    /// How long the token is valid (10m, 1h, 2d)
    #[arg(long, value_parser = units::parse_duration, default_value = "1h", value_name = "TIME")]
    expires: Duration,
    /// How many nodes or clients can join with the token
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=i64::from(TOKEN_USES_MAX)))]
    uses: u32,
    /// Check the request; create nothing
    #[arg(long)]
    dry_run: bool,
}

pub(crate) async fn run(global: &Global, command: TokenCommand, out: &mut Output) -> Result<(), CliError> {
    match command {
        TokenCommand::Create(args) => run_create(global, &args, out).await,
        TokenCommand::List => list(global, out).await,
        TokenCommand::Revoke { id, dry_run } => {
            let client = session::connect(global).await?;
            let document = json!({ "$type": "token_revoked", "id": id.to_string() });
            if !dry_run {
                client.revoke_token(id.0).await.map_err(refused)?;
                return out.report([format!("{id} is revoked")], document);
            }
            if !client.access_lists().await?.tokens.iter().any(|token| token.id == id.0) {
                return Err(refused(ClientError::Conflict(format!("there is no token {id}"))));
            }
            out.plan([format!("would revoke {id}")], document)
        }
    }
}

async fn run_create(global: &Global, args: &CreateArgs, out: &mut Output) -> Result<(), CliError> {
    let purpose = match (args.client, args.learner) {
        (Some(role), _) => TokenPurpose::Client(role.listed()),
        (None, _) if args.standby => TokenPurpose::Node(NodeRole::Standby),
        (None, true) => TokenPurpose::Node(NodeRole::Learner),
        (None, false) => TokenPurpose::Node(NodeRole::Voter),
    };
    let uses = if args.uses == 1 { "one use".to_owned() } else { format!("{} uses", args.uses) };
    let lasts_ms = units::millis(args.expires);
    if !(1..=TOKEN_TTL_MS_MAX).contains(&lasts_ms) {
        return Err(
            CliError::new(Code::Usage, "a token must be valid for 1 ms to 30 days").help("for example: --expires 1h")
        );
    }
    let is_backup = args.client == Some(AnyRole::Backup);
    let enrols = enrols(purpose, is_backup);
    let what = format!("{enrols}, {uses}, {}", exactly(lasts_ms));
    let document = json!({ "$type": "token", "enrols": enrols, "uses": args.uses, "expires_in_ms": lasts_ms });
    if args.dry_run {
        // Listing tokens needs the same role as creating them.
        session::connect(global).await?.access_lists().await?;
        return out.plan([format!("would create a token: {what}")], document);
    }
    let context = session::context(global)?;
    let client = session::connect(global).await?;
    let token = if is_backup {
        let (token, spec) = generate(&context, purpose, args.expires, args.uses);
        client.create_backup_token(spec).await.map_err(refused)?;
        token
    } else {
        create(&client, &context, purpose, args.expires, args.uses).await?
    };
    let seed = context.endpoints.first().map_or("HOST:PORT", String::as_str);
    let created = json!({ "token": token.reveal(), "id": token.id().to_string(), "join": seed });
    let next = [format!("{what}; on the new machine, run:"), format!("  outboard join {seed} {}", token.reveal())];
    out.conclude(token.reveal(), json::merged(document, created), &next)
}

/// What a token is for. Its purpose cannot name the role `backup`.
fn enrols(purpose: TokenPurpose, is_backup: bool) -> String {
    if is_backup { format!("client ({})", AnyRole::Backup) } else { purpose.to_string() }
}

/// Formats a time in the largest unit that needs no rounding.
fn exactly(milliseconds: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s"), (1, "ms")];
    let fits = units.into_iter().find(|(unit, _)| milliseconds.is_multiple_of(*unit));
    let (unit, name) = fits.expect("every number is a multiple of 1");
    format!("{}{name}", milliseconds / unit)
}

/// The role of a node that takes the place of this member.
pub(crate) async fn role_of_successor(client: &Client, old: &MemberInfo) -> Result<NodeRole, ClientError> {
    if old.state != MemberState::Learner {
        return Ok(NodeRole::Voter);
    }
    match client.standby_report().await {
        Ok(report) if report.is_standby(old.node) => Ok(NodeRole::Standby),
        // A node of an earlier release has no standbys.
        Ok(_) | Err(ClientError::Invalid(_)) => Ok(NodeRole::Learner),
        Err(error) => Err(error),
    }
}

/// Creates a token and registers it with the cluster.
pub(crate) async fn create(
    client: &Client,
    context: &Context,
    purpose: TokenPurpose,
    ttl: Duration,
    uses: u32,
) -> Result<Token, CliError> {
    let (token, spec) = generate(context, purpose, ttl, uses);
    client.create_token(spec).await.map_err(refused)?;
    Ok(token)
}

/// Returns a new token, and what the cluster stores of it.
fn generate(context: &Context, purpose: TokenPurpose, ttl: Duration, uses: u32) -> (Token, TokenSpec) {
    let token = Token::generate(purpose, context.credentials.authority_pin());
    let ttl_ms = units::millis(ttl);
    let spec = TokenSpec { id: token.id().0, verifier: token.public_key().0, purpose, ttl_ms, uses };
    (token, spec)
}

/// Converts a client error. For a conflict, the list of tokens shows the reason.
fn refused(error: ClientError) -> CliError {
    CliError::from(error).conflict_shown_by("token list")
}

async fn list(global: &Global, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let tokens = client.access_lists().await?.tokens;
    let backups = client.backup_lists().await?.tokens;
    let purpose = |token: &TokenInfo| enrols(token.purpose, backups.iter().any(|backup| backup.id == token.id));
    let document = |token: &TokenInfo| {
        json!({
            "id": TokenId(token.id).to_string(),
            "enrols": purpose(token),
            "uses_left": token.uses_left,
            "expires_in_ms": token.remaining_ms,
            "used_by": token.used_by,
        })
    };
    let row = |token: &TokenInfo| {
        let left = if token.remaining_ms == 0 { "expired".to_owned() } else { units::age(token.remaining_ms) };
        let used = if token.used_by.is_empty() { "-".to_owned() } else { token.used_by.join(", ") };
        [TokenId(token.id).to_string(), purpose(token), token.uses_left.to_string(), left, used]
    };
    let lines = table::titled(["TOKEN", "FOR", ">USES LEFT", "EXPIRES IN", "USED BY"], tokens.iter().map(row));
    out.report(lines, json!({ "$type": "tokens", "tokens": Vec::from_iter(tokens.iter().map(document)) }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lifetime_of_a_token_is_shown_exactly() {
        let told = |text: &str| exactly(units::parse_duration(text).expect("a duration").as_millis() as u64);
        for (typed, shown) in
            [("1h", "1h"), ("90m", "90m"), ("36h", "36h"), ("2d", "2d"), ("500ms", "500ms"), ("60s", "1m")]
        {
            assert_eq!(told(typed), shown);
        }
    }

    #[test]
    fn only_a_conflict_suggests_listing_the_tokens() {
        let help = |error| refused(error).help.unwrap_or_default();
        assert_eq!(help(ClientError::Conflict("there is no token".into())), "outboard token list");
        assert!(help(ClientError::Forbidden("a reader".into())).contains("client role"));
    }
}

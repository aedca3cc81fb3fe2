//! `debug bundle`: collects what a bug report needs into one file.
//!
//! The file contains no keys, values, certificates, tokens or names of clients. It is plain JSON,
//! so that its author can read it before sending it. A part that cannot be collected is replaced by
//! the reason, because a cluster with a problem often does not answer everything.

use std::path::PathBuf;
use std::time::Duration;

use crate::commands::{ask, show};
use crate::error::{CliError, Code, unwritable};
use crate::hint::hint;
use crate::input::address;
use crate::input::global::Global;
use crate::node::http;
use crate::output::{Output, json};
use crate::remote::session;
use crate::units;
use clap::{Args, Subcommand};
use outboard_client::{Client, ClientError};
use outboard_wire::client::EngineInfo;
use serde_json::{Value, json};

/// Subcommands of `debug`.
#[derive(Subcommand, Debug)]
pub(crate) enum DebugCommand {
    /// Collect what a bug report needs into one file, without keys, values and secrets
    Bundle(BundleArgs),
}

/// Arguments of `debug bundle`.
#[derive(Args, Debug)]
pub(crate) struct BundleArgs {
    /// Output file, or - for stdout
    #[arg(default_value = "outboard-debug.json")]
    file: PathBuf,
    /// Address of the status page of a node; repeat the flag for several nodes
    #[arg(long = "page", value_name = "HOST:PORT", default_value = "127.0.0.1:9410", value_parser = address::page)]
    pages: Vec<String>,
}

pub(crate) async fn run(global: &Global, command: DebugCommand, out: &mut Output) -> Result<(), CliError> {
    let DebugCommand::Bundle(args) = command;
    let own = session::context(global).ok().map(|context| context.cluster.to_string());
    let mut nodes = Vec::new();
    for page in &args.pages {
        nodes.push(node(page, own.as_deref(), global.timeout).await);
    }
    let cluster = match session::connect(global).await {
        Ok(client) => cluster(&client).await,
        Err(error) => error.document(),
    };
    let bundle = json!({
        "$type": "debug_bundle",
        "at_ms": units::now_ms(),
        "machine": machine(),
        "cluster": cluster,
        "nodes": nodes,
    });
    if args.file.as_os_str() == "-" {
        return out.document(&bundle);
    }
    std::fs::write(&args.file, format!("{bundle:#}\n")).map_err(|error| unwritable(&args.file, &error))?;
    hint!(
        "wrote {}; it has the names and addresses of your nodes, so read it before you publish it",
        args.file.display()
    );
    Ok(())
}

/// What the cluster reports to its clients.
async fn cluster(client: &Client) -> Value {
    let reason = |error: ClientError| CliError::from(error).document();
    let engine = |info: &EngineInfo| json::merged(json::engine(&info.engine), json!({ "active": info.active }));
    let engines = client.engines().await.map(|engines| Value::from_iter(engines.iter().map(engine)));
    json!({
        // Without the reasons why an engine has failed, which can contain keys.
        "status": match ask::status::collect(client, async || client.status().await).await {
            Ok((status, details)) => show::status::document(&status, &details),
            Err(error) => reason(error),
        },
        "engines": engines.unwrap_or_else(reason),
    })
}

/// What a node shows at its status page, unless it belongs to another cluster than `own`.
async fn node(page: &str, own: Option<&str>, timeout: Duration) -> Value {
    let reason = |error: CliError| error.document();
    let view = http::view(page, timeout).await;
    match (view.as_ref().ok().and_then(|view| view["cluster"].as_str()), own) {
        (Some(found), Some(own)) if found != own => {
            let text = format!("the node at {page} belongs to another cluster than {own}, and is left out");
            hint!("{text}; name the pages of your nodes with --page HOST:PORT");
            let left_out = reason(CliError::new(Code::Conflict, text));
            return json!({ "page": page, "status": left_out, "checks": left_out, "metrics": left_out });
        }
        (Some(found), None) => hint!("there is no context; the node at {page} belongs to {found}"),
        (Some(_), Some(_)) | (None, _) => {}
    }
    json!({
        "page": page,
        "status": view.unwrap_or_else(reason),
        "checks": http::get(page, "/readyz?verbose", timeout).await.map_or_else(reason, Value::from),
        "metrics": http::get(page, "/metrics", timeout).await.map_or_else(reason, Value::from),
    })
}

/// The machine on which this command runs, which is often that of a node.
fn machine() -> Value {
    let read = |path: &str| std::fs::read_to_string(path).ok().map(|text| text.trim().to_owned());
    let memory = read("/proc/meminfo").and_then(|text| text.lines().next().map(str::to_owned));
    json!({
        "version": env!("CARGO_PKG_VERSION"),
        "system": std::env::consts::OS,
        "architecture": std::env::consts::ARCH,
        "kernel": read("/proc/sys/kernel/osrelease"),
        "processors": std::thread::available_parallelism().ok().map(usize::from),
        "memory": memory,
        "load": read("/proc/loadavg"),
    })
}

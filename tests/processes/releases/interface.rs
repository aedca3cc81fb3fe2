//! Compares the interface of the program with that of each release: commands, flags, variables,
//! settings, error codes, exit codes, JSON fields, metrics and Redis commands.

use super::{RELEASES, fixture};
use crate::OUTBOARD;
use crate::monitoring::get;
use outboard_tests::{Cluster, Program, Reply, free_addresses, read, wait_for, write_file};
use outboard_wire::hooks::Hook;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::SocketAddr;

/// The items of an interface, each with what is promised about it, such as the type of a field.
type Interface = BTreeMap<String, String>;

/// What is promised about an item of which only the name matters, or a field that was null.
const ANY: &str = "any";

/// The command lines whose exit codes and JSON fields are compared, in the order in which they run.
/// `TMP` is a directory. `NODE`, `FREE` and `PAGE` are addresses. `TOKEN` and `ID` belong to the
/// last token. `with ENGINE` replaces the cluster by a new one that has one node.
const COMMAND_LINES: &[&str] = &[
    "status",
    "explain OB4001",
    "config show",
    "redis user ana",
    "put color blue",
    "put --hex ff ff",
    "get color",
    "get --hex ff",
    "get nothing",
    "get",
    "scan",
    "scan --values",
    "call EXISTS color",
    "call NOTHING",
    "del nothing",
    "import - --format tsv",
    "shell --exec :status",
    "bench put --requests 10 --clients 1 --connections 1",
    "engine inspect kv",
    "engine inspect TMP/nothing.wasm",
    "engine push kv",
    "engine upgrade kv --dry-run",
    "engine upgrade kv",
    "engine list",
    "engine status",
    "engine finalize",
    "engine history",
    "engine remove kv-basic",
    "engine upgrade 0000ffff",
    "put color red --if-absent",
    "put color red --if-value blue",
    "export TMP/export.jsonl",
    "backup save TMP/backup",
    "backup verify TMP/backup",
    "backup restore TMP/backup --data-dir TMP/restored --listen FREE",
    "debug bundle - --page PAGE",
    LISTENERS,
    "token create --dry-run",
    "token create --client reader",
    "join NODE TOKEN --name ana -c TMP/ana.toml",
    "token list",
    "token revoke ID",
    "client list",
    "client role ana writer",
    "client revoke ana",
    "time show",
    "time step-back --dry-run",
    "leader transfer --dry-run",
    "leader transfer",
    "member list",
    "member demote n3 --dry-run --force",
    "member add n4=FREE --learner --out TMP/n4",
    "member promote n9",
    "member remove n4 --force",
    "cluster init --nodes n1=FREE --out TMP/other",
    "cluster init --nodes n1=FREE --out TMP/other2 --dry-run",
    "cluster renew TMP/other/admin.toml --ca TMP/other/n1/ca",
    "cluster authority create TMP/other/admin.toml --out TMP/authority",
    "cluster authority trust TMP/other/admin.toml --ca TMP/authority",
    "cluster authority switch TMP/other/admin.toml --ca TMP/authority",
    "cluster authority finish TMP/other/admin.toml --ca TMP/authority",
    "start --data-dir TMP/cluster/n1",
    STOP,
    "get color --timeout 100ms",
    "recover plan TMP/cluster/n1",
    "recover apply TMP/cluster/n1 --dry-run",
    "explain OB0000",
    "with redis",
    "redis user bo --keys bo:*",
    "limits set fuel 60s --dry-run",
    "limits set fuel 60s",
    "limits",
    "limits reset",
    "limits fit 512MiB --dry-run",
    "token create --client backup",
    FOLLOW,
    "backup verify TMP/archive",
    "backup log TMP/archive --command set",
    "backup restore TMP/archive --data-dir TMP/restored --dry-run",
    "backup list",
    "backup forget nothing --dry-run",
    "redis acl setuser app ~app:* +get",
    "redis acl getuser app",
    "redis acl list",
    "redis acl cat",
    "redis acl genpass",
    "redis acl dryrun app get app:1",
    "redis acl dryrun app get other",
    "redis acl log",
    "redis acl load -",
    "redis acl deluser app",
    "audit --action acl",
    "with redis-stack",
    "call FT.CREATE books SCHEMA title TEXT",
    "trigger list",
    "trigger rebuild search books --dry-run",
    "trigger rebuild search",
    "trigger rebuild nothing",
    "with chores",
    "call LATER tomorrow 86400000 PILE 1",
    "timer list",
    "timer cancel --all --dry-run",
    "timer cancel --all --yes",
    "with stock",
    "call ADD ana a1",
    "table list",
    "table describe items",
    "table describe nothing",
    "table scan items --by owner ana",
    "table get items --by code a1",
    "table get items 99",
    "table get item_ids",
    "export TMP/rows.jsonl",
    "import TMP/rows.jsonl",
    "with chaos",
    "call LOGSPAM k 1 1",
    "engine logs --no-follow",
    "with kv-basic",
    "engine extract kv TMP/kv.wasm",
    "engine upgrade TMP/kv.wasm --trial 0",
    "engine rollback",
    "engine abort",
    "member address n1 FREE --dry-run",
    "member replace n9 --out TMP/n9",
    "cluster admin TMP/cluster/n1",
];

/// Stands for the moment at which the listeners are asked.
const LISTENERS: &str = "listeners";
/// Stands for the moment at which all nodes are killed.
const STOP: &str = "stop";
/// Stands for `backup follow TMP/archive`, which runs until it is stopped.
const FOLLOW: &str = "follow";

#[test]
fn the_interface_of_every_release_is_kept() {
    // Where two releases contradict each other, the later one stands.
    let mut promised = Interface::new();
    for release in RELEASES {
        let text = read(fixture(release, "interface.txt"));
        let items = text.lines().map(|line| line.rsplit_once(" = ").unwrap_or((line, ANY)));
        promised.extend(items.map(|(item, promise)| (item.to_owned(), promise.to_owned())));
    }
    let present = describe(OUTBOARD);
    let broken = |(item, promise): (&String, &String)| match present.get(item) {
        None => Some(format!("{item}: is gone")),
        Some(found) if found != promise && promise != ANY => Some(format!("{item}: was {promise}, is {found}")),
        Some(_) => None,
    };
    let broken: Vec<String> = promised.iter().filter_map(broken).collect();
    assert!(broken.is_empty(), "promises of a release are broken:\n{}", broken.join("\n"));
}

#[test]
#[ignore = "writes a fixture: see tests/fixtures/releases/README.md"]
fn record_manually() {
    let release = std::env::var("RELEASE").expect("RELEASE is the name of the release");
    let program = std::env::var("PROGRAM").expect("PROGRAM is the path of its program");
    // Whatever depends on timing is no promise.
    let mut interface = describe(&program);
    for other in [describe(&program), describe(&program)] {
        interface.retain(|item, promise| other.get(item) == Some(promise));
    }
    let line = |(item, promise)| if promise == ANY { format!("{item}\n") } else { format!("{item} = {promise}\n") };
    let text: String = interface.into_iter().map(line).collect();
    write_file(fixture(&release, "interface.txt"), text);
}

/// Runs a cluster of this program, and lists what it offers.
fn describe(program: &str) -> Interface {
    let mut interface = Interface::new();
    let pages = free_addresses(3);
    let mut cluster = Cluster::create(program, 3).with_redis().with_arguments(["--engine", "kv-basic"]);
    for (n, page) in (1..).zip(&pages) {
        cluster.set_environment(n, vec![("OUTBOARD_HTTP".into(), page.to_string())]);
    }
    cluster.start_all();
    add_help(&mut interface, cluster.program(), &[]);
    for code in cluster.run(["explain", "-o", "jsonl"]).ok().documents() {
        interface.insert(format!("error {}", text(&code["code"])), format!("exit {}", code["exit"]));
    }
    for setting in cluster.run(["config", "show", "-o", "jsonl"]).ok().documents() {
        interface.insert(format!("setting {}", text(&setting["key"])), ANY.into());
    }

    let [free, page] = [free_addresses(1)[0], pages[0]].map(|address| address.to_string());
    let mut token = Value::Null;
    for &line in COMMAND_LINES {
        if line == LISTENERS {
            add_listeners(&mut interface, &cluster, &pages);
            continue;
        }
        if line == STOP {
            cluster.kill_all();
            continue;
        }
        if line == FOLLOW {
            add_archive(&mut interface, &cluster);
            continue;
        }
        if let Some(engine) = line.strip_prefix("with ") {
            cluster = single_node(program, engine);
            if engine.starts_with("redis") {
                add_redis_commands(&mut interface, &format!("redis [engine {engine}]"), &cluster);
            }
            continue;
        }
        let folder = cluster.folder().display().to_string();
        // These commands show or need what all nodes have applied.
        if ["status", "engine", "debug", "join", "leader", "member list"].iter().any(|name| line.starts_with(name)) {
            wait_for("a settled cluster", || is_settled(&cluster).then_some(()));
        }
        let argument = |word: &str| match word {
            "TOKEN" => text(&token["token"]).to_owned(),
            "ID" => text(&token["id"]).to_owned(),
            "NODE" => cluster.address(1).to_string(),
            "PAGE" => page.clone(),
            _ => word.replace("FREE", &free).replace("TMP", &folder),
        };
        let arguments = ["-o", "jsonl"].into_iter().chain(line.split(' ')).map(argument);
        // A joining client saves its context under the name that `-c` gives.
        let result = match line.starts_with("join") {
            true => cluster.program().run(arguments),
            false => cluster.run_with_input(arguments, b"key\tvalue of some length\n"),
        };
        // The release does not have this command, or this flag.
        if result.stderr.contains("unrecognized subcommand") || result.stderr.contains("unexpected argument") {
            continue;
        }
        interface.insert(format!("exit [{line}]"), format!("{}", result.code.expect("no signal ends the program")));
        let documents = result.text().lines().chain(result.stderr.lines());
        for document in documents.filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
            add_fields(&mut interface, &format!("json [{line}] {}", text(&document["$type"])), &document);
            if document["token"].is_string() {
                token = document;
            }
        }
    }
    interface
}

fn single_node(program: &str, engine: &str) -> Cluster {
    let cluster = Cluster::create(program, 1).with_redis();
    let engine = match engine {
        "stock" => cluster.engine_file(engine, outboard_test_engines::STOCK),
        "chaos" => cluster.engine_file(engine, outboard_test_engines::CHAOS),
        "chores" => cluster.engine_file(engine, outboard_test_engines::CHORES),
        "redis-stack" => crate::redis_stack().to_owned(),
        _ => engine.to_owned(),
    };
    let cluster = cluster.with_engine(&engine).started();
    wait_for("a settled cluster", || is_settled(&cluster).then_some(()));
    cluster
}

fn is_settled(cluster: &Cluster) -> bool {
    let status = cluster.run(["status", "-o", "json"]);
    status.code == Some(0) && {
        let status = status.document();
        let nodes = status["nodes"].as_array().expect("there is a list of nodes");
        let is_ready =
            |node: &Value| node["status"]["applied"] == status["commit"] && node["status"]["engine"].is_object();
        (nodes.len() == 1 || status["state"]["comparison"] == "equal") && nodes.iter().all(is_ready)
    }
}

/// Adds the flags of a command, their values and variables, and the same for its subcommands.
fn add_help(interface: &mut Interface, program: &Program, command: &[&str]) {
    let help = program.run(command.iter().chain(&["--help"])).ok();
    let name = ["outboard"].iter().chain(command).copied().collect::<Vec<_>>().join(" ");
    interface.insert(format!("command {name}"), ANY.into());
    // An entry begins near the margin. Its description is indented further.
    let mut entries: Vec<(&str, String)> = Vec::new();
    let mut heading = "";
    for line in help.text().lines() {
        match line.len() - line.trim_start().len() {
            0 if line.is_empty() => {}
            0 => heading = line,
            2 | 6 => entries.push((heading, line.trim().to_owned())),
            _ => entries.last_mut().into_iter().for_each(|(_, entry)| *entry += &format!("\n{}", line.trim())),
        }
    }
    for (heading, entry) in &entries {
        let head = entry.split(['\n']).next().and_then(|line| line.split("  ").next()).unwrap_or_default();
        match *heading {
            "Commands:" if head != "help" => add_help(interface, program, &[command, &[head]].concat()),
            "Global options:" if command.is_empty() => add_option(interface, &name, head, entry),
            "Options:" | "Arguments:" => add_option(interface, &name, head, entry),
            _ => {}
        }
    }
}

/// `head` is like `-o, --output <OUTPUT>`, and `entry` is all the help about it.
fn add_option(interface: &mut Interface, command: &str, head: &str, entry: &str) {
    let words = || head.split([' ', ',']).map(|word| word.trim_end_matches('.'));
    let kind = if head.contains('<') { "value" } else { "switch" };
    for flag in words().filter(|word| word.starts_with('-') && !matches!(*word, "-h" | "--help")) {
        interface.insert(format!("flag {command} {flag}"), kind.into());
    }
    let flag = words().find(|word| word.starts_with("--")).unwrap_or("ARGUMENT");
    let flowing = entry.replace('\n', " ");
    let bracket = |label: &str| flowing.split_once(label).and_then(|(_, rest)| rest.split([']', '=']).next());
    if let Some(variable) = bracket("[env: ") {
        interface.insert(format!("variable {command} {flag}"), variable.into());
    }
    let listed = entry.lines().filter_map(|line| line.strip_prefix("- ")?.split(':').next());
    let listed = listed.filter(|value| !value.contains(' '));
    for value in listed.chain(bracket("[possible values: ").into_iter().flat_map(|values| values.split(", "))) {
        interface.insert(format!("value {command} {flag} {value}"), ANY.into());
    }
}

/// Adds what the listeners for Redis and HTTP offer, and the output of `watch`.
fn add_listeners(interface: &mut Interface, cluster: &Cluster, pages: &[SocketAddr]) {
    wait_for("a settled cluster", || is_settled(cluster).then_some(()));
    add_redis_commands(interface, "redis", cluster);
    if interface.contains_key("command outboard watch") {
        let watch = cluster.spawn(["watch", "color", "--values", "-o", "jsonl"]);
        let change = wait_for("a change", || {
            cluster.run(["put", "color", "green"]).ok();
            serde_json::from_str::<Value>(watch.stdout_text().split_once('\n')?.0).ok()
        });
        add_fields(interface, "json [watch] change", &change);
    }
    // These appear once the engine has counted the keys, and once a node has noted the backup.
    let late = ["metric outboard_keys", "metric outboard_backup_time_seconds"];
    wait_for(&late.join(" and "), || {
        add_pages(interface, pages);
        late.iter().all(|item| interface.contains_key(*item)).then_some(())
    });
}

fn add_pages(interface: &mut Interface, pages: &[SocketAddr]) {
    for page in pages {
        let (Some((_, metrics)), Some((_, status))) = (get(*page, "/metrics"), get(*page, "/status")) else { continue };
        add_fields(interface, "json [/status] ", &serde_json::from_str(&status).expect("the page is JSON"));
        for line in metrics.lines() {
            if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
                interface.insert(format!("metric {name}"), kind.into());
            } else if let Some((name, labels)) = line.split_once('{').filter(|_| !line.starts_with('#')) {
                for (label, _) in labels.split("\",").filter_map(|label| label.split_once('=')) {
                    interface.insert(format!("label {name} {label}"), ANY.into());
                }
            }
        }
    }
}

fn add_redis_commands(interface: &mut Interface, prefix: &str, cluster: &Cluster) {
    let Reply::Array(commands) = cluster.redis_client(1).call(["COMMAND", "LIST"]) else { panic!("it is a list") };
    for command in commands {
        let Reply::Bulk(name) = command else { panic!("a name is a string") };
        interface.insert(format!("{prefix} {}", String::from_utf8_lossy(&name)), ANY.into());
    }
    // Earlier releases have listed the commands of hooks, so clients can still call them.
    for name in Hook::all().map(|hook| hook.command().to_lowercase()) {
        let reply = cluster.redis_client(1).call([&name]);
        if !matches!(reply, Reply::Error(text) if text.starts_with("ERR unknown command")) {
            interface.insert(format!("{prefix} {name}"), ANY.into());
        }
    }
}

/// Writes an archive with a base and one later write, and adds the output of `backup follow`.
fn add_archive(interface: &mut Interface, cluster: &Cluster) {
    let archive = cluster.folder().join("archive").display().to_string();
    let follower = cluster.spawn(["backup", "follow", &archive, "-o", "jsonl"]);
    for kind in ["archive_base", "archive_following"] {
        let document = wait_for(kind, || {
            follower.stdout_text().lines().flat_map(serde_json::from_str::<Value>).find(|line| line["$type"] == kind)
        });
        add_fields(interface, &format!("json [backup follow] {kind}"), &document);
    }
    cluster.run(["put", "color", "magenta"]).ok();
    wait_for("the write in the archive", || {
        cluster.run(["backup", "log", &archive, "--command", "set"]).text().contains("color").then_some(())
    });
    follower.interrupt();
    follower.finish();
}

/// Adds the path and the type of a value and of everything in it.
fn add_fields(interface: &mut Interface, path: &str, value: &Value) {
    let kind = match value {
        Value::Null => ANY,
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        // The samples of the status page depend on timing.
        Value::Array(_) if path.contains(".history.") => "array",
        Value::Array(items) => {
            items.iter().for_each(|item| add_fields(interface, &format!("{path}[]"), item));
            "array"
        }
        Value::Object(fields) => {
            let fields = fields.iter().filter(|(name, _)| *name != "$type");
            fields.for_each(|(name, field)| add_fields(interface, &format!("{path}.{name}"), field));
            "object"
        }
    };
    if kind != ANY || !interface.contains_key(path) {
        interface.insert(path.to_owned(), kind.into());
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

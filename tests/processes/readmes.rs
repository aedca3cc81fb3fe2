//! Runs the command lines in the manual, and compares what they print with what the page shows.
//!
//! Numbers and durations may differ. Ports and directories are replaced, so that tests can run in
//! parallel.

use crate::OUTBOARD;
use outboard_tests::{
    CommandResult, Program, Running, free_addresses, occupy_default_port, read, require_program, temp_dir, wait_for,
};
use std::path::Path;

/// A command line on a page, and the output that the page shows for it.
pub(crate) struct Example {
    /// The name before the `$`. It is empty if the page does not distinguish machines.
    host: String,
    pub(crate) line: String,
    pub(crate) output: Vec<String>,
}

/// Returns the examples of the first `console` block of a page that contains `text`.
pub(crate) fn examples(page: &str, text: &str) -> Vec<Example> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(page);
    let page = read(path);
    let mut blocks = page.split("```console\n").skip(1).map(|block| block.split("```").next().unwrap_or_default());
    let block = blocks.find(|block| block.contains(text)).expect("the page has this example").replace("\\\n", " ");
    let mut examples: Vec<Example> = Vec::new();
    for line in block.lines() {
        match line.split_once("$ ") {
            Some((host, command)) if !host.contains(' ') => {
                let line = command.split("  #").next().unwrap_or_default().trim_end().to_owned();
                examples.push(Example { host: host.to_owned(), line, output: Vec::new() });
            }
            _ => examples.last_mut().expect("a block begins with a command").output.push(line.to_owned()),
        }
    }
    examples
}

/// Replaces numbers by `#`, and numbers with a unit of time by `# s`.
pub(crate) fn without_numbers(text: &str) -> String {
    let mut shown = String::new();
    for part in text.split_inclusive(|character: char| !character.is_ascii_digit() && !".,".contains(character)) {
        let digits = part.trim_start_matches(|character: char| character.is_ascii_digit() || ".,".contains(character));
        let has_number = part[..part.len() - digits.len()].contains(|character: char| character.is_ascii_digit());
        shown.push_str(if has_number { "#" } else { &part[..part.len() - digits.len()] });
        shown.push_str(digits);
    }
    shown.replace("# ms", "# s").replace("# µs", "# s")
}

/// A machine in an example: a shell with its own home directory.
struct Host(Program);

impl Host {
    fn new(home: &Path) -> Host {
        std::fs::create_dir_all(home).expect("the directory can be created");
        Host(Program::new("/bin/sh", home))
    }

    fn start(&self, settings: &str, line: &str) -> Running {
        let line = line.strip_prefix("outboard ").expect("the example runs outboard");
        self.0.spawn(["-c", &format!("{settings} exec {OUTBOARD} {line}")])
    }

    #[track_caller]
    fn check(&self, example: &Example) {
        let result = self.start("", &example.line).finish().ok();
        if !example.output.is_empty() {
            assert_eq!(without_numbers(result.text()), without_numbers(&example.output.join("\n")), "{}", example.line);
        }
    }
}

fn check_demo(text: &str) {
    occupy_default_port();
    let home = temp_dir();
    for mut example in examples("host/docs/getting-started/demo.md", text) {
        example.line = example.line.replace("cargo run --", "outboard");
        Host::new(home.path()).check(&example);
    }
}

#[test]
fn the_job_queue_of_the_demo_survives_a_killed_leader() {
    check_demo("blmove");
}

#[test]
fn the_upgrade_of_the_demo_prints_what_the_page_shows() {
    check_demo(":upgrade");
}

#[test]
fn the_cluster_in_the_readme_starts_and_serves() {
    let home = temp_dir();
    let addresses = free_addresses(4).into_iter().map(|address| address.to_string()).collect::<Vec<_>>();
    let hosts = ["host1", "host2"].map(|name| Host::new(&home.path().join(name)));
    let data_dir = home.path().join("data").display().to_string();
    let mut nodes = Vec::new();
    let mut join = None;
    for example in examples("README.md", "host2$") {
        let host = usize::from(example.host == "host2");
        let line = example.line.replace("/var/lib/outboard", &data_dir).replace("127.0.0.1:6379", &addresses[2 + host]);
        let settings = format!("unset OUTBOARD_ENGINE; OUTBOARD_LISTEN={}", addresses[host]);
        if line.starts_with("outboard start ") {
            nodes.push(hosts[host].start(&settings, &line));
            wait_for("the node to start", || nodes[0].stderr_text().contains("listens on").then_some(()));
        } else if line.starts_with("outboard token create") {
            let created = hosts[host].start("", &line).finish().ok();
            join =
                created.stderr.lines().map(str::trim).find(|line| line.starts_with("outboard join")).map(str::to_owned);
        } else if let Some(flags) = line.strip_prefix("outboard join host1:4410 obt1_…") {
            // The page shows the command that `token create` has printed.
            nodes.push(hosts[host].start(&settings, &(join.take().expect("the page creates a token first") + flags)));
            wait_for("the second node to become a voter", || {
                let members = hosts[0].start("", "outboard member list").finish().ok();
                members.text().contains("voter").then_some(())
            });
        } else {
            hosts[host].check(&Example { line, ..example });
        }
    }
    assert_eq!(nodes.len(), 2, "the page starts two nodes");
    assert!(addresses[2..].iter().all(|it| std::net::TcpStream::connect(it).is_ok()), "both serve Redis clients");
    let status = hosts[0].start("", "outboard status -o json").finish().document();
    assert_eq!(status["engine"]["name"], "redis", "{status}");
}

/// Replaces hashes and ids, which are different each time.
fn without_ids(text: &str) -> String {
    let is_hash = |word: &str| word.len() >= 8 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    let word = |word: &str| {
        let inner = word.trim_matches(['(', ')']);
        let is_id = is_hash(inner) || inner.starts_with("c-");
        if is_id { word.replace(inner, "ID") } else { word.to_owned() }
    };
    text.split(' ').map(|part| part.split('\n').map(word).collect::<Vec<_>>().join("\n")).collect::<Vec<_>>().join(" ")
}

#[test]
fn the_backup_in_the_readme_is_saved_restored_and_exported() {
    let home = temp_dir();
    let host = Host::new(home.path());
    let in_home = |name: &str| home.path().join(name).display().to_string();
    let address = free_addresses(1)[0];
    let start = format!("outboard start --data-dir {} --listen {address}", in_home("n1"));
    let node = host.start("unset OUTBOARD_ENGINE;", &start);
    wait_for("the node to start", || node.stderr_text().contains("listens on").then_some(()));
    // The export shows the keys that the example of the backup has written.
    let export = examples("host/docs/using/export.md", "outboard export users");
    for example in examples("host/docs/operating/backups.md", "backup save").into_iter().chain(export) {
        let with_paths = |text: &str| {
            let text =
                text.replace("nightly.obk", &in_home("nightly.obk")).replace("users.jsonl", &in_home("users.jsonl"));
            text.replace("--data-dir new", &format!("--data-dir {}", in_home("new")))
                .replace("in new", &format!("in {}", in_home("new")))
        };
        let result = host.start("", &with_paths(&example.line)).finish().ok();
        let expected = with_paths(&example.output.join("\n"));
        let shown = |text: &str| without_numbers(&without_ids(text));
        assert!(expected.is_empty() || shown(result.text()) == shown(&expected), "{}: {result}", example.line);
    }
}

#[test]
fn a_cluster_that_is_created_offline_starts_and_serves() {
    let home = temp_dir();
    let host = Host::new(home.path());
    let addresses = free_addresses(3);
    let mut nodes = Vec::new();
    for mut example in examples("host/docs/operating/cluster.md", "cluster init") {
        for (number, address) in addresses.iter().enumerate() {
            example.line = example.line.replace(&format!("127.0.0.1:441{number}"), &address.to_string());
        }
        example.line = example.line.replace("./cluster", &home.path().join("cluster").display().to_string());
        match example.line.strip_suffix(" &") {
            Some(line) => nodes.extend(["n1", "n2", "n3"].map(|node| host.start("", &line.replace("n1", node)))),
            None => host.check(&example),
        }
    }
    assert_eq!(nodes.len(), 3, "the page starts three nodes");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_tour_leads_from_nothing_to_a_rolling_upgrade() {
    require_program("curl", "curl");
    let home = temp_dir();
    let blocks = ["--out tour", "save tour.obk", ">changes", "ends the tour"];
    let tour: Vec<Example> =
        blocks.into_iter().flat_map(|text| examples("host/docs/getting-started/tour.md", text)).collect();
    let mut script = script_of(&tour, "cd; export OUTBOARD_DISK_RESERVE=0 OUTBOARD_TIMEOUT=2m no_proxy=127.0.0.1");
    for (port, free) in [":4411", ":4412", ":4413", ":4414", ":9411", ":6381"].into_iter().zip(free_addresses(6)) {
        script = script.replace(port, &format!(":{}", free.port()));
    }
    // If a command hangs, `timeout` also ends the nodes.
    assert_printed(&tour, &Program::new("timeout", home.path()).run(["110", "bash", "-c", &script]).ok());
}

/// A script for bash that runs `setup` and then these examples. It kills its jobs at its end.
pub(crate) fn script_of(examples: &[Example], setup: &str) -> String {
    let programs = Path::new(OUTBOARD).parent().expect("the program is in a directory").display();
    let lines: String = examples.iter().map(|example| format!("{}\necho @end\n", example.line)).collect();
    format!("set -e; PATH='{programs}':$PATH; trap 'kill -9 $(jobs -pr) || true' EXIT\n{setup}\n{lines}")
}

/// Compares the output of such a script with the page. Returns what follows the last example.
pub(crate) fn assert_printed<'a>(examples: &[Example], result: &'a CommandResult) -> &'a str {
    let printed: Vec<&str> = result.text().split("@end").map(str::trim).collect();
    assert_eq!(printed.len(), examples.len() + 1, "{result}");
    for (example, printed) in examples.iter().zip(&printed).filter(|(example, _)| !example.output.is_empty()) {
        assert_eq!(without_numbers(printed), without_numbers(&example.output.join("\n")), "{}", example.line);
    }
    printed[examples.len()]
}

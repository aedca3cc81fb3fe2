//! The packages, and the guides of the manual that need a machine with ports of its own.

use super::network::{Machine, Network};
use super::{packaging, read, utf8};
use crate::OUTBOARD;
use crate::readmes::{assert_printed, examples, script_of};
use outboard_tests::{CommandResult, TEST_TIMEOUT, assert_no_dead_link, root, wait_for};

const DEMO: &str = "demo --engine redis --nodes 1 --exec 'set a 1'";

#[test]
#[ignore = "needs outside programs"]
fn outside_the_manual_leads_from_the_package_to_three_nodes_with_the_data_of_a_redis() {
    let network = Network::create(&["dpkg-deb", "redis-server", "redis-cli"]);
    let machine = &network.hub;
    let script = packaging("package");
    let stack = crate::redis_stack();
    // Compressing a debug build would take long.
    let fast = "DPKG_DEB_COMPRESSOR_TYPE=none GZIP=-1";
    // On a busy machine, compiling engines takes minutes.
    let patiently = |script: &str| machine.spawn(["sh", "-ec", script]).finish_within(4 * TEST_TIMEOUT).ok();
    let built = patiently(&format!("{fast} '{}' --program '{OUTBOARD}' --out .", utf8(&script)));
    let [tarball, deb] = built.text().lines().collect::<Vec<_>>()[..] else { panic!("{built}") };
    machine.sh(&format!("dpkg-deb --field {deb} Depends | grep -w ca-certificates"));
    // `.ci/run` installs this copy in the system.
    machine.sh(&format!("cp {deb} '{}/outboard.deb'", env!("CARGO_TARGET_TMPDIR")));
    let page = read(packaging("../../docs/getting-started/installing.md"));
    assert!(page.contains(&format!("outboard_{}_", env!("CARGO_PKG_VERSION"))), "the page names another version");
    machine.sh(&format!(
        "mkdir -p local root/var/lib/dpkg; touch root/var/lib/dpkg/status
        tar -xzf {tarball} -C local --strip-components 1
        dpkg --root=\"$PWD/root\" --log=dpkg.log --force-depends --force-script-chrootless --install {deb}"
    ));
    for (prefix, program) in [("local", "/usr/local/bin/outboard"), ("root/usr", "/usr/bin/outboard")] {
        let unit = read(machine.home().join(prefix).join("lib/systemd/system/outboard.service"));
        assert!(unit.contains(&format!("\nExecStart={program} start")), "{unit}");
        let unit = read(machine.home().join(prefix).join("lib/systemd/system/outboard-backup.service"));
        assert!(unit.contains(&format!("\nExecStart={program} backup follow")), "{unit}");
        machine.sh(&format!(
            "cd {prefix}; bin/outboard --version; zgrep -q data..dir share/man/man1/outboard-start.1.gz
            grep -q import share/bash-completion/completions/outboard
            ls lib/systemd/system/outboard-user@.service share/zsh/*/_outboard share/fish/*/outboard.fish"
        ));
        assert_no_dead_link(&machine.home().join(prefix));
        machine.sh(&format!(
            "cd {prefix}/share/doc/outboard; diff -r manual '{}/host/docs'
            ls copyright monitoring/alerts.yml monitoring/dashboard.json
            for name in wasmtime redb serde_json_path Microsoft BoringSSL; do grep -q $name third-party-notices.txt; done",
            root().display()
        ));
    }
    // Neither program compiles its engine, unless others could have changed the package's files.
    let compiles = |prefix: &str| {
        let demo = patiently(&format!("OUTBOARD_LOG=info {prefix}/bin/outboard {DEMO} 2>&1"));
        demo.text().contains("compiling an engine")
    };
    assert_eq!(["local", "root/usr"].map(compiles), [false, false]);
    let inspect = |prefix: &str| format!("{prefix}/bin/outboard engine inspect {stack}");
    machine.sh(&inspect("local"));
    machine.sh("chmod o+w local/lib/outboard/*");
    machine.spawn(["sh", "-c", &inspect("local")]).finish().assert_stderr(["writable by nobody else"]);
    assert!(compiles("local"));
    assert_eq!(machine.sh("stat -c %a root/etc/default/outboard").text(), "600", "it may hold a token");

    // The machine has its own ports, so the commands run exactly as the page has them.
    let _redis = machine.spawn(["redis-server", "--bind", "127.0.0.1", "--save", ""]);
    wait_for("Redis", || (machine.spawn(["redis-cli", "ping"]).finish().code == Some(0)).then_some(()));
    machine.sh("redis-cli hset user:42 name Ana; redis-cli rpush jobs mail invoice; redis-cli set session 7 ex 3600");
    let steps = examples("host/docs/using/migrating-from-redis.md", "import --from");
    let script = script_of(&steps, "PATH=$PWD/root/usr/bin:$PATH; unset OUTBOARD_ENGINE")
        // There is nobody to press Enter.
        .replace("--follow", "--follow --switch")
        + "for n in 1 2 3; do redis-cli -p 638$n lindex jobs 1; redis-cli -p 638$n persist session; done";
    assert_eq!(assert_printed(&steps, &run(machine, &script)), "invoice\n1\ninvoice\n0\ninvoice\n0");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_guides_set_up_tls_replace_a_node_and_restore_a_moment() {
    let network = Network::create(&["openssl", "redis-cli"]);
    let page = read(packaging("../../docs/operating/cluster.md"));
    let credentials: String = page.split("```sh").skip(1).take(2).flat_map(|rest| rest.split("```").next()).collect();
    let blocks = [
        ("cluster", "secure="),
        ("replacing-a-node", "--out n2"),
        ("point-in-time-recovery", "grep flushall"),
        ("point-in-time-recovery", "--restore-until 28"),
    ];
    let steps: Vec<_> =
        blocks.iter().flat_map(|(page, text)| examples(&format!("host/docs/operating/{page}.md"), text)).collect();
    let find = "outboard backup log archive --command flushall";
    let script = script_of(&steps, &format!("export TZ=CET-1; {credentials}"))
        .replace("redis-cli ", "redis-cli --no-raw ")
        .replace("until 28", &format!("until $({find} | awk '{{ print $1 - 1; exit }}')"));
    assert_printed(&steps, &run(&network.hub, &script));
}

fn run(machine: &Machine, script: &str) -> CommandResult {
    // If a command hangs, `timeout` also ends the nodes.
    machine.spawn(["timeout", "230", "bash", "-c", script]).finish_within(2 * TEST_TIMEOUT).ok()
}

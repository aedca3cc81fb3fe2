//! The packages, and the README's way from them to three nodes with the data of a Redis server.

use super::network::Network;
use super::{packaging, read, utf8};
use crate::OUTBOARD;
use crate::readmes::{examples, without_numbers};
use outboard_tests::{TEST_TIMEOUT, assert_no_dead_link, root, wait_for};

const DEMO: &str = "demo --engine redis --nodes 1 --exec 'set a 1'";

#[test]
#[ignore = "needs outside programs"]
fn outside_the_readme_leads_from_the_package_to_three_nodes_with_the_data_of_a_redis() {
    let network = Network::create(&["dpkg-deb", "redis-server", "redis-cli"]);
    let machine = &network.hub;
    let script = packaging("package");
    // Compressing a debug build would take long.
    let fast = "DPKG_DEB_COMPRESSOR_TYPE=none GZIP=-1";
    // On a busy machine, compiling engines takes minutes.
    let patiently = |script: &str| machine.spawn(["sh", "-ec", script]).finish_within(4 * TEST_TIMEOUT).ok();
    let built = patiently(&format!("{fast} '{}' --program '{OUTBOARD}' --out .", utf8(&script)));
    let [tarball, deb] = built.text().lines().collect::<Vec<_>>()[..] else { panic!("{built}") };
    let page = read(packaging("../../../README.md"));
    assert!(page.contains(&format!("outboard_{}_", env!("CARGO_PKG_VERSION"))), "the README names another version");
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
            for name in wasmtime redb Microsoft BoringSSL; do grep -q $name third-party-notices.txt; done",
            root().display()
        ));
    }
    // Neither program compiles its engine, unless others could have changed the package's files.
    let compiles = |prefix: &str| {
        let demo = patiently(&format!("OUTBOARD_LOG=info {prefix}/bin/outboard {DEMO} 2>&1"));
        demo.text().contains("compiling an engine")
    };
    assert_eq!(["local", "root/usr"].map(compiles), [false, false]);
    machine.sh("chmod o+w local/lib/outboard/*");
    assert!(compiles("local"));
    assert_eq!(machine.sh("stat -c %a root/etc/default/outboard").text(), "600", "it may hold a token");

    // The machine has its own ports, so the commands run exactly as the page has them.
    let _redis = machine.spawn(["redis-server", "--bind", "127.0.0.1", "--save", ""]);
    wait_for("Redis", || (machine.spawn(["redis-cli", "ping"]).finish().code == Some(0)).then_some(()));
    machine.sh("redis-cli hset user:42 name Ana; redis-cli rpush jobs mail invoice; redis-cli set session 7 ex 3600");
    let steps = examples("README.md", "import --from");
    let mut script = "set -e; PATH=$PWD/root/usr/bin:$PATH; trap 'kill -9 $(jobs -pr) || true' EXIT\n".to_owned();
    script.push_str("unset OUTBOARD_ENGINE\n");
    for step in &steps {
        // There is nobody to press Enter.
        script.push_str(&format!("{}\necho @end\n", step.line.replace("--follow", "--follow --switch")));
    }
    script.push_str("for n in 1 2 3; do redis-cli -p 638$n lindex jobs 1; redis-cli -p 638$n persist session; done");
    // If a command hangs, `timeout` also ends the nodes.
    let result = machine.spawn(["timeout", "230", "bash", "-c", &script]).finish_within(2 * TEST_TIMEOUT).ok();
    let printed: Vec<&str> = result.text().split("@end").map(str::trim).collect();
    for (step, printed) in steps.iter().zip(&printed).filter(|(step, _)| !step.output.is_empty()) {
        assert_eq!(without_numbers(printed), without_numbers(&step.output.join("\n")), "{}", step.line);
    }
    assert_eq!(printed[steps.len()..], ["invoice\n1\ninvoice\n0\ninvoice\n0"], "{result}");
}

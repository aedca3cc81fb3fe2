//! The units under a real systemd, which the script `boot` confines. `units-0.3.0` has the units of
//! the last release with dynamic users.
#![allow(clippy::print_stderr, reason = "a failed test prints the log of its services")]

use super::network::SETTINGS;
use super::{packaging, read, utf8};
use crate::OUTBOARD;
use outboard_tests::{CommandResult, Program, is_installed, require, root, temp_dir, wait_for};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use tempfile::TempDir;

const UNITS: [&str; 3] = ["outboard.service", "outboard-backup.service", "outboard-user@.service"];
const ADMIN: &str = "/opt/outboard -c /var/lib/outboard/admin.toml --timeout 60s";
const ARCHIVE: &str = "/var/lib/outboard-backup/archive";

fn beside(name: &str) -> PathBuf {
    root().join("tests/processes/deploying").join(name)
}

struct System {
    boot: Child,
    /// The process of systemd.
    pid: String,
    folder: TempDir,
}

impl System {
    fn boot(units: &Path) -> System {
        require(is_installed("systemctl"), "systemd (apt-get install systemd libnss-systemd)");
        let folder = temp_dir();
        let mut command = Program::new(beside("boot"), folder.path()).command();
        command.current_dir(folder.path()).args([OUTBOARD, utf8(units)]).stdin(Stdio::piped());
        let boot = command.stderr(Stdio::inherit()).spawn().expect("the script starts");
        let mut system = System { boot, pid: String::new(), folder };
        system.pid = wait_for("systemd, which needs root and control groups of version 2", || {
            let found = Program::new("pgrep", system.folder.path());
            let parent = std::fs::read_to_string(system.folder.path().join("pid")).ok().filter(|it| !it.is_empty())?;
            Some(found.run(["-x", "-P", parent.trim(), "systemd"]).text().to_owned()).filter(|pid| !pid.is_empty())
        });
        system.wait_for("systemctl is-system-running");
        let settings = SETTINGS.join(" ");
        system.sh(&format!("printf '%s\\n' {settings} OUTBOARD_LISTEN=127.0.0.1:4410 >/etc/default/outboard"));
        system
    }

    fn run(&self, script: &str) -> CommandResult {
        let enter = ["--target", &self.pid, "--all", "env", "-i", "PATH=/usr/sbin:/usr/bin", "sh", "-ec", script];
        Program::new("nsenter", self.folder.path()).run(enter)
    }

    #[track_caller]
    fn sh(&self, script: &str) -> String {
        self.run(script).ok().text().to_owned()
    }

    fn wait_for(&self, script: &str) {
        wait_for(script, || (self.run(script).code == Some(0)).then_some(()));
    }

    fn mount_disks(&self, parent: &str) {
        self.sh(&format!(
            "mkdir -p -m 700 {parent}; cd {parent}
            for disk in outboard outboard-member outboard-backup; do
                mkdir $disk; mount -t tmpfs -o mode=755 tmpfs $disk; mkdir -m 700 $disk/lost+found
                [ -e /var/lib/$disk ] || ln -s private/$disk /var/lib/$disk
            done"
        ));
    }

    fn install(&self, units: &Path) {
        for unit in UNITS.into_iter().filter(|unit| units.join(unit).exists()) {
            let text = read(units.join(unit)).replace("/usr/bin/outboard", "/opt/outboard");
            self.sh(&format!("cat >/etc/units/{unit} <<'END'\n{text}END"));
        }
        self.sh("systemctl daemon-reload");
    }

    /// Starts both services as the manual says.
    fn start(&self) {
        self.sh(&format!(
            "systemctl start outboard; token=$({ADMIN} token create --client backup)
            install -d -m 700 /var/lib/outboard-backup
            /opt/outboard -c /var/lib/outboard-backup/context.toml join 127.0.0.1:4410 $token --timeout 60s
            systemctl start outboard-backup"
        ));
    }

    /// Increments a counter, and waits until the archive has all increments.
    fn count_to(&self, count: u32) {
        self.wait_for(&format!("ls {ARCHIVE}/*.base"));
        assert_eq!(self.sh(&format!("{ADMIN} call incrby visits {count}")), (1..=count).sum::<u32>().to_string());
        let logged = format!("/opt/outboard backup log {ARCHIVE} --around '1s ago' --command incrby");
        self.wait_for(&format!("[ $({logged} | grep -o 'visits.*' | sort -u | wc -l) = {count} ]"));
    }

    fn assert_confined(&self) {
        for (unit, other) in [("outboard", "outboard-backup"), ("outboard-backup", "outboard")] {
            let found = self.sh(&format!(
                "pid=$(systemctl show --value -p MainPID {unit}); grep -q ^{unit}: /etc/passwd
                ps -o user:20= -p $pid; stat -L -c '%U %a' /var/lib/{unit}
                nsenter -t $pid -m find -H /etc /var/lib /var/lib/{unit} /var/lib/{other} -maxdepth 0 -writable"
            ));
            assert_eq!(found, format!("{unit}\n{unit} 700\n/var/lib/{unit}"));
        }
    }
}

impl Drop for System {
    fn drop(&mut self) {
        if std::thread::panicking() && !self.pid.is_empty() {
            eprintln!("{}", self.run("tail -n 40 /log; systemctl status 'outboard*'"));
        }
        // This closes stdin, which ends the script.
        drop(self.boot.wait());
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_services_start_on_mounted_disks() {
    let system = System::boot(&beside("units-0.3.0"));
    system.mount_disks("/var/lib");
    system.run("systemctl start outboard").assert_exit(1);
    system.sh("systemctl stop outboard");
    system.install(&packaging(""));
    system.start();
    system.count_to(1);
    system.assert_confined();

    // Without its disk, the node founds no second cluster.
    system.sh("systemctl stop outboard; umount /var/lib/outboard");
    system.run("systemctl start outboard").assert_exit(1);
    assert_eq!(system.sh("systemctl show --value -p ExecMainStatus outboard"), "6");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_services_start_on_a_new_machine_and_the_node_may_open_many_files() {
    let system = System::boot(&packaging(""));
    system.sh("echo LimitNOFILE=256:12000 >>/etc/units/service.d/log.conf; systemctl daemon-reload");
    system.start();
    system.sh("systemctl reload outboard");
    system.count_to(1);
    system.assert_confined();
    let limits =
        system.sh("prlimit -n --raw --noheadings -o SOFT,HARD -p $(systemctl show --value -p MainPID outboard)");
    assert!(limits.split_once(' ').is_some_and(|(soft, hard)| soft == hard), "{limits}");

    // The data goes to the user that an operator has chosen.
    system.sh(
        "mkdir /etc/units/outboard.service.d; printf '[Service]\\nUser=db\\n' >/etc/units/outboard.service.d/user.conf",
    );
    system.sh("systemd-sysusers --inline 'u db'; systemctl daemon-reload; systemctl restart outboard");
    system.count_to(2);
    assert_eq!(system.sh("stat -c %U /var/lib/outboard/log"), "db");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_service_starts_a_new_cluster_from_an_archive_as_the_manual_says() {
    let system = System::boot(&packaging(""));
    system.start();
    system.count_to(1);
    let page = read(packaging("../../docs/operating/point-in-time-recovery.md"));
    let mut blocks = page.split("```sh").filter_map(|rest| rest.split("```").next());
    system.sh(blocks.find(|block| block.contains("outboard.old")).expect("the page stops the old cluster"));
    system.sh(&format!(
        "systemctl stop outboard-backup; cp -r {ARCHIVE} /var/lib/saved; chown -R outboard /var/lib/saved
        echo OUTBOARD_RESTORE_FROM=/var/lib/saved >>/etc/default/outboard; systemctl start outboard"
    ));
    assert_eq!(system.sh(&format!("{ADMIN} call incr visits")), "2");
    system.sh("systemctl restart outboard");
    assert_eq!(system.sh(&format!("{ADMIN} get visits")), "2");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_services_with_dynamic_users_keep_their_data_across_an_upgrade_and_back() {
    for (has_disks, restart) in [(false, "restart"), (true, "kill --signal KILL")] {
        let system = System::boot(&beside("units-0.3.0"));
        if has_disks {
            system.mount_disks("/var/lib/private");
        }
        system.start();
        system.count_to(1);
        let cluster_file = || system.sh("stat -c %i /var/lib/outboard-member/cluster");
        let before = cluster_file();

        system.install(&packaging(""));
        system.sh(&format!("systemctl {restart} outboard outboard-backup"));
        system.count_to(2);
        system.assert_confined();
        assert_eq!(cluster_file(), before);

        system.install(&beside("units-0.3.0"));
        system.sh("systemctl restart outboard outboard-backup");
        system.count_to(3);
    }
}

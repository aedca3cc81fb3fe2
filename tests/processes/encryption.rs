//! Encrypted backups and archives in files and directories.

use crate::OUTBOARD;
use crate::archives::{Archive, path_in, present};
use outboard_test_support::require_program;
use outboard_tests::{Cluster, Program, files_below, read_bytes, utf8, write_file};
use std::path::Path;

/// A key from `age-keygen` that protects nothing.
pub(crate) struct Key {
    pub(crate) public: &'static str,
    secret: &'static str,
}

pub(crate) const ANA: Key = Key {
    public: "age1gwuc9x6e0dcel8ua3zk7g6fkksc7wq5zz2aylmt8mpgvepn9847qd3y595",
    secret: "AGE-SECRET-KEY-1WKXNL72XV3J8JWEQC9YNVXNFD6722CEZWC9VLPVRM8MJJ7RZJRFQ73HVMK",
};
pub(crate) const BEN: Key = Key {
    public: "age1z5h0vckw5xzj0pz0ng39lqxg9rp6a7px9tpqalcn0hlhhef6ts9sh30l6k",
    secret: "AGE-SECRET-KEY-10WNLW54YH600L52TPU2F5H83TKHZAGEWN8SZ8A9X6FY89KJ9LRNSD76Z6M",
};

impl Key {
    /// Writes an identity file, and returns its path.
    pub(crate) fn file(&self, folder: &Path) -> String {
        let path = folder.join(self.public);
        write_file(&path, format!("# public key: {}\n{}\n", self.public, self.secret));
        utf8(&path).to_owned()
    }
}

/// Compression leaves this value as it is.
const VALUE: &str = "Zq7#xW2!pK9$";

fn has_value(file: impl AsRef<Path>) -> bool {
    String::from_utf8_lossy(&read_bytes(file)).contains(VALUE)
}

#[test]
fn an_encrypted_backup_is_restored_with_its_key_and_each_failure_has_its_own_error() {
    let cluster = Cluster::start(OUTBOARD, 1);
    cluster.run(["put", "k", VALUE]).ok();
    let [file, dir, list] = ["b.obk.age", "restored", "recipients"].map(|name| path_in(&cluster, name));
    let ([ana, ben], content) = ([ANA, BEN].map(|key| key.file(cluster.folder())), present(&cluster).1);
    let notepad = format!("\u{feff}# Ben\r\n{}\r\n", BEN.public);
    write_file(&list, Vec::from_iter(notepad.encode_utf16().flat_map(u16::to_le_bytes)));
    let piped = cluster.run(["backup", "save", "-", "--encrypt-to", ANA.public, "--recipients-file", &list]).ok();
    for key in [&ana, &ben] {
        let line = ["backup", "verify", "-", "--identity", key, "-o", "json"];
        assert_eq!(cluster.program().run_with_input(line, &piped.stdout).ok().document()["content"], content);
    }

    cluster.run(["backup", "save", &file, "--encrypt-to", ANA.public]).ok();
    let restore =
        |flags: &[&str]| cluster.program().run(["backup", "restore", &file, "--data-dir", &dir].iter().chain(flags));
    restore(&[]).assert_exit(6).assert_stderr(["no key was given", "--identity FILE"]);
    restore(&["--identity", &ben]).assert_exit(6).assert_stderr(["encrypted to another key"]);
    let (intact, mut changed) = (read_bytes(&file), read_bytes(&file));
    changed[1_000] ^= 1;
    for (bytes, text) in [(&changed[..], "a byte has changed"), (&intact[..intact.len() - 1], "it is cut off after")] {
        write_file(&file, bytes);
        restore(&["--identity", &ana]).assert_exit(8).assert_stderr([text]);
        assert!(!Path::new(&dir).exists());
    }
    write_file(&file, intact);
    assert_eq!(restore(&["--identity", &ben, "--identity", &ana, "-o", "json"]).ok().document()["content"], content);
}

#[test]
fn an_archive_stays_encrypted_and_a_new_key_alone_restores_the_moments_after_its_base() {
    let cluster = Cluster::start_with(OUTBOARD, 1, "kv-basic");
    let (archive, [ana, ben]) = (Archive::new(&cluster), [ANA, BEN].map(|key| key.file(cluster.folder())));
    let mut moments = Vec::new();
    for key in [ANA, BEN] {
        let follower = archive.follow(&cluster, &["--encrypt-to", key.public], "base");
        cluster.run(["put", key.public, VALUE]).ok();
        let moment = present(&cluster);
        archive.wait_for(&cluster, moment.0);
        moments.push(moment);
        follower.signal("KILL");
        follower.finish();
        cluster.run(["put", "without", "a follower"]).ok();
    }
    assert!(has_value(path_in(&cluster, "present.obk")) && !files_below(Path::new(&archive.dir)).iter().any(has_value));
    cluster.run(["backup", "follow", &archive.dir]).assert_exit(2).assert_stderr(["is encrypted", "--encrypt-to"]);
    for command in ["verify", "log"] {
        archive.run(&cluster, command, &[]).assert_exit(6).assert_stderr(["no key was given"]);
        archive.run(&cluster, command, &["--identity", &ben]).assert_exit(6).assert_stderr(["another key"]);
        let printed = archive.run(&cluster, command, &["--identity", &ana, "--identity", &ben]).ok();
        assert_eq!(printed.text().contains(VALUE), command == "log");
    }
    for ((index, content), key) in moments.into_iter().zip([&ana, &ben]) {
        let (until, dir) = (index.to_string(), format!("{key}.d"));
        let mut flags = vec!["--until", &until, "--identity", key, "--data-dir", &dir, "-o", "json"];
        if key == &ana {
            // The part with the newer key may revoke users.
            archive.run(&cluster, "restore", &flags).assert_exit(6).assert_stderr(["--restore-revoked-users"]);
            flags.push("--restore-revoked-users");
        }
        assert_eq!(archive.run(&cluster, "restore", &flags).ok().document()["content"], content);
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_age_program_decrypts_a_backup_and_encrypts_one_that_is_restored() {
    require_program("age", "age");
    let cluster = Cluster::start(OUTBOARD, 1);
    cluster.run(["put", "k", VALUE]).ok();
    let [plain, ours, opened, theirs] = ["present.obk", "ours", "opened", "theirs"].map(|name| path_in(&cluster, name));
    let (age, key, content) = (Program::new("age", cluster.folder()), BEN.file(cluster.folder()), present(&cluster).1);
    cluster.run(["backup", "save", &ours, "--encrypt-to", ANA.public, "--encrypt-to", BEN.public]).ok();
    age.run(["-d", "-i", &key, "-o", &opened, &ours]).ok();
    age.run(["-r", ANA.public, "-r", BEN.public, "-o", &theirs, &plain]).ok();
    for (file, flags) in [(&opened, &[][..]), (&theirs, &["--identity", &key])] {
        let line = ["backup", "restore", file, "--data-dir", &format!("{file}.d"), "-o", "json"];
        assert_eq!(cluster.program().run(line.iter().chain(flags)).ok().document()["content"], content);
    }
    age.run(["--armor", "-r", BEN.public, "-o", &theirs, &plain]).ok();
    cluster.run(["backup", "verify", &theirs, "--identity", &key]).assert_exit(6).assert_stderr(["age -d FILE |"]);
}

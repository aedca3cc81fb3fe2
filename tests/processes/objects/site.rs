//! The machine that runs the `backup` commands, and the store that it reaches through the proxy.

use super::proxy::FaultProxy;
use super::seaweed::{Seaweed, variables};
use crate::OUTBOARD;
use outboard_tests::{
    Cluster, CommandResult, Program, Running, TestFolder, free_addresses, require_program, utf8, wait_for,
};
use serde_json::Value;
use std::path::Path;

/// The archive, and its prefix in the bucket.
pub(super) const ARCHIVE: &str = "s3://backups/jobs";
pub(super) const PREFIX: &str = "jobs";

/// Shares no file with a cluster.
pub(super) struct Site {
    pub(super) store: Seaweed,
    pub(super) proxy: FaultProxy,
    pub(super) program: Program,
    /// The flags of the commands that write, and of those that read.
    recipient: Vec<String>,
    identity: Vec<String>,
    folder: TestFolder,
}

pub(super) fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_else(|| panic!("{value} is not a number"))
}

/// Waits until a follower has printed this word.
pub(super) fn wait_for_word(follower: &mut Running, word: &str) {
    wait_for(word, || {
        assert!(follower.is_running(), "the follower has ended: {}", follower.stdout_text());
        follower.stdout_text().contains(word).then_some(())
    });
}

impl Site {
    pub(super) fn plain() -> Site {
        let (store, folder) = (Seaweed::start(), TestFolder::create());
        let proxy = FaultProxy::start(Some(store.address));
        let endpoint = format!("http://{}", proxy.address);
        let program = Program::new(OUTBOARD, folder.path()).with_variables(&variables(&endpoint));
        Site { store, proxy, program, recipient: Vec::new(), identity: Vec::new(), folder }
    }

    /// Encrypts to a key that `age-keygen` has written to `key.txt`.
    pub(super) fn encrypted() -> Site {
        require_program("age-keygen", "age");
        let site = Site::plain();
        let (keygen, key) = (site.tool("age-keygen"), site.path("key.txt"));
        keygen.run(["-o", &key]).ok();
        let recipient = vec!["--encrypt-to".to_owned(), keygen.run(["-y", &key]).ok().text().to_owned()];
        Site { recipient, identity: vec!["--identity".to_owned(), key], ..site }
    }

    pub(super) fn tool(&self, name: &str) -> Program {
        Program::new(name, self.folder.path())
    }

    pub(super) fn path(&self, name: &str) -> String {
        utf8(&self.folder.path().join(name)).to_owned()
    }

    /// Becomes a client of the cluster.
    pub(super) fn join(&self, cluster: &Cluster, role: &str) {
        let token = cluster.run(["token", "create", "--client", role]).ok();
        self.program.run(["-c", &self.path("backup.toml"), "join", &cluster.address(1).to_string(), token.text()]).ok();
    }

    /// Starts `backup save` or `backup follow`.
    pub(super) fn write(&self, words: &[&str]) -> Running {
        let context = self.path("backup.toml");
        self.program.spawn(
            [&["-c", &context, "backup"], words].concat().into_iter().chain(self.recipient.iter().map(String::as_str)),
        )
    }

    /// Runs `backup verify`, `backup log` or `backup restore`, with JSON as output.
    pub(super) fn read(&self, words: &[&str]) -> CommandResult {
        self.program.run(
            [&["-o", "json", "backup"], words].concat().into_iter().chain(self.identity.iter().map(String::as_str)),
        )
    }

    /// Waits until the entry `index` can be restored. Meanwhile, the archive never seems damaged.
    pub(super) fn wait_for_entry(&self, index: u64) {
        wait_for("the follower", || {
            let verified = self.read(&["verify", ARCHIVE]).ok().document();
            (number(&verified["spans"].as_array()?.last()?["last"]["index"]) >= index).then_some(())
        });
    }

    /// Restores a moment and starts its node. Returns the content hash and the lines of an export.
    pub(super) fn revive(&self, index: u64, engine: &[u8]) -> (Value, Vec<Value>) {
        let (restored, exported) = self.revive_with(&["--until", &index.to_string()], engine);
        (restored["content"].clone(), exported)
    }

    /// The same with any flags. Returns the whole document of the restore.
    pub(super) fn revive_with(&self, flags: &[&str], engine: &[u8]) -> (Value, Vec<Value>) {
        let (dir, address) = (self.path("restored"), free_addresses(1)[0].to_string());
        let restored = self.read(&[&["restore", ARCHIVE, "--data-dir", &dir, "--listen", &address], flags].concat());
        let restored = restored.ok().document();
        outboard_test_engines::add_compiled(Path::new(&dir), engine);
        let node = self.program.spawn(["start", "--data-dir", &dir]);
        let exported = self.program.run(["-c", &format!("{dir}/admin.toml"), "export", "-"]).ok().documents();
        drop(node);
        std::fs::remove_dir_all(dir).expect("the directory can be deleted");
        (restored, exported)
    }
}

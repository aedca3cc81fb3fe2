//! The error codes, with the texts of `outboard explain`. They are stable: the meaning of a code
//! never changes. The first digit of a code is the exit code of the process; 0 means exit code 10.

/// Defines [`Code`] from rows of the form `Name = code, title, explanation;`.
macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $text:literal, $title:literal, $explanation:literal;)*) => {
        /// The kind of an error.
        #[derive(Copy, Clone, Eq, PartialEq, Debug)]
        pub(crate) enum Code {
            $($(#[$doc])* $name,)*
        }

        /// The row of each code, in the order of the variants.
        static ROWS: &[Row] = &[$(Row { code: Code::$name, text: $text, title: $title, explanation: $explanation },)*];
    };
}

struct Row {
    code: Code,
    text: &'static str,
    title: &'static str,
    explanation: &'static str,
}

impl Code {
    /// Returns all codes that users can see, in the order of their exit codes and numbers.
    pub(crate) fn all() -> impl Iterator<Item = Code> {
        ROWS.iter().map(|row| row.code).filter(|code| *code != Code::OutputClosed)
    }

    /// Returns the code in the form that users see, such as `OB4001`.
    pub(crate) fn text(self) -> &'static str {
        ROWS[self as usize].text
    }

    /// Returns the meaning in a few words.
    pub(crate) fn title(self) -> &'static str {
        ROWS[self as usize].title
    }

    /// Returns what has happened and what to do, in sentences.
    pub(crate) fn explanation(self) -> &'static str {
        ROWS[self as usize].explanation
    }

    /// Returns the exit code of the process.
    pub(crate) fn exit(self) -> u8 {
        match self.text().as_bytes()[2] - b'0' {
            0 => 10,
            digit => digit,
        }
    }
}

codes! {
    Other = "OB1001", "other error",
        "This error has no code of its own. The message says what failed.";
    ReadFile = "OB1002", "a file cannot be read",
        "The message names the file and the error of the operating system. Check the path and the permissions.";
    WriteFile = "OB1003", "a file cannot be written",
        "The message names the file and the error of the operating system. Check the permissions of the directory and \
         the free space on the disk.";
    AddressInUse = "OB1004", "the address is in use",
        "Another program uses this port. `ss -lunp` shows which one for UDP (nodes), `ss -ltnp` for TCP (Redis \
         clients). Stop it, or choose another address with --listen or --redis.";
    Locked = "OB1005", "the data directory is in use",
        "Another node runs on this data directory. Two nodes on one directory would destroy each other's log, so the \
         second one does not start. Stop the first node, or use another directory. Likewise, only one \
         `backup follow` can use an archive.";
    Folder = "OB1006", "the data directory cannot be used",
        "A file in it cannot be read or written. Check the owner and the permissions of the path in the message.";
    DiskFull = "OB1007", "the disk is full",
        "The node stopped so that no acknowledged write is lost. Free some disk space and start the node again.";
    NotANode = "OB1008", "the directory does not contain a node",
        "The data directory of a node is created by `outboard start` or `outboard join` in a new or empty directory, \
         or by `outboard cluster init`. The message says what is missing. Nothing was changed.";
    Halted = "OB1009", "the node halted",
        "A disk write or a sync failed, the machine ran out of a resource such as memory, or a bug in Outboard made a \
         thread panic. The node stopped because it could have lost or corrupted data. The other nodes continue without \
         it. Fix the cause and start the node again.";
    Protocol = "OB1010", "the node sent a response that this version cannot read",
        "Most likely, the node and this program have different versions. Run the same version on both sides.";
    /// This is not an error: the program exits with 0 and prints nothing.
    OutputClosed = "OB1011", "the output was closed",
        "The program that read stdout closed it. Nothing else failed.";
    ImportIncomplete = "OB1012", "something was not imported",
        "The lines or keys that are listed on stderr were skipped, and everything else was imported. They are \
         malformed or too long, the engine rejected them, or they cannot be imported, like etcd's leases. A search \
         index that was left out is listed with its commands, which you can adapt and paste into redis-cli. \
         Collections and databases other than 0 need the engine redis. If a line or element of a \
         collection is skipped, so is the whole collection. A server that provides no snapshot must not change during \
         the import. Fix the cause and import again. This is safe, because the keys that were already imported get the \
         same values again. To succeed without that data, name its kinds in --allow-loss.";
    BuildFailed = "OB1013", "the engine could not be built",
        "The compiler has found an error, or a tool is missing; its messages are above this one. An engine in Rust \
         needs cargo and the target wasm32-unknown-unknown, one in JavaScript needs Node.js and npm, and one in Python \
         needs python3 with venv and pip. `outboard engine build` installs everything else.";
    LossNotAllowed = "OB1014", "something would be left out",
        "An import or an export succeeds only if it is complete, or if --allow-loss names each kind of data that it \
         leaves out or repeats. The message says what is affected, and the hint has the flag. No key and no file was \
         replaced. A backup has everything: `outboard backup save FILE`.";
    NotMoved = "OB1020", "the migration from Redis failed",
        "`import --follow` could not follow the server, or could not make both sides equal. The server is unchanged, \
         and its writers are not paused, so keep using it. The cluster may have an incomplete copy, which --replace \
         deletes at the next attempt.";
    Usage = "OB2001", "the command line is invalid",
        "`outboard COMMAND --help` shows the arguments and options of a command.";
    Input = "OB2002", "a value is invalid",
        "The message names the value and the reason.";
    NoContext = "OB2003", "no context",
        "A context contains the addresses of a cluster and your credentials for it. `outboard start`, `outboard \
         cluster init` and `outboard join` write one; a running `outboard demo` writes the context demo. Choose a \
         context with -c NAME|FILE or with OUTBOARD_CONTEXT.";
    UnknownNode = "OB2004", "there is no such node",
        "`outboard status` lists the names of the nodes.";
    UnknownEngine = "OB2005", "there is no such engine",
        "Specify an engine by its file, its name, or at least four digits of its digest. `outboard engine list` lists \
         the engines of the cluster. The engines redis, kv, kv-basic and redb are part of this program. \
         The engine redis-stack is a file that packages install beside it; elsewhere, `outboard engine build \
         redis-stack` builds that file.";
    InvalidRequest = "OB2006", "the request is invalid",
        "An argument is missing or too long, so the request never reached the log. A key can have almost 64 KiB. A \
         value can have 1 MiB with the engine kv. With redis, `outboard limits` shows its length.";
    NotConfirmed = "OB2007", "the command was not confirmed",
        "The question was not answered with yes, or there was no terminal to ask at, so nothing was changed. The hint \
         names the flag that answers it, such as --yes or --allow-loss.";
    Token = "OB2008", "the token is invalid",
        "A token is one line: obt1_ and 72 characters. The message says whether the text is not a token, is damaged, \
         or is a token of another version. No node was contacted. `outboard token create` creates a new token.";
    UnknownTable = "OB2009", "there is no such table or index",
        "`outboard table list` lists the tables that the engine declares in its `engine!`, and `outboard table \
         describe` shows a table's fields and indexes. If a declared table is missing, rebuild the engine. The \
         embedded engines have keys instead of such tables; `outboard scan` lists the keys.";
    UnfitInput = "OB2010", "the input is meant for another engine",
        "An import does not convert. Its rows and timers need a layout that the engine has or reads, because the same \
         field can hold euros in one layout and cents in the next. Import the file into a cluster with the engine that \
         has exported it, upgrade that cluster, and export again if the data belongs elsewhere. If the values need no \
         conversion, use --assume-layout. The engine must also be able to run every timer; see --timers.";
    KeyNotFound = "OB3001", "the key does not exist",
        "The read succeeded, but there is no value for this key.";
    EngineNotFound = "OB3002", "no engine has this digest",
        "No engine of the cluster has a digest that begins with these digits. `outboard engine list` lists the \
         engines; `outboard engine push FILE` adds one.";
    TimerNotFound = "OB3003", "no timer has this id",
        "The timer has run, or was cancelled or replaced. A timer that has failed gets a new time and a new id. Any \
         other timers that you named were cancelled. `outboard timer list` shows the current ids.";
    UserNotFound = "OB3004", "there is no such Redis user",
        "Neither the cluster nor the users file of the node that was asked has a user with this name. `outboard redis \
         acl list` lists the users.";
    ValueDiffers = "OB4001", "the value differs from the expected one",
        "The key does not exist, or its value is not the one that --if-value expects. Nothing was written. Read the \
         key again before you retry.";
    KeyExists = "OB4002", "the key already exists",
        "--if-absent writes a key only if it does not exist. Nothing was written.";
    FolderNotEmpty = "OB4003", "the directory is not empty",
        "A cluster is created only in a new or empty directory, so that nothing is overwritten. For the same reason, \
         `outboard join` does not replace the context of another cluster or client, and `outboard engine new` does not \
         write into a directory that has files.";
    AtRisk = "OB4004", "the change would put the cluster at risk",
        "After the change, the reachable voters would not be a majority, or a node that has not caught up would vote. \
         Nothing was changed. Start the nodes that the message names, or wait until the node has caught up. --force \
         makes the change anyway, but the cluster may then be unavailable until those nodes are back.";
    Conflict = "OB4005", "the change conflicts with the current state of the cluster",
        "The message gives the reason: for example, the node is not a member, it already has a vote, or the client is \
         the only admin. Nothing was changed. `outboard member list`, `outboard token list` and `outboard client list` \
         show the current state.";
    UnexpectedReply = "OB4006", "the reply is not the one that the script expects",
        "A command of a script can end with its expected reply, as in `incr visits => 1`. The command was executed, \
         but its reply is different. The script ends there. A reply with several lines is written in one line, with \
         spaces instead of line breaks.";
    ChangesGone = "OB4007", "the changes from this index on are not available",
        "Nodes keep the latest changes in 1/32 of their memory budget, and lose them when they restart. An index is \
         also refused if it is beyond the end of the log, or from before an `outboard backup restore` or `outboard \
         recover apply`. Read the keys again, then follow the changes from the index that the message names.";
    QuorumAvailable = "OB4020", "recovery is not needed",
        "A majority of the voters is left. Start them: they elect a leader, and no data is lost. Recovery is only for \
         a majority that is permanently lost, because it discards the data that only the missing nodes had. Nothing \
         was changed.";
    Unavailable = "OB5001", "the cluster is unavailable",
        "No node could be reached, or too few nodes are running to elect a leader. The request changed nothing and is \
         safe to retry. `outboard status` shows which nodes are missing; start them. If a majority is permanently \
         lost, `outboard recover plan` shows what data the remaining nodes have.";
    Timeout = "OB5002", "the request timed out",
        "There was no response within --timeout. The request is safe to retry: it is a read, or a command that can be \
         applied twice without harm.";
    StoreFailed = "OB5003", "the object store has failed",
        "The store cannot be reached, or has kept failing a request. This says nothing about the backups in it. Check \
         the network, AWS_ENDPOINT_URL and the health of the store, and run the command again.";
    VolumesLost = "OB5004", "the cluster has lost its majority, or all of its data",
        "Too many nodes have started with an empty data directory, so they cannot replace their old members. They \
         wait, and nothing was deleted. First try to bring the volumes back. Otherwise, name the loss in the value of \
         the Helm chart that the message shows: `recover` continues with the data of the most up-to-date survivor, and \
         `replaceCluster` creates a new cluster, which `restore.from` fills from an archive or a backup. Without the \
         chart, run `outboard recover` on a survivor, or start one node with --restore-from and without --peers.";
    Refused = "OB6001", "the credentials were rejected",
        "The node and this client do not trust each other: they belong to different clusters, or a certificate has \
         expired or was issued for another purpose. The message says which side rejected the other. Use a context of \
         this cluster. To renew an expired context, run `outboard cluster renew CONTEXT --ca DIR/ca` on the machine of \
         a voter, or wherever the key of the certificate authority is stored.";
    Credentials = "OB6002", "the credentials cannot be used",
        "The message names the file: a context, a certificate, a key or a list of Redis users that is damaged. Fix \
         the file, or ask an admin of the cluster for a new one.";
    Forbidden = "OB6003", "the role of this client does not allow the request",
        "A client has one of the roles reader, writer, operator, deployer, backup and admin. The message names the \
         roles that allow the request. An admin can change the role with `outboard client role NAME ROLE`. Nothing was \
         changed.";
    Removed = "OB6004", "the node was removed from its cluster",
        "The removal is permanent: the cluster continues without the node and never uses its number again. The data \
         directory is no longer needed. To bring the machine back, delete the directory and join as a new node with a \
         new token.";
    NotJoined = "OB6005", "the cluster rejected the join request",
        "The token is unknown, expired, used up or from another cluster, or the name or the address is not available. \
         The message says which. `outboard token create` creates a new token. `outboard member replace NODE` frees \
         the name and the address of a dead node.";
    SecondMaster = "OB6006", "the node would cause a split brain",
        "Two clusters would accept writes from the same clients, and could grant the same lock twice. Usually this \
         machine has lost its data, and an empty data directory creates a new cluster. Other causes are a restored \
         backup, an old copy of a node, and a node that was left out of `outboard recover apply`. Nothing was \
         deleted. If only a standby has the latest data, run `outboard standby promote`. Otherwise, to return the \
         machine to the real cluster, empty its data directory (keep a copy if clients have written there), delete \
         its --cluster-file, and run `outboard member replace NODE` with a context of that cluster. If `outboard \
         member list` no longer shows the node, join with a token from `outboard token create`. If the other cluster \
         is the wrong one, stop all its nodes permanently, or remove this address from it with `outboard member \
         remove NODE`; then delete the file that the message names.";
    UserDenied = "OB6007", "the Redis user may not run the command",
        "The message names the command, the key or the channel that the user lacks. `outboard redis acl getuser NAME` \
         shows its rights, and `outboard redis acl setuser` changes them.";
    StoreDenied = "OB6008", "the object store has denied access",
        "The credentials for the store are missing, wrong or expired, or lack a permission. Set AWS_ACCESS_KEY_ID and \
         AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, and check the policy of the bucket.";
    BackupKey = "OB6009", "the backup needs another key",
        "The backup or archive is encrypted, and none of the given keys decrypts it. Pass the file with the secret \
         key as --identity FILE. If the keys of an archive have changed, pass the old key too. If you are sure of the \
         key, the first lines of a backup file may be damaged.";
    Rejected = "OB7001", "the engine rejected the command",
        "The command had the same result on every node and changed nothing. The message comes from the engine. \
         `outboard engine inspect running` lists the commands of the engine.";
    EngineFailed = "OB7002", "the engine failed",
        "The engine trapped, exceeded its limit of computation or memory, or returned a malformed reply. The command \
         changed nothing on any node, and the engine still serves other commands. Report the error to the author of \
         the engine.";
    NotAnEngine = "OB7003", "this is not an engine",
        "An engine is a WebAssembly component that exports outboard:engine/commands and outboard:engine/conversion, \
         and imports nothing but outboard:engine/tables, outboard:engine/changes, outboard:engine/waiting, \
         outboard:engine/returns, outboard:engine/callers, outboard:engine/buffer and outboard:engine/log. A core \
         module that was built with the SDK is converted to a component automatically. Build it for \
         wasm32-unknown-unknown, not for WASI. The first engine of a cluster must also open on empty tables. \
         `outboard engine inspect FILE` runs all these checks.";
    UpgradeRefused = "OB7004", "the upgrade was rejected",
        "The current engine is still running. Every voter must be ready to run the new engine, which `outboard engine \
         list` shows, and the new engine must be able to read or convert the current layout. An upgrade or a rollback \
         is also rejected if it would lose records, values or timers. An upgrade must not remove a command that \
         clients use. The message names what is affected: correct the engine, or accept the loss with --allow-loss or \
         --allow-removed.";
    NewerFormat = "OB7005", "this version cannot use the format of the data",
        "The data is not damaged, and nothing was changed. The error names the format of the data and the version of \
         this program. Use the version that the other nodes run or that wrote the data, or a later one. Every version \
         reads what earlier releases have stored.";
    Corrupt = "OB8001", "data on disk is damaged",
        "Data that was safely on disk is missing or no longer matches its checksum. The message names the file. A \
         node replaces a damaged log or damaged tables by itself if other voters exist, so this one is probably the \
         only voter. Do not delete anything. Check your newest backup with `outboard backup verify FILE`, and restore \
         it with `outboard backup restore FILE --data-dir NEW_DIR`. If there are other voters and the node fails to \
         start again and again, keep its directory until the cluster is healthy, and put a new node in another \
         directory in its place with `outboard member replace NODE`.";
    Diverged = "OB8002", "the replicas have diverged",
        "The nodes applied the same log but have different data. The cause is an engine whose results depend on its \
         memory (a HashMap's order, a static), a disk or a processor that silently changed data, or a bug in Outboard. \
         If nodes diverge again and again, `outboard status` names the command: fix the engine and run `outboard \
         engine upgrade FILE`. Until then restart no node, because that resets its engine's memory, and the nodes that \
         still agree may be the last majority. If the nodes run different versions, which `outboard status` then says, \
         they may also count fuel differently: run one version on all. If an engine recurses without a bound, its \
         stack overflows at another depth with another version or processor architecture. A node that differs from a \
         majority of the voters repairs itself within seconds: it stops serving requests, discards its tables and \
         installs a snapshot. Run `outboard status` again to see whether it has. If no majority has the same data, or \
         all of its nodes have it from snapshots of one node, no node discards anything, and you have to decide which \
         nodes are right. First start all nodes, because a node that is down may complete a majority. Then compare the \
         values on each node (`outboard get KEY --consistency stale --endpoint HOST:PORT`), remove the nodes that are \
         wrong with `outboard member remove NODE`, and let each of them join again in a new directory with `outboard \
         join`.";
    BackupUnusable = "OB8003", "the backup cannot be used",
        "The file is not a backup, or it is cut off, or a byte in it has changed since it was written. Nothing was \
         restored. Use another copy of the file, or an older backup. `outboard backup verify FILE` checks a backup \
         without restoring it. For an archive, it prints the spans that can be restored; choose \
         a moment in one of them with `--until`.";
    Unknown = "OB9001", "the outcome is unknown",
        "The write was sent, but no response arrived, so it may have been applied. Read the key before you retry, \
         unless it is harmless to apply the write twice. For a change of the cluster, the error names the command that \
         shows the outcome.";
    Unhealthy = "OB0001", "the cluster is unhealthy",
        "`outboard status` shows the reason. The cluster may have no leader. A node may be down, lack its engine, be \
         restoring data or lag behind. Its disk may be slow, hung, failing or almost full; the node catches up by \
         itself once the disk works again, or you can replace it with `outboard member replace`. Nodes may have \
         diverged twice in 24 hours under the running engine; see `outboard explain OB8002`. An archive may be \
         unable to restore the latest writes; see `outboard backup list`. Finally, the log's time \
         may be ahead of the voters' clocks, so that keys with a fixed expiry time expire too early. This happens if \
         the cluster starts with clocks that are ahead. Correct the clocks, then run `outboard time step-back` as an \
         admin.";
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::args::Cli;
    use clap::{Command, CommandFactory};
    use outboard_sandbox::AdmissionError;
    use std::collections::BTreeSet;

    #[test]
    fn every_code_is_used_once_and_carries_its_exit_code() {
        let texts: BTreeSet<&str> = Code::all().map(Code::text).collect();
        assert_eq!(texts.len(), Code::all().count());
        for text in texts {
            assert!(
                text.len() == 6 && text.starts_with("OB") && text[2..].bytes().all(|b| b.is_ascii_digit()),
                "{text}"
            );
        }
    }

    #[test]
    fn the_exit_codes_are_the_documented_ones() {
        let documented = [
            (Code::Other, 1),
            (Code::Usage, 2),
            (Code::KeyNotFound, 3),
            (Code::ValueDiffers, 4),
            (Code::Unavailable, 5),
            (Code::Refused, 6),
            (Code::Rejected, 7),
            (Code::Corrupt, 8),
            (Code::Diverged, 8),
            (Code::Unknown, 9),
            (Code::Unhealthy, 10),
        ];
        for (code, exit) in documented {
            assert_eq!(code.exit(), exit, "{}", code.text());
        }
    }

    #[test]
    fn every_code_is_explained_in_sentences() {
        for code in Code::all() {
            let (title, body) = (code.title(), code.explanation());
            assert!(!title.is_empty() && body.ends_with('.') && !body.contains("  "), "{}", code.text());
        }
    }

    /// The words of a text that follow this prefix, without it.
    fn named<'a>(text: &'a str, prefix: &str) -> BTreeSet<&'a str> {
        let is_end = |character: char| !character.is_ascii_lowercase() && character != '-';
        text.split(prefix).skip(1).filter_map(|rest| rest.split(is_end).next()).collect()
    }

    #[test]
    fn the_interfaces_are_those_of_the_sandbox_and_the_contract() {
        const PACKAGE: &str = "outboard:engine/";
        let (exports, imports) = Code::NotAnEngine.explanation().split_once(" imports ").expect("it names both");
        let refusal = AdmissionError::ForbiddenImports { names: Vec::new() }.to_string();
        assert_eq!(named(imports, PACKAGE), named(&refusal, PACKAGE));
        let (_, world) = include_str!("../../../../wit/engine.wit").split_once("\nworld engine {").expect("it has one");
        let (world, _) = world.split_once('}').expect("the world ends");
        assert_eq!(named(exports, PACKAGE), named(world, "\n  export "));
        let mut others = Code::all().filter(|code| *code != Code::NotAnEngine);
        assert!(others.all(|code| !code.explanation().contains(PACKAGE)), "another text names an interface");
    }

    fn has_flag(command: &Command, flag: &str) -> bool {
        command.get_arguments().any(|argument| argument.get_long() == Some(flag))
    }

    fn has_flag_below(command: &Command, flag: &str) -> bool {
        has_flag(command, flag) || command.get_subcommands().any(|command| has_flag_below(command, flag))
    }

    #[test]
    fn the_commands_and_flags_in_the_texts_exist() {
        let mut program = Cli::command();
        program.build();
        for code in Code::all() {
            let body = code.explanation();
            for flag in named(body, " --") {
                assert!(has_flag_below(&program, flag), "{} names --{flag}", code.text());
            }
            for line in body.split('`').skip(1).step_by(2).filter_map(|quoted| quoted.strip_prefix("outboard ")) {
                let mut command = &program;
                for word in line.split(' ').take_while(|word| *word != "COMMAND") {
                    if command.has_subcommands() {
                        command = command.find_subcommand(word).unwrap_or_else(|| panic!("there is no `{line}`"));
                    }
                }
                assert!(named(line, " --").iter().all(|flag| has_flag(command, flag)), "there is no `{line}`");
            }
        }
    }
}

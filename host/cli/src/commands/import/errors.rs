//! The code and the hint for each error of an import.

use super::findings;
use crate::error::{CliError, Code, module_for};
use crate::input::loss;
use outboard_client::ClientError;
use outboard_interchange::import::{
    Ambiguity, Harm, ImportError, Misfit, Objection, Obstacle, Promotion, RIGHTS, Stage, UPGRADE,
};

impl From<ImportError> for CliError {
    fn from(error: ImportError) -> CliError {
        let message = error.to_string();
        let with_code = |code| CliError::new(code, message);
        match error {
            ImportError::Read(..) | ImportError::Check(..) => with_code(Code::ReadFile),
            ImportError::Copy(..) => with_code(Code::WriteFile)
                .help("import a file instead of a pipe, or set TMPDIR to a directory with enough space"),
            ImportError::OtherFormat { remedy, .. } => with_code(Code::Input).help(remedy),
            ImportError::UnknownFormat(_) => with_code(Code::Input)
                .help("import reads JSON, CSV, TSV, Redis commands and RDB files; see: outboard import --help"),
            ImportError::NotCsv(_) => with_code(Code::Usage).help("add --format csv"),
            ImportError::Ambiguous(ambiguity) => with_code(Code::Input).help(csv_help(&ambiguity)),
            ImportError::Url(_) | ImportError::HostName(_) => with_code(Code::Usage),
            ImportError::NoTls(address) => with_code(Code::Usage).help(format!("use --from rediss://{address}")),
            ImportError::NoAuthority => with_code(Code::Credentials).help("name one with --from-ca FILE"),
            ImportError::NoCertificate(_) | ImportError::NoPrivateKey(_) | ImportError::ClientCertificate(..) => {
                with_code(Code::Credentials)
            }
            ImportError::Redis { stage, .. } => {
                CliError { help: redis_help(stage).map(str::to_owned), ..with_code(Code::ReadFile) }
            }
            ImportError::Follow { obstacle, .. } => {
                let (code, help) = obstacle_help(&obstacle);
                with_code(code).help(help)
            }
            ImportError::Spool(..) => with_code(Code::WriteFile)
                .help("set TMPDIR to a directory with room for the server's snapshot and the changes during the copy"),
            ImportError::KeepTimers(..) => {
                with_code(Code::WriteFile).help("set TMPDIR to a directory with enough space")
            }
            ImportError::Unfit { misfit, .. } => with_code(Code::UnfitInput).help(misfit_help(&misfit)),
            ImportError::NotAllowed(refusal) => with_code(Code::LossNotAllowed).help(loss::help(refusal.needed)),
            ImportError::Commands { objection: Objection::Unknown(_), .. } => with_code(Code::UnfitInput).help(
                "correct or remove that command, or install an engine that has it (outboard engine upgrade \
                 redis-stack has JSON, FT, BF and TS); commands for a server or a connection need redis-cli",
            ),
            ImportError::Commands { objection: Objection::ExistingKeys { harm, needed, .. }, .. } => {
                let advice = match harm {
                    Harm::Flushes | Harm::AddsTo(_) => {
                        "a second run would repeat its effect, so delete such keys or use an empty database"
                    }
                    Harm::Deletes(_) => "put the deletion and the new value between MULTI and EXEC",
                    Harm::MayBeCut(_) => "if the file is complete, end it with a line that says QUIT",
                };
                with_code(Code::LossNotAllowed).help(format!("{advice}; {}", loss::help(needed)))
            }
            ImportError::Rejected { needed, .. } => {
                let advice = "the earlier commands have run, so correct this one and import the rest of the file";
                with_code(Code::LossNotAllowed).help(format!("{advice}; {}", loss::help(needed)))
            }
            ImportError::Interrupted { unit, at, source } => CliError::from(source)
                .with_context(&format!("the import stopped at {unit} {at}"))
                .help("the earlier commands have run; when the cluster is healthy, delete their keys and begin again"),
            ImportError::LayoutChanged(..) => with_code(Code::UnfitInput)
                .help("return to the engine with which the import began, and run the import again"),
            ImportError::Cluster(error) => error.into(),
            // Another attempt would not help.
            ImportError::Stopped { unit, at, source: source @ ClientError::Forbidden(_) } => {
                CliError::from(source).with_context(&format!("the import stopped at {unit} {at}"))
            }
            ImportError::Stopped { unit, at, source } => CliError::from(source)
                .with_context(&format!("the import stopped at {unit} {at}"))
                .help("run the import again when the cluster is healthy; writing the same values twice is safe"),
        }
    }
}

fn misfit_help(misfit: &Misfit) -> String {
    const CONVERT: &str = "import into a cluster with the engine that has written the data, and then upgrade it";
    match misfit {
        Misfit::Layout { own, .. } => {
            format!("{CONVERT}; or, if the values need no conversion, use --assume-layout {own}")
        }
        Misfit::NoNumber { own, .. } => {
            format!("if it was exported from {own}, add --assume-layout {own}; otherwise {CONVERT}")
        }
        Misfit::DueTimer { needed, .. } => {
            format!("to skip such timers, add --timers future; to run them, add --allow-loss {needed}")
        }
        Misfit::Timer { .. } => {
            "use the engine that has scheduled it, or leave timers out: --timers runnable or --timers none".to_owned()
        }
    }
}

fn obstacle_help(obstacle: &Obstacle) -> (Code, String) {
    const WITHOUT: &str = "stop the writers, and import without --follow";
    let code = Code::NotMoved;
    match obstacle {
        Obstacle::NoReplication(_) => (code, format!("allow this user PSYNC and REPLCONF; or {WITHOUT}")),
        Obstacle::NoPause(_) => (code, format!("a switch needs Redis 6.2 or later, and CLIENT PAUSE; or {WITHOUT}")),
        Obstacle::Replica(primary) => (code, format!("give --from the address of the primary, {primary}")),
        Obstacle::Demoted(primary) => (
            code,
            format!("do not move your clients; begin again with --replace, and give --from the address {primary}"),
        ),
        Obstacle::Rights(_) | Obstacle::Denied(_) => (code, format!("give the user these rules: {RIGHTS}")),
        Obstacle::Sentinels { master_name, replicas, promotion } => {
            let steps = match promotion {
                Promotion::OfDown(replica) => findings::steps_for_down_replica(replica, master_name.as_deref()),
                Promotion::Of(_) | Promotion::OfUnknown { .. } | Promotion::OfAbsent => {
                    findings::sentinel_steps(replicas, master_name.as_deref())
                }
            };
            (code, format!("{steps}; then switch again, with --replace if the import has ended"))
        }
        Obstacle::MissingCommands(_) => {
            (code, "change those clients, or add --allow-missing-commands; to begin again, add --replace".to_owned())
        }
        Obstacle::Shards(_) => (code, WITHOUT.to_owned()),
        Obstacle::NoDatabase => (Code::Usage, "with --database, end the address with a number, such as /0".to_owned()),
        Obstacle::Database(number) => (code, format!("follow one database: --from redis://…/{number} --database N")),
        Obstacle::OnlyStrings => (code, UPGRADE.to_owned()),
        Obstacle::NoModule(name) => match module_for(name) {
            Some(command) => (code, command.to_owned()),
            None => (code, "delete those keys at the source, or install an engine with such a module".to_owned()),
        },
        Obstacle::NotEmpty(_) => (
            Code::Conflict,
            "add --replace to delete its keys, or follow into an empty one: --from redis://…/0 --database N".to_owned(),
        ),
        Obstacle::Unequal(_) => (
            code,
            "delete them at the source, stop any writers of the cluster, and begin again with --replace".to_owned(),
        ),
        Obstacle::NoSwitch(_) => (code, "the source remains the one to use; to begin again, add --replace".to_owned()),
    }
}

fn csv_help(ambiguity: &Ambiguity) -> &'static str {
    match ambiguity {
        Ambiguity::Separator => "use --format csv with --separator ';' or --separator ','",
        Ambiguity::Columns { .. } => {
            "name two columns key and value in a first row, or use --header to import the first two"
        }
        Ambiguity::TsvHeader(_) => {
            "use --format csv --separator '\\t' for a header and quotes, or --format tsv to import every line as it is"
        }
        Ambiguity::LateHeader { .. } | Ambiguity::FirstRow { .. } => {
            "use --header to skip the header and all lines before it, or --no-header to import every line"
        }
    }
}

fn redis_help(stage: Stage) -> Option<&'static str> {
    match stage {
        Stage::Connect => Some(
            "check the address, which begins with rediss:// only for TLS; a password belongs into the environment \
             variable REDISCLI_AUTH",
        ),
        Stage::Certificate => Some("name the server's authority, or its own certificate, with --from-ca FILE"),
        Stage::Handshake => {
            Some("the server must offer TLS 1.2 or 1.3; if it asks for a certificate, use --from-cert and --from-key")
        }
        Stage::Read => None,
    }
}

//! The code and the hint for each error of an import.

use crate::error::{CliError, Code};
use outboard_client::ClientError;
use outboard_interchange::import::{Ambiguity, ImportError, Stage};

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
                .help("import reads JSON, CSV, TSV and RDB files, also with gzip; see: outboard import --help"),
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

fn csv_help(ambiguity: &Ambiguity) -> &'static str {
    match ambiguity {
        Ambiguity::Separator => "use --format csv with --separator ';' or --separator ','",
        Ambiguity::Columns { .. } => {
            "name two columns key and value in a first row, or use --header to import the first two"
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

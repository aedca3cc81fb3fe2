//! The flags for encryption, the key files that they name, and the errors of decryption.

use crate::error::{CliError, Code, unreadable};
use clap::Args;
use outboard_interchange::text;
use outboard_node::backup::age::{self, DecryptError, Identity, KeyError, Recipient};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::str::FromStr;

/// Maximum size of a key file, in bytes.
const FILE_BYTES_MAX: u64 = 256 << 10;
const KEYGEN: &str = "create a secret key with `age-keygen -o key.txt`; `age-keygen -y key.txt` prints its public key";
pub(super) const OTHER_COPY: &str = "use another copy of the backup, or an older one";

/// Flags of the commands that write.
#[derive(Args, Debug)]
pub(crate) struct RecipientArgs {
    /// Encrypt to this public key of age (age1…); can be repeated
    // It is a string, because an error of clap would print a secret key that is given by mistake.
    #[arg(long, env = "OUTBOARD_BACKUP_ENCRYPT_TO", hide_env_values = true, value_name = "KEY", value_delimiter = ',')]
    encrypt_to: Vec<String>,
    /// Encrypt to the public keys in this file, one on each line; can be repeated
    #[arg(long, value_name = "FILE")]
    recipients_file: Vec<PathBuf>,
}

impl RecipientArgs {
    /// Parses the values of a flag. The error never quotes them. `for_file` is its help for a path.
    pub(super) fn parse(flag: &str, keys: &[String], for_file: &str) -> Result<Vec<Recipient>, CliError> {
        let parse = |key: &String| {
            let help = if Path::new(key).is_file() { for_file } else { KEYGEN };
            key.trim().parse().map_err(|error| CliError::new(Code::Input, format!("{flag}: {error}")).help(help))
        };
        keys.iter().map(parse).collect()
    }

    pub(super) fn read(&self) -> Result<Vec<Recipient>, CliError> {
        let mut recipients = read_files(&self.recipients_file)?;
        recipients.extend(RecipientArgs::parse(
            "--encrypt-to",
            &self.encrypt_to,
            "name a file with --recipients-file",
        )?);
        recipients.sort_unstable();
        recipients.dedup();
        Ok(recipients)
    }
}

/// Flags of the commands that read.
#[derive(Args, Debug)]
pub(crate) struct IdentityArgs {
    /// Decrypt with the secret keys in this file, as age-keygen writes it; can be repeated
    #[arg(long, value_name = "FILE")]
    pub(super) identity: Vec<PathBuf>,
}

impl IdentityArgs {
    pub(super) fn read(&self) -> Result<Vec<Identity>, CliError> {
        // A new key would not decrypt anything.
        read_files(&self.identity).map_err(|error| {
            let advises_new_key = error.help.as_deref() == Some(KEYGEN);
            error.help_if(advises_new_key, "name the file that `age-keygen -o` has written, such as key.txt")
        })
    }
}

fn read_files<K: FromStr<Err = KeyError> + Clone>(paths: &[PathBuf]) -> Result<Vec<K>, CliError> {
    Ok(paths.iter().map(|path| read_file(path)).collect::<Result<Vec<_>, _>>()?.concat())
}

fn read_file<K: FromStr<Err = KeyError>>(path: &Path) -> Result<Vec<K>, CliError> {
    if path.to_string_lossy().to_ascii_uppercase().contains("AGE-SECRET-KEY-") && !path.exists() {
        return Err(CliError::new(Code::Input, "a secret key was given in place of the name of a file")
            .help("put the key into a file, because other users can see the command line"));
    }
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| text::decode(file)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    let invalid = |why: String| CliError::new(Code::Input, format!("{}: {why}", path.display())).help(KEYGEN);
    if read.map_err(|error| unreadable(path, &error))? as u64 == FILE_BYTES_MAX {
        return Err(invalid("this file is too large for a key file".to_owned()));
    } else if age::is_encrypted(&bytes) {
        return Err(invalid("this key file is itself encrypted".to_owned()).help("pass it as <(age -d FILE)"));
    }
    match age::parse_keys(&String::from_utf8_lossy(&bytes)) {
        Ok(keys) if keys.is_empty() => Err(invalid("this file has no key".to_owned())),
        Ok(keys) => Ok(keys),
        Err((line, error)) => Err(invalid(format!("line {line}: {error}"))),
    }
}

pub(super) fn not_decrypted(file: &Path, error: DecryptError) -> CliError {
    let (code, help) = match error {
        DecryptError::NoKey => (Code::BackupKey, "add --identity FILE, with the secret key of one of its recipients"),
        DecryptError::WrongKey => {
            (Code::BackupKey, "add the key that was in use at that time to the file of --identity")
        }
        DecryptError::Unsupported => {
            (Code::BackupKey, "age -d FILE | outboard backup verify -, and likewise for restore")
        }
        DecryptError::Header | DecryptError::Changed(_) => (Code::BackupUnusable, OTHER_COPY),
        DecryptError::Cut(_) | DecryptError::End(_) => {
            (Code::BackupUnusable, "compare its size with the original and copy it again, or use an older backup")
        }
    };
    CliError::new(code, format!("{}: {error}", file.display())).help(help)
}

//! The configuration file of a node. A flag takes precedence over the environment variable, the
//! environment variable over the file, and the file over the default.
//!
//! ```toml
//! data-dir = "/var/lib/outboard"
//! engine = "redis"
//! redis = "127.0.0.1:6379"
//! ```
//!
//! The keys are the long flags of `start`, and their values are read like those of the flags.
//! Numbers and booleans need no quotes. An unknown key is an error that suggests the most similar
//! valid key. Relative paths are relative to the working directory, as on the command line.

use std::path::{Path, PathBuf};

use crate::did_you_mean;
use crate::error::{CliError, Code, unreadable};
use crate::input::{home, words};
use outboard_interchange::text;
use toml::{Table, Value};

/// The engine with which a new cluster starts unless the user selects another.
pub(crate) const DEFAULT_ENGINE: &str = "redis";

/// A setting: its key in the file, its environment variable and its default as `config show` prints
/// it.
pub(crate) struct Key {
    pub(crate) name: &'static str,
    pub(crate) environment: &'static str,
    pub(crate) default: &'static str,
}

/// All settings.
pub(crate) const KEYS: [Key; 59] = [
    Key { name: "data-dir", environment: "OUTBOARD_DATA_DIR", default: "" },
    Key { name: "cluster-file", environment: "OUTBOARD_CLUSTER_FILE", default: "" },
    Key { name: "engine", environment: "OUTBOARD_ENGINE", default: DEFAULT_ENGINE },
    Key { name: "listen", environment: "OUTBOARD_LISTEN", default: "" },
    Key { name: "advertise", environment: "OUTBOARD_ADVERTISE", default: "" },
    Key { name: "name", environment: "OUTBOARD_NAME", default: "" },
    Key { name: "join", environment: "OUTBOARD_JOIN", default: "" },
    Key { name: "token-file", environment: "OUTBOARD_TOKEN_FILE", default: "" },
    Key { name: "peers", environment: "OUTBOARD_PEERS", default: "" },
    Key { name: "join-secret", environment: "OUTBOARD_JOIN_SECRET_FILE", default: "" },
    Key { name: "admin-secret", environment: "OUTBOARD_ADMIN_SECRET_FILE", default: "" },
    Key {
        name: "discovery-listen",
        environment: "OUTBOARD_DISCOVERY_LISTEN",
        default: "port 4409 at the IP address of listen",
    },
    Key { name: "cluster-id", environment: "OUTBOARD_CLUSTER_ID", default: "" },
    Key { name: "durability", environment: "OUTBOARD_DURABILITY", default: "sync" },
    Key { name: "election-timeout", environment: "OUTBOARD_ELECTION_TIMEOUT", default: "600ms" },
    Key { name: "read-lease", environment: "OUTBOARD_READ_LEASE", default: "false" },
    Key { name: "memory", environment: "OUTBOARD_MEMORY", default: "a quarter of the machine's memory" },
    Key { name: "disk-reserve", environment: "OUTBOARD_DISK_RESERVE", default: "5 % of the disk, 1GiB to 4GiB" },
    Key {
        name: "read-threads",
        environment: "OUTBOARD_READ_THREADS",
        default: "half of the cores, 1 to 8, and at most one for each 512MiB of memory",
    },
    Key { name: "audit-log", environment: "OUTBOARD_AUDIT_LOG", default: "audit.jsonl in the data directory" },
    Key { name: "log-format", environment: "OUTBOARD_LOG_FORMAT", default: "text" },
    Key { name: "archive", environment: "OUTBOARD_ARCHIVE", default: "" },
    Key { name: "archive-encrypt-to", environment: "OUTBOARD_ARCHIVE_ENCRYPT_TO", default: "" },
    Key { name: "archive-keep", environment: "OUTBOARD_ARCHIVE_KEEP", default: "7d" },
    Key {
        name: "archive-base-every",
        environment: "OUTBOARD_ARCHIVE_BASE_EVERY",
        default: "1d, or archive-keep if that is shorter",
    },
    Key { name: "archive-max-lag", environment: "OUTBOARD_ARCHIVE_MAX_LAG", default: "2m" },
    Key { name: "restore-from", environment: "OUTBOARD_RESTORE_FROM", default: "" },
    Key { name: "restore-until", environment: "OUTBOARD_RESTORE_UNTIL", default: "the newest moment" },
    Key { name: "restore-identity", environment: "OUTBOARD_RESTORE_IDENTITY", default: "" },
    Key { name: "http", environment: "OUTBOARD_HTTP", default: "127.0.0.1:9410" },
    Key { name: "http-public", environment: "OUTBOARD_HTTP_PUBLIC", default: "false" },
    Key { name: "redis", environment: "OUTBOARD_REDIS", default: "" },
    Key { name: "redis-unixsocketperm", environment: "OUTBOARD_REDIS_UNIXSOCKETPERM", default: "700" },
    Key { name: "redis-advertise", environment: "OUTBOARD_REDIS_ADVERTISE", default: "" },
    Key { name: "redis-sentinel", environment: "OUTBOARD_REDIS_SENTINEL", default: "" },
    Key { name: "redis-sentinel-advertise", environment: "OUTBOARD_REDIS_SENTINEL_ADVERTISE", default: "" },
    Key { name: "redis-sentinel-public", environment: "OUTBOARD_REDIS_SENTINEL_PUBLIC", default: "false" },
    Key { name: "redis-sentinel-refer", environment: "OUTBOARD_REDIS_SENTINEL_REFER", default: "false" },
    Key { name: "redis-sentinel-replicas", environment: "OUTBOARD_REDIS_SENTINEL_REPLICAS", default: "false" },
    Key { name: "redis-forwarded", environment: "OUTBOARD_REDIS_FORWARDED", default: "" },
    Key { name: "redis-sentinel-forwarded", environment: "OUTBOARD_REDIS_SENTINEL_FORWARDED", default: "" },
    Key { name: "redis-cluster", environment: "OUTBOARD_REDIS_CLUSTER", default: "false" },
    Key { name: "redis-master-names", environment: "OUTBOARD_REDIS_MASTER_NAMES", default: "mymaster,outboard" },
    Key { name: "redis-users", environment: "OUTBOARD_REDIS_USERS_FILE", default: "" },
    Key { name: "redis-password-file", environment: "OUTBOARD_REDIS_PASSWORD_FILE", default: "" },
    Key { name: "redis-require-login", environment: "OUTBOARD_REDIS_REQUIRE_LOGIN", default: "false" },
    Key { name: "redis-allow-anonymous", environment: "OUTBOARD_REDIS_ALLOW_ANONYMOUS", default: "false" },
    Key { name: "redis-cert", environment: "OUTBOARD_REDIS_CERT_FILE", default: "" },
    Key { name: "redis-key", environment: "OUTBOARD_REDIS_KEY_FILE", default: "" },
    Key { name: "redis-ca-cert", environment: "OUTBOARD_REDIS_CA_CERT_FILE", default: "" },
    Key {
        name: "redis-tls-auth-clients",
        environment: "OUTBOARD_REDIS_TLS_AUTH_CLIENTS",
        default: "yes with --redis-ca-cert",
    },
    Key { name: "redis-tls-auth-clients-user", environment: "OUTBOARD_REDIS_TLS_AUTH_CLIENTS_USER", default: "off" },
    Key { name: "redis-timeout", environment: "OUTBOARD_REDIS_TIMEOUT", default: "0" },
    Key { name: "redis-maxclients", environment: "OUTBOARD_REDIS_MAXCLIENTS", default: "16384" },
    Key { name: "redis-version", environment: "OUTBOARD_REDIS_VERSION", default: "that of the engine" },
    Key { name: "redis-keep-going", environment: "OUTBOARD_REDIS_KEEP_GOING", default: "false" },
    Key { name: "redis-threads", environment: "OUTBOARD_REDIS_THREADS", default: "half of the cores, 1 to 8" },
    Key { name: "redis-maxmemory", environment: "OUTBOARD_REDIS_MAXMEMORY", default: "0" },
    Key { name: "redis-min-replicas-to-write", environment: "OUTBOARD_REDIS_MIN_REPLICAS_TO_WRITE", default: "0" },
];

const NAME: &str = "outboard.toml";

/// The settings of a configuration file, and the path of the file.
#[derive(Debug, Default)]
pub(crate) struct Config {
    pub(crate) path: Option<PathBuf>,
    settings: Table,
}

impl Config {
    /// Reads the given file. Without one, reads the first that exists of `./outboard.toml`,
    /// `outboard.toml` in the configuration directory of the user, and
    /// `/etc/outboard/outboard.toml`.
    pub(crate) fn find(named: Option<&Path>) -> Result<Config, CliError> {
        let found = match named {
            Some(path) => Some(path.to_owned()),
            None => search_paths().into_iter().find(|path| path.is_file()),
        };
        found.map_or_else(|| Ok(Config::default()), |path| Config::read(&path))
    }

    fn read(path: &Path) -> Result<Config, CliError> {
        let text = text::read_file(path).map_err(|error| unreadable(path, &error))?;
        let settings = parse(&text).map_err(|cli_error| cli_error.with_context(&path.display().to_string()))?;
        Ok(Config { path: Some(path.to_owned()), settings })
    }

    /// Returns the value of a key in the file.
    pub(crate) fn text(&self, key: &str) -> Option<&str> {
        assert!(KEYS.iter().any(|known| known.name == key), "{key} is a known setting");
        self.settings.get(key).and_then(Value::as_str)
    }

    pub(crate) fn path_of(&self, key: &str) -> Option<PathBuf> {
        self.text(key).map(|text| home::expand(text.into()))
    }

    /// Returns whether the file turns a switch on. A variable that is set overrides the file.
    pub(crate) fn is_on(&self, key: &str) -> Result<bool, CliError> {
        let is_overridden = KEYS.iter().any(|known| known.name == key && std::env::var_os(known.environment).is_some());
        Ok(self.or(None, key, words::switch)? == Some(true) && !is_overridden)
    }

    /// Returns the value of a flag, or else that of its key, converted by `parse`.
    pub(crate) fn or<T>(
        &self,
        flag: Option<T>,
        key: &str,
        parse: fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, CliError> {
        let parse = |text: &str| parse(text).map_err(|what| self.wrong(key, text, &format!("valid: {what}")));
        flag.map(Ok).or_else(|| self.text(key).map(parse)).transpose()
    }

    /// Returns the value of a key that allows only certain words.
    pub(crate) fn choice<T: clap::ValueEnum>(&self, key: &str) -> Result<Option<T>, CliError> {
        let words = || T::value_variants().iter().map(words::name_of).collect::<Vec<_>>().join(" or ");
        let parse = |text: &str| T::from_str(text, false).map_err(|_| self.wrong(key, text, &words()));
        self.text(key).map(parse).transpose()
    }

    fn wrong(&self, key: &str, text: &str, wanted: &str) -> CliError {
        let place = self.path.as_ref().map_or_else(String::new, |path| format!("{}: ", path.display()));
        CliError::new(Code::Usage, format!("{place}{key} = {text:?} is not {wanted}"))
    }
}

/// Warns if `-c` names a configuration file, whose settings would be ignored in silence.
pub(crate) fn warn_if_context_is_config(context: Option<&str>) {
    let Some(name) = context.filter(|name| Path::new(name).is_file()) else { return };
    if Config::read(Path::new(name)).is_ok_and(|config| !config.settings.is_empty()) {
        crate::hint::warn(&[format!("-c selects a context; to use the settings in {name}, pass --config {name}")]);
    }
}

fn search_paths() -> Vec<PathBuf> {
    let user = outboard_client::Context::folder();
    let user = user.as_deref().and_then(Path::parent).map(|folder| folder.join(NAME));
    [Some(PathBuf::from(NAME)), user, Some(PathBuf::from("/etc/outboard").join(NAME))].into_iter().flatten().collect()
}

fn parse(text: &str) -> Result<Table, CliError> {
    let mut settings: Table = text.parse().map_err(|error: toml::de::Error| {
        let line = error.span().map_or(0, |span| text.bytes().take(span.start).filter(|byte| *byte == b'\n').count());
        let message = format!("line {} is not TOML: {}", line + 1, error.message());
        CliError::new(Code::Usage, text::with_look_alike(message, text))
            .help("write one setting on each line, such as: memory = '1GiB'")
    })?;
    let names = || KEYS.iter().map(|known| known.name);
    let unknown: Vec<&str> = settings.keys().map(String::as_str).filter(|key| !names().any(|it| it == *key)).collect();
    if !unknown.is_empty() {
        let near: Vec<&str> = unknown.iter().filter_map(|key| did_you_mean::nearest(key, names())).collect();
        let help =
            if near.is_empty() { "outboard start --help".into() } else { format!("did you mean {}?", near.join(", ")) };
        return Err(CliError::new(Code::Usage, format!("unknown setting {}", unknown.join(", "))).help(help));
    }
    for (key, value) in &mut settings {
        *value = Value::String(match &*value {
            Value::String(text) => text.clone(),
            Value::Integer(number) => number.to_string(),
            Value::Boolean(is_on) => is_on.to_string(),
            Value::Float(_) | Value::Datetime(_) | Value::Array(_) | Value::Table(_) => {
                return Err(CliError::new(Code::Usage, format!("{key} must be a string in quotes")));
            }
        });
    }
    Ok(settings)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::address;
    use crate::logging::LogFormat;

    fn config(text: &str) -> Config {
        Config { path: Some("x.toml".into()), settings: parse(text).expect("well-formed") }
    }

    #[test]
    fn settings_are_read_by_their_kinds() {
        let config = config("redis = \"127.0.0.1:6379\"\nlog-format = \"json\"\ndata-dir = \"/d\"\n");
        assert_eq!(
            config.or(None, "redis", address::listener).expect("an address"),
            Some(([127, 0, 0, 1], 6379).into())
        );
        assert_eq!(config.choice::<LogFormat>("log-format").expect("a choice"), Some(LogFormat::Json));
        assert_eq!(config.path_of("data-dir"), Some(PathBuf::from("/d")));
        assert_eq!(config.text("engine"), None);
    }

    #[test]
    fn an_invalid_setting_is_reported_with_the_expected_value() {
        let error = parse("redsi = \"x\"").expect_err("unknown");
        assert_eq!(error.help.as_deref(), Some("did you mean redis?"));
        let error = parse("data_dir = 'd'\nMemory = '1g'").expect_err("unknown");
        assert!(error.message.contains("data_dir") && error.message.contains("Memory"), "{error:?}");
        assert!(parse("redis = ['a']").expect_err("a list").message.contains("redis must be a string"));
        assert!(parse("\nmemory = 1GiB").expect_err("not TOML").message.starts_with("line 2 is not TOML"));
        let error = config("redis = \"6379\"").or(None, "redis", address::listener).expect_err("no address");
        assert!(error.message.starts_with("x.toml: redis = \"6379\" is not valid: the IP address is missing"));
        let error = config("log-format = \"xml\"").choice::<LogFormat>("log-format").expect_err("no choice");
        assert_eq!(error.message, "x.toml: log-format = \"xml\" is not text or json");
    }

    #[test]
    fn a_config_file_that_is_given_explicitly_must_exist() {
        assert_eq!(Config::find(Some(Path::new("/no/such/file"))).expect_err("missing").code, Code::ReadFile);
    }
}

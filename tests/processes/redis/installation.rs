//! Prepares the programs in `tests/clients/`, with one function per language. Each fails the test
//! if a tool or a library is not available. Libraries are downloaded once from their registries
//! into the target directory; those of Go, Ruby and PHP come from Debian.

use outboard_tests::{copy_files, is_installed, read_bytes, require, require_program, root, write_file};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Where Debian installs the sources of Go libraries.
const GO_LIBRARIES: &str = "/usr/share/gocode";

/// An interpreter or a compiled client, and the directory with the scripts of its language.
pub(crate) struct Client {
    pub(crate) program: PathBuf,
    pub(crate) folder: PathBuf,
}

pub(super) fn python() -> Client {
    install("python", &[("python3", "python3-venv")], "requirements.txt", install_python)
}

/// The libraries that need JSON and search. They bring hiredis, which would replace the parser of
/// redis-py in the other programs.
pub(super) fn python_modules() -> Client {
    install("python-modules", &[("python3", "python3-venv")], "requirements.txt", install_python)
}

/// LlamaIndex needs an older RedisVL than the other programs.
pub(super) fn llama_index() -> Client {
    install("python-llama-index", &[("python3", "python3-venv")], "requirements.txt", install_python)
}

/// mem0 brings many libraries that the other programs do not need.
pub(super) fn mem0() -> Client {
    install("python-mem0", &[("python3", "python3-venv")], "requirements.txt", install_python)
}

pub(crate) fn node() -> Client {
    install("node", &[("node", "nodejs"), ("npm", "npm")], "package-lock.json", install_node)
}

pub(super) fn rust() -> Client {
    let client = install("rust", &[], "Cargo.lock", fetch_crates);
    build_crate(&client.folder);
    client
}

/// Compiles a program together with a generated file, in the directory of that file.
pub(super) fn go(program: &str, generated: &Path) -> PathBuf {
    let is_present = is_installed("go") && Path::new(GO_LIBRARIES).join("src/gopkg.in/redis.v5").exists();
    require(is_present, "go with go-redis (apt-get install golang-go golang-gopkg-redis.v5-dev)");
    let (copy, binary) = (generated.with_file_name(program), generated.with_extension(""));
    write_file(&copy, read_bytes(sources("go").join(program)));
    let cache = Path::new(env!("CARGO_TARGET_TMPDIR")).join("clients/go");
    let _lock = lock(&cache);
    let mut build = Command::new("go");
    build.envs([("GO111MODULE", "off"), ("GOPATH", GO_LIBRARIES), ("CGO_ENABLED", "0")]).env("GOCACHE", cache);
    run(build.args(["build", "-o"]).arg(&binary).arg(copy).arg(generated)).expect("the client compiles");
    binary
}

pub(super) fn ruby() -> Client {
    find_packages("ruby", &["-e", "require 'sidekiq'"], "ruby-sidekiq")
}

pub(super) fn php() -> Client {
    find_packages("php", &["--ri", "redis"], "php-cli php-redis")
}

pub(super) fn laravel() -> Client {
    let probe = "foreach (['Illuminate/Queue', 'Illuminate/Redis', 'Predis'] as $it) require $it . '/autoload.php'; \
                 new Redis();";
    find_packages("php", &["-r", probe], "php-cli php-redis php-predis php-illuminate-queue php-illuminate-redis")
}

/// Checks that an interpreter finds its library, by running it with the arguments `probe`.
fn find_packages(interpreter: &str, probe: &[&str], packages: &str) -> Client {
    let has_library = run(Command::new(interpreter).args(probe)).is_ok();
    require(has_library, &format!("{interpreter} with its library (apt-get install {packages})"));
    Client { program: interpreter.into(), folder: sources(interpreter) }
}

fn sources(language: &str) -> PathBuf {
    root().join("tests/clients").join(language)
}

/// Copies the programs of a language to the target directory, and installs their libraries there.
fn install(
    language: &str,
    needs: &[(&str, &str)],
    lock_file: &str,
    fetch: fn(&Path) -> Result<PathBuf, String>,
) -> Client {
    for (name, package) in needs {
        require_program(name, package);
    }
    let sources = sources(language);
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("clients").join(language);
    let _lock = lock(&folder);
    copy_files(&sources, &folder);
    let required = read_bytes(sources.join(lock_file));
    let stamp = folder.join("installed");
    let installed = std::fs::read(&stamp).is_ok_and(|installed| installed == required);
    if !installed && stamp.exists() {
        std::fs::remove_file(&stamp).expect("the outdated stamp can be deleted");
    }
    let program =
        fetch(&folder).unwrap_or_else(|error| panic!("the client library for {language} cannot be installed: {error}"));
    write_file(stamp, required);
    Client { program, folder }
}

/// Creates a directory, and keeps other tests from installing into it while the result lives.
fn lock(folder: &Path) -> File {
    std::fs::create_dir_all(folder).expect("the target directory is writable");
    let lock = File::create(folder.with_extension("lock")).expect("the target directory is writable");
    lock.lock().expect("the file can be locked");
    lock
}

fn is_up_to_date(folder: &Path) -> bool {
    folder.join("installed").exists()
}

fn install_python(folder: &Path) -> Result<PathBuf, String> {
    let python = folder.join("venv/bin/python");
    if !is_up_to_date(folder) {
        run(Command::new("python3").args(["-m", "venv", "--clear"]).arg(folder.join("venv")))
            .map_err(|error| format!("python3 -m venv (apt-get install python3-venv): {error}"))?;
        let mut pip = Command::new(&python);
        pip.args(["-m", "pip", "install", "--quiet", "--no-compile", "--require-hashes", "--only-binary", ":all:"]);
        // The lock file is complete. An old pip would seek the newest version of a dependency with an extra.
        run(pip.args(["--no-deps", "--requirement"]).arg(folder.join("requirements.txt")))?;
    }
    Ok(python)
}

fn install_node(folder: &Path) -> Result<PathBuf, String> {
    if !is_up_to_date(folder) {
        let arguments = ["ci", "--omit=dev", "--no-audit", "--no-fund", "--ignore-scripts"];
        run(Command::new("npm").args(arguments).current_dir(folder))?;
    }
    Ok("node".into())
}

fn fetch_crates(folder: &Path) -> Result<PathBuf, String> {
    if !is_up_to_date(folder) {
        run(cargo().args(["fetch", "--locked"]).current_dir(folder))?;
    }
    Ok(folder.join("target/debug/outboard-redis-crate-round"))
}

fn build_crate(folder: &Path) {
    let mut build = cargo();
    build.args(["build", "--quiet", "--locked", "--offline", "--target-dir", "target"]).current_dir(folder);
    run(&mut build).expect("the client compiles");
}

fn cargo() -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // Profiles and flags for the program under test must not affect this build.
    for name in ["RUSTFLAGS", "CARGO_ENCODED_RUSTFLAGS", "CARGO_BUILD_TARGET", "CARGO_TARGET_DIR"] {
        cargo.env_remove(name);
    }
    cargo
}

/// Runs a command; returns the end of its output if it fails.
fn run(command: &mut Command) -> Result<(), String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.output().map_err(|error| format!("{name}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Err(stderr.lines().last().unwrap_or(&name).to_owned())
}

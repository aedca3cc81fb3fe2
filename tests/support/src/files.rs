//! Finds, reads and copies files, in the checkout and in the directories of tests.

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the top directory of the checkout.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().expect("this crate lies in the workspace")
}

/// Returns the text of a file. A relative path begins at [`root`].
pub fn read(file: impl AsRef<Path>) -> String {
    let file = root().join(file);
    fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

/// Creates or replaces a file.
pub fn write_file(file: impl AsRef<Path>, content: impl AsRef<[u8]>) {
    fs::write(&file, content).unwrap_or_else(|error| panic!("{}: {error}", file.as_ref().display()));
}

/// Returns the bytes of a file.
pub fn read_bytes(file: impl AsRef<Path>) -> Vec<u8> {
    fs::read(&file).unwrap_or_else(|error| panic!("{}: {error}", file.as_ref().display()))
}

/// Creates a directory that is removed when the result is dropped.
pub fn temp_dir() -> tempfile::TempDir {
    tempfile::tempdir().expect("a temporary directory can be created")
}

/// Returns a path as text, for a command line.
pub fn utf8(path: &Path) -> &str {
    path.to_str().expect("the path is valid UTF-8")
}

/// Returns the files in and below a directory, except for those in the directories of tools, such
/// as `.git` and `target`. A missing directory is empty, because a running node may remove it.
pub fn files_below(folder: &Path) -> Vec<PathBuf> {
    let is_of_a_tool = |folder: &Path| match &*folder.file_name().unwrap_or_default().to_string_lossy() {
        ".ci" | ".github" => false,
        "target" | "node_modules" | "venv" | "__pycache__" => true,
        name => name.starts_with('.') || folder.is_symlink() || folder.join("CACHEDIR.TAG").exists(),
    };
    let paths = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let (folders, mut files): (Vec<PathBuf>, Vec<PathBuf>) = paths.partition(|path| path.is_dir());
    files.extend(folders.iter().filter(|folder| !is_of_a_tool(folder)).flat_map(|folder| files_below(folder)));
    files
}

/// Like [`files_below`], for the files with this extension. A relative path begins at [`root`].
pub fn files_of_type(folder: impl AsRef<Path>, extension: &str) -> Vec<PathBuf> {
    let mut files = files_below(&root().join(&folder));
    files.retain(|file| file.extension().is_some_and(|it| it == extension));
    assert!(!files.is_empty(), "{} has no file *.{extension}", folder.as_ref().display());
    files
}

/// Copies the [`files_below`] a directory with their modes. Files that are equal already keep their
/// times, to avoid unnecessary builds.
pub fn copy_files(from: &Path, to: &Path) {
    assert!(from.is_dir(), "{} is missing", from.display());
    for file in files_below(from) {
        let copy = to.join(file.strip_prefix(from).expect("it was found there"));
        fs::create_dir_all(copy.with_file_name("")).expect("the directory can be created");
        if !copy.exists() || fs::read(&copy).ok() != fs::read(&file).ok() {
            fs::copy(file, copy).expect("the file can be copied");
        }
    }
}

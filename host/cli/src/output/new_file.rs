//! Writes a large result to a file or to stdout. The file appears, or replaces an older one, only
//! when it is complete.

use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};

use crate::error::{CliError, Code, unwritable};
use tempfile::NamedTempFile;

/// Ends the name of a file that is not complete. Its writer holds a lock on it.
const TEMP_SUFFIX: &str = ".outboard-part";

/// Refuses to put plaintext under a name with the extension of age, as in `a.obk.age` and `a.AGE.tmp`.
/// `remedy` says how to encrypt the data.
pub(crate) fn check_plain_name(path: &Path, remedy: &str) -> Result<(), CliError> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if !name.split('.').skip(1).any(|extension| extension.trim().eq_ignore_ascii_case("age")) {
        return Ok(());
    }
    let text = format!("the name {} says that the data is encrypted, but no key was given", path.display());
    Err(CliError::new(Code::Usage, text).help(format!("{remedy}, or use a name without .age")))
}

/// The destination of a result.
pub(crate) struct NewFile {
    path: PathBuf,
    target: Target,
}

enum Target {
    Stdout(io::Stdout),
    /// In the directory of the result. It is deleted if it is dropped.
    Temp(NamedTempFile),
}

impl NewFile {
    /// Opens a destination; `-` stands for stdout.
    pub(crate) fn create(path: &Path) -> Result<NewFile, CliError> {
        let target = if is_stdout(path) {
            Target::Stdout(io::stdout())
        } else {
            let name = path
                .file_name()
                .ok_or_else(|| CliError::new(Code::Usage, format!("{} is not the name of a file", path.display())))?;
            // A rename would replace a device or a pipe instead of writing to it.
            if std::fs::metadata(path).is_ok_and(|found| !found.is_file()) {
                let what = format!("{} is not a regular file", path.display());
                return Err(CliError::new(Code::Usage, what).help("write to stdout with - and redirect it"));
            }
            remove_abandoned(folder(path));
            let begin = format!(".{}.", name.to_string_lossy());
            let temp = tempfile::Builder::new().prefix(&begin).suffix(TEMP_SUFFIX).tempfile_in(folder(path));
            let temp = temp.map_err(|error| unwritable(path, &error))?;
            // On a file system without locks, no other program gets the lock either.
            drop(temp.as_file().lock());
            Target::Temp(temp)
        };
        Ok(NewFile { path: path.to_owned(), target })
    }

    pub(crate) fn is_terminal(&self) -> bool {
        matches!(&self.target, Target::Stdout(stdout) if stdout.is_terminal())
    }

    /// Makes the file durable and gives it its name.
    pub(crate) fn finish(mut self) -> Result<(), CliError> {
        let path = self.path.clone();
        self.flush().and_then(|()| self.persist()).map_err(|error| unwritable(&path, &error))
    }

    fn persist(self) -> io::Result<()> {
        let Target::Temp(temp) = self.target else { return Ok(()) };
        temp.as_file().sync_all()?;
        temp.persist(&self.path).map_err(|error| error.error)?;
        File::open(folder(&self.path))?.sync_all()
    }
}

impl Write for NewFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.target {
            Target::Stdout(stdout) => stdout.write(bytes),
            Target::Temp(temp) => temp.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.target {
            Target::Stdout(stdout) => stdout.flush(),
            Target::Temp(temp) => temp.flush(),
        }
    }
}

/// Removes the files that killed programs have left in a directory. One that resists harms no result.
fn remove_abandoned(folder: &Path) {
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        // The writer of an empty file may not have locked it yet.
        if entry.file_name().as_encoded_bytes().ends_with(TEMP_SUFFIX.as_bytes())
            && entry.metadata().is_ok_and(|found| found.is_file() && found.len() > 0)
            && File::options().write(true).open(entry.path()).is_ok_and(|file| file.try_lock().is_ok())
        {
            drop(std::fs::remove_file(entry.path()));
        }
    }
}

/// Whether a path stands for stdout.
pub(crate) fn is_stdout(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// The directory of a file.
fn folder(file: &Path) -> &Path {
    file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_test_support::{read_bytes, temp_dir, write_file};

    #[test]
    fn a_device_is_not_replaced_by_a_file() {
        assert!(NewFile::create(Path::new("/dev/null")).is_err_and(|error| error.code == Code::Usage));
    }

    #[test]
    fn the_next_result_removes_what_a_killed_program_has_left_and_nothing_else() {
        let folder = temp_dir();
        let [left, foreign] = [".monday.Ab12Cd.outboard-part", ".film.part"].map(|name| folder.path().join(name));
        [&left, &foreign].into_iter().for_each(|path| write_file(path, "half"));

        let mut running = NewFile::create(&folder.path().join("tuesday")).expect("writable");
        running.write_all(b"whole").expect("writable");
        NewFile::create(&folder.path().join("wednesday")).expect("writable").finish().expect("renamed");
        running.finish().expect("renamed");
        assert_eq!(read_bytes(folder.path().join("tuesday")), b"whole");
        assert_eq!([left.exists(), foreign.exists()], [false, true]);
    }

    #[test]
    fn a_file_is_replaced_only_by_a_complete_one() {
        let folder = temp_dir();
        let path = folder.path().join("result");
        write_file(&path, "old");
        let mut incomplete = NewFile::create(&path).expect("writable");
        incomplete.write_all(b"ne").expect("writable");
        drop(incomplete);
        assert_eq!(read_bytes(&path), b"old");
        assert_eq!(std::fs::read_dir(folder.path()).expect("the directory").count(), 1);
        let mut complete = NewFile::create(&path).expect("writable");
        complete.write_all(b"new").expect("writable");
        complete.finish().expect("renamed");
        assert_eq!(read_bytes(&path), b"new");
        assert!(NewFile::create(Path::new("..")).is_err());
    }
}

//! Converts the errors of `lsm-tree` into [`StoreError`]s with readable texts.

use crate::StoreError;
use std::any::Any;
use std::cell::Cell;
use std::io;
use std::panic::{self, AssertUnwindSafe};
use std::path::Path;
use std::sync::Once;

pub(crate) const OPENING: &str = "opening the tables";
/// What the store was doing when reading failed.
pub(crate) const READING: &str = "reading the tables";

/// Converts an error of `lsm-tree` for the database in `folder`. The library does not report which
/// file is affected.
pub(crate) fn classify(folder: &Path, operation: &'static str, error: lsm_tree::Error) -> StoreError {
    use lsm_tree::Error;
    let what = match error {
        Error::Io(error) if [OPENING, READING].contains(&operation) => return classify_read(folder, operation, error),
        Error::Io(error) => match damage(&error) {
            Some(what) => what,
            None => return classify_io(operation, error),
        },
        // The list of files matches its checksum, so its format is no accident.
        Error::InvalidVersion(version) if operation == OPENING => {
            return StoreError::Format { found: format!("lsm-tree {version}"), known: "lsm-tree 3".into() };
        }
        Error::ChecksumMismatch { .. } => "the checksum of a block does not match".into(),
        Error::Decompress(_) => "a block cannot be decompressed".into(),
        Error::InvalidVersion(version) => format!("a file has the unknown format {version}"),
        Error::Unrecoverable => "a file is missing or unreadable".into(),
        Error::InvalidTag((name, tag)) => format!("byte {tag:#04x} is not a valid {name}"),
        Error::InvalidTrailer => "the trailer of a block is invalid".into(),
        Error::InvalidHeader(name) => format!("the header of a {name} is invalid"),
        Error::Utf8(_) => "a name is not valid UTF-8".into(),
        error => format!("lsm-tree reports {error:?}"),
    };
    corrupt(folder, operation, &what)
}

/// Converts an I/O error.
pub(crate) fn classify_io(operation: &'static str, source: io::Error) -> StoreError {
    if is_full(&source) {
        return StoreError::Full { operation, source };
    }
    match damage(&source) {
        Some(what) => StoreError::Corrupt { what: format!("{operation}: {what}") },
        None => StoreError::Io { operation, source },
    }
}

/// Converts the error of reading a file of a database. A file that is missing, or that the disk
/// cannot read, is damage too.
pub(crate) fn classify_read(path: &Path, operation: &'static str, source: io::Error) -> StoreError {
    let what = if source.kind() == io::ErrorKind::NotFound {
        Some("a file is missing".into())
    } else if source.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error()) {
        Some(format!("the disk cannot read a file: {source}"))
    } else {
        damage(&source)
    };
    what.map_or_else(|| classify_io(operation, source), |what| corrupt(path, operation, &what))
}

/// Returns what is damaged, if that is why a merge in the database in `folder` has failed.
pub(crate) fn damage_in_merge(folder: &Path, error: lsm_tree::Error) -> Option<String> {
    const MERGING: &str = "merging the tables";
    if matches!(&error, lsm_tree::Error::Io(error) if error.kind() == io::ErrorKind::NotFound) {
        return Some(format!("{MERGING} in {}: a file is missing", folder.display()));
    }
    let error = classify(folder, MERGING, error);
    if let StoreError::Corrupt { what } = error { Some(what) } else { None }
}

/// Reports damage in the database in `folder`, or in one of its files.
pub(crate) fn corrupt(folder: &Path, operation: &str, what: &str) -> StoreError {
    StoreError::Corrupt { what: format!("{operation} in {}: {what}", folder.display()) }
}

/// Returns whether the disk or the user's quota is full.
pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Recognizes damaged files, which `lsm-tree` reports as I/O errors too.
fn damage(error: &io::Error) -> Option<String> {
    let kind = error.kind();
    if kind == io::ErrorKind::UnexpectedEof {
        Some("a file is truncated".into())
    } else if kind == io::ErrorKind::InvalidData {
        Some(format!("the content of a file is invalid: {error}"))
    } else {
        None
    }
}

thread_local! {
    /// Whether panics of this thread are being caught.
    static IS_CATCHING: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work` and returns the message if it panics. The first call wraps the panic hook of the
/// process. The new hook is silent only for threads that are running this function. If the
/// application replaces the hook later, these panics are printed again, but are still caught.
pub(crate) fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let former = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !IS_CATCHING.get() {
                former(info);
            }
        }));
    });
    IS_CATCHING.set(true);
    let done = panic::catch_unwind(AssertUnwindSafe(work));
    IS_CATCHING.set(false);
    done.map_err(|payload| panic_message(&*payload))
}

/// Returns the first line of a panic message. The other lines help only in debugging the library.
fn panic_message(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref::<&str>().copied());
    text.and_then(|text| text.lines().next()).unwrap_or("no panic message").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(error: lsm_tree::Error) -> StoreError {
        classify(Path::new("tables/1"), "test", error)
    }

    #[test]
    fn io_errors_are_classified_as_a_full_disk_damage_or_other_failures() {
        let sorted = |kind: io::ErrorKind| of(lsm_tree::Error::Io(kind.into()));
        assert!(matches!(sorted(io::ErrorKind::StorageFull), StoreError::Full { .. }));
        assert!(matches!(sorted(io::ErrorKind::QuotaExceeded), StoreError::Full { .. }));
        assert!(matches!(sorted(io::ErrorKind::PermissionDenied), StoreError::Io { .. }));
        assert!(matches!(sorted(io::ErrorKind::UnexpectedEof), StoreError::Corrupt { .. }));
    }

    #[test]
    fn the_error_for_damaged_tables_names_their_directory() {
        let error = of(lsm_tree::Error::InvalidTag(("BlockType", 9)));
        assert_eq!(error.to_string(), "the tables are damaged: test in tables/1: byte 0x09 is not a valid BlockType");
        let error = of(lsm_tree::Error::Io(io::ErrorKind::UnexpectedEof.into()));
        assert_eq!(error.to_string(), "the tables are damaged: test in tables/1: a file is truncated");
    }
    #[test]
    fn a_caught_panic_returns_its_first_line_and_later_panics_are_not_silenced() {
        assert_eq!(catch_panic(|| 7), Ok(7));
        assert_eq!(catch_panic(|| panic!("first {}\nsecond", 1)), Err::<(), _>("first 1".to_owned()));
        assert!(!IS_CATCHING.get());
    }
}

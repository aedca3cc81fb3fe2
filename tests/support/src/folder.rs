//! A temporary directory that outlives a failed test.

use std::path::Path;
use tempfile::TempDir;

/// The directory for the logs and data of a test. It is deleted only if the test passes.
#[derive(Debug)]
pub struct TestFolder(TempDir);

impl TestFolder {
    /// Creates an empty directory.
    pub fn create() -> TestFolder {
        let folder = tempfile::Builder::new().prefix("outboard-test-").tempdir();
        TestFolder(folder.expect("a temporary directory can be created"))
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for TestFolder {
    #[allow(clippy::print_stderr, reason = "the line belongs to the output of the failed test")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.disable_cleanup(true);
            eprintln!("--- the logs and data of this test are kept in {}", self.path().display());
        }
    }
}

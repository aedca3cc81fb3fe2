//! `backup save`: receives a backup from a node, checks it, and writes it to a file or to stdout.

use super::file::{document, text, unusable};
use crate::error::{CliError, Code, unwritable};
use crate::input::global::Global;
use crate::output::new_file::NewFile;
use crate::output::{Output, progress};
use crate::remote::download::{download, not_begun};
use crate::remote::session;
use clap::Args;
use outboard_node::backup::{BackupError, BackupReader};
use std::io::{self, Read, Write};
use std::path::PathBuf;

/// Flags of `backup save`.
#[derive(Args, Debug)]
pub(crate) struct SaveArgs {
    /// File for the backup, or - for stdout
    file: PathBuf,
}

pub(super) async fn run(global: &Global, args: &SaveArgs, out: &mut Output) -> Result<(), CliError> {
    let file = &args.file;
    let target = NewFile::create(file)?;
    if target.is_terminal() {
        return Err(CliError::new(Code::Usage, "a backup is not text, and stdout is a terminal")
            .help("outboard backup save FILE, or pipe the output to another program"));
    }
    let client = session::connect(global).await?;
    let bar = progress::transfer("save", None);
    let begun = client.backup_to_save().await.map_err(|error| not_begun(error).with_context("no backup was saved"));
    let mut stream = begun.inspect_err(|_| bar.finish_and_clear())?;
    let saving = download(&mut stream, &bar, |source| {
        let mut copy = Copy { source, target };
        let summary = BackupReader::open(&mut copy).and_then(BackupReader::verify);
        summary.map(|summary| (summary, copy.target))
    });
    let saved = saving.await;
    bar.finish_and_clear();
    let saved = saved.map_err(|error| error.with_context("no backup was saved"))?;
    let (summary, target) = saved.map_err(|error| match error {
        // Only writing to the file can fail like this.
        BackupError::Io(error) => unwritable(file, &error),
        BackupError::Foreign | BackupError::Newer(_) | BackupError::Cut { .. } | BackupError::Damaged { .. } => {
            unusable(file, error).with_context("the node has sent an unusable backup")
        }
    })?;
    target.finish()?;
    if let Err(error) = stream.confirm().await {
        tracing::warn!(%error, "the node's metrics may not count this backup");
    }
    out.report_file(file, &text(file, &summary), document("backup_saved", file, &summary))
}

/// Writes everything that is read from a source to a file as well.
struct Copy<R> {
    source: R,
    target: NewFile,
}

impl<R: Read> Read for Copy<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.source.read(buffer)?;
        self.target.write_all(&buffer[..length])?;
        Ok(length)
    }
}

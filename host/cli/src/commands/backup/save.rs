//! `backup save`: receives a backup from a node, checks it, and writes it to a file, an object or stdout.

use super::file::{document, text, unusable};
use super::keys::RecipientArgs;
use super::{archive, bucket};
use crate::error::{CliError, Code, unwritable};
use crate::input::global::Global;
use crate::input::signals::listen;
use crate::output::new_file::{NewFile, check_plain_name, is_stdout};
use crate::output::{Output, progress};
use crate::remote::download::{download, not_begun};
use crate::remote::session;
use crate::units::now_ms;
use clap::Args;
use flate2::Compression;
use flate2::write::GzEncoder;
use outboard_client::{Consistency, CopyKind};
use outboard_interchange::text::has_extension;
use outboard_node::backup::age::{Encryptor, Recipient};
use outboard_node::backup::archive::Tee;
use outboard_node::backup::{BackupError, BackupReader, BackupSummary};
use outboard_objects::{Bucket, Error, Store, Unfinished, Upload};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use tokio::signal::unix::SignalKind;

/// The upload of another backup counts as abandoned at this age, in milliseconds.
const ABANDONED_MS: u64 = 2 * 86_400_000;

/// Flags of `backup save`.
#[derive(Args, Debug)]
pub(crate) struct SaveArgs {
    /// File for the backup, which is compressed if its name ends with .gz; s3://BUCKET/NAME; or - for stdout
    file: PathBuf,
    #[command(flatten)]
    recipients: RecipientArgs,
}

pub(super) async fn run(global: &Global, args: &SaveArgs, out: &mut Output) -> Result<(), CliError> {
    let (file, recipients) = (&args.file, args.recipients.read()?);
    if recipients.is_empty() {
        check_plain_name(file, "add --encrypt-to age1…")?;
    }
    let target = Target::create(file)?;
    let client = session::connect(global).await?;
    let bar = progress::transfer("save", None);
    let kind = CopyKind::Backup { may_be_stale: client.options().consistency == Consistency::Stale };
    let begun = client.copy(kind, bucket::longest_stall()).await;
    let begun = begun.map_err(|error| not_begun(error).with_context("no backup was saved"));
    let mut stream = begun.inspect_err(|_| bar.finish_and_clear())?;
    let path = file.clone();
    let saved = tokio::select! {
        saved = download(&mut stream, &bar, move |source| target.fill(source, &path, &recipients)) => saved.flatten(),
        // The source then ends early, so the target is removed. A pipe could block that forever.
        error = terminated(), if !is_stdout(file) => Err(error),
    };
    bar.finish_and_clear();
    let (summary, target) = saved.map_err(|error| error.with_context("no backup was saved"))?;
    tokio::task::spawn_blocking(|| target.finish()).await.expect("finishing a backup doesn't panic")?;
    if let Err(error) = stream.confirm().await {
        tracing::warn!(%error, "the node's metrics may not count this backup");
    }
    out.report_file(file, &text(file, &summary), document("backup_saved", file, &summary))
}

async fn terminated() -> CliError {
    match listen(SignalKind::terminate()) {
        Ok(mut signal) => signal.recv().await,
        Err(error) => return error,
    };
    CliError::new(Code::Other, "interrupted")
}

/// Where a backup goes. It appears there only when it is finished.
enum Target {
    File(NewFile),
    Object { store: Bucket, name: String, upload: Box<dyn Upload> },
}

impl Target {
    fn create(path: &Path) -> Result<Target, CliError> {
        let Some(address) = bucket::address(path)? else {
            let file = NewFile::create(path)?;
            let on_terminal = CliError::new(Code::Usage, "a backup is not text, and stdout is a terminal")
                .help("outboard backup save FILE, or pipe the output to another program");
            return if file.is_terminal() { Err(on_terminal) } else { Ok(Target::File(file)) };
        };
        match bucket::object(path, &address)? {
            Some((store, name)) if !archive::exists(path)? => {
                Ok(Target::Object { upload: store.upload(&name)?, store, name })
            }
            Some(_) | None => Err(CliError::new(Code::Usage, format!("{address} is a prefix, and not an object"))
                .help(format!("add a name: outboard backup save {address}/nightly.obk"))),
        }
    }

    /// Checks a backup while it writes it. Only a plain file without `.gz` stays uncompressed.
    fn fill(mut self, source: impl Read, path: &Path, to: &[Recipient]) -> Result<(BackupSummary, Target), CliError> {
        let copied = match &mut self {
            Target::File(file) if to.is_empty() && !has_extension(path, "gz") => copy(source, file),
            Target::File(file) => pack(source, file, to),
            Target::Object { upload, .. } => pack(source, upload, to),
        };
        let unwritten = |error| Error::within(&error).cloned().map_or_else(|| unwritable(path, &error), Into::into);
        let received = |error| unusable(path, error).with_context("the node has sent an unusable backup");
        Ok((copied.map_err(unwritten)?.map_err(received)?, self))
    }

    fn finish(self) -> Result<(), CliError> {
        let (store, name, upload) = match self {
            Target::File(file) => return file.finish(),
            Target::Object { store, name, upload } => (store, name, upload),
        };
        upload.finish()?;
        let abort = |uploads: Vec<Unfinished>| {
            uploads.iter().filter(|it| is_abandoned(it, &name, now_ms())).try_for_each(|it| store.abort(it))
        };
        if let Err(error) = store.unfinished().and_then(abort) {
            tracing::warn!("the backup is saved, but unfinished uploads of earlier ones may remain: {error}");
        }
        Ok(())
    }
}

/// Whether an upload is an attempt at the saved backup, or an old attempt at a backup beside it.
fn is_abandoned(Unfinished { name, started_ms, .. }: &Unfinished, saved: &str, now_ms: u64) -> bool {
    let is_backup = !name.contains('/') && name.trim_end_matches(".age").trim_end_matches(".gz").ends_with(".obk");
    name == saved || is_backup && started_ms.is_some_and(|started| now_ms.saturating_sub(started) >= ABANDONED_MS)
}

/// The outer error is that of the target.
type Copied = io::Result<Result<BackupSummary, BackupError>>;

fn copy(source: impl Read, target: &mut dyn Write) -> Copied {
    let mut tee = Tee { source, target, written: Ok(()) };
    let summary = BackupReader::open(&mut tee).and_then(BackupReader::verify);
    tee.written.map(|()| summary)
}

fn pack(source: impl Read, target: &mut dyn Write, recipients: &[Recipient]) -> Copied {
    let mut gzip = GzEncoder::new(Encryptor::new(target, recipients)?, Compression::fast());
    let summary = copy(source, &mut gzip)?;
    if summary.is_ok() {
        gzip.finish()?.finish()?;
    }
    Ok(summary)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_uploads_of_the_same_backup_and_old_ones_beside_it_are_abandoned() {
        let is_aborted = |name: &str, started_ms| {
            is_abandoned(&Unfinished { name: name.to_owned(), id: String::new(), started_ms }, "today", ABANDONED_MS)
        };
        assert!(is_aborted("today", None) && is_aborted("monday.obk.age", Some(0)));
        for (name, started_ms) in [("a.obk", Some(1)), ("a.obk", None), ("b/a.obk", Some(0)), ("today.mp4", Some(0))] {
            assert!(!is_aborted(name, started_ms), "{name}");
        }
    }
}

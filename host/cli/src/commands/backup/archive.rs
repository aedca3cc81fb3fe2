//! `backup verify DIR`, and what the commands for archives share: their errors and their JSON.

use super::{bucket, keys, moment};
use crate::error::{CliError, Code};
use crate::output::Output;
use crate::units;
use indicatif::ProgressBar;
use outboard_node::backup::age::Identity;
use outboard_node::backup::archive::{Archive, ArchiveError, Clusters, Depth, Flaw, Span, Verified};
use outboard_objects::ErrorKind;
use outboard_wire::bulk::LogPoint;
use serde_json::{Value, json};
use std::path::Path;

/// Opens the archives of all clusters that have written here, oldest first. There is at least one.
pub(super) fn open(dir: &Path, identities: &[Identity], bar: &ProgressBar) -> Result<Vec<Archive>, CliError> {
    let bar = bar.clone();
    let location = bucket::location(dir)?.with_progress(move |bytes| bar.inc(bytes));
    let archives = Clusters::list(&location).and_then(|clusters| clusters.open(identities));
    let archives = archives.map_err(|error| unusable(dir, error))?;
    if archives.is_empty() { Err(unusable(dir, ArchiveError::Foreign)) } else { Ok(archives) }
}

/// Whether a prefix has an archive. Credentials for single backups may not be allowed to list it.
pub(super) fn exists(prefix: &Path) -> Result<bool, CliError> {
    match bucket::location(prefix)?.has_archive() {
        Err(error) if error.kind() == ErrorKind::Denied => Ok(false),
        listed => Ok(listed?),
    }
}

/// Prints the spans and the flaws. A recorded gap is no error, because nobody can repair it.
pub(super) fn verify(
    dir: &Path,
    mut archives: Vec<Archive>,
    depth: Depth,
    allow_stale: bool,
    bar: &ProgressBar,
    out: &mut Output,
) -> Result<(), CliError> {
    // The check can take hours, so the age is that of the listing.
    let newest = archives.last().expect("there is an archive").clone();
    let is_stale = newest.deadline_ms().map(|deadline_ms| deadline_ms < units::now_ms());
    let verified = verify_all(&mut archives, depth);
    bar.finish_and_clear();
    let Verified { spans, bases, entries, flaws, has_plaintext } = verified.map_err(|error| unusable(dir, error))?;
    if has_plaintext {
        crate::hint::warn(&[format!("{} has files that are not encrypted", dir.display())]);
    }
    let cluster = newest.cluster().map(|cluster| cluster.to_string());
    let span = |span: &Span| json!({ "first": point(span.first), "last": point(span.last) });
    let document = json!({
        "$type": "archive_verified",
        "dir": dir.display().to_string(),
        "cluster": cluster,
        "bases": Value::from_iter(bases.iter().copied().map(point)),
        "entries": entries,
        "stale": is_stale,
        "spans": Value::from_iter(spans.iter().map(span)),
        "flaws": Value::from_iter(flaws.iter().map(flaw)),
    });
    let (cluster, entries) = (cluster.unwrap_or_default(), units::thousands(entries));
    let mut lines = vec![format!("{}  cluster {cluster}, bases: {}, entries: {entries}", dir.display(), bases.len())];
    lines.extend(spans.iter().map(|span| format!("span  {}  to  {}", show(span.first), show(span.last))));
    out.report(lines.into_iter().chain(flaws.iter().map(Flaw::to_string)), document)?;
    if let Some(damage) = flaws.iter().find(|flaw| is_damage(flaw)) {
        let help = "the listed spans can be restored, if you first move a damaged base out of the archive";
        return Err(CliError::new(Code::BackupUnusable, damage.to_string()).help(help));
    }
    let Some(Span { last, .. }) = spans.last() else {
        let text = format!("{} has no base yet, so nothing can be restored", dir.display());
        return Err(CliError::new(Code::BackupUnusable, text).help("let its writer finish the first base"));
    };
    let is_cut_off = flaws.iter().any(|flaw| matches!(flaw, Flaw::Gap { first, .. } if *first > last.index));
    let why = match is_stale {
        Some(true) => Some("its writer has stopped, or lags"),
        Some(false) | None if archives.len() > 1 && !newest.has_had_base() => Some("its last cluster has no base yet"),
        Some(false) | None => is_cut_off.then_some("it has no base since its last gap"),
    };
    if let Some(why) = why.filter(|_| !allow_stale) {
        let text = format!("{} is intact, but can restore only until {}: {why}", dir.display(), show(*last));
        return Err(CliError::new(Code::Unhealthy, text)
            .help("see outboard backup list; for a copy, or the archive of a lost cluster, add --allow-stale"));
    }
    Ok(())
}

/// Later clusters have higher indexes, so their spans follow those of the earlier ones.
fn verify_all(archives: &mut [Archive], depth: Depth) -> Result<Verified, ArchiveError> {
    let mut all = Verified::default();
    for archive in archives {
        let Verified { spans, bases, entries, flaws, has_plaintext } = archive.verify(depth)?;
        all.spans.extend(spans);
        all.bases.extend(bases);
        all.entries += entries;
        all.flaws.extend(flaws);
        all.has_plaintext |= has_plaintext;
    }
    Ok(all)
}

pub(super) fn is_damage(flaw: &Flaw) -> bool {
    !matches!(flaw, Flaw::Gap { .. })
}

/// Formats a moment as its index and its time.
pub(super) fn show(point: LogPoint) -> String {
    format!("{} ({})", point.index, moment::show(point.time_ms))
}

pub(super) fn point(point: LogPoint) -> Value {
    json!({ "index": point.index, "time_ms": point.time_ms, "time": moment::show(point.time_ms) })
}

pub(super) fn flaw(flaw: &Flaw) -> Value {
    let mut document = match flaw {
        Flaw::Gap { first, last } => json!({ "kind": "gap", "first": first, "last": last }),
        Flaw::Missing { first, last } => json!({ "kind": "missing", "first": first, "last": last }),
        Flaw::Damaged { file, .. } => json!({ "kind": "damaged", "file": file.display().to_string() }),
    };
    document["message"] = flaw.to_string().into();
    document
}

/// Converts the error of an archive.
pub(super) fn unusable(dir: &Path, error: ArchiveError) -> CliError {
    let message = format!("{}: {error}", dir.display());
    let with = |code, help: &str| CliError::new(code, message.clone()).help(help);
    let spans = format!("outboard backup verify {} prints the spans that can be restored", dir.display());
    match error {
        ArchiveError::Foreign => with(
            Code::BackupUnusable,
            "check the path or the prefix; outboard backup list shows the archives of a running cluster",
        ),
        ArchiveError::Newer(_) => crate::error::node::unknown_format(message, "use a newer version of outboard"),
        ArchiveError::Locked => with(Code::Locked, "stop the other one first, or use another directory or prefix"),
        ArchiveError::OtherCluster(_) => {
            with(Code::FolderNotEmpty, "use a new directory or prefix, or that cluster's context")
        }
        ArchiveError::Replaced { .. } => with(Code::SecondMaster, "stop one of the two clusters"),
        ArchiveError::OtherHistory(_) => {
            with(Code::FolderNotEmpty, "keep this archive, which can restore them, and use a new one")
        }
        ArchiveError::Encrypted => with(Code::Usage, "add --encrypt-to, or use a new directory or prefix"),
        ArchiveError::Key { file, error } => keys::not_decrypted(&file, error),
        ArchiveError::Gone => with(Code::ReadFile, "run the command again; a longer --keep retains old moments"),
        ArchiveError::Store(error) => error.into(),
        ArchiveError::TooEarly => with(Code::Input, &spans),
        ArchiveError::TooLate(last) => with(Code::Input, &format!("without --until, you get {}", show(last))),
        ArchiveError::Flaw(flaw) => CliError::new(Code::BackupUnusable, flaw.to_string())
            .help("move this file out of the archive, and the base before it is used"),
        ArchiveError::Log { flaw, reached } => CliError::new(Code::BackupUnusable, flaw.to_string())
            .help(format!("the last index before that is {reached}; {spans}")),
        ArchiveError::Differs { equal_at, .. } => with(
            Code::BackupUnusable,
            &format!("use the version of outboard that the nodes ran, or --until {equal_at}"),
        ),
        ArchiveError::Engine(_) => with(Code::BackupUnusable, "use the version of outboard that the nodes ran"),
        ArchiveError::Entry { .. } => with(
            Code::BackupUnusable,
            "it may revoke a user; use the version of outboard that the nodes ran, or --restore-revoked-users",
        ),
        ArchiveError::Received(_) => CliError::new(Code::Protocol, error.to_string()),
        ArchiveError::Interrupted => CliError::new(Code::Other, error.to_string()),
        ArchiveError::Io { .. } => CliError::new(Code::Folder, error.to_string()),
    }
}

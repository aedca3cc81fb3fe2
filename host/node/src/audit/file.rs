//! Writes the audit trail of the whole cluster to a file, one JSON document on each line.
//!
//! The records come from the tables, so a node that was down, or could not write, catches up.
//!
//! Invariant: [`POSITION`] names only records that are synced. A crash can repeat lines, and loses none.

use crate::clock::rfc3339;
use crate::files;
use crate::task_context::TaskContext;
use crate::threads::blocking;
use outboard_state::control::audit;
use outboard_wire::audit::{Event, Record};
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::sleep;

/// The file in the data directory, unless the operator has chosen another one.
const DEFAULT: &str = "audit.jsonl";
/// The size at which that file replaces `audit.jsonl.1`, in bytes.
const DEFAULT_BYTES_MAX: u64 = 8 << 20;
/// Has the number of the last record that was written.
const POSITION: &str = "audit-position";
/// The number of records that are written together.
const PAGE_RECORDS: usize = 2_048;
/// Interval at which the node looks for new records.
const PAUSE: Duration = Duration::from_millis(100);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A record of this cluster in JSON.
pub fn document(cluster: &str, record: &Record) -> Value {
    let Event { actor, action, outcome, count } = &record.event;
    json!({
        "$type": "audit_record",
        "cluster": cluster,
        "number": record.number,
        "index": record.index,
        "time": rfc3339(record.time_ms),
        "time_ms": record.time_ms,
        "who": { "kind": actor.kind.name(), "name": Some(&actor.name).filter(|name| !name.is_empty()) },
        "from": actor.from.map(|from| from.to_string()),
        "node": record.node,
        "category": record.event.category().name(),
        "action": action.name,
        "details": action.details,
        "database": action.database,
        "within": action.within,
        "result": outcome.name(),
        "count": count,
    })
}

/// Appends each new record to the chosen file, or to stdout for `-`, until the node ends.
pub(crate) async fn maintain(context: TaskContext, chosen: Option<PathBuf>) {
    let position = context.dir.join(POSITION);
    let mut last = blocking(|| fs::read_to_string(position).ok()?.trim().parse().ok()).await.unwrap_or(0);
    let mut has_failed = false;
    loop {
        while context.published.get().newest_audit_record <= last {
            sleep(PAUSE).await;
        }
        let (view, cluster) = (context.published.get().view, context.cluster.to_string());
        let (dir, chosen) = (context.dir.clone(), chosen.clone());
        let written = blocking(move || {
            let records = audit::read(&*view, last, PAGE_RECORDS).map_err(io::Error::other)?;
            // The file may block for long, and a view keeps the tables open.
            drop(view);
            write(&dir, chosen.as_deref(), &String::from_iter(records.iter().map(|record| line(&cluster, record))))?;
            let (first, last) = (last, records.last().ok_or(io::ErrorKind::NotFound)?.number);
            if let missing @ 1.. = last - first - records.len() as u64 {
                tracing::warn!(missing, "the audit log lacks records that the cluster has already dropped");
            }
            // After a failure, the next start repeats these lines.
            files::replace(&dir.join(POSITION), &dir.join(POSITION).with_extension("new"), &format!("{last}\n")).ok();
            io::Result::Ok(last)
        });
        match written.await {
            Ok(number) => (last, has_failed) = (number, false),
            Err(_) if std::mem::replace(&mut has_failed, true) => {}
            Err(error) => tracing::error!(%error, "cannot write the audit log; the node keeps trying"),
        }
        if has_failed {
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// A line has only printable ASCII, because programs differ in what else ends a line.
fn line(cluster: &str, record: &Record) -> String {
    let mut line = String::new();
    for unit in document(cluster, record).to_string().encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte @ b' '..=b'~') => line.push(byte.into()),
            Ok(_) | Err(_) => write!(line, "\\u{unit:04x}").expect("a string has room"),
        }
    }
    line + "\n"
}

/// Opens the file each time, so that other programs can rotate it.
fn write(dir: &Path, chosen: Option<&Path>, lines: &str) -> io::Result<()> {
    let default = dir.join(DEFAULT);
    if chosen == Some(Path::new("-")) {
        return io::stdout().write_all(lines.as_bytes());
    } else if chosen.is_none() && default.metadata().is_ok_and(|file| file.len() >= DEFAULT_BYTES_MAX) {
        fs::rename(&default, default.with_added_extension("1"))?;
    }
    let path = chosen.unwrap_or(&default);
    let mut file = File::options().create(true).append(true).open(path)?;
    let (facts, mut end) = (file.metadata()?, *b"\n");
    // A crash or a full disk may have cut the last line.
    if facts.is_file() && facts.len() > 0 {
        File::open(path).and_then(|file| file.read_exact_at(&mut end, facts.len() - 1)).ok();
    }
    file.write_all([if &end == b"\n" { "" } else { "\n" }, lines].concat().as_bytes())?;
    if facts.is_file() { file.sync_data() } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_line_is_ended_and_only_the_default_file_is_rotated() {
        let dir = tempfile::tempdir().expect("a directory");
        let (dir, long) = (dir.path(), "x".repeat(DEFAULT_BYTES_MAX as usize));
        let read = |name: &str| fs::read_to_string(dir.join(name)).expect("the file exists").replace(&long, "LONG");
        for chosen in [None, Some(dir.join("own"))] {
            for text in ["cut", "a\n", &long, "b\n"] {
                write(dir, chosen.as_deref(), text).expect("it is written");
            }
        }
        assert_eq!(["audit.jsonl.1", "audit.jsonl", "own"].map(read), ["cut\na\nLONG", "b\n", "cut\na\nLONG\nb\n"]);
    }
}

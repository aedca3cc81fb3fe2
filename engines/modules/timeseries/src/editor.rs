//! Changes a series, and keeps its retention and its compactions in step. Every write of samples
//! goes through [`edit`].

use outboard_sdk::{Error, Result, Store};
use redis_commands::key_types::PartsMut;

use crate::compaction::{self, Update};
use crate::limits::TRIMMED_BY_WRITE;
use crate::options::DuplicatePolicy;
use crate::samples::{Direction, Sample, Span};
use crate::series::Series;
use crate::{SERIES, settings};

const TOO_OLD: Error = Error::constant("ERR TSDB: Timestamp is older than retention");
const DUPLICATE: Error = Error::constant(
    "ERR TSDB: Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode, or either \
     current or new value is NaN and DUPLICATE_POLICY is MAX/MIN/SUM",
);

/// The event of a write that only `WATCH` and client-side caches notice.
pub(crate) const NO_EVENT: &str = "";

/// An open series. Nothing is stored until the function that changes it has succeeded.
pub(crate) struct Editor<'e, 'p> {
    pub(crate) series: &'e mut Series,
    parts: &'e mut PartsMut<'p>,
    /// The duplicate policy if the series has none.
    default_policy: DuplicatePolicy,
    /// What the destinations of the rules must do, each after its key.
    updates: Vec<(Vec<u8>, Update)>,
}

/// Changes a series, then updates its compactions, and reports the event. Returns `None` if the key
/// does not exist.
pub(crate) fn edit<T>(
    store: &mut Store,
    key: &[u8],
    event: &str,
    change: impl FnOnce(&mut Editor) -> Result<T>,
) -> Result<Option<T>> {
    let now_ms = store.now_ms();
    let mut entry = SERIES.edit(store, key)?;
    let mut default_policy = DuplicatePolicy::Block;
    // Few series need the setting, and it cannot be read while the key is open.
    if entry.value.as_ref().is_some_and(|series| series.options.duplicate_policy.is_none()) {
        default_policy = settings::DUPLICATE_POLICY.get(store);
        entry = SERIES.edit(store, key)?;
    }
    let Some(series) = &mut entry.value else { return Ok(None) };
    let mut editor = Editor { series, parts: &mut entry.parts, default_policy, updates: Vec::new() };
    let result = change(&mut editor)?;
    let updates = editor.finish(now_ms)?;
    if updates.is_empty() {
        entry.save(event)?;
    } else {
        // As in Redis, the events of the destinations come first.
        entry.save(NO_EVENT)?;
        for (destination, update) in updates {
            update_destination(store, key, &destination, update)?;
        }
        store.notify(event, key);
    }
    store.wake(key, u64::MAX);
    Ok(Some(result))
}

/// Stores a series whose samples have not changed. Unlike `put`, it keeps the parts.
pub(crate) fn replace(store: &mut Store, key: &[u8], series: Series, event: &str) -> Result<()> {
    let mut entry = SERIES.edit(store, key)?;
    entry.value = Some(series);
    entry.save(event)
}

/// Applies an update if the destination still belongs to the source. Its own rules never run, so a
/// made-up cycle of rules does no harm.
fn update_destination(store: &mut Store, source: &[u8], key: &[u8], update: Update) -> Result<()> {
    let now_ms = store.now_ms();
    let mut entry = match SERIES.edit(store, key) {
        Err(error) if error == Error::WRONG_TYPE => return Ok(()),
        entry => entry?,
    };
    let Some(series) = entry.value.as_mut().filter(|series| series.has_source(source)) else { return Ok(()) };
    let mut editor =
        Editor { series, parts: &mut entry.parts, default_policy: DuplicatePolicy::Last, updates: Vec::new() };
    editor.apply(update)?;
    editor.finish(now_ms)?;
    entry.save(if matches!(update, Update::Close(_)) { "ts.add:dest" } else { NO_EVENT })?;
    store.wake(key, u64::MAX);
    Ok(())
}

impl Editor<'_, '_> {
    /// Adds a sample, and returns its time. If `IGNORE` drops it, returns the time of the last
    /// sample. `policy` overrides that of the series. After an error, nothing has changed.
    pub(crate) fn add(&mut self, sample: Sample, policy: Option<DuplicatePolicy>) -> Result<u64> {
        let policy = policy.or(self.series.options.duplicate_policy).unwrap_or(self.default_policy);
        let last = self.series.samples.last();
        if !self.series.retained().contains(sample.time_ms) {
            return Err(TOO_OLD);
        }
        if let Some(last) = last.filter(|_| self.ignores(sample, policy)) {
            return Ok(last.time_ms);
        }
        self.put(sample, policy)?;
        if last.is_none_or(|last| last.time_ms < sample.time_ms) {
            compaction::on_append(&mut self.series.rules, sample, &mut self.updates);
        } else {
            compaction::on_insert(self.series, self.parts, sample.time_ms, &mut self.updates)?;
        }
        Ok(sample.time_ms)
    }

    /// Deletes the samples in a span, and returns their number.
    pub(crate) fn delete(&mut self, span: Span) -> Result<u64> {
        let Some(last) = self.series.samples.last() else { return Ok(0) };
        let deleted = self.remove(span)?;
        compaction::on_delete(self.series, self.parts, span, last.time_ms, &mut self.updates)?;
        Ok(deleted)
    }

    pub(crate) fn set_retention(&mut self, retention_ms: u64) -> Result<()> {
        if retention_ms == 0 || retention_ms > self.series.options.retention_ms {
            self.remove_hidden()?;
        }
        self.series.options.retention_ms = retention_ms;
        Ok(())
    }

    /// Removes up to `chunks_max` chunks that the retention hides.
    pub(crate) fn trim(&mut self, chunks_max: usize) -> Result<()> {
        let from_ms = self.series.retained().from_ms;
        self.series.samples.trim(self.parts, from_ms, chunks_max)
    }

    fn has_expired_chunks(&self) -> bool {
        self.series.samples.has_chunks_before(self.series.retained().from_ms)
    }

    /// Removes a few expired chunks, and leaves the others to a timer.
    fn finish(mut self, now_ms: u64) -> Result<Vec<(Vec<u8>, Update)>> {
        if self.has_expired_chunks() {
            self.trim(TRIMMED_BY_WRITE)?;
        }
        let trim_at_ms = self.series.outline.trim_at_ms.unwrap_or(now_ms);
        self.series.outline.trim_at_ms = self.has_expired_chunks().then_some(trim_at_ms);
        Ok(self.updates)
    }

    fn apply(&mut self, update: Update) -> Result<()> {
        let retained = self.series.retained();
        match update {
            Update::Delete(span) => self.remove(span).map(drop),
            Update::Close(sample) if self.ignores(sample, DuplicatePolicy::Last) => Ok(()),
            Update::Correct(sample) if !self.has_sample_at(sample.time_ms)? => Ok(()),
            Update::Close(sample) | Update::Put(sample) | Update::Correct(sample) => {
                if retained.contains(sample.time_ms) { self.put(sample, DuplicatePolicy::Last) } else { Ok(()) }
            }
        }
    }

    fn has_sample_at(&self, time_ms: u64) -> Result<bool> {
        Ok(self.series.scan(self.parts, Span::at(time_ms), Direction::Forward).find(|_| true)?.is_some())
    }

    fn ignores(&self, sample: Sample, policy: DuplicatePolicy) -> bool {
        let ignore = self.series.options.ignore;
        policy == DuplicatePolicy::Last && self.series.samples.last().is_some_and(|last| ignore.drops(last, sample))
    }

    fn put(&mut self, sample: Sample, policy: DuplicatePolicy) -> Result<()> {
        let chunk_bytes = self.series.options.chunk_bytes();
        let samples = &mut self.series.samples;
        if samples.last().is_some_and(|last| sample.time_ms <= last.time_ms) {
            let resolve = |old| policy.resolve(old, sample.value).ok_or(DUPLICATE);
            return samples.insert(self.parts, sample, chunk_bytes, resolve);
        }
        if let Some(chunk) = samples.append(sample, chunk_bytes) {
            self.parts.put(&chunk.name(), chunk.to_part());
        }
        Ok(())
    }

    fn remove(&mut self, span: Span) -> Result<u64> {
        if self.series.samples.last().is_some_and(|last| span.contains(last.time_ms)) {
            self.remove_hidden()?;
        }
        let span = span.within(self.series.retained());
        self.series.samples.delete(self.parts, span, self.series.options.chunk_bytes())
    }

    /// Precedes each change that lets the retention reach further back, so that no sample returns.
    fn remove_hidden(&mut self) -> Result<()> {
        let hidden = Span::before(self.series.retained().from_ms);
        self.series.samples.delete(self.parts, hidden, self.series.options.chunk_bytes()).map(drop)
    }
}

//! The slots of the archives. [`outboard_wire::archives`] describes them.

use super::{decode_record, encode_record, put_record, read_all};
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::archives::{ArchiveChange, ArchiveId, Report, Slot};
use outboard_wire::client::Response;
use outboard_wire::engine_change::LogMoment;
use outboard_wire::limits::ARCHIVES_MAX;
use std::collections::BTreeMap;

const SLOTS: Table = Table::control(14);

/// All slots.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct Archives(BTreeMap<ArchiveId, Slot>);

impl Archives {
    pub(super) fn load(view: &dyn View) -> Result<Archives, StoreError> {
        let mut slots = BTreeMap::new();
        for (_, value) in read_all(view, SLOTS)? {
            let slot: Slot = decode_record("list of archives", &value)?;
            slots.insert(slot.report.id.clone(), slot);
        }
        Ok(Archives(slots))
    }

    /// The slots, by name.
    pub fn slots(&self) -> impl Iterator<Item = &Slot> {
        self.0.values()
    }

    /// Applies a change, and returns the response to it.
    pub(crate) fn change(
        &mut self,
        change: &ArchiveChange,
        at: LogMoment,
        txn: &mut Transaction,
    ) -> Result<Response, StoreError> {
        match change {
            ArchiveChange::Report(report) => return self.on_report(report, at.time_ms, txn),
            ArchiveChange::Forget(name) => self.remove(|known| known.id.name == *name, txn)?,
            ArchiveChange::Standby(standby) => {
                if let Some(slot) = self.0.get_mut(&standby.id) {
                    let max_lag_ms = slot.report.max_lag_ms;
                    slot.standbys.retain(|_, (told_ms, _)| told_ms.abs_diff(at.time_ms) <= max_lag_ms);
                    slot.standbys.insert(standby.node.clone(), (at.time_ms, standby.recipients.clone()));
                    save(slot, txn)?;
                }
            }
            ArchiveChange::WantBase(name) => {
                for slot in self.0.values_mut().filter(|slot| slot.report.id.name == *name) {
                    slot.base_wanted = at.index;
                    save(slot, txn)?;
                }
            }
        }
        Ok(Response::Done)
    }

    fn on_report(&mut self, report: &Report, now_ms: u64, txn: &mut Transaction) -> Result<Response, StoreError> {
        if !report.is_well_formed() {
            return Ok(Response::Invalid("the report on an archive is too large".into()));
        }
        match self.0.get(&report.id).map(|slot| slot.report.run) {
            Some(run) if run != report.run && Some(run) != report.predecessor => return Ok(Response::WatchFailed),
            None if self.0.len() >= ARCHIVES_MAX => {
                let text = format!("a cluster has at most {ARCHIVES_MAX} archives; run outboard backup forget");
                return Ok(Response::Invalid(text));
            }
            Some(_) | None => {}
        }
        if report.earlier_epoch.is_some() {
            let is_namesake = |known: &Report| known.id.name == report.id.name && known.id != report.id;
            self.remove(|known| is_namesake(known) && known.epoch == report.earlier_epoch, txn)?;
        }
        let slot = self.0.entry(report.id.clone()).or_default();
        let before = std::mem::replace(&mut slot.report, report.clone());
        // A writer that cannot open the archive must not end the hold on the log.
        slot.report.stored = report.stored.or(before.stored);
        slot.report.epoch = report.epoch.or(before.epoch);
        slot.report.survey = slot.report.survey.take().or(before.survey);
        slot.report.incident = slot.report.incident.take().or(before.incident);
        // A new writer may take long to meet the failure that has ended the turn of the last one.
        if report.stored.is_none() {
            slot.report.failure = slot.report.failure.take().or(before.failure);
        }
        slot.reported_ms = now_ms;
        if before.run != report.run || before.stored != slot.report.stored {
            slot.advanced_ms = now_ms;
        }
        save(slot, txn).map(|()| Response::Done)
    }

    fn remove(&mut self, is_removed: impl Fn(&Report) -> bool, txn: &mut Transaction) -> Result<(), StoreError> {
        for (id, _) in self.0.extract_if(.., |_, slot| is_removed(&slot.report)) {
            txn.delete(SLOTS, &encode_record(&id))?;
        }
        Ok(())
    }
}

fn save(slot: &Slot, txn: &mut Transaction) -> Result<(), StoreError> {
    put_record(txn, SLOTS, &encode_record(&slot.report.id), encode_record(slot))
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_store::{MemoryStore, Store};
    use outboard_wire::limits::ARCHIVE_TEXT_BYTES_MAX;

    #[derive(Default)]
    struct Stored {
        store: MemoryStore,
        archives: Archives,
        index: u64,
    }

    impl Stored {
        fn apply(&mut self, change: ArchiveChange) -> Response {
            self.index += 1;
            let mut txn = Transaction::new(self.store.view());
            let response = self.archives.change(&change, LogMoment { index: self.index, time_ms: 0 }, &mut txn);
            txn.commit_command();
            self.store.commit(txn.into_batch(self.index)).unwrap();
            assert_eq!(Archives::load(&*self.store.view()).unwrap(), self.archives);
            response.unwrap()
        }

        fn report(&mut self, report: Report) -> Response {
            self.apply(ArchiveChange::Report(Box::new(report)))
        }
    }

    fn run(site: &str, run: u64) -> Report {
        Report { id: ArchiveId { name: "a".into(), site: site.into() }, run, epoch: Some(run), ..Report::default() }
    }

    #[test]
    fn only_one_successor_gets_a_slot_and_inherits_its_position() {
        let mut stored = Stored::default();
        assert_eq!(stored.report(Report { stored: Some(7), ..run("", 1) }), Response::Done);
        assert_eq!(stored.report(Report { predecessor: Some(1), ..run("", 2) }), Response::Done);
        assert_eq!(stored.report(Report { predecessor: Some(1), ..run("", 3) }), Response::WatchFailed);
        assert_eq!(stored.report(run("", 1)), Response::WatchFailed);
        assert!(stored.archives.slots().map(|slot| (slot.report.run, slot.report.stored)).eq([(2, Some(7))]));
    }

    #[test]
    fn a_failure_stays_until_a_writer_has_continued_the_archive() {
        let mut stored = Stored::default();
        let failure = |stored: &Stored| stored.archives.slots().next().unwrap().report.failure.clone();
        stored.report(Report { failure: Some("refused".into()), ..run("", 1) });
        stored.report(Report { predecessor: Some(1), ..run("", 2) });
        assert_eq!(failure(&stored).as_deref(), Some("refused"));
        stored.report(Report { stored: Some(7), ..run("", 2) });
        assert_eq!(failure(&stored), None);
    }

    #[test]
    fn archives_with_one_name_are_the_same_only_if_one_continues_the_other() {
        let mut stored = Stored::default();
        stored.report(run("east", 1));
        stored.report(run("west", 2));
        stored.report(Report { earlier_epoch: Some(1), ..run("", 3) });
        assert!(stored.archives.slots().map(|slot| &slot.report.id.site).eq(["", "west"]));
    }

    #[test]
    fn slots_are_bounded_and_forgetting_makes_room() {
        let mut stored = Stored::default();
        let longest = "x".repeat(ARCHIVE_TEXT_BYTES_MAX);
        assert!(matches!(stored.report(run(&format!("{longest}x"), 1)), Response::Invalid(_)));
        let refused = (0..).find(|site| stored.report(run(&longest[*site..], 1)) != Response::Done);
        assert_eq!(refused, Some(ARCHIVES_MAX));
        stored.apply(ArchiveChange::Forget("a".into()));
        assert_eq!(stored.report(run("", 1)), Response::Done);
    }
}

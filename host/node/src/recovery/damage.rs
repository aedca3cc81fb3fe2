//! Starts a node whose log is damaged or missing.
//!
//! Entries that are durable in the tables are not needed from the log. If all later entries can be
//! read, the log is repaired and nothing is lost. Otherwise the node has lost data that it had
//! acknowledged, and it starts suspended until its peers have restored everything. It can still
//! vote if both the end of its log and its last vote are known; `host/raft/src/suspension.rs`
//! explains why this is safe.
//!
//! If no other node has the data, the start fails without changing anything, and the error tells
//! the operator. More tests are in `tests/sim/tests/sim/stepped/damage.rs` and
//! `tests/processes/nodes/logs.rs`.

use super::Recovery;
use crate::error::StartError;
use outboard_raft::{HardState, Position};
use outboard_state::state_machine::StateMachine;
use outboard_store::Store;
use outboard_wal::{DamagedLog, DataLoss, IntactLog, IntactTail, Recovered, Wal};

impl Recovery<'_> {
    /// Replaces a damaged log by a new one with everything that is still readable.
    pub(super) fn repair_log(
        &self,
        damaged: DamagedLog,
        machine: &StateMachine,
        store: &dyn Store,
    ) -> Result<(Wal, Recovered), StartError> {
        let applied = machine.applied_state().position;
        let tail = damaged.tail();
        let assessment = assess(applied, tail, damaged.hard_state(), damaged.data_loss());
        if assessment.lost && self.is_alone(machine) {
            let error = self.wrong(damaged.into_error());
            return Err(StartError::Corrupt(format!("{error}; no other voter has the lost data")));
        }
        let before = damaged.before().map_or(0, |before| before.index.0);
        let from = before + 1;
        let upto = tail.map(|tail| tail.after.index.0);
        tracing::error!(from, upto, applied = applied.index.0, lost = assessment.lost, "{}", damaged.error());
        // The new log lacks the entries before `applied`, so these must be durable in the tables.
        store.persist().map_err(|error| StartError::store(error, self.dir))?;
        let LogAssessment { hard_state, lost, last_durable } = assessment;
        if let Some((tail, safe)) = tail.zip(self.safe).filter(|_| lost || self.lacks_tables(machine)) {
            let after = safe.max(tail.after.index);
            self.replaced.keep(after, tail.last, damaged.entries_after(after)).map_err(|error| self.wrong(error))?;
        }
        let mended = damaged.repair(applied, hard_state, self.loss_name, lost, last_durable);
        let (wal, recovered) = mended.map_err(|error| self.wrong(error))?;
        if !lost {
            tracing::warn!(after = %applied, last = %recovered.last, "repaired the damaged log; no data was lost");
        }
        Ok((wal, recovered))
    }

    /// Replaces an intact log by an empty one, because its tables were discarded. The node has lost
    /// its entries, but still knows its last vote.
    pub(super) fn discard_log(&self, log: IntactLog) -> Result<(Wal, Recovered), StartError> {
        let after = self.safe.unwrap_or(log.last().index).max(log.base().index);
        self.replaced.keep(after, log.last(), log.entries_after(after)).map_err(|error| self.wrong(error))?;

        let tail = IntactTail { after: log.base(), last: log.last(), hard_state: log.hard_state() };
        let LogAssessment { last_durable, .. } = assess(Position::ZERO, Some(tail), log.hard_state(), log.data_loss());
        log.discard_entries(self.loss_name, last_durable).map_err(|error| self.wrong(error))
    }

    /// The data loss that the log has recorded, if there is one. If the record has no number, it
    /// gets a new one.
    pub(super) fn known_loss(&self, wal: &mut Wal, recorded: Option<DataLoss>) -> Result<Option<DataLoss>, StartError> {
        match recorded {
            // The record of the loss could not be read.
            Some(DataLoss { loss_id: 0, .. }) => {
                wal.record_loss(self.loss_name, None).map(Some).map_err(|error| self.wrong(error))
            }
            recorded => Ok(recorded),
        }
    }

    /// Records the loss of the whole log. The position of the tables does not matter, because they
    /// may have been lost as well.
    pub(super) fn missing(&self, log: &mut IntactLog, machine: &StateMachine) -> Result<(), StartError> {
        let text = format!("the log in {} is missing", self.dir.display());
        if self.is_alone(machine) {
            return Err(StartError::Corrupt(format!("{text}; this node knows no other voter that has the lost data")));
        }
        tracing::error!("{text}");
        log.record_loss(self.loss_name).map_err(|error| self.wrong(error))
    }

    /// Records that the log is missing or older than the tables, so that the node's vote is
    /// unknown.
    pub(super) fn replace_lost_log(&self, wal: &mut Wal, machine: &StateMachine) -> Result<DataLoss, StartError> {
        let dir = self.dir.display();
        let applied = machine.applied_state().position;
        let text = format!("the log in {dir} is missing or older than the tables, which are at {applied}");
        if self.is_alone(machine) {
            return Err(StartError::Corrupt(format!("{text}; no other voter has the lost data")));
        }
        tracing::error!("{text}");
        let noted = wal.record_loss(self.loss_name, None);
        let hard_state = HardState { term: applied.term, vote: None };
        noted
            .and_then(|loss| wal.append(Some(&hard_state), &[]).map(|()| loss))
            .and_then(|loss| wal.sync().map(|()| loss))
            .map_err(|error| self.wrong(error))
    }

    /// Whether this node is the only voter, so that no other one has the lost data.
    fn is_alone(&self, machine: &StateMachine) -> bool {
        let membership = &machine.applied_state().membership;
        // Tables are removed only if there are other voters, which the new tables do not list yet.
        !self.tables_removed && membership.voters.iter().chain(&membership.outgoing).all(|voter| *voter == self.node)
    }
}

/// What is still known about the data and the vote that a node had acknowledged.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
struct LogAssessment {
    hard_state: HardState,
    /// Whether acknowledged data was lost.
    lost: bool,
    /// The position at which the log ended, if it is certain.
    last_durable: Option<Position>,
}

/// Compares the intact end of a damaged log with the tables, which are at `applied`.
fn assess(applied: Position, tail: Option<IntactTail>, newest: HardState, earlier: Option<DataLoss>) -> LogAssessment {
    let Some(tail) = tail else {
        let hard_state =
            if newest.term >= applied.term { newest } else { HardState { term: applied.term, vote: None } };
        return LogAssessment { hard_state, lost: true, last_durable: None };
    };
    let held = tail.after.index <= applied.index && tail.hard_state.term >= applied.term;
    let ended = |lost: Position| if tail.last.up_to_date_with(lost) { tail.last } else { lost };
    let last_durable = match earlier {
        None => Some(tail.last),
        Some(earlier) => earlier.last_durable.map(ended),
    };
    let log_lost = tail.hard_state.term < applied.term;
    LogAssessment {
        hard_state: if log_lost { HardState { term: applied.term, vote: None } } else { tail.hard_state },
        lost: !held || earlier.is_some(),
        last_durable: last_durable.filter(|_| !log_lost),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_raft::{NodeId, Term};

    fn state(term: u64) -> HardState {
        HardState { term: Term(term), vote: Some(NodeId(2)) }
    }

    fn tail(after: u64, last: u64) -> Option<IntactTail> {
        let at = |index| Position::new(index, 3);
        Some(IntactTail { after: at(after), last: at(last), hard_state: state(4) })
    }

    #[test]
    fn only_log_entries_that_the_tables_do_not_contain_count_as_lost() {
        let applied = Position::new(50, 3);
        for (after, lost) in [(0, false), (49, false), (50, false), (51, true), (90, true)] {
            let assessment = assess(applied, tail(after, 100), state(4), None);
            assert_eq!((assessment.lost, assessment.hard_state), (lost, state(4)), "tail after {after}");
            assert_eq!(
                assessment.last_durable,
                Some(Position::new(100, 3)),
                "it can vote, because the end of its log is known"
            );
        }
    }

    /// REGRESSIONS E20: a node that may have forgotten a vote can't vote until a leader that was
    /// elected without it allows it.
    #[test]
    fn e20_a_node_that_does_not_know_the_end_of_its_log_has_lost_its_vote() {
        let applied = Position::new(50, 6);
        let assessment = assess(applied, None, state(4), None);
        assert_eq!(
            assessment,
            LogAssessment { hard_state: HardState { term: Term(6), vote: None }, lost: true, last_durable: None }
        );
        // A log that is older than the tables has also lost the vote.
        let assessment = assess(applied, tail(10, 100), state(4), None);
        assert_eq!((assessment.hard_state.term, assessment.lost, assessment.last_durable), (Term(6), true, None));
    }

    #[test]
    fn a_second_data_loss_is_combined_with_the_earlier_one() {
        let applied = Position::new(50, 3);
        for (last_durable, together) in
            [(None, None), (Some((300, 3)), Some((300, 3))), (Some((300, 2)), Some((100, 3)))]
        {
            let position = |at: Option<(u64, u64)>| at.map(|(index, term)| Position::new(index, term));
            let earlier = DataLoss { loss_id: 7, last_durable: position(last_durable) };
            let assessment = assess(applied, tail(10, 100), state(4), Some(earlier));
            assert_eq!((assessment.lost, assessment.last_durable), (true, position(together)));
        }
    }
}

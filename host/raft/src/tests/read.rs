//! Tests that the queue of waiting reads is bounded and that every read is answered.

use crate::reads::{READS_WAITING_MAX, ROUNDS_MAX, ReadOrigin, Reads};
use crate::ready::ReadId;
use crate::types::{Index, NodeId};

#[test]
fn reads_beyond_the_limit_are_refused_and_the_others_answered() {
    let mut reads = Reads::default();
    for id in 0..READS_WAITING_MAX as u64 {
        assert!(reads.add(ReadOrigin::Own(ReadId(id))));
    }
    assert!(!reads.add(ReadOrigin::Own(ReadId(7))));
    reads.begin(1, Index(3));
    assert!(reads.add(ReadOrigin::Own(ReadId(8))), "the next round has room again");
    assert!(!reads.wants_round(), "one round at a time");
    assert_eq!(reads.confirm(0), None, "an older round's answers are no confirmation");
    let barrier = reads.confirm(1).and_then(|confirmed| confirmed.barrier).unwrap();
    assert_eq!((barrier.ids.len(), barrier.index), (READS_WAITING_MAX, Index(3)));
    assert_eq!(reads.into_lost().collect::<Vec<_>>(), [ReadId(8)]);
}

#[test]
fn a_followers_read_request_is_confirmed_once_per_round_and_not_reported_if_lost() {
    let mut reads = Reads::default();
    let question = ReadOrigin::Peer { id: NodeId(2), ticket: 9 };
    assert!(reads.add(question) && reads.add(question), "a repeated question is no error");
    reads.begin(1, Index(5));
    let confirmed = reads.confirm(1).unwrap();
    assert_eq!((confirmed.barrier, confirmed.answers, confirmed.index), (None, vec![(NodeId(2), 9)], Index(5)));
    reads.add(question);
    assert_eq!(reads.into_lost().count(), 0, "the follower notices by itself");
}

#[test]
fn hurried_rounds_overlap_up_to_a_limit_and_each_needs_its_own_answers() {
    let (mut reads, last) = (Reads::default(), ROUNDS_MAX as u64 + 1);
    for number in 1..=last {
        reads.add(ReadOrigin::Own(ReadId(number)));
        assert_eq!(reads.wants_round(), number == 1);
        reads.hurry();
        assert_eq!(reads.wants_round(), number < last);
        if number < last {
            reads.begin(number, Index(10 * number));
        }
    }
    let confirmed = std::iter::from_fn(|| reads.confirm(2)?.barrier).map(|barrier| (barrier.ids, barrier.index));
    assert_eq!(confirmed.collect::<Vec<_>>(), [(vec![ReadId(1)], Index(10)), (vec![ReadId(2)], Index(20))]);
    assert!(reads.into_lost().eq((3..=last).map(ReadId)));
}

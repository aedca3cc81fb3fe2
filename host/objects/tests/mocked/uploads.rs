//! The parts of an upload that are in flight at once, and their memory.

use crate::mock::{Mock, Request, accept, refusal};
use outboard_objects::{ErrorKind, Store};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

const MIB: usize = 1 << 20;

fn number(request: &Request) -> Option<usize> {
    request.query("partNumber")?.parse().ok()
}

#[test]
fn four_parts_are_in_flight_and_may_finish_in_any_order() {
    let turn = Mutex::new(4);
    let changed = Condvar::new();
    let store = Mock::start(move |request| {
        if let Some(part) = number(request) {
            let waited =
                changed.wait_timeout_while(turn.lock().unwrap(), Duration::from_secs(20), |turn| *turn != part);
            let (mut turn, wait) = waited.unwrap();
            if wait.timed_out() {
                return refusal(400, "NoLaterPart", "");
            }
            *turn -= 1;
            changed.notify_all();
        }
        accept(request)
    });
    let mut upload = store.bucket(&[]).upload("a").unwrap();
    let parts = ["a", "b", "c", "d"].map(|letter| letter.repeat(8 * MIB));
    upload.write_all(parts.concat().as_bytes()).unwrap();
    upload.finish().unwrap();

    let requests = store.take();
    assert!(requests[1..5].iter().all(|request| request.body == parts[number(request).unwrap() - 1]));
    let list = [1, 2, 3, 4].map(|part| format!("<Part><PartNumber>{part}</PartNumber><ETag>e{part}</ETag></Part>"));
    assert!(requests[5].body.contains(&list.concat()), "{}", requests[5].body);
}

#[test]
fn an_upload_holds_no_more_bytes_than_its_limit() {
    for (limit, held) in [(0, 5 * MIB), (12 * MIB, 8 * MIB), (16 * MIB, 16 * MIB)] {
        let confirmed = Arc::new(Mutex::new(0));
        let counter = confirmed.clone();
        let store = Mock::start(move |request| {
            *counter.lock().unwrap() += request.body.len();
            accept(request)
        });
        let mut upload = store.bucket(&[]).with_upload_memory(limit).upload("a").unwrap();
        for written in 1..=25 {
            upload.write_all(&vec![0; MIB]).unwrap();
            let confirmed = *confirmed.lock().unwrap();
            assert!(written * MIB - confirmed <= held, "after {written} MiB with a limit of {limit}");
        }
        upload.finish().unwrap();
    }
}

#[test]
fn a_refused_part_ends_the_retries_of_the_others_and_aborts_the_upload() {
    let store = Mock::start(|request| match number(request) {
        Some(1) => refusal(503, "SlowDown", ""),
        Some(_) => refusal(403, "QuotaExceeded", ""),
        None => accept(request),
    });
    let mut upload = store.open(Duration::from_secs(15), &[]).unwrap().upload("a").unwrap();
    upload.write_all(&vec![0; 9 * MIB]).unwrap();
    assert_eq!(upload.finish().unwrap_err().kind(), ErrorKind::Full);
    assert!(store.take().pop().unwrap().head.starts_with("DELETE"));
}

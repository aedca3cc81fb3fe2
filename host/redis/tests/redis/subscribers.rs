//! The listener tells the cluster how many subscribers it has.

use crate::fake::{Fake, Order};
use crate::harness::Server;
use outboard_redis::Options;
use outboard_wire::client::{NodeAddress, RequestBody, Response, UpdateRequest};
use outboard_wire::subscribers::{ListUpdate, OwnList, Subject};
use std::time::{Duration, Instant};

/// A listener whose node has a list with this number.
fn start(number: Option<u64>) -> Server {
    let fake = Fake::start(Order::ByHand);
    set_list(&fake, number, 1);
    *fake.state().leader.lock().expect("no panics") = Some(NodeAddress { node: 1, address: "n1:1".into() });
    Server::start(fake, Options::default())
}

fn set_list(fake: &Fake, number: Option<u64>, applied: u64) {
    *fake.state().subscribers.lock().expect("no panics") = Some(OwnList { number, applied });
}

/// Returns the next update, and the function that answers it. Requests for changes get no answer.
fn next(fake: &Fake) -> (ListUpdate, Box<dyn FnOnce(Response) + Send>) {
    loop {
        let request = fake.next();
        match request.body {
            RequestBody::Update(UpdateRequest::Subscribers { update, .. }) => return (update, request.reply),
            _ => std::mem::forget(request.reply),
        }
    }
}

#[track_caller]
fn answer(fake: &Fake, expected: &ListUpdate, response: Response) {
    let (update, reply) = next(fake);
    assert_eq!(update, *expected);
    reply(response);
}

fn counts(list: u64, sequence: u64, count: u32) -> ListUpdate {
    ListUpdate::Counts { list, sequence, counts: vec![(Subject::Pattern("a*".into()), count)] }
}

fn opened(session: u64) -> Response {
    Response::SessionOpened { session }
}

#[test]
fn a_confirmation_waits_for_its_count_but_not_for_a_cluster_that_does_not_answer() {
    let server = start(None);
    let (fake, mut client) = (&server.fake, server.client());
    let began = Instant::now();
    client.send("PSUBSCRIBE a*\r\n");
    answer(fake, &ListUpdate::Open, opened(7));
    let (update, reply) = next(fake);
    assert_eq!(update, counts(7, 0, 1));
    assert!(client.text().contains("psubscribe") && began.elapsed() >= Duration::from_millis(500));
    // Changes that cancel each other out are not reported, and a lost update is repeated as it was.
    assert!(
        (0..1_000).all(|_| ["SUBSCRIBE b", "UNSUBSCRIBE b"].iter().all(|line| client.ask(line).contains("subscribe")))
    );
    reply(Response::Unknown("the leader has changed".into()));
    answer(fake, &counts(7, 0, 1), Response::Done);
    drop(client);
    answer(fake, &counts(7, 1, 0), Response::Done);
}

#[test]
fn a_list_of_an_earlier_run_is_replaced_and_a_closed_one_is_filled_again() {
    let server = start(Some(1));
    let (fake, mut clients) = (&server.fake, [server.client(), server.client()]);
    answer(fake, &ListUpdate::Open, Response::Done);
    answer(fake, &ListUpdate::Open, opened(7));
    *fake.state().leader.lock().expect("no panics") = None;
    assert!(clients[0].ask("PSUBSCRIBE a*").contains("psubscribe"));
    answer(fake, &counts(7, 0, 1), Response::Done);
    set_list(fake, None, 8);
    answer(fake, &ListUpdate::Open, opened(9));
    answer(fake, &counts(9, 0, 1), Response::Done);
    clients[1].ask("PSUBSCRIBE a*");
    answer(fake, &counts(9, 1, 2), Response::SessionExpired);
    answer(fake, &ListUpdate::Open, opened(11));
    answer(fake, &counts(11, 0, 2), Response::Done);
}

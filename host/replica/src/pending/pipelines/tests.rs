//! Numbers, interruptions and the reuse of pipelines. The simulator checks the order as a whole.

use super::*;
use outboard_wire::client::{Owner, RequestBody, Response, UpdateRequest};
use outboard_wire::gateway::ReplyTo;
use outboard_wire::pipeline::WriteOrder;
use std::sync::Arc;

const SUCCESS: Response = Response::Replies(Vec::new());

fn write(all: &mut Pipelines, client: &Arc<Connected>) -> PendingRequest {
    let mut reply = GatewayReply::new(Arc::downgrade(client), ReplyTo::callback(Box::new(drop)));
    all.number(&mut reply);
    let context = RequestContext::new(Owner::Node(1), ReplyHandle::Gateway(reply), 0, 10);
    PendingRequest { body: RequestBody::Update(UpdateRequest::SessionOpen), context }
}

fn answer(write: PendingRequest, response: Response) {
    let ReplyHandle::Gateway(reply) = write.context.reply else { panic!("it came from a listener") };
    reply.send(response, None);
}

fn order(write: &PendingRequest) -> (u64, u64, u64) {
    let WriteOrder { pipeline, number, distance } = write.context.reply.pipelined().expect("a write").1.order();
    (pipeline, number, distance)
}

#[test]
fn held_writes_leave_in_order_once_none_is_under_way_and_hold_up_no_other_connection() {
    let (all, replies, client) = (&mut Pipelines::default(), &mut Replies::default(), Arc::<Connected>::default());
    let [first, second, third, fourth] = [(); 4].map(|()| write(all, &client));
    assert_eq!([&first, &second].map(order), [(0, 1, 0), (0, 2, 1)]);
    all.hold(fourth);
    all.hold(second);
    let other = write(all, &Arc::<Connected>::default());
    assert_eq!([&first, &third, &other].map(|it| all.is_held_up(&it.context.reply)), [false, true, false]);
    answer(first, SUCCESS);
    assert!(all.resume(false, replies).is_empty());
    answer(third, Response::Overloaded);
    assert_eq!(Vec::from_iter(all.resume(false, replies).iter().map(order)), [(0, 2, 0), (0, 4, 2)]);
    assert!(all.len() == 0 && replies.is_empty());
}

#[test]
fn a_new_leader_gets_no_write_while_an_earlier_one_may_come_back_from_the_old_leader() {
    let (all, client) = (&mut Pipelines::default(), Arc::<Connected>::default());
    let _undecided = write(all, &client);
    all.interrupt_all();
    let [next, other] = [client, Arc::<Connected>::default()].map(|client| write(all, &client));
    assert_eq!([next, other].map(|it| all.is_held_up(&it.context.reply)), [true, false]);
}

#[test]
fn a_write_that_a_later_one_has_overtaken_is_refused() {
    let (all, replies, client) = (&mut Pipelines::default(), &mut Replies::default(), Arc::<Connected>::default());
    let [first, second] = [(); 2].map(|()| write(all, &client));
    all.hold(first);
    answer(second, SUCCESS);
    assert!(all.resume(false, replies).is_empty() && !replies.is_empty());
}

#[test]
fn a_connection_keeps_its_pipeline_only_while_one_of_its_writes_can_take_effect() {
    let all = &mut Pipelines::default();
    let [doubting, done, new] = [(); 3].map(|()| Arc::default());
    answer(write(all, &doubting), Response::Unknown(String::new()));
    answer(write(all, &done), SUCCESS);
    all.reclaim(&FullDisks::default(), 0);
    let late = write(all, &new);
    assert_eq!(order(&late), (1, 2, 0));
    all.hold(late);
    all.end_due(10, "", &mut Replies::default());
    drop(doubting);
    all.reclaim(&FullDisks::default(), 0);
    assert!(all.lent.is_empty() && all.interrupted.is_empty() && all.len() == 0);
}

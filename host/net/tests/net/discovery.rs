//! The discovery port: only a caller and a listener with the same secret believe each other.

use outboard_identity::SharedSecret;
use outboard_net::discovery::{Call, CallError, call, listen};
use std::net::{SocketAddr, UdpSocket};
use tokio::sync::mpsc;

fn secret() -> SharedSecret {
    SharedSecret::parse(&SharedSecret::generate()).expect("long enough")
}

fn port() -> (SocketAddr, mpsc::Receiver<Call>) {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let (address, (calls, received)) = (socket.local_addr().expect("an address"), mpsc::channel(4));
    listen(socket, calls).expect("it listens");
    (address, received)
}

#[tokio::test]
async fn only_a_caller_with_the_secret_gets_a_reply() {
    let (right, (address, mut calls)) = (secret(), port());
    let own = right.clone();
    tokio::spawn(async move {
        while let Some(call) = calls.recv().await {
            let reply = [b"re: ", call.request()].concat();
            if call.knows(&own) { call.reply(&own, &reply).await } else { call.refuse() }
        }
    });
    assert_eq!(call(address, &secret(), b"hello").await, Err(CallError::OtherSecret(address)));
    assert_eq!(call(address, &right, b"hello").await, Ok(b"re: hello".to_vec()));
    assert_eq!(call(address, &right, &vec![0; 1 << 20]).await, Err(CallError::NoAnswer(address)));
    assert_eq!(call(address, &right, b"").await, Ok(b"re: ".to_vec()));
}

#[tokio::test]
async fn a_listener_notices_a_caller_that_has_gone() {
    let (secret, (address, mut calls)) = (secret(), port());
    let waiting = tokio::select! {
        answer = call(address, &secret, b"slow") => panic!("nobody has replied: {answer:?}"),
        waiting = calls.recv() => waiting.expect("a call"),
    };
    waiting.abandoned().await;
}

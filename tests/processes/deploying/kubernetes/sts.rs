//! Stands in for the STS of AWS. It gives the keys of the object store only to a pod that shows a
//! token of the nodes' service account, which the API server checks.

use super::bed::api::{read_head, request};
use crate::objects::seaweed::SECRET;
use serde_json::json;
use std::io::{self, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};

pub(super) const AUDIENCE: &str = "sts.amazonaws.com";
const ACCOUNT: &str = "system:serviceaccount:shop:outboard";

/// Serves at this address of the calling thread's network, until the process ends.
pub(super) fn start(host: &str) -> SocketAddr {
    let listener = TcpListener::bind((host, 0)).expect("a port is free");
    let address = listener.local_addr().expect("it is bound");
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            // A pod may be killed during its request.
            answer(stream).ok();
        }
    });
    address
}

fn answer(stream: TcpStream) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let head = read_head(&mut stream)?.to_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut form = String::new();
    stream.by_ref().take(length.unwrap_or(0)).read_to_string(&mut form)?;
    let token = form.split('&').find_map(|field| field.strip_prefix("WebIdentityToken="));
    let review = json!({ "spec": { "token": token, "audiences": [AUDIENCE] } });
    let review = request("POST", "/apis/authentication.k8s.io/v1/tokenreviews", &review);
    let (status, body) = if review.is_ok_and(|review| review["status"]["user"]["username"] == ACCOUNT) {
        let keys = format!("<AccessKeyId>writer</AccessKeyId><SecretAccessKey>{SECRET}</SecretAccessKey>");
        let action = "AssumeRoleWithWebIdentity";
        let result = format!("<{action}Result><Credentials>{keys}</Credentials></{action}Result>");
        ("200 OK", format!("<{action}Response>{result}</{action}Response>"))
    } else {
        ("403 Forbidden", "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>".to_owned())
    };
    write!(stream.get_mut(), "HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}", body.len())
}

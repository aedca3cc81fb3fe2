//! Detects HTTP requests on this port and answers them with a hint. They are never executed as
//! commands, because a web page could otherwise make a browser send some.

/// The complete HTTP response. The connection is closed after it.
pub(crate) const ANSWER: &[u8] = b"HTTP/1.1 400 Bad Request\r\n\
Content-Type: text/plain\r\n\
Content-Length: 62\r\n\
Connection: close\r\n\
\r\n\
This port speaks the Redis protocol, not HTTP. Try redis-cli.\n";

/// Returns whether a line is the first line of an HTTP request: a method, a target, and `HTTP/`
/// with a version. Any method counts, because a web page can choose it, for example `SET`. An
/// inline command that ends in the same way is refused too.
pub(crate) fn is_request(line: &[u8]) -> bool {
    let mut words = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    let version = words.next_back().is_some_and(|word| match word.split_at_checked(5) {
        Some((name, version)) => name.eq_ignore_ascii_case(b"HTTP/") && version.iter().all(is_of_version),
        None => false,
    });
    version && words.count() >= 2
}

fn is_of_version(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || *byte == b'.'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_http_response_has_the_correct_content_length() {
        let text = str::from_utf8(ANSWER).expect("ASCII");
        let (head, body) = text.split_once("\r\n\r\n").expect("a head and a body");
        assert!(head.contains(&format!("Content-Length: {}\r\n", body.len())), "{}", body.len());
    }

    #[test]
    fn http_requests_are_distinguished_from_commands() {
        for line in [
            "GET / HTTP/1.1",
            "POST /x?y=z HTTP/1.0",
            "PRI * HTTP/2.0",
            "OPTIONS http://a/ HTTP/1.1",
            "CONNECT a:1 HTTP/1.1",
            "get / HTTP/1.1",
            "SET /k HTTP/1.1",
            "M-SEARCH * HTTP/1.1",
            "x!y /a b HTTP/1.1",
            "patch\t/ http/3",
            "GET /\"'' HTTP/",
        ] {
            assert!(is_request(line.as_bytes()), "{line}");
        }
        for line in [
            "GET /",
            "GET k",
            "SET k \"GET / HTTP/1.1\"",
            "SET k HTTP/1.1/x",
            "SET k HTTPS",
            "GET HTTP/1.1",
            "HTTP/1.1",
            "",
        ] {
            assert!(!is_request(line.as_bytes()), "{line}");
        }
    }
}

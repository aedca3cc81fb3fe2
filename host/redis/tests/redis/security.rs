//! Tests of logins and TLS.

use crate::fake::{Fake, Order};
use crate::harness::{Client, Server, array};
use crate::threads::number;
use outboard_redis::{Options, Users, tls_from_pem, user_line};
use outboard_wire::listeners::Port;
use rustls::pki_types::ServerName;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use std::net::TcpStream;
use std::sync::Arc;

/// A hash of `secret` with the cheapest possible parameters.
pub(crate) const HASH: &str = "$argon2id$v=19$m=8,t=1,p=1$c2FsdHNhbHQ$vk+JgWgZGbXHtEqPQPhzXbD+QxxkJR5Fq2AXLhDyYaY";

/// Returns two users with that password.
fn users() -> Users {
    Users::parse(&format!("default {HASH}\nana {HASH}\n")).expect("well-formed")
}

fn server() -> Server {
    Server::start(Fake::start(Order::AsTheyCome), Options { users: users(), ..Options::default() })
}

#[test]
fn nothing_but_a_login_is_carried_out_before_a_login() {
    let server = server();
    let mut client = server.client();
    for line in
        ["PING", "GET k", "SET k v", "CLIENT LIST", "CONFIG GET *", "INFO", "COMMAND", "MULTI", "WATCH k", "DISCARD"]
    {
        assert_eq!(client.ask(line), "-NOAUTH Authentication required.\r\n", "{line}");
    }
    assert_eq!(client.ask("EXEC"), "-EXECABORT Transaction discarded because of: NOAUTH Authentication required.\r\n");
    assert_eq!(client.ask("GET"), "-ERR wrong number of arguments for 'get' command\r\n");
    assert!(client.ask("HELLO 3").starts_with("-NOAUTH HELLO must be called with the client already authenticated"));
    assert_eq!(client.ask("HELLO 9"), "-NOPROTO unsupported protocol version\r\n");
    // A client that is not logged in must not learn whether there is an engine.
    server.fake.set_engine(false);
    assert_eq!(client.ask("GET k"), "-NOAUTH Authentication required.\r\n");
    assert_eq!(client.ask("RESET"), "+RESET\r\n");
    assert_eq!(client.ask("QUIT"), "+OK\r\n");
    assert!(server.fake.state().requests.lock().expect("no panics").is_empty());
}

#[test]
fn a_listener_that_strangers_can_reach_denies_them_unless_it_is_told_to_admit_them() {
    let exposed = Options { is_exposed: true, ..Options::default() };
    let server = crate::sentinel::server(exposed.clone());
    let mut client = server.client();
    for line in ["SET k v", "PING", "HELLO 3"] {
        let reply = client.ask(line);
        assert!(reply.starts_with("-DENIED") && reply.contains("--redis-allow-anonymous"), "{line}: {reply}");
    }
    assert!(client.ask("AUTH default any").starts_with("-WRONGPASS"));
    assert!(Client::new(server.stream_to(Port::Sentinel)).ask("SENTINEL MASTERS").starts_with("-DENIED"));

    let open = Server::start(Fake::start(Order::AsTheyCome), Options { allows_anonymous: true, ..exposed });
    assert_eq!(open.client().ask("SET k v"), "+OK\r\n");
}

#[test]
fn a_right_password_lets_in_and_a_wrong_one_does_not() {
    let server = server();
    let wrong = "-WRONGPASS invalid username-password pair or user is disabled.\r\n";
    for line in [
        "AUTH nope",
        "AUTH default nope",
        "AUTH ana nope",
        "AUTH bob secret",
        "AUTH \"\" secret",
        "HELLO 3 AUTH ana nope",
    ] {
        let mut client = server.client();
        assert_eq!(client.ask(line), wrong, "{line}");
        assert!(client.ask("PING").starts_with("-NOAUTH"));
    }
    for (line, user) in [("AUTH secret", "default"), ("AUTH ana secret", "ana"), ("HELLO 2 AUTH ana secret", "ana")] {
        let mut client = server.client();
        assert!(!client.ask(line).starts_with('-'), "{line}");
        assert_eq!(client.ask("PING"), "+PONG\r\n");
        assert!(client.ask("CLIENT INFO").contains(&format!(" user={user} ")));
        // A failed second login does not end the first one.
        assert_eq!(client.ask("AUTH nope"), wrong);
        assert_eq!(client.ask("PING"), "+PONG\r\n");
        assert_eq!(client.ask("RESET"), "+RESET\r\n");
        assert!(client.ask("PING").starts_with("-NOAUTH"));
    }
}

#[test]
fn commands_behind_a_login_wait_for_it() {
    let server = server();
    let mut client = server.client();
    let many: Vec<&[u8]> = [&b"MSET"[..]].into_iter().chain([&b"k"[..]; 20]).collect();
    client.send([b"AUTH ana secret\r\n".to_vec(), array(&many), b"AUTH nope\r\nGET k\r\n".to_vec()].concat());
    assert_eq!(client.text(), "+OK\r\n");
    assert_eq!(client.text(), "+OK\r\n", "large commands are accepted after the login");
    assert!(client.text().starts_with("-WRONGPASS"));
    assert_eq!(client.text(), "$1\r\nk\r\n");
    let mut client = server.client();
    client.send("HELLO 3 AUTH default secret SETNAME me\r\nCLIENT GETNAME\r\nGET none\r\n");
    assert!(client.text().starts_with("%7\r\n"));
    assert_eq!((client.text(), client.text()), ("$2\r\nme\r\n".into(), "_\r\n".into()));
}

#[test]
fn before_a_login_only_small_commands_are_taken() {
    let server = server();
    for (stream, error) in [
        (array(&[&b"x"[..]; 11]), "unauthenticated multibulk length"),
        (array(&[&b"AUTH"[..], &vec![b'x'; 20_000]]), "unauthenticated bulk length"),
    ] {
        let mut client = server.client();
        client.try_send(&stream);
        assert_eq!(client.text(), format!("-ERR Protocol error: {error}\r\n"));
        assert_eq!(client.rest(), b"");
    }
}

#[test]
fn other_connections_go_on_while_passwords_are_checked() {
    let dear = user_line("default", b"secret", &[7; 16]).expect("a salt of 16 bytes");
    let users = Users::parse(&dear).expect("own line");
    let server = Server::start(Fake::start(Order::AsTheyCome), Options { users, ..Options::default() });
    let mut inside = server.client();
    assert_eq!(inside.ask("AUTH secret"), "+OK\r\n");
    let mut waiting: Vec<_> = (0..6).map(|_| server.client()).collect();
    waiting.iter_mut().for_each(|client| client.send("AUTH nope\r\n"));
    // If the checks ran on the event loop, all of them would finish before these replies.
    for n in 1..50 {
        assert_eq!(inside.ask("INCR n"), format!(":{n}\r\n"));
    }
    for client in &mut waiting {
        assert!(client.text().starts_with("-WRONGPASS"));
    }
}

#[test]
fn a_right_password_is_checked_at_once_while_others_guess() {
    let dear = user_line("default", b"secret", &[7; 16]).expect("a salt of 16 bytes");
    let users = Users::parse(&dear).expect("own line");
    let server = Server::start(Fake::start(Order::AsTheyCome), Options { users, ..Options::default() });
    let mut guessing: Vec<_> = (0..400).map(|_| server.client()).collect();
    guessing.iter_mut().for_each(|client| client.send("AUTH nope\r\n"));
    let mut elsewhere = server.client_from([127, 0, 0, 2]);
    assert_eq!(elsewhere.ask("AUTH secret"), "+OK\r\n");
    // From now on, the password is remembered, also for clients with the same address as the
    // guessing ones.
    assert_eq!(server.client().ask("AUTH secret"), "+OK\r\n");
    let answered = guessing.iter().filter(|client| {
        client.get_ref().set_nonblocking(true).expect("a socket");
        client.get_ref().peek(&mut [0]).is_ok()
    });
    let answered = answered.count();
    assert!(answered < 20, "{answered} guesses were checked before");
}

#[test]
fn incomplete_logins_use_little_memory_and_do_not_delay_other_clients() {
    let server = server();
    let mut inside = server.client();
    assert_eq!(inside.ask("AUTH secret"), "+OK\r\n");
    let mut large = server.client();
    large.try_send(b"*2\r\n$4\r\nAUTH\r\n$60000\r\n");
    assert_eq!(large.text(), "-ERR Protocol error: unauthenticated bulk length\r\n");
    let mut halves: Vec<_> = (0..300).map(|_| server.client()).collect();
    let half = [&b"*2\r\n$4\r\nAUTH\r\n$1000\r\n"[..], &[b'x'; 900]].concat();
    halves.iter_mut().for_each(|client| client.send(&half));
    for n in 1..50 {
        assert_eq!(inside.ask("INCR n"), format!(":{n}\r\n"));
    }
    let held = number(&mut inside, "memory", "used_memory_clients");
    assert!(held <= 300 << 10, "{held}");
}

struct Secure {
    server: Server,
    config: Arc<ClientConfig>,
}

impl Secure {
    fn start(options: Options) -> Secure {
        Secure::with_versions(options, rustls::DEFAULT_VERSIONS)
    }

    /// Its clients offer only these versions of TLS.
    #[expect(deprecated, reason = "the other provider, aws-lc, would lengthen the first build")]
    fn with_versions(options: Options, versions: &[&'static rustls::SupportedProtocolVersion]) -> Secure {
        let pair = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).expect("a key is made");
        let tls =
            tls_from_pem(pair.cert.pem().as_bytes(), pair.signing_key.serialize_pem().as_bytes()).expect("a pair");
        let mut roots = RootCertStore::empty();
        let certificate =
            rustls::pki_types::CertificateDer::from_pem_slice(pair.cert.pem().as_bytes()).expect("own PEM");
        roots.add(certificate).expect("a certificate");
        let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_protocol_versions(versions)
            .expect("versions")
            .with_root_certificates(roots)
            .with_no_client_auth();
        let options = Options { tls: Some(tls), ..options };
        let server = Server::on_ports(Fake::start(Order::AsTheyCome), options, 3, &[Port::Sentinel]);
        Secure { server, config: Arc::new(config) }
    }

    fn client(&self) -> Client<StreamOwned<ClientConnection, TcpStream>> {
        self.client_of(Port::Redis)
    }

    fn client_of(&self, port: Port) -> Client<StreamOwned<ClientConnection, TcpStream>> {
        let name = ServerName::try_from("localhost").expect("a name");
        let session = ClientConnection::new(self.config.clone(), name).expect("a session");
        Client::new(StreamOwned::new(session, self.server.stream_to(port)))
    }
}

#[test]
fn logins_and_large_values_work_over_tls() {
    let secure = Secure::start(Options { users: users(), ..Options::default() });
    let mut client = secure.client();
    assert!(client.ask("PING").starts_with("-NOAUTH"));
    assert_eq!(client.ask("AUTH secret"), "+OK\r\n");
    let value: Vec<u8> = (0..1_u32 << 20).map(|n| (n.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
    for length in [0, 1, 16_000, 16_384, 70_000, 1 << 20] {
        client.send([array(&[b"SET", b"k", &value[..length]]), array(&[b"GET", b"k"]).repeat(3)].concat());
        assert_eq!(client.text(), "+OK\r\n");
        for _ in 0..3 {
            assert!(
                client.reply() == [format!("${length}\r\n").as_bytes(), &value[..length], b"\r\n"].concat(),
                "{length}"
            );
        }
    }
    client.send("INCR n\r\n".repeat(500));
    for n in 1..=500 {
        assert_eq!(client.text(), format!(":{n}\r\n"));
    }
    assert_eq!(client.ask("QUIT"), "+OK\r\n");
    assert_eq!(client.rest(), b"", "the TLS session ends properly");
}

#[test]
fn both_ports_take_the_same_logins_over_tls_1_2_and_1_3() {
    for version in [&rustls::version::TLS12, &rustls::version::TLS13] {
        let secure = Secure::with_versions(Options { users: users(), ..Options::default() }, &[version]);
        secure.server.fake.set_listeners(crate::sentinel::with_master(Some(1)));
        for port in [Port::Redis, Port::Sentinel] {
            let mut client = secure.client_of(port);
            for line in ["SENTINEL MASTERS", "INFO", "ROLE", "PSUBSCRIBE *"] {
                assert!(client.ask(line).starts_with("-NOAUTH"), "{line}");
            }
            assert!(client.ask("AUTH wrong").starts_with("-WRONGPASS"));
            assert_eq!(client.ask("AUTH secret"), "+OK\r\n");
            assert!(client.ask("SENTINEL MASTERS").starts_with("*2\r\n"));
            assert_eq!(client.get_ref().conn.protocol_version(), Some(version.version));
        }
    }
}

#[test]
fn a_plaintext_client_on_the_tls_port_is_disconnected() {
    let secure = Secure::start(Options::default());
    for stream in
        ["PING\r\n", "GET / HTTP/1.1\r\nHost: x\r\n\r\n", "*1\r\n$4\r\nPING\r\n", "\x16\x03\x01\x00\x05garbage"]
    {
        let mut client = secure.server.client();
        client.try_send(stream.as_bytes());
        let rest = client.rest();
        assert!(rest.len() < 20 && !rest.starts_with(b"+"), "{stream:?} got {rest:?}");
    }
    assert_eq!(secure.client().ask("PING"), "+PONG\r\n");
}

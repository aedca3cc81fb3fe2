//! Tests of client certificates.

use crate::fake::{Fake, Order};
use crate::harness::{Client, Server, array};
use crate::security::HASH;
use outboard_redis::{ClientCertificates, Options, Users, tls_with_clients};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned, SupportedProtocolVersion};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;

type Authority = CertifiedIssuer<'static, KeyPair>;
type Identity = (CertificateDer<'static>, KeyPair);

fn authority() -> Authority {
    let mut parameters = CertificateParams::default();
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(parameters, KeyPair::generate().expect("a key")).expect("a certificate")
}

fn identity(authority: &Authority, name: &str, last_year: i32) -> Identity {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters.not_after = rcgen::date_time_ymd(last_year, 1, 1);
    let key = KeyPair::generate().expect("a key");
    (parameters.signed_by(&key, authority).expect("a certificate").into(), key)
}

/// A listener with the users `default` and `ana`, whose clients have certificates from this CA.
struct Site {
    server: Server,
    roots: RootCertStore,
}

impl Site {
    fn start(authority: &Authority, are_optional: bool, takes_user_from_certificate: bool) -> Site {
        let users = Users::parse(&format!("default {HASH}\nana {HASH}\n")).expect("well-formed");
        Site::with(authority, are_optional, Options { users, takes_user_from_certificate, ..Options::default() })
    }

    fn with(authority: &Authority, are_optional: bool, options: Options) -> Site {
        let own = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).expect("a key is made");
        let authorities = authority.pem();
        let clients = ClientCertificates { authorities: authorities.as_bytes(), are_optional };
        let tls =
            tls_with_clients(own.cert.pem().as_bytes(), own.signing_key.serialize_pem().as_bytes(), Some(clients));
        let options = Options { tls: Some(tls.expect("a pair")), ..options };
        let mut roots = RootCertStore::empty();
        roots.add(own.cert.into()).expect("a certificate");
        Site { server: Server::start(Fake::start(Order::AsTheyCome), options), roots }
    }

    fn client(
        &self,
        identity: Option<&Identity>,
        version: &'static SupportedProtocolVersion,
    ) -> Client<StreamOwned<ClientConnection, TcpStream>> {
        Client::new(self.connect(&self.config(identity, version)))
    }

    #[expect(deprecated, reason = "the other provider, aws-lc, would lengthen the first build")]
    fn config(&self, identity: Option<&Identity>, version: &'static SupportedProtocolVersion) -> Arc<ClientConfig> {
        let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_protocol_versions(&[version])
            .expect("a version")
            .with_root_certificates(self.roots.clone());
        let config = match identity {
            Some((certificate, key)) => {
                let key = PrivateKeyDer::try_from(key.serialize_der()).expect("a key");
                builder.with_client_auth_cert(vec![certificate.clone()], key).expect("a pair")
            }
            None => builder.with_no_client_auth(),
        };
        Arc::new(config)
    }

    fn connect(&self, config: &Arc<ClientConfig>) -> StreamOwned<ClientConnection, TcpStream> {
        let name = ServerName::try_from("localhost").expect("a name");
        StreamOwned::new(ClientConnection::new(config.clone(), name).expect("a session"), self.server.stream())
    }
}

#[test]
fn a_client_needs_a_current_certificate_of_the_ca_unless_it_is_optional_and_absent() {
    let (own, foreign) = (authority(), authority());
    let valid = identity(&own, "ana", 2_999);
    let expired = identity(&own, "ana", 2_000);
    let forged = identity(&foreign, "ana", 2_999);
    for are_optional in [false, true] {
        let site = Site::start(&own, are_optional, false);
        for version in rustls::ALL_VERSIONS {
            for (identity, is_admitted) in
                [(Some(&valid), true), (None, are_optional), (Some(&expired), false), (Some(&forged), false)]
            {
                let mut client = site.client(identity, version);
                client.try_send(b"PING\r\n");
                // The certificate alone logs nobody in.
                let expected = if is_admitted { "-NOAUTH Authentication required.\r\n" } else { "" };
                assert_eq!(String::from_utf8_lossy(&client.try_reply()), expected, "{are_optional} {version:?}");
            }
        }
    }
}

#[test]
fn the_common_name_logs_a_client_in_before_its_first_command() {
    let own = authority();
    let site = Site::start(&own, true, true);
    for version in rustls::ALL_VERSIONS {
        let mut ana = site.client(Some(&identity(&own, "ana", 2_999)), version);
        // Without a login, this request would be too long.
        ana.send([array(&[b"SET", b"k", &[b'x'; 100_000]]), array(&[b"ACL", b"WHOAMI"])].concat());
        assert_eq!([ana.text(), ana.text()], ["+OK\r\n", "$3\r\nana\r\n"]);
        assert_eq!([ana.ask("AUTH secret"), ana.ask("ACL WHOAMI")], ["+OK\r\n", "$7\r\ndefault\r\n"]);
        for name in [Some("ANA"), Some("ana\0"), Some("ana\r\nx"), None] {
            let mut other = site.client(name.map(|name| identity(&own, name, 2_999)).as_ref(), version);
            assert!(other.ask("GET k").starts_with("-NOAUTH"), "{name:?}");
            assert_eq!(other.ask("AUTH ana secret"), "+OK\r\n");
        }
        assert!(ana.ask("ACL LOG 1").contains("tls-cert"));
    }
}

#[test]
fn a_certificate_without_a_user_is_not_taken_for_the_default_user() {
    let own = authority();
    let site = Site::with(&own, false, Options { takes_user_from_certificate: true, ..Options::default() });
    let mut client = site.client(Some(&identity(&own, "ana", 2_999)), &rustls::version::TLS13);
    assert!(client.ask("SET k v").starts_with("-NOAUTH"));
}

#[test]
fn no_session_is_resumed_without_a_check_of_the_certificate() {
    let own = authority();
    let site = Site::start(&own, false, true);
    for version in rustls::ALL_VERSIONS {
        let config = site.config(Some(&identity(&own, "ana", 2_999)), version);
        for _ in 0..2 {
            let mut stream = site.connect(&config);
            stream.write_all(b"PING\r\n").and_then(|()| stream.read_exact(&mut [0; 7])).expect("a reply");
            assert_eq!(stream.conn.handshake_kind(), Some(rustls::HandshakeKind::Full), "{version:?}");
        }
    }
}

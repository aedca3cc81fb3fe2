//! Which certificates from OpenSSL admit a client, compared with redis-server.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, RedisServer, RedisTools, free_addresses, require_program, utf8};
use std::path::Path;

/// `issue NAME KEY ISSUER DAYS EXTENSION…` creates a certificate, which is self-signed if it is its
/// own issuer. The file of a client also has the CAs that it sends.
const SCRIPT: &str = r#"
cd "$1"
issue() {
    name=$1 key=$2 issuer=$3 days=$4; shift 4
    case $key in P-*) key="ec -pkeyopt ec_paramgen_curve:$key";; esac
    openssl req -new -newkey $key -nodes -subj /CN=$name -keyout $name.key -out $name.csr
    signer="-CA $issuer.crt -CAkey $issuer.key"; [ $issuer != $name ] || signer="-signkey $name.key"
    extensions=; [ $# = 0 ] || { printf '%s\n' "$@" > $name.ext; extensions="-extfile $name.ext"; }
    openssl x509 -req -in $name.csr $signer -days $days $extensions $digest -out $name.crt
}
below() { issue $1 P-256 $2 2 $leaf; cat $2.crt >> $1.crt; }
ca=basicConstraints=CA:true leaf=basicConstraints=CA:false

issue ca P-256 ca 2 $ca; issue server P-256 ca 2 $leaf; issue plain P-256 ca 2 $leaf
issue old-ca P-256 old-ca -1 $ca; below of-old-ca old-ca
issue old-middle P-256 old-ca 2 $ca; below of-old-root old-middle
issue middle P-256 ca 2 $ca; below of-middle middle
issue mute-ca P-256 mute-ca 2 $ca keyUsage=digitalSignature; below of-mute-ca mute-ca
issue mute-middle P-256 ca 2 $ca keyUsage=digitalSignature; below of-mute-middle mute-middle
issue short-ca P-256 short-ca 2 $ca,pathlen:0; issue too-deep P-256 short-ca 2 $ca; below of-too-deep too-deep
issue server-ca P-256 server-ca 2 $ca extendedKeyUsage=serverAuth; below of-server-ca server-ca
issue mute P-256 ca 2 $leaf keyUsage=keyEncipherment
issue for-servers P-256 ca 2 $leaf extendedKeyUsage=serverAuth
issue netscape P-256 ca 2 $leaf nsCertType=server
issue own P-256 own 2 $leaf; below of-own own
issue own-ca ed25519 own-ca 2 $ca; issue own-v1 P-384 own-v1 2; issue own-old P-256 own-old -1 $ca
issue unlisted P-256 unlisted 2 $leaf
issue large P-521 ca 2 $leaf; issue own-large P-521 own-large 2 $ca; below of-large own-large
digest=-sha512; below of-large-512 own-large

for name in ca old-ca old-middle mute-ca short-ca server-ca own own-ca own-v1 own-old own-large; do
    cat $name.crt
done > trusted.crt
"#;

const ADMITTED: &str = "plain of-middle own own-ca own-v1 large own-large of-large of-large-512";
const REFUSED: &str = "of-old-ca of-old-root own-old of-mute-ca of-mute-middle of-own of-too-deep of-server-ca \
                       for-servers netscape mute unlisted";

#[test]
#[ignore = "needs outside programs"]
fn outside_a_certificate_admits_its_client_if_it_does_in_redis() {
    require_program("openssl", "openssl");
    let tools = RedisTools::find();
    let cluster = Cluster::create(OUTBOARD, 1);
    let folder = cluster.folder().to_owned();
    Program::new("sh", &folder).run(["-ec", SCRIPT, "sh", utf8(&folder)]).ok();
    let file = |name: &str| utf8(&folder.join(name)).to_owned();

    let [certificate, key, trusted] = ["server.crt", "server.key", "trusted.crt"].map(file);
    let flags = ["--redis-cert", &certificate, "--redis-key", &key, "--redis-ca-cert", &trusted];
    let cluster = cluster.with_redis().with_arguments(flags).started();
    let theirs = free_addresses(1)[0];
    let port = theirs.port().to_string();
    let settings =
        ["--tls-port", &port, "--tls-cert-file", &certificate, "--tls-key-file", &key, "--tls-ca-cert-file", &trusted];
    let _server = RedisServer::start(&RedisServer::newer_program(), &settings);

    let mut wrong = Vec::new();
    let clients = |names: &'static str, is_admitted| names.split(' ').map(move |name| (name, is_admitted));
    for (client, is_admitted) in clients(ADMITTED, true).chain(clients(REFUSED, false)) {
        let [certificate, key] = ["crt", "key"].map(|extension| file(&format!("{client}.{extension}")));
        assert!(Path::new(&certificate).exists(), "{client}");
        let arguments = ["--tls", "--insecure", "--cert", &certificate, "--key", &key, "ping"];
        let [in_redis, here] = [theirs, cluster.redis(1)].map(|server| tools.cli(server, arguments).text() == "PONG");
        assert_eq!(in_redis, is_admitted, "{client}");
        wrong.extend((here != in_redis).then_some(client));
    }
    assert_eq!(wrong, [""; 0]);
    cluster.wait_for_log(1, "or a CA that has signed it, has expired");
}

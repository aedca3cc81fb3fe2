//! Certificates from OpenSSL, for the API server and for a team that brings its own.

use outboard_tests::{Program, utf8};
use std::path::Path;

/// Writes `tls.crt` and `tls.key` for names such as `DNS:a,IP:192.0.2.1`. The CA in `ca.crt` signs
/// them, and is created if the folder has none.
pub(in super::super) fn issue(folder: &Path, names: &str) {
    std::fs::create_dir_all(folder).expect("the directory can be created");
    let request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2";
    let script = format!(
        "cd \"$0\"
        [ -e ca.crt ] || {request} -subj /CN=ca -keyout ca.key -out ca.crt -addext keyUsage=keyCertSign
        {request} -subj /CN=server -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key \
            -addext basicConstraints=CA:FALSE -addext \"subjectAltName=$1\""
    );
    Program::new("sh", folder).run(["-ec", &script, utf8(folder), names]).ok();
}

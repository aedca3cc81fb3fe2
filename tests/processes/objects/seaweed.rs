//! A real object store for one test: SeaweedFS on the loopback interface, with authentication.

use outboard_objects::{Address, Bucket, Store};
use outboard_tests::{Program, Running, free_addresses, require, root, temp_dir, utf8, wait_for, write_file};
use serde_json::json;
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::time::Duration;
use tempfile::TempDir;

/// The secret of both access keys, `writer` and `reader`.
pub(crate) const SECRET: &str = "hush/hush+hush";
/// Long enough for any series of random faults on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// A store with the bucket `backups`. It runs until this is dropped.
pub(crate) struct Seaweed {
    _server: Running,
    _folder: TempDir,
    /// The server has no flag that moves these files into its folder.
    sockets: Vec<String>,
    pub(crate) address: SocketAddr,
}

/// The variables of the writer.
pub(crate) fn variables(endpoint: &str) -> [(&str, &str); 4] {
    [
        ("AWS_ENDPOINT_URL", endpoint),
        ("AWS_ACCESS_KEY_ID", "writer"),
        ("AWS_SECRET_ACCESS_KEY", SECRET),
        ("NO_PROXY", "*"),
    ]
}

/// A client for `s3://PATH`, with these changes to the variables of the writer.
pub(crate) fn connect(to: SocketAddr, path: &str, patience: Duration, changes: &[(&str, &str)]) -> Bucket {
    let address = Address::parse(&format!("s3://{path}")).expect("the address is valid");
    Bucket::from_variables(address, patience, &[&variables(&format!("http://{to}")), changes].concat())
        .expect("the variables are valid")
}

impl Seaweed {
    pub(crate) fn start() -> Seaweed {
        Seaweed::start_with(&[])
    }

    /// Starts the store with further flags, and waits until it takes writes.
    pub(crate) fn start_with(flags: &[String]) -> Seaweed {
        let path = std::env::var_os("SEAWEEDFS").map_or(root().join("target/tmp/seaweedfs/bin/weed"), PathBuf::from);
        require(path.exists(), "SeaweedFS's program weed in SEAWEEDFS (conda-forge has seaweedfs)");
        let folder = temp_dir();
        let dir = utf8(folder.path());
        let user = |name: &str, actions: &[&str]| {
            let key = json!({ "accessKey": name, "secretKey": SECRET });
            json!({ "name": name, "credentials": [key], "actions": actions })
        };
        let users =
            json!({ "identities": [user("writer", &["Read", "List", "Write"]), user("reader", &["Read", "List"])] });
        write_file(format!("{dir}/users.json"), users.to_string());

        let fixed = "server -s3 -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.peers=none \
                     -s3.port.iceberg=0 -s3.iam=false -volume.max=32 -volume.minFreeSpace=0";
        let mut arguments = vec!["-logtostderr".to_owned()];
        arguments.extend(fixed.split(' ').map(str::to_owned));
        arguments.extend([format!("-dir={dir}"), format!("-s3.config={dir}/users.json")]);
        arguments.extend(["s3", "filer"].map(|part| format!("-{part}.localSocket={dir}/{part}.socket")));
        let (addresses, mut sockets) = (free_addresses(8), Vec::new());
        for (part, pair) in ["s3", "filer", "master", "volume"].iter().zip(addresses.chunks(2)) {
            let (http, grpc) = (pair[0].port(), pair[1].port());
            arguments.extend([format!("-{part}.port={http}"), format!("-{part}.port.grpc={grpc}")]);
            sockets.push(format!("/tmp/seaweedfs-{part}-grpc-{grpc}.sock"));
        }
        // An empty SENTRY_DSN keeps crash reports on this machine.
        let program = Program::new(path, dir).with_variables(&[("SENTRY_DSN", "")]);
        let mut server = program.spawn(arguments.iter().chain(flags));
        wait_for("the object store", || {
            assert!(server.is_running(), "the object store has ended");
            TcpStream::connect(addresses[0]).ok()
        });
        // A bucket is a folder of the filer.
        let bucket = format!("http://{}/buckets/backups/", addresses[2]);
        Program::new("curl", dir).run(["--fail", "--noproxy", "*", "--request", "POST", &bucket]).ok();
        let store = Seaweed { _server: server, _folder: folder, sockets, address: addresses[0] };
        // Version 4.18 holds writes back for its first 15 seconds.
        store.bucket("").put("ready", b"yes").expect("the store takes writes");
        store
    }

    /// A client for a prefix, past any proxy.
    pub(crate) fn bucket(&self, prefix: &str) -> Bucket {
        connect(self.address, &format!("backups/{prefix}"), PATIENCE, &[])
    }
}

impl Drop for Seaweed {
    fn drop(&mut self) {
        for socket in &self.sockets {
            // Other versions of the server do not create it.
            std::fs::remove_file(socket).ok();
        }
    }
}

/// The names of all objects.
pub(crate) fn names(bucket: &Bucket) -> Vec<String> {
    bucket.list("", None).expect("a listing").into_iter().map(|object| object.name).collect()
}

/// The bytes of an object from an offset.
pub(crate) fn download(bucket: &Bucket, name: &str, offset: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    bucket.read(name, offset as u64).expect("an object").read_to_end(&mut bytes).expect("the whole object");
    bytes
}

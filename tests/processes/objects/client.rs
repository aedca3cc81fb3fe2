//! The client for object stores against a real store, with scripted and random faults.

use super::faults::{Fault, Operation, noise};
use super::proxy::FaultProxy;
use super::seaweed::{PATIENCE, SECRET, Seaweed, connect, download, names};
use outboard_objects::{Bucket, Error, ErrorKind, Store};
use outboard_sim::random::Random;
use outboard_tests::{Program, free_addresses, require_program, temp_dir, utf8, wait_for, write_file};
use std::collections::BTreeMap;
use std::time::Duration;

const PART: usize = 8 << 20;

fn start(prefix: &str) -> (Seaweed, FaultProxy, Bucket) {
    let store = Seaweed::start();
    let proxy = FaultProxy::start(Some(store.address));
    let bucket = connect(proxy.address, &format!("backups/{prefix}"), PATIENCE, &[]);
    (store, proxy, bucket)
}

fn upload(bucket: &Bucket, name: &str, bytes: &[u8]) -> Result<(), Error> {
    let mut upload = bucket.upload(name)?;
    // `finish` reports a failed write too.
    upload.write_all(bytes).ok();
    upload.finish()
}

fn failure<T>(result: Result<T, Error>) -> Option<ErrorKind> {
    result.err().map(|error| error.kind())
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_calls_with_odd_names_and_random_faults_agree_with_a_map() {
    let prefix = "a b+c%20ü&<=?#/jobs";
    let (store, proxy, bucket) = start(prefix);
    let neighbour = store.bucket(&format!("{prefix}2"));
    neighbour.put("a", b"other").unwrap();
    let all = ["a", "a b", "a+b", "a%2Bb", "a&<b>\"'", "b", "b?c#d", "d/e", "d/f", "z", "日本"];
    let (mut random, mut model) = (Random::new(1), BTreeMap::<&str, Vec<u8>>::new());
    proxy.disturb(1, 25);
    for step in 0..300 {
        let name = *random.pick(&all);
        match (random.below(8), model.get(name)) {
            (way @ 0..3, _) => {
                let length = *random.pick(&[0, 1, 900, 200_000]);
                let bytes = noise(&mut random, length);
                let write = if way == 0 { upload } else { Bucket::put };
                assert_eq!(write(&bucket, name, &bytes), Ok(()), "step {step}");
                model.insert(name, bytes);
            }
            (3..5, Some(bytes)) => {
                let offset = *random.pick(&[0, bytes.len() / 3, bytes.len()]);
                assert!(download(&bucket, name, offset) == bytes[offset..], "step {step}");
            }
            (3..5, None) => assert_eq!(failure(bucket.read(name, 0)), Some(ErrorKind::NotFound), "step {step}"),
            (5, _) => {
                let doomed: Vec<String> = all.map(str::to_owned).into_iter().filter(|_| random.percent(15)).collect();
                bucket.delete(&doomed).unwrap();
                model.retain(|name, _| !doomed.iter().any(|doomed| doomed == name));
            }
            _ => {
                let (prefix, after) = (*random.pick(&["", "", "a", "a+", "d/"]), random.percent(40).then_some(name));
                let is_child = |name: &str| name.strip_prefix(prefix).is_some_and(|rest| !rest.contains('/'));
                let expected = model.iter().filter(|(name, _)| is_child(name) && Some(**name) > after);
                let expected: Vec<_> = expected.map(|(name, bytes)| (name.to_string(), bytes.len() as u64)).collect();
                let listed = bucket.list(prefix, after).unwrap().into_iter().map(|object| (object.name, object.bytes));
                assert_eq!(listed.collect::<Vec<_>>(), expected, "step {step}: {prefix:?} after {after:?}");
            }
        }
    }
    assert!(proxy.faults() > 50);
    assert_eq!(download(&neighbour, "a", 0), b"other");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_more_than_a_thousand_objects_are_listed_and_deleted() {
    let (store, proxy, bucket) = start("a b+c");
    let (all, direct): (Vec<_>, _) = ((0..1_010).map(|number| format!("{number:04}")).collect(), store.bucket("a b+c"));
    all.iter().for_each(|name| direct.put(name, b"").unwrap());
    assert_eq!(names(&bucket), all);
    assert_eq!(bucket.list("", Some("0002")).unwrap().len(), 1_007);
    bucket.delete(&all[4..]).unwrap();
    assert_eq!(proxy.take_requests(), [(Operation::List, 4), (Operation::DeleteMany, 2)].into());

    let failed = "<DeleteResult><Error><Key>a b+c/0000</Key><Code>InternalError</Code></Error></DeleteResult>";
    proxy.script(Operation::DeleteMany, [Fault::Answer("200 OK", failed.into()), Fault::Refuse(400, "NotImplemented")]);
    all[..4].chunks(2).for_each(|pair| bucket.delete(pair).unwrap());
    assert_eq!(names(&bucket), [""; 0]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_an_upload_survives_faults_in_each_phase_or_leaves_nothing() {
    let (store, proxy, bucket) = start("a b+c");
    let bytes = noise(&mut Random::new(1), 2 * PART + 1);
    let two_parts = &bytes[..=PART];
    let blanks = Fault::Answer("200 OK", "  ".into());
    for (name, length, phase, faults, requests) in [
        ("a", PART, Operation::Put, vec![Fault::Damage, Fault::LoseAnswer], 3),
        ("b", PART + 1, Operation::Start, vec![Fault::LoseAnswer], 2),
        ("c", 2 * PART + 1, Operation::Part, vec![Fault::Damage, Fault::LoseAnswer], 5),
        ("d", 2 * PART, Operation::Complete, vec![Fault::Refuse(200, "InternalError"), Fault::LoseAnswer], 3),
        ("d", PART + 1, Operation::Complete, vec![blanks, Fault::FailAfter, Fault::Refuse(404, "NoSuchUpload")], 3),
    ] {
        proxy.script(phase, faults);
        upload(&bucket, name, &bytes[..length]).unwrap();
        assert_eq!(proxy.take_requests()[&phase], requests, "{name}");
        assert!(download(&bucket, name, 0) == bytes[..length], "{name}");
    }

    proxy.script(Operation::Part, [Fault::Refuse(403, "AccessDenied")]);
    assert_eq!(failure(upload(&bucket, "denied", &bytes)), Some(ErrorKind::Denied));
    let [aborted, dropped, overtaken] = ["aborted", "dropped", "overtaken"].map(|name| {
        let mut upload = bucket.clone().with_upload_memory(PART).upload(name).unwrap();
        upload.write_all(two_parts).unwrap();
        upload
    });
    drop(dropped);
    bucket.put("overtaken", b"first").unwrap();
    // The object of another write must not pass for this one.
    proxy.script(Operation::Complete, [Fault::Refuse(404, "NoSuchUpload")]);
    assert_eq!(failure(overtaken.finish()), Some(ErrorKind::Aborted));
    assert_eq!(download(&bucket, "overtaken", 0), b"first");
    let [left] = bucket.unfinished().unwrap().try_into().unwrap();
    assert_eq!(left.name, "aborted");
    // The abort comes between two parts, because a part in flight revives an upload in SeaweedFS.
    let other = store.bucket("a b+c");
    proxy.set(move |_, request| {
        if request.query("partNumber") == Some("2") {
            assert_eq!([other.abort(&left), other.abort(&left)], [Ok(()), Ok(())]);
        }
        None
    });
    assert_eq!(failure(aborted.finish()), Some(ErrorKind::Aborted));
    assert_eq!(bucket.unfinished().unwrap(), []);
    assert_eq!(names(&bucket), ["a", "b", "c", "d", "overtaken"]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_broken_download_resumes_or_fails_but_never_ends_early() {
    let (_store, proxy, bucket) = start("");
    let bytes = noise(&mut Random::new(1), 50_000);
    bucket.put("a", &bytes).unwrap();
    let hasty = connect(proxy.address, "backups", Duration::from_secs(5), &[]);
    proxy.script(Operation::Get, [Fault::Stall, Fault::Cut(0), Fault::Cut(99), Fault::Reset]);
    assert!(download(&hasty, "a", 7) == bytes[7..]);

    let rest = |resumed: Fault, meanwhile: &dyn Fn()| {
        proxy.script(Operation::Get, [Fault::Cut(50), resumed]);
        let mut reader = bucket.read("a", 0).unwrap();
        meanwhile();
        Error::within(&reader.read_to_end(&mut Vec::new()).unwrap_err()).unwrap().kind()
    };
    assert_eq!(rest(Fault::Refuse(403, "AccessDenied"), &|| ()), ErrorKind::Denied);
    let replace = |from: usize| bucket.put("a", &bytes[from..]).unwrap();
    assert_eq!(rest(Fault::Delay(0), &|| replace(1)), ErrorKind::Changed);
    assert_eq!(rest(Fault::IgnoreCondition, &|| replace(2)), ErrorKind::Changed);
    assert_eq!(rest(Fault::Delay(0), &|| bucket.delete(&["a".into()]).unwrap()), ErrorKind::Changed);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_store_is_reached_only_with_the_right_keys_and_a_trusted_certificate() {
    require_program("openssl", "openssl");
    let (folder, secure) = (temp_dir(), free_addresses(1)[0]);
    let [certificate, key, profiles] = ["crt", "key", "profiles"].map(|name| format!("{}/{name}", utf8(folder.path())));
    let request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=store \
                   -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE";
    Program::new("openssl", folder.path()).run(request.split(' ').chain(["-out", &certificate, "-keyout", &key])).ok();
    let port = format!("-s3.port.https={}", secure.port());
    let store = Seaweed::start_with(&[port, format!("-s3.cert.file={certificate}"), format!("-s3.key.file={key}")]);
    wait_for("the port for TLS", || std::net::TcpStream::connect(secure).ok());
    let [https, plain] = [secure, store.address].map(|address| format!("https://{address}"));
    for (changes, expected) in [
        (&[("AWS_ENDPOINT_URL", &*https), ("AWS_CA_BUNDLE", &certificate)][..], None),
        (&[("AWS_ENDPOINT_URL", &https)], Some(ErrorKind::Tls)),
        (&[("AWS_ENDPOINT_URL", &plain)], Some(ErrorKind::Tls)),
        (&[("AWS_ACCESS_KEY_ID", "nobody")], Some(ErrorKind::BadCredentials)),
        (&[("AWS_SECRET_ACCESS_KEY", "wrong")], Some(ErrorKind::BadCredentials)),
        (&[("AWS_ACCESS_KEY_ID", "reader")], Some(ErrorKind::Denied)),
    ] {
        let written = connect(store.address, "backups", PATIENCE, changes).put("a", &vec![1; PART]);
        assert_eq!(failure(written.clone()), expected, "{changes:?}: {written:?}");
    }
    assert_eq!(failure(connect(store.address, "missing", PATIENCE, &[]).list("", None)), Some(ErrorKind::NoSuchBucket));

    let rotate =
        |secret| write_file(&profiles, format!("[p]\naws_access_key_id=reader\naws_secret_access_key={secret}"));
    rotate("outdated");
    let changes = [
        ("AWS_ACCESS_KEY_ID", ""),
        ("AWS_SECRET_ACCESS_KEY", ""),
        ("AWS_PROFILE", "p"),
        ("AWS_SHARED_CREDENTIALS_FILE", &profiles),
    ];
    let bucket = connect(store.address, "backups", PATIENCE, &changes);
    assert_eq!(failure(bucket.list("", None)), Some(ErrorKind::BadCredentials));
    rotate(SECRET);
    assert_eq!(names(&bucket), ["a", "ready"]);
    assert_eq!(failure(bucket.delete(&names(&bucket))), Some(ErrorKind::Denied));
}

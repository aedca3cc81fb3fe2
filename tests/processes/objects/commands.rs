//! The `backup` commands with objects of several parts, and with a store that refuses them.

use super::faults::{Fault, Operation, noise};
use super::seaweed::{SECRET, download, names};
use super::site::{ARCHIVE, PREFIX, Site, wait_for_word};
use crate::OUTBOARD;
use crate::archives::present;
use outboard_objects::Store;
use outboard_sim::random::Random;
use outboard_tests::{Cluster, Reply, wait_for, write_file};

const BACKUP: &str = "s3://backups/single/a b+c.obk";

/// A node with this much data, which does not compress.
pub(super) fn filled(site: &Site, mebibytes: usize) -> Cluster {
    let cluster = Cluster::start_with_redis(OUTBOARD, 1);
    let (mut client, mut random) = (cluster.redis_client(1), Random::new(1));
    for key in 0..4 * mebibytes {
        assert_eq!(client.call([b"SET", key.to_string().as_bytes(), &noise(&mut random, 256 << 10)]), Reply::ok());
    }
    site.join(&cluster, "admin");
    cluster
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_backup_of_several_parts_is_restored_and_the_program_age_decrypts_it() {
    let site = Site::encrypted();
    let cluster = filled(&site, 17);
    let (_, content) = present(&cluster);
    site.proxy.script(Operation::Part, [Fault::LoseAnswer]);
    site.write(&["save", BACKUP]).finish().ok();
    assert_eq!(site.proxy.take_requests()[&Operation::Part], 4);
    for words in [&["verify", BACKUP][..], &["restore", BACKUP, "--data-dir", &site.path("restored")]] {
        site.proxy.script(Operation::Get, vec![Fault::Cut(40); 5]);
        assert_eq!(site.read(words).ok().document()["content"], content);
    }

    let bucket = site.store.bucket("single");
    let mut bytes = download(&bucket, "a b+c.obk", 0);
    let [key, other, sealed, plain] = ["key.txt", "other.txt", "sealed", "plain"].map(|name| site.path(name));
    write_file(&sealed, &bytes);
    site.tool("age").run(["--decrypt", "-i", &key, "-o", &plain, &sealed]).ok();
    assert_eq!(site.program.run(["backup", "verify", &plain, "-o", "json"]).ok().document()["content"], content);

    site.tool("age-keygen").run(["-o", &other]).ok();
    site.program.run(["backup", "verify", BACKUP, "--identity", &other]).assert_exit(6);
    // A download that fails halfway is not reported as damage.
    site.proxy.set(|_, request| match (request.header("range"), request.query("list-type")) {
        (Some(_), _) => Some(Fault::Refuse(403, "AccessDenied")),
        (None, listing) => listing.is_none().then_some(Fault::Cut(10)),
    });
    site.read(&["verify", BACKUP]).assert_exit(6).assert_stderr(["AccessDenied"]);
    site.proxy.set(|_, _| None);
    bytes[1 << 20] ^= 1;
    bucket.put("a b+c.obk", &bytes).unwrap();
    site.read(&["verify", BACKUP]).assert_exit(8);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_failed_save_and_a_killed_follower_leave_no_upload_behind() {
    let site = Site::plain();
    let (cluster, bucket) = (filled(&site, 9), site.store.bucket(""));
    site.proxy.script(Operation::Complete, [Fault::Refuse(403, "AccessDenied")]);
    site.write(&["save", BACKUP]).finish().assert_exit(6).assert_stderr(["AccessDenied"]);
    assert_eq!((bucket.unfinished().unwrap(), names(&site.store.bucket("single"))), (vec![], vec![]));

    site.proxy.set(|operation, _| (operation == Operation::Complete).then_some(Fault::Refuse(503, "SlowDown")));
    let follower = site.write(&["follow", ARCHIVE]);
    wait_for("an upload", || bucket.unfinished().unwrap().pop());
    drop(follower);
    let foreign = format!("{PREFIX}/of-somebody-else");
    let mut upload = bucket.upload(&foreign).unwrap();
    upload.write_all(&vec![0; 9 << 20]).unwrap();
    site.proxy.set(|_, _| None);
    let mut follower = site.write(&["follow", ARCHIVE]);
    wait_for_word(&mut follower, "base");
    wait_for("the cleanup", || bucket.unfinished().unwrap().iter().all(|upload| upload.name == foreign).then_some(()));
    upload.finish().unwrap();
    let restored = site.read(&["restore", ARCHIVE, "--data-dir", &site.path("restored")]).ok();
    assert_eq!(restored.document()["content"], present(&cluster).1);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_refusal_names_the_setting_to_check_and_no_log_has_a_credential() {
    let site = Site::plain();
    let _cluster = filled(&site, 0);
    let context = site.path("backup.toml");
    let traced = site.program.with_variables(&[("OUTBOARD_LOG", "trace,quinn=off")]);
    for (changes, words, exit, text) in [
        (&[("AWS_ACCESS_KEY_ID", ""), ("AWS_SECRET_ACCESS_KEY", "")][..], ["log", ARCHIVE], 6, "instance metadata"),
        (&[("AWS_ACCESS_KEY_ID", "nobody")], ["verify", ARCHIVE], 6, "AWS_ACCESS_KEY_ID"),
        (&[("AWS_ACCESS_KEY_ID", "reader")], ["save", BACKUP], 6, "s3:PutObject"),
        (&[("AWS_ACCESS_KEY_ID", "reader")], ["follow", ARCHIVE], 6, "s3:PutObject"),
        (&[("AWS_CA_BUNDLE", "/dev/null")], ["verify", ARCHIVE], 2, "AWS_CA_BUNDLE"),
        (&[], ["follow", "s3://missing/jobs"], 2, "create the bucket"),
        (&[], ["verify", "s3://backups/../jobs"], 2, "s3://BUCKET/PREFIX"),
    ] {
        let result = traced.with_variables(changes).run(["-c", &context, "backup", words[0], words[1]]);
        let result = result.assert_exit(exit).assert_stderr([text]);
        assert!([SECRET, "X-Amz", "ureq"].iter().all(|secret| !result.stderr.contains(secret)), "{result}");
    }
}

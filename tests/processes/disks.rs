//! Unusable directories, ports and disks: each causes one clear error with its exit code, and no
//! data is lost.

use crate::OUTBOARD;
use outboard_raft::SplitMix64;
use outboard_tests::{Cluster, Program, Redis, Reply, Tmpfs, copy_folder, is_root, skip, utf8, wait_for, write_file};
use std::fs::OpenOptions;
use std::io::{self, Read};
use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

#[test]
fn only_the_owner_can_read_a_data_directory() {
    let mut cluster = Cluster::start(OUTBOARD, 1);
    let home = cluster.dir(1).to_owned();
    // The state that an earlier version or a restored backup may have left.
    cluster.terminate(1);
    open_to_all(&home);
    cluster.start_all();
    cluster.run(["put", "k", "secret"]).ok();
    let mut folders = vec![home];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).expect("the owner can read the directory") {
            let entry = entry.expect("the directory can be read");
            let path = entry.path();
            let metadata = entry.metadata().expect("the file exists");
            let mode = metadata.permissions().mode() & 0o777;
            let private = if metadata.is_dir() { 0o700 } else { 0o600 };
            assert_eq!(mode, private, "{} has mode {mode:o}", path.display());
            folders.extend(metadata.is_dir().then_some(path));
        }
    }
}

fn open_to_all(path: &Path) {
    let is_dir = path.is_dir();
    let mode = if is_dir { 0o755 } else { 0o644 };
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).expect("the file belongs to this user");
    if is_dir {
        let entries = std::fs::read_dir(path).expect("the directory can be read");
        entries.flatten().for_each(|entry| open_to_all(&entry.path()));
    }
}

#[test]
fn a_port_in_use_is_reported() {
    let cluster = Cluster::create(OUTBOARD, 1);
    let _taken = UdpSocket::bind(cluster.address(1)).expect("the port is free");
    let address = cluster.address(1).to_string();
    cluster.try_start(1).assert_exit(1).assert_stderr(["OB1004", &address]);
}

#[test]
fn the_log_of_another_cluster_is_rejected_and_not_changed() {
    let mut one = Cluster::start(OUTBOARD, 1);
    let other = Cluster::create(OUTBOARD, 1);
    one.run(["put", "k", "v"]).ok();
    one.terminate(1);
    let own = (one.dir(1).join("node.toml"), one.dir(1).join("identity"));
    let kept = (one.folder().join("node.toml"), one.folder().join("identity"));
    std::fs::rename(&own.0, &kept.0).expect("the files can be moved");
    std::fs::rename(&own.1, &kept.1).expect("the files can be moved");
    // Both files belong to the other cluster, but the log still belongs to this one.
    std::fs::copy(other.dir(1).join("node.toml"), &own.0).expect("the file can be copied");
    copy_folder(&other.dir(1).join("identity"), &own.1);
    one.try_start(1).assert_exit(1).assert_stderr(["OB1008", "contains files of two clusters"]);
    // With its own identity again, the node has all its data.
    std::fs::remove_dir_all(&own.1).expect("the directory exists");
    std::fs::rename(&kept.0, &own.0).expect("the files can be moved");
    std::fs::rename(&kept.1, &own.1).expect("the files can be moved");
    one.start_all();
    assert_eq!(one.run(["get", "k"]).ok().text(), "v");
}

#[test]
fn a_read_only_directory_is_reported() {
    let mut cluster = Cluster::create(OUTBOARD, 1);
    let path = cluster.folder().join("read-only");
    if is_root() {
        // File modes do not restrict root, but a read-only disk does.
        let Some(disk) = Tmpfs::try_mount(&path, 16) else { return skip("permission to mount a tmpfs") };
        cluster.move_dir(1, &path.join("n1"));
        disk.make_read_only();
        cluster.try_start(1).assert_exit(1).assert_stderr(["OB1006", "read-only/n1"]);
    } else {
        cluster.move_dir(1, &path);
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o500)).expect("the file belongs to this user");
        cluster.try_start(1).assert_exit(1).assert_stderr(["OB1006", "read-only"]);
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o700)).expect("the file belongs to this user");
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_full_disk_stops_the_node_and_no_acknowledged_write_is_lost() {
    const VALUE_BYTES: usize = 1_000_000;
    // Without a reserve, the node fills the disk completely.
    let mut cluster = Cluster::create(OUTBOARD, 1).with_arguments(["--disk-reserve", "0"]);
    let path = cluster.folder().join("small");
    let disk = Tmpfs::mount(&path, 160);
    let ballast = disk.path().join("ballast");
    write_file(&ballast, vec![1; 64 << 20]);
    cluster.move_dir(1, &disk.path().join("n1"));
    cluster.start_all();
    cluster.leader();
    let value = |number: usize| noise(number as u64, VALUE_BYTES);
    let file = cluster.folder().join("value");
    let argument = format!("@{}", file.display());
    // More data than the disk can hold.
    let acknowledged = (0..160).take_while(|number| {
        write_file(&file, value(*number));
        // On a busy machine, a write can time out although the disk is not full yet.
        wait_for("the write or the end of the node", || {
            let is_written = cluster.run(["put", &format!("k{number}"), &argument, "--timeout", "5s"]).code == Some(0);
            (is_written || cluster.log(1).contains("error[OB")).then_some(is_written)
        })
    });
    let acknowledged = acknowledged.count();
    assert!((1..160).contains(&acknowledged), "{acknowledged} of 160 writes were acknowledged");
    assert_eq!(cluster.wait_for_end(1), Some(1), "{}", cluster.log(1));
    // Either the log or the tables can be the first to find no space.
    for text in ["error[OB1007]", "the disk is full"] {
        assert!(cluster.log(1).contains(text), "{}", cluster.log(1));
    }
    std::fs::remove_file(&ballast).expect("the file exists");
    cluster.start_all();
    for number in 0..acknowledged {
        assert!(
            cluster.run(["get", &format!("k{number}"), "-o", "raw"]).ok().stdout == value(number),
            "k{number} is lost"
        );
    }
}

/// Starts three nodes that serve Redis clients, each on a disk of this size.
fn on_small_disks(megabytes: u32) -> (Cluster, Vec<Tmpfs>) {
    let mut cluster = Cluster::create(OUTBOARD, 3).with_redis().with_default_disk_reserve();
    let mut disks = Vec::new();
    for n in cluster.all() {
        let disk = Tmpfs::mount(&cluster.folder().join(format!("disk-{n}")), megabytes);
        cluster.move_dir(n, &disk.path().join(format!("n{n}")));
        disks.push(disk);
    }
    cluster.start_all();
    cluster.leader();
    (cluster, disks)
}

/// Lets another file take so much of a disk that less than the reserve of a test node is free, and returns it.
pub(crate) fn occupy(disk: &Tmpfs) -> PathBuf {
    // A node also counts its ballast of 16 MiB as free.
    const FREE_BYTES: u64 = 40 << 20;
    let df = Program::new("df", disk.path()).run(["--output=avail", "--block-size=1", utf8(disk.path())]).ok();
    let free_bytes: u64 = df.text().lines().find_map(|line| line.trim().parse().ok()).expect("df prints a number");

    let path = disk.path().join("other");
    let mut file = OpenOptions::new().create(true).append(true).open(&path).expect("the file can be opened");
    io::copy(&mut io::repeat(1).take(free_bytes.saturating_sub(FREE_BYTES)), &mut file).expect("it has that space");
    path
}

/// Writes until a write is refused because a disk is full. Returns the number of successful writes.
pub(crate) fn fill(redis: &mut Redis, value_bytes: usize) -> usize {
    let refused = (0..100_000).find(|number: &usize| {
        let key = format!("k{number}");
        let reply = redis.call([&b"SET"[..], key.as_bytes(), &noise(*number as u64, value_bytes)]);
        assert!(reply == Reply::ok() || reply.is_error_of("DISKFULL"), "{reply:?}");
        reply.is_error()
    });
    refused.expect("the disk is full before the last write")
}

#[test]
#[ignore = "needs outside programs"]
fn outside_full_disks_reject_only_writes_that_add_data_and_nodes_can_restart() {
    let (mut cluster, _disks) = on_small_disks(260);
    let written = fill(&mut cluster.redis_client(1), 60_000);
    assert!(written * 60_000 > 110 << 20, "only {written} values fill a disk of 260 MB");
    cluster.run(["status"]).assert_exit(10).assert_stderr(["is almost full"]);
    cluster.crash_and_restart_all();
    cluster.leader();

    let mut redis = cluster.redis_client(2);
    assert_eq!(redis.call(["GET", "k0"]), Reply::bulk(noise(0, 60_000)));
    // A restart can free some space.
    let mut replies =
        (0..written / 2).map(|n| redis.call([&b"SET"[..], format!("more{n}").as_bytes(), &noise(0, 60_000)]));
    let refusal = replies.find(Reply::is_error);
    assert!(refusal.as_ref().is_some_and(|reply| reply.is_error_of("DISKFULL")), "{refusal:?}");
    for number in 0..written / 2 {
        assert!(!redis.call(["DEL", &format!("k{number}")]).is_error());
    }
    wait_for("a successful write", || (redis.call(["SET", "new", "1"]) == Reply::ok()).then_some(()));
    let last = written - 1;
    assert_eq!(redis.call(["GET", &format!("k{last}")]), Reply::bulk(noise(last as u64, 60_000)));
    cluster.settled();
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_node_starts_on_a_disk_that_other_programs_have_filled() {
    let (mut cluster, disks) = on_small_disks(200);
    let mut redis = cluster.redis_client(1);
    assert_eq!(redis.call(["SET", "old", "1"]), Reply::ok());
    wait_for("the ballast file", || cluster.dir(3).join("ballast").exists().then_some(()));
    cluster.kill(3);
    let other_file = disks[2].path().join("other-file");
    let mut file = std::fs::File::create(&other_file).expect("the file can be created");
    while std::io::Write::write_all(&mut file, &[1; 64 << 10]).is_ok() {}
    cluster.start_node(3);
    cluster.wait_for_log(3, "its disk is almost full");
    assert_eq!(redis.call([&b"SET"[..], b"long", &noise(0, 60_000)]), Reply::ok());
    let mut third = cluster.redis_client(3);
    assert_eq!(third.call(["DEL", "old"]), Reply::Integer(1));
    drop(file);
    std::fs::remove_file(other_file).expect("the file exists");
    wait_for("a successful write", || (third.call(["SET", "new", "1"]) == Reply::ok()).then_some(()));
    cluster.settled();
}

/// Returns incompressible text, which is printed unchanged in every output format.
pub(crate) fn noise(seed: u64, bytes: usize) -> Vec<u8> {
    let mut random = SplitMix64::new(seed);
    let eight = |_| ((random.number() & 0x3f3f_3f3f_3f3f_3f3f) + 0x2121_2121_2121_2121).to_le_bytes();
    let mut text = Vec::from_iter((0..bytes.div_ceil(8)).map(eight)).into_flattened();
    text.truncate(bytes);
    text
}

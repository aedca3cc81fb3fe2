//! The memory of a store with values that compress so well that all of them would fit into one file.

use outboard_test_support::{read, temp_dir};
use std::process::Command;

use bytes::Bytes;
use outboard_store::{DiskStore, Options, Store, Table};

use crate::commit;

const TABLE: Table = Table::engine(1, 0);
const VALUES: u8 = 40;
const IS_ALONE: &str = "STORE_TEST_IS_ALONE";

#[test]
#[ignore = "slow"]
fn merging_reading_and_installing_many_zeros_takes_the_memory_of_a_few_values() {
    // The peak is that of the process, so no other test may run in it.
    if std::env::var_os(IS_ALONE).is_none() {
        let mut alone = Command::new(std::env::current_exe().expect("a path"));
        // Otherwise glibc keeps the freed values of each thread, and the peak depends on their timing.
        alone.env("MALLOC_MMAP_THRESHOLD_", "1048576");
        let status = alone.args(["--ignored", "many_zeros"]).env(IS_ALONE, "1").status();
        return assert!(status.expect("the test starts").success());
    }
    let check_peak = |work: &str| {
        let status = read("/proc/self/status");
        let kib = status.split("VmHWM:").nth(1).and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok());
        let mib = kib.expect("there is a peak") >> 10;
        assert!(mib < 450, "{work} has taken {mib} MiB");
    };
    let folder = temp_dir();
    let options =
        Options { cache_bytes: 16 << 20, resident_bytes: 28 << 20, write_buffer_bytes: 8 << 20, ..Options::default() };
    let store = DiskStore::open(folder.path(), options).expect("opens");
    let zeros = Bytes::from(vec![0; 16 << 20]);
    for number in 1..=VALUES {
        commit(&store, number.into(), &[(TABLE, &[number.wrapping_mul(157)], Some(&zeros))]);
    }
    check_peak("writing");
    store.install(VALUES.into(), &mut store.view().records()).expect("installs");
    check_peak("installing");
    let is_intact = |record: &Result<(Table, Bytes, Bytes), _>| record.as_ref().is_ok_and(|record| record.2 == zeros);
    assert_eq!(store.view().records().filter(is_intact).count(), usize::from(VALUES));
    check_peak("reading");
    assert!(store.bytes_on_disk() < 8 << 20);
}

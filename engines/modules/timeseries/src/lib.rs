//! The module timeseries.
#![allow(dead_code, unused_imports)]

mod aggregate;
mod labels;
mod options;
mod samples;
mod series;

use redis_commands::{self as redis, KeyType};

use series::Series;

/// A series, under the name of RedisTimeSeries's type.
const SERIES: KeyType<Series> = KeyType::new("TSDB-TYPE", 1);

outboard_sdk::module! {
    name: "timeseries",
    version: "0.1.0",
    extends: redis::ENGINE,
    listed_as: ("timeseries", 81000),
    reports_keys: true,
    key_types: [SERIES],
}

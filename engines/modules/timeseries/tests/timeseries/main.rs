//! Tests of the module for time series, on the native engine. `SEEDS=100` runs more seeds.

mod client;
mod compactions;
mod costs;
mod damage;
mod histories;
mod model;
mod rdb;
mod stored;

use outboard_sdk::testing::run_scripts;
use outboard_timeseries::ENGINE;

#[test]
fn the_commands_reply_as_the_scripts_say() {
    run_scripts(&ENGINE, "tests");
}

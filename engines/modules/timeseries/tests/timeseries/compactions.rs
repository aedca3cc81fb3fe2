//! However the samples of a series have come and gone, its compactions equal a query over them.

use outboard_sdk::Random;

use crate::client::{ask, engine, one_in, pick, seeds, tell};
use crate::model::{AGGREGATORS, Aggregation, Database, Query, Series};

#[test]
fn compactions_equal_the_aggregates_of_the_samples_that_remain() {
    for seed in seeds(4) {
        let random = &mut Random::new(seed);
        let engine = &mut engine();
        tell(engine, "TS.CREATE source CHUNK_SIZE 48 DUPLICATE_POLICY sum");
        let has_nan = seed % 2 == 1;
        // Beside NaN, a rule interpolates less far than a query.
        let aggregators = AGGREGATORS.into_iter().filter(|name| !(has_nan && *name == "TWA"));
        let rules = Vec::from_iter(aggregators.map(|name| (name, pick(random, &[1, 7, 40, 300]), random.below(3000))));
        for (name, duration_ms, alignment_ms) in &rules {
            tell(engine, &format!("TS.CREATE {name} CHUNK_SIZE 48"));
            tell(engine, &format!("TS.CREATERULE source {name} AGGREGATION {name} {duration_ms} {alignment_ms}"));
        }

        let mut series = Series::default();
        for step in 1..=400 {
            let last_ms = series.last().map_or(1000, |(last_ms, _)| last_ms);
            let reach_ms = pick(random, &[1, 10, 100, 1000]);
            let earlier_ms = last_ms.saturating_sub(random.below(reach_ms)).max(500);
            if one_in(random, 12) {
                let to_ms = earlier_ms + random.below(60);
                tell(engine, &format!("TS.DEL source {earlier_ms} {to_ms}"));
                series.samples.retain(|time_ms, _| !(earlier_ms..=to_ms).contains(time_ms));
            } else {
                let time_ms = if one_in(random, 3) { earlier_ms } else { last_ms + 1 + random.below(20) };
                let is_nan = series.samples.get(&time_ms).map_or(has_nan && one_in(random, 5), |old| old.is_nan());
                let value = if is_nan { f64::NAN } else { random.below(400) as f64 / 4.0 };
                tell(engine, &format!("TS.ADD source {time_ms} {value}"));
                *series.samples.entry(time_ms).or_default() += value;
            }
            if step % 10 != 0 {
                continue;
            }

            let mut database = Database::default();
            database.put("source", Some(series.clone()));
            for &(name, duration_ms, alignment_ms) in &rules {
                let alignment = Some((String::new(), alignment_ms));
                let aggregation = Aggregation {
                    aggregators: vec![name],
                    duration_ms,
                    alignment,
                    reported_halves: 0,
                    reports_empty: false,
                };
                let expected = database.range("source", &Query { aggregation: Some(aggregation), ..Query::default() });
                let found = ask(engine, &format!("TS.RANGE {name} - + LATEST"));
                assert!(found.is_like(&expected), "seed {seed}, step {step}, {name}: {found:?}\nis not {expected:?}");
            }
        }
    }
}

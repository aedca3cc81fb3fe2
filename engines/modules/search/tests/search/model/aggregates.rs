//! Checks a random aggregation.

use outboard_sdk::{Map, Set};

use super::World;
use super::queries::pick;
use super::searches::Scan;

impl World {
    pub(super) fn compare_aggregate(&mut self, scan: &Scan) {
        let (query, random) = (self.query(scan), &mut self.random);
        let (width, bound, factor) =
            (1 + random.below(3) as usize, random.below(150) as f64, random.below(5) as f64 - 2.0);
        let (reducer, is_descending) = (pick(random, &["SUM", "MIN", "MAX", "COUNT_DISTINCT"]), random.below(2) == 0);
        let (offset, count) = (random.below(3) as usize, pick(random, &[1, 5, 999]));

        let mut groups: Map<String, Vec<f64>> = Map::new();
        for (_, document) in scan.matches(&query) {
            let [Some(tags), Some(number)] = ["g", "n"].map(|field| document.get(field)?.first()) else { continue };
            let number: f64 = number.parse().expect("a number");
            if number < bound {
                groups
                    .entry(tags.to_uppercase().chars().take(width).collect())
                    .or_default()
                    .push(1.0 + number * factor);
            }
        }
        let reduce = |all: &[f64]| match reducer {
            "SUM" => all.iter().sum(),
            "MIN" => all.iter().copied().fold(f64::MAX, f64::min),
            "MAX" => all.iter().copied().fold(f64::MIN, f64::max),
            _ => all.iter().map(f64::to_string).collect::<Set<_>>().len() as f64,
        };
        let mut rows: Vec<_> = groups.iter().map(|(name, all)| (name, all.len(), reduce(all) + 0.0)).collect();
        rows.sort_by(|one, other| if is_descending { other.2.total_cmp(&one.2) } else { one.2.total_cmp(&other.2) });
        let page = rows
            .iter()
            .skip(offset)
            .take(count)
            .map(|(name, size, result)| format!(" k {name} size {size} r {result}"));

        let steps = format!(
            "LOAD 1 @g FILTER exists(@g)&&exists(@n)&&@n<{bound} APPLY upper(substr(@g,0,{width})) AS k \
             APPLY 1+@n*{factor} AS n GROUPBY 1 @k REDUCE COUNT 0 AS size REDUCE {reducer} 1 @n AS r \
             SORTBY 3 @r {} @k LIMIT {offset} {count}",
            if is_descending { "DESC" } else { "ASC" }
        );
        let reply = self.ask("FT.AGGREGATE", scan, &query.text(), &steps).join(" ");
        assert_eq!(
            reply,
            format!("{}{}", rows.len(), page.collect::<String>()),
            "{} {:.300} {steps}",
            scan.index,
            query.text()
        );
        if rows.len() > 5 {
            self.note("many groups");
        }
        self.compare_missing_values(scan);
    }

    /// Some documents of a group have no number, and in some groups none has.
    fn compare_missing_values(&mut self, scan: &Scan) {
        let query = self.query(scan);
        let mut groups: Map<&String, Vec<f64>> = Map::new();
        for (_, document) in scan.matches(&query) {
            let [Some(tags), number] = ["g", "n"].map(|field| document.get(field)?.first()) else { continue };
            groups.entry(tags).or_default().extend(number.map(|it| it.parse::<f64>().expect("a number")));
        }

        let reducers = ["SUM", "AVG", "MIN", "MAX", "STDDEV"].map(|name| format!("REDUCE {name} 1 @n")).join(" ");
        let steps = format!("LOAD 1 @g FILTER exists(@g) GROUPBY 1 @g {reducers} REDUCE QUANTILE 2 @n 0.5");
        let reply = self.ask("FT.AGGREGATE", scan, &query.text(), &steps);
        assert_eq!(reply[0], groups.len().to_string());
        for row in reply[1..].chunks(14) {
            let numbers = &groups[&row[1]];
            let found = row[2..].chunks(2).map(|pair| pair[1].parse::<f64>().expect("a number"));
            // Replies have 12 digits, and a sum loses what is small beside its largest number.
            let tolerance = 1e-9 * numbers.iter().map(|number| number.abs()).sum::<f64>();
            for (found, expected) in found.zip(statistics(numbers.clone())) {
                let agrees = found.to_string() == expected.to_string() || (found - expected).abs() <= tolerance;
                assert!(agrees, "{row:.40?} for {numbers:?} in {}", scan.index);
            }
        }
    }
}

/// The sum, the mean, the minimum, the maximum, the standard deviation and the median.
fn statistics(mut numbers: Vec<f64>) -> [f64; 6] {
    if numbers.is_empty() {
        return [f64::NAN, f64::NAN, f64::INFINITY, f64::NEG_INFINITY, 0.0, f64::NAN];
    }
    numbers.sort_by(f64::total_cmp);
    let last = numbers.len() - 1;
    let sum: f64 = numbers.iter().sum();
    let mean = sum / numbers.len() as f64;
    let squares: f64 = numbers.iter().map(|number| (number - mean).powi(2)).sum();
    [sum, mean, numbers[0], numbers[last], (squares / last.max(1) as f64).sqrt(), numbers[last / 2]]
}

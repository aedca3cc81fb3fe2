//! The compaction rules of time series. A snapshot has them within the series, but DUMP leaves them
//! out. So a series that is copied alone gets its rules from TS.INFO.

use std::time::Duration;

use super::collector::word;
use crate::encoding::show;
use bytes::Bytes;
use outboard_client::{Client, ClientError, Reply};

/// The type of a time series, as TYPE names it.
pub(super) const TYPE: &str = "TSDB-TYPE";

/// Aggregates the samples of one series into another.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(super) struct Rule {
    pub(super) source: Bytes,
    pub(super) destination: Bytes,
    /// In uppercase.
    aggregator: Bytes,
    bucket_ms: i64,
    alignment_ms: i64,
}

/// The rules in which a series takes part.
#[derive(Clone, Eq, PartialEq, Default, Debug)]
pub(super) struct Links {
    /// The series that is compacted into this one.
    pub(super) source: Option<Bytes>,
    /// Its own rules, sorted.
    pub(super) rules: Vec<Rule>,
}

impl Links {
    /// Reads the reply to `TS.INFO key`, in either protocol. Returns `None` for any other reply.
    pub(super) fn parse(key: &Bytes, info: Reply) -> Option<Links> {
        let (mut fields, mut links) = (flat(info)?.into_iter(), Links::default());
        while let Some((name, value)) = fields.next().zip(fields.next()) {
            match name.as_bytes()? {
                b"sourceKey" => links.source = value.into_bytes(),
                b"rules" => {
                    links.rules = rows(value)?.into_iter().map(|row| Rule::parse(key, row)).collect::<Option<_>>()?
                }
                _ => {}
            }
        }
        links.rules.sort_unstable();
        Some(links)
    }

    /// Asks the cluster. Returns `None` if the key is no series.
    pub(super) async fn in_cluster(
        client: &Client,
        key: &Bytes,
        timeout: Duration,
    ) -> Result<Option<Links>, ClientError> {
        match client.command_bytes(vec!["TS.INFO".into(), key.clone()]).idempotent(true).timeout(timeout).await {
            Ok(info) => Ok(Links::parse(key, info)),
            Err(ClientError::Rejected(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// The elements of an array, or the names and values of a map in turn.
pub(super) fn flat(reply: Reply) -> Option<Vec<Reply>> {
    if let Reply::Map(pairs) = reply {
        return Some(pairs.into_iter().flat_map(<[Reply; 2]>::from).collect());
    }
    reply.into_array()
}

/// The words of each rule. RESP3 has a map from the first word to the others.
fn rows(rules: Reply) -> Option<Vec<Vec<Reply>>> {
    if let Reply::Map(pairs) = rules {
        return pairs.into_iter().map(|(first, rest)| Some([vec![first], rest.into_array()?].concat())).collect();
    }
    rules.into_array()?.into_iter().map(Reply::into_array).collect()
}

impl Rule {
    fn parse(source: &Bytes, row: Vec<Reply>) -> Option<Rule> {
        let mut words = row.into_iter();
        Some(Rule {
            source: source.clone(),
            destination: words.next()?.into_bytes()?,
            bucket_ms: words.next()?.as_integer()?,
            aggregator: words.next()?.as_bytes()?.to_ascii_uppercase().into(),
            // Versions before 1.8 have no alignment.
            alignment_ms: words.next().map_or(Some(0), |number| number.as_integer())?,
        })
    }

    /// Creates the rule, and returns what the cluster still lacks of it. Each of its two series
    /// announces the rule, so it waits for the later one.
    pub(super) async fn create(&self, client: &Client, timeout: Duration) -> Result<Option<String>, ClientError> {
        let Rule { source, destination, aggregator, bucket_ms, alignment_ms } = self.clone();
        let is_missing = Links::in_cluster(client, &source, timeout).await?.is_some_and(|it| !it.rules.contains(self));
        if !is_missing || Links::in_cluster(client, &destination, timeout).await?.is_none() {
            return Ok(None);
        }
        let title = format!("the compaction rule from {} to {}", show(&source), show(&destination));
        let keys = ["TS.CREATERULE".into(), source, destination];
        let options = ["AGGREGATION".into(), aggregator, word(bucket_ms), word(alignment_ms)];
        match client.command_bytes(keys.into_iter().chain(options).collect()).timeout(timeout).await {
            Ok(_) => Ok(Some(format!("what {title} has gathered for its current bucket, which DUMP does not give"))),
            Err(ClientError::Rejected(why)) => Ok(Some(format!("{title}: {why}"))),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn links(reply: &'static str) -> Option<Links> {
        Links::parse(&"a".into(), Reply::parse(&reply.replace(' ', "\r\n").into()).expect("a reply"))
    }

    #[test]
    fn the_links_of_a_series_are_the_same_in_both_protocols_and_in_any_order() {
        let of_redis = links("*6 +totalSamples :3 +sourceKey $-1 +rules *2 *4 $1 c :9 +MAX :2 *3 $1 b :5 +AVG ");
        assert_eq!(of_redis, links("%2 +rules %2 $1 b *3 :5 +avg :0 $1 c *3 :9 +max :2 +sourceKey _ "));
        let rule = Rule {
            source: "a".into(),
            destination: "c".into(),
            aggregator: "MAX".into(),
            bucket_ms: 9,
            alignment_ms: 2,
        };
        assert_eq!(of_redis.map(|links| (links.source, links.rules[1].clone())), Some((None, rule)));
        assert_eq!(links("*4 +sourceKey $1 s +rules *0 "), Some(Links { source: Some("s".into()), rules: vec![] }));
        assert_eq!([links("-ERR "), links("*2 +rules *1 *1 $1 b ")], [None, None]);
    }
}

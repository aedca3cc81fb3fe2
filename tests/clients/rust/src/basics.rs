//! Runs commands of every kind through one node and checks the results through another.

use anyhow::{Result, ensure};
use redis::aio::ConnectionManager;
use redis::{AsyncCommands, AsyncIter, RedisResult, Value, cmd, pipe};

/// Compares the actual value with the expected one.
macro_rules! expect {
    ($found:expr, $expected:expr) => {{
        let found = $found;
        let expected = $expected;
        ensure!(found == expected, "line {}: expected {expected:?}, got {found:?}", line!());
    }};
}

/// Tests single commands.
pub(crate) async fn commands(one: &mut ConnectionManager, other: &mut ConnectionManager, prefix: &str) -> Result<()> {
    let key = |name: &str| format!("{prefix}/{name}");
    let a = key("a");
    let b = key("b");
    let passing = key("passing");
    let none = key("none");
    expect!(one.ping::<String>().await?, "PONG");
    let binary: Vec<u8> = (0..700_000u32).map(|index| index.wrapping_mul(7) as u8).collect();
    let _: () = one.set(key("binary"), &binary).await?;
    ensure!(other.get::<_, Vec<u8>>(key("binary")).await? == binary, "a binary value of 700 KB was changed");
    expect!(other.get::<_, Option<String>>(&none).await?, None);
    let _: () = one.mset(&[(&a, "1"), (&b, "two")]).await?;
    let values: Vec<Option<String>> = other.mget(&[&a, &b, &none]).await?;
    expect!(values, [Some("1".to_owned()), Some("two".to_owned()), None]);
    expect!(one.incr::<_, _, i64>(&a, 1).await?, 2);
    expect!(one.decr::<_, _, i64>(&a, 12).await?, -10);
    expect_error(one.incr::<_, _, i64>(&b, 1).await, "value is not an integer or out of range")?;
    expect_error(cmd("NOSUCH").arg("x").query_async::<Value>(one).await, "unknown command 'NOSUCH'")?;
    expect!(one.append::<_, _, usize>(&b, "+").await?, 4);
    expect!(other.strlen::<_, usize>(&b).await?, 4);
    expect!(one.set_nx::<_, _, bool>(&b, "x").await?, false);
    let before: String = cmd("SET").arg(&b).arg("y").arg("XX").arg("GET").query_async(one).await?;
    expect!(before, "two+");
    let _: () = one.set_ex(&passing, "x", 1_000).await?;
    ensure!((999..=1_000).contains(&other.ttl::<_, i64>(&passing).await?), "the TTL is wrong");
    expect!(one.persist::<_, bool>(&passing).await?, true);
    expect!(other.ttl::<_, i64>(&passing).await?, -1);
    expect!(one.get_del::<_, String>(&passing).await?, "x");
    expect!(other.exists::<_, usize>(&[&passing, &a]).await?, 1);
    let mut found = Vec::new();
    let mut keys: AsyncIter<'_, String> = other.scan_match(format!("{prefix}/*")).await?;
    while let Some(each) = keys.next_item().await {
        found.push(each?);
    }
    drop(keys);
    found.sort();
    expect!(found, [a.clone(), b.clone(), key("binary")]);
    expect!(one.del::<_, usize>(&[a, b, key("binary"), none]).await?, 3);
    expect!(other.keys::<_, Vec<String>>(format!("{prefix}/*")).await?, Vec::<String>::new());
    let info: String = cmd("INFO").query_async(one).await?;
    ensure!(info.contains("loading:0\r\n"), "INFO: {info}");
    let _: () = cmd("CLIENT").arg("SETNAME").arg("round").query_async(one).await?;
    expect!(cmd("CLIENT").arg("GETNAME").query_async::<String>(one).await?, "round");
    Ok(())
}

/// Tests pipelines and transactions.
pub(crate) async fn transactions(
    one: &mut ConnectionManager,
    other: &mut ConnectionManager,
    prefix: &str,
) -> Result<()> {
    let key = |name: &str| format!("{prefix}/{name}");
    let t = key("t");
    let n = key("n");
    let keys: Vec<String> = (0..500).map(|number| key(&format!("p{number}"))).collect();
    let mut pipeline = pipe();
    for (number, key) in keys.iter().enumerate() {
        pipeline.set(key, number).ignore();
    }
    for key in &keys {
        pipeline.get(key);
    }
    let values: Vec<usize> = pipeline.query_async(one).await?;
    expect!(values, (0..500).collect::<Vec<_>>());
    expect!(other.del::<_, usize>(&keys).await?, 500);
    let done: (i64, String) = pipe().atomic().set(&t, "text").ignore().incr(&n, 1).get(&t).query_async(one).await?;
    expect!(done, (1, "text".to_owned()));
    // An error rolls back the whole transaction, a difference from Redis that the manual mentions.
    // (The library does not expose the text of EXEC's error.)
    let mut transaction = pipe();
    transaction.atomic().set(&t, "other").ignore().incr(&t, 1).incr(&n, 1);
    expect_error(transaction.query_async::<Value>(one).await, "multi response")?;
    let left: Vec<String> = other.mget(&[&t, &n]).await?;
    expect!(left, ["text", "1"]);
    let _: () = cmd("WATCH").arg(&n).query_async(one).await?;
    let done: Option<Vec<Value>> = pipe().atomic().set(&n, "2").query_async(one).await?;
    ensure!(done.is_some(), "a transaction without a conflict failed");
    let _: () = cmd("WATCH").arg(&n).query_async(one).await?;
    let _: () = other.set(&n, "theirs").await?;
    let done: Option<Vec<Value>> = pipe().atomic().set(&n, "mine").query_async(one).await?;
    ensure!(done.is_none(), "a transaction succeeded although a watched key was changed");
    expect!(one.get::<_, String>(&n).await?, "theirs");
    expect!(one.del::<_, usize>(&[t, n]).await?, 2);
    Ok(())
}

fn expect_error<T: std::fmt::Debug>(result: RedisResult<T>, expected: &str) -> Result<()> {
    let text = match result {
        Ok(reply) => anyhow::bail!("expected the error {expected:?}, got {reply:?}"),
        Err(error) => format!("{:?} {error}", error.code()),
    };
    ensure!(text.contains(expected), "expected the error {expected:?}, got {text}");
    Ok(())
}

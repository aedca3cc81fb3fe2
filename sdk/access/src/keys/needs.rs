//! What a command does with its keys, as the key specifications of Redis 8.8 say.
//!
//! By default, a write may read and change all its keys, and a read returns their values. This also
//! holds for every command that Redis does not have.

use super::is;
use crate::command::Described;
use crate::patterns::Access;

/// Returns what a command needs for its first key, and for the others.
pub(crate) fn needs<W: AsRef<[u8]>>(command: &Described<'_>, words: &[W]) -> (Access, Access) {
    use Access as A;
    let all = |need| (need, need);
    match (command.writes, command.name) {
        (
            false,
            "EXISTS" | "HEXISTS" | "HLEN" | "HSTRLEN" | "LLEN" | "MEMORY|USAGE" | "OBJECT|ENCODING" | "OBJECT|FREQ"
            | "OBJECT|IDLETIME" | "OBJECT|REFCOUNT" | "SCARD" | "SISMEMBER" | "STRLEN" | "XLEN" | "ZCARD" | "TYPE"
            | "TOUCH",
        ) => all(A::ANY),
        (false, _) | (true, "PFCOUNT" | "XREADGROUP") => all(A::READ),
        (true, "BITFIELD") if only_gets(&words[words.len().min(2)..]) => all(A::READ),
        (true, "SET") if !words.iter().skip(3).any(|word| is(word, "GET")) => all(A::WRITE),
        (
            true,
            "APPEND"
            | "DEL"
            | "DELEX"
            | "DELIFEQ"
            | "EXPIRE"
            | "EXPIREAT"
            | "GEOADD"
            | "HDEL"
            | "HEXPIRE"
            | "HEXPIREAT"
            | "HMSET"
            | "HPERSIST"
            | "HPEXPIRE"
            | "HPEXPIREAT"
            | "HSET"
            | "HSETEX"
            | "HSETNX"
            | "LINSERT"
            | "LPUSH"
            | "LPUSHX"
            | "LREM"
            | "LSET"
            | "LTRIM"
            | "MSET"
            | "MSETEX"
            | "MSETNX"
            | "PERSIST"
            | "PEXPIRE"
            | "PEXPIREAT"
            | "PFADD"
            | "PSETEX"
            | "RESTORE"
            | "RPUSH"
            | "RPUSHX"
            | "SADD"
            | "SETEX"
            | "SETNX"
            | "SETRANGE"
            | "SREM"
            | "UNLINK"
            | "XACK"
            | "XACKDEL"
            | "XADD"
            | "XAUTOCLAIM"
            | "XCFGSET"
            | "XCLAIM"
            | "XDEL"
            | "XDELEX"
            | "XGROUP|CREATE"
            | "XGROUP|CREATECONSUMER"
            | "XGROUP|DELCONSUMER"
            | "XGROUP|DESTROY"
            | "XGROUP|SETID"
            | "XIDMPRECORD"
            | "XNACK"
            | "XSETID"
            | "XTRIM"
            | "ZADD"
            | "ZREM"
            | "ZREMRANGEBYLEX"
            | "ZREMRANGEBYRANK"
            | "ZREMRANGEBYSCORE",
        ) => all(A::WRITE),
        (true, "COPY" | "GEORADIUS" | "GEORADIUSBYMEMBER" | "SORT") => (A::READ, A::WRITE),
        (
            true,
            "BITOP" | "GEOSEARCHSTORE" | "SDIFFSTORE" | "SINTERSTORE" | "SUNIONSTORE" | "ZDIFFSTORE" | "ZINTERSTORE"
            | "ZRANGESTORE" | "ZUNIONSTORE",
        ) => (A::WRITE, A::READ),
        (true, "BLMOVE" | "BRPOPLPUSH" | "LMOVE" | "RENAME" | "RENAMENX" | "RPOPLPUSH" | "SMOVE") => {
            (A::BOTH, A::WRITE)
        }
        (true, "PFMERGE") => (A::BOTH, A::READ),
        (true, _) => all(A::BOTH),
    }
}

/// Returns whether the operations of BITFIELD are well-formed and change nothing.
fn only_gets<W: AsRef<[u8]>>(mut operations: &[W]) -> bool {
    loop {
        operations = match operations {
            [] => return true,
            [name, _, _, rest @ ..] if is(name, "GET") => rest,
            [name, _, rest @ ..] if is(name, "OVERFLOW") => rest,
            _ => return false,
        };
    }
}

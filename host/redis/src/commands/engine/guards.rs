//! Which writes `maxmemory` and `min-replicas-to-write` refuse, as in Redis.
//!
//! Only the engine knows what a script does, so it gets the refusal as the last word of the
//! script's limits, from which the sandbox makes a `refusal`. With an engine that checks no rules, every
//! script that may write is refused.

use super::catalog::Commands;
use crate::features::guards::Refusal;
use bytes::Bytes;
use outboard_wire::manifest::runs_script;

const NO_REPLICAS: &str = "NOREPLICAS Not enough good replicas to write. Start the nodes that are down, or lower \
                           min-replicas-to-write with CONFIG SET.";
const OOM: &str =
    "OOM command not allowed when used memory > 'maxmemory'. Delete data, or raise maxmemory with CONFIG SET.";

/// The writes that are allowed above `maxmemory`, because they remove data or move it.
const FREEING: &str = "BLMPOP,BLPOP,BRPOP,BZMPOP,BZPOPMAX,BZPOPMIN,DEL,DELEX,DELIFEQ,EXPIRE,EXPIREAT,FLUSHALL,FLUSHDB,\
    FUNCTION|DELETE,FUNCTION|FLUSH,GETDEL,GETEX,HDEL,HEXPIRE,HEXPIREAT,HGETDEL,HGETEX,HPERSIST,HPEXPIRE,HPEXPIREAT,\
    LMPOP,LPOP,LREM,LTRIM,MOVE,PERSIST,PEXPIRE,PEXPIREAT,RENAME,RENAMENX,RPOP,SMOVE,SPOP,SREM,SWAPDB,UNLINK,XACK,\
    XACKDEL,XAUTOCLAIM,XCFGSET,XCLAIM,XDEL,XDELEX,XGROUP|DELCONSUMER,XGROUP|DESTROY,XGROUP|SETID,XNACK,XREADGROUP,\
    XTRIM,ZMPOP,ZPOPMAX,ZPOPMIN,ZREM,ZREMRANGEBYLEX,ZREMRANGEBYRANK,ZREMRANGEBYSCORE";

/// Returns the error if a command of the engine is refused before it reaches the log.
pub(crate) fn check(refusal: Refusal, commands: &Commands, words: &[Bytes]) -> Result<(), &'static str> {
    let Some((_, spec)) = commands.spec_of(words).filter(|(_, spec)| spec.writes) else { return Ok(()) };
    match refusal {
        // Programs load their scripts before they can read or remove anything.
        _ if spec.name.starts_with("SCRIPT|") || runs_script(&words[0]) && commands.checks_rules() => Ok(()),
        Refusal::NoReplicas => Err(NO_REPLICAS),
        Refusal::Oom if FREEING.split(',').any(|name| name == spec.name) => Ok(()),
        Refusal::Oom => Err(OOM),
    }
}

/// Returns the word that ends the limits of a script during a refusal.
pub(crate) fn word(refusal: Refusal) -> Vec<u8> {
    match refusal {
        Refusal::NoReplicas => b"!@noreplicas".to_vec(),
        Refusal::Oom => [b"!@oom=", FREEING.as_bytes()].concat(),
    }
}

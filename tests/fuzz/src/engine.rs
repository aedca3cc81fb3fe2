//! Targets for what the engine `redis` decodes: the formats and patterns of Lua's libraries, the
//! source of scripts, and HyperLogLogs. The engine runs natively, where nothing limits its time, so
//! each target limits its input instead.

use bytes::Bytes;
use outboard_client::Reply;
use outboard_sdk::testing::TestEngine;

/// Maximum length of a pattern's subject, and number of its repetitions. Matching can take as many
/// steps as the first to the power of the second.
const SUBJECT_BYTES_MAX: usize = 24;
const REPETITIONS_MAX: usize = 5;
/// Length of a dense HyperLogLog, in bytes.
const DENSE_BYTES: usize = 12_304;

/// Defines a function that ends a script which takes too many steps or too much memory.
const STEP: &str = "local step do local left, used, fail = 200, collectgarbage, error
    step = function() left = left - 1 if left < 0 or used('count') > 1024 then fail('too long') end end end ";

/// Decodes JSON. Encoding rounds numbers, so only what was encoded once must come back the same.
pub fn json(bytes: &[u8]) -> bool {
    const SCRIPT: &str = "
        local function same(a, b)
            if type(a) ~= 'table' or type(b) ~= 'table' then return a == b end
            for key, value in pairs(a) do if not same(value, b[key]) then return false end end
            for key in pairs(b) do if a[key] == nil then return false end end
            return true
        end
        local is_valid, value = pcall(cjson.decode, ARGV[1])
        if not is_valid then return 0 end
        local is_finite, text = pcall(cjson.encode, value)
        if is_finite then
            local rounded = cjson.decode(text)
            assert(same(rounded, cjson.decode(cjson.encode(rounded))), 'the value has changed')
        end
        return 1";
    decides(SCRIPT, &[bytes])
}

/// Decodes MessagePack, at once and value by value, and encodes the values again.
pub fn msgpack(bytes: &[u8]) -> bool {
    const SCRIPT: &str = "
        local is_valid, first = pcall(cmsgpack.unpack, ARGV[1])
        local is_read, offset = pcall(cmsgpack.unpack_one, ARGV[1])
        if is_read and offset and offset > 0 then pcall(cmsgpack.unpack_limit, ARGV[1], 2, offset) end
        if not is_valid then return 0 end
        assert(is_read, 'the first of valid values is invalid')
        pcall(cmsgpack.unpack, cmsgpack.pack(first))
        return 1";
    decides(SCRIPT, &[bytes])
}

/// Decodes the bytes after the first line with `struct.unpack`. That line is the format.
pub fn structs(bytes: &[u8]) -> bool {
    const SCRIPT: &str = "
        pcall(struct.size, ARGV[1])
        local values = {pcall(struct.unpack, ARGV[1], ARGV[2])}
        if not values[1] then return 0 end
        assert(values[#values] <= #ARGV[2] + 1, 'it has read beyond the end')
        pcall(struct.pack, ARGV[1], unpack(values, 2, #values - 1))
        return 1";
    let (format, data) = split_line(bytes);
    decides(SCRIPT, &[format, data])
}

/// Matches a Lua pattern. The lines of the input are the pattern, the subject, and a text that is
/// the replacement of `gsub` and a format of `string.format`.
pub fn pattern(bytes: &[u8]) -> bool {
    const SCRIPT: &str = "
        local pattern, subject, text = unpack(ARGV)
        pcall(string.format, text, #subject, subject, -1 / 3)
        pcall(string.gsub, subject, pattern, text)
        pcall(function() for _ in subject:gmatch(pattern) do end end)
        pcall(string.match, subject, pattern, -3)
        local is_valid, first, last = pcall(string.find, subject, pattern)
        if not is_valid then return 0 end
        assert(not first or first >= 1 and last <= #subject, 'the match is outside of the subject')
        return 1";
    let (pattern, rest) = split_line(bytes);
    let (subject, text) = split_line(rest);
    let count = |signs: &[u8]| pattern.iter().filter(|byte| signs.contains(byte)).count();
    count(b"*+-?") <= REPETITIONS_MAX
        && decides(SCRIPT, &[pattern, &subject[..subject.len().min(SUBJECT_BYTES_MAX)], text])
}

/// Compiles a script, and runs it for a limited number of steps. Its first line is also read as
/// that of a library.
pub fn lua(bytes: &[u8]) -> bool {
    let engine = &mut TestEngine::new(&redis_engine::ENGINE);
    call(engine, &[b"FUNCTION", b"LOAD", &[b"#!lua name=", split_line(bytes).0, b"\n"].concat()]);
    let is_valid = call(engine, &[b"SCRIPT", b"LOAD", bytes]).is_some();
    if let Some(script) = with_steps(bytes).filter(|_| is_valid) {
        call(engine, &[b"EVAL", &script, b"1", b"key", b"1", b"text"]);
    }
    is_valid
}

/// Inserts a call of [`STEP`] into every loop and function. Returns `None` for a script that could
/// take much time or memory in another way.
fn with_steps(source: &[u8]) -> Option<Vec<u8>> {
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let mut script = STEP.as_bytes().to_vec();
    let mut is_in_parameters = false;
    for token in source.chunk_by(|one, next| is_word(one) && is_word(next)) {
        script.extend_from_slice(token);
        match token {
            b"step" | b"load" | b"loadstring" | b"rep" => return None,
            // A comment among the parameters could hide the call.
            b"-" if is_in_parameters => return None,
            b"function" => is_in_parameters = true,
            b")" if std::mem::take(&mut is_in_parameters) => script.extend_from_slice(b" step(); "),
            b"do" | b"repeat" => script.extend_from_slice(b" step(); "),
            // Lua would end a number before these words.
            [b'0'..=b'9', ..] if [&b"do"[..], b"repeat", b"function"].iter().any(|word| token.ends_with(word)) => {
                return None;
            }
            _ => {}
        }
    }
    Some(script)
}

/// Uses any string as a HyperLogLog, also after it is repeated to the length of a dense one.
pub fn hyperloglog(bytes: &[u8]) -> bool {
    let dense: Vec<u8> = bytes.iter().copied().cycle().take(DENSE_BYTES).collect();
    let is_dense = bytes.get(4) == Some(&0) && count_and_change(&dense);
    count_and_change(bytes) || is_dense
}

fn count_and_change(value: &[u8]) -> bool {
    let engine = &mut TestEngine::new(&redis_engine::ENGINE);
    call(engine, &[b"SET", b"given", value]).expect("any string can be stored");
    let count = call(engine, &[b"PFCOUNT", b"given"]);
    let is_merged = call(engine, &[b"PFMERGE", b"copy", b"given"]).is_some();
    let is_added = call(engine, &[b"PFADD", b"given", b"a", b"b", value]).is_some();
    assert_eq!((is_merged, is_added), (count.is_some(), count.is_some()), "all commands accept the same values");
    if count.is_some() {
        assert_eq!(call(engine, &[b"PFCOUNT", b"copy"]), count, "a copy has the same count");
        let counts = [call(engine, &[b"PFCOUNT", b"given"]), call(engine, &[b"PFCOUNT", b"given", b"copy"])];
        assert!(counts[0].is_some() && counts[0] == counts[1], "adding elements lowers no register");
    }
    count.is_some()
}

/// Runs a script that returns whether its arguments are valid. It fails only if a rule is broken.
fn decides(script: &str, arguments: &[&[u8]]) -> bool {
    let command = [&[b"EVAL_RO", script.as_bytes(), b"0"], arguments].concat();
    match TestEngine::new(&redis_engine::ENGINE).call(&command).as_deref() {
        Ok(b":0\r\n") => false,
        Ok(b":1\r\n") => true,
        other => panic!("the script has ended with {:?}", other.map(String::from_utf8_lossy)),
    }
}

/// Runs a command, and returns its reply unless it is rejected.
pub(crate) fn call(engine: &mut TestEngine, command: &[&[u8]]) -> Option<Vec<u8>> {
    let reply = engine.call(command).ok()?;
    let is_error = reply.starts_with(b"-");
    assert!(is_error || Reply::parse(&Bytes::from(reply.clone())).is_ok(), "{} is no reply", reply.escape_ascii());
    Some(reply)
}

fn split_line(bytes: &[u8]) -> (&[u8], &[u8]) {
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}

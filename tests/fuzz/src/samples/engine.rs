//! Samples for the targets of the engine `redis`.

use super::Sample;

fn of(samples: &[(&'static str, &[u8])]) -> Vec<Sample> {
    samples.iter().map(|(name, bytes)| (*name, bytes.to_vec())).collect()
}

pub(super) fn json() -> Vec<Sample> {
    of(&[
        ("job", br#"{"id":7,"data":{"to":["ana",null,true],"delay":-1.5e3},"opts":{}}"#),
        ("escapes", br#""a\n\"\\\/\u00e9\ud83d\ude00""#),
        ("numbers", b" [0, 0x1f, 1e308, 9007199254740993, -0.0, [[[]]]] "),
    ])
}

pub(super) fn msgpack() -> Vec<Sample> {
    of(&[
        ("map", b"\x82\xa2id\x07\xa4tags\x93\xc0\xc3\xa1x"),
        ("numbers", b"\x95\xcd\x01\x00\xd0\x80\xca\x3f\xc0\0\0\xcb\x7f\xf0\0\0\0\0\0\0\xcf\xff\0\0\0\0\0\0\x01"),
        ("long-forms", b"\xdc\0\x02\xd9\x02ab\xde\0\x01\xda\0\x01k\xdd\0\0\0\x01\xdb\0\0\0\x01v"),
        ("several", b"\x01\xff\x90\x80\xd3\x80\0\0\0\0\0\0\0"),
    ])
}

pub(super) fn structs() -> Vec<Sample> {
    of(&[
        ("integers", b">bBhHi3I8<lT\n0123456789abcdefghijklmnopqrstuvwxyz"),
        ("strings", b"sBc0c2x\nAna\0\x03abcde-"),
        ("aligned", b"!4bi4 f!8d\n0123456789abcdefghijklmn"),
    ])
}

pub(super) fn pattern() -> Vec<Sample> {
    of(&[
        ("captures", b"^(%w+)=([^;]-);?()$\nname=Ana;\n%2 %1 %%"),
        ("balance", b"%b()%f[%s]\nf(a(b)) x\n%5d %-8.3s %g"),
        ("sets", b"([a-f%]%d])%1.*%z?\nx]]aa\0\n%#x %q %+.20e"),
    ])
}

pub(super) fn lua() -> Vec<Sample> {
    of(&[
        ("lock", b"if redis.call('set', KEYS[1], ARGV[2], 'NX') then return redis.pcall('incr', KEYS[1]) end"),
        ("literals", b"--[==[ a ]==]\nreturn {0x1000, 1e-3, 'a\\65\\n', [[b]], {ok = 'c'}, not nil, -2 ^ 3 % 5} -- d"),
        (
            "loops",
            b"local t = {} for i = 9, 1, -2 do t[#t + 1] = i .. '' end table.sort(t) return table.concat(t, ',')",
        ),
        ("endless", b"local n = 0 repeat n = n + 1 while n do pcall(error, {n}) end until false"),
        ("closures", b"local function f(a, ...) return function() a = a + 1 return a end, ... end return f(1, 2)()"),
        ("metatables", b"local t = setmetatable({}, {__index = function(_, k) return k end}) return t.x < t[1]"),
        ("coroutines", b"local c = coroutine.wrap(function(a) coroutine.yield(a) error('x') end) return c(1), c()"),
        ("libraries", b"return {bit.tohex(255, -4), math.fmod(7, 0), ('abc'):byte(-2, 9), tonumber('z', 36)}"),
        ("resp3", b"redis.setresp(3) return {{map = {a = {double = 1.5}}}, {set = {b = true}}, {big_number = '1'}}"),
        ("shebang", b"#!lua flags=no-writes\nreturn redis.sha1hex(unpack(ARGV, 2))"),
    ])
}

pub(super) fn compiler() -> Vec<Sample> {
    of(&[
        ("assignments", b"local a, i = ... a[i], a.b, i, a, g = 1, nil, a:m 'x' {} local b, c"),
        ("conditions", b"local a if a and not b or a < 1 == c then a = a or b ~= 2 elseif nil then else end"),
        ("loops", b"for i = 1, 2 do for k, v in f do repeat local a until function() return a, k end break end end"),
        ("functions", b"local function f(a, ...) function a.b:c() while a do return f(arg) end end end"),
        ("tables", b"return {1, a = -2 ^ 3, [#b] = {}; c .. 1 / 0 .. d, (f()), ...}"),
        ("tokens", b"--[=[\r\n]=] return 0x1F, .5e-3, '\\65\\\n\\t', [==[\n]]]==] -- end"),
    ])
}

pub(super) fn hyperloglog() -> Vec<Sample> {
    of(&[
        ("empty", b"HYLL\x01\0\0\0\0\0\0\0\0\0\0\0\x7f\xff"),
        ("sparse", b"HYLL\x01\0\0\0\0\0\0\0\0\0\0\x80\x3f\x83\xfc\x00\x7f\xb9"),
        ("dense", b"HYLL\0\0\0\0\0\0\0\0\0\0\0\x80\x41\x10\x04"),
    ])
}

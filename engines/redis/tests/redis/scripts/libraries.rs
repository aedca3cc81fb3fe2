//! The language and its libraries.

use super::{eval, flushed, lines};
use crate::harness::{self, Dice, Step};

/// Defines `show`, which returns the type and the text of each of its arguments. It sorts tables,
/// because the order of some keys depends on their addresses.
pub(super) const SHOW: &str = "local function text(v) \
        if type(v) == 'number' then return v ~= v and 'nan' or string.format('%.17g', v) end \
        if type(v) ~= 'table' then return type(v) .. ':' .. (type(v) == 'function' and '' or tostring(v)) end \
        local all = {} \
        for key, value in pairs(v) do all[#all + 1] = text(key) .. '=' .. text(value) end \
        table.sort(all) \
        return '{' .. table.concat(all, ',') .. '}' \
    end \
    local function show(...) \
        local all = {} \
        for i = 1, select('#', ...) do all[i] = text((select(i, ...))) end \
        return all \
    end";

fn show(expressions: &str) -> Step {
    eval(&format!("{SHOW} return show({expressions})"))
}

#[test]
#[ignore = "needs outside programs"]
fn outside_expressions_have_the_results_that_they_have_in_redis() {
    harness::compare_steps(&flushed(lines(include_str!("expressions.lua")).map(show)));
}

fn pick(dice: &mut Dice, choices: &'static str) -> &'static str {
    dice.pick(&choices.split(' ').collect::<Vec<_>>())
}

/// Joins up to `most` of the choices, which are separated by spaces.
fn joined(dice: &mut Dice, most: u64, choices: &'static str) -> String {
    (0..dice.below(most + 1)).map(|_| pick(dice, choices)).collect()
}

/// Zero is computed, because the Lua of Redis takes the literals `0` and `-0` for the same one.
fn number(dice: &mut Dice) -> String {
    let sign = dice.pick(&["", "", "-"]);
    match dice.below(4) {
        0 => format!("{sign}{}", 1 + dice.below(300)),
        1 => format!("{sign}(2^{} + {})", 1 + dice.below(62), dice.below(3) as i64 - 1),
        2 => format!("{sign}{}e{}", dice.below(1 << 53), dice.below(60) as i64 - 45),
        _ => {
            format!("{sign}{}", pick(dice, "#'' 0.5 2.5 1e15 1e14 999999.5 0.0001 0.00001 1e100 1/0 99999999999999.9"))
        }
    }
}

fn value(dice: &mut Dice, depth: u32) -> String {
    match dice.below(if depth < 3 { 6 } else { 4 }) {
        0 | 1 => number(dice),
        2 => format!("'{}'", joined(dice, 6, r#"a / " \\ \0 \n \127 \200 é 0123456789"#)),
        3 => pick(dice, "true false cjson.null {}").to_owned(),
        4 => format!("{{{}}}", (0..dice.below(20 >> depth)).map(|_| value(dice, depth + 1) + ",").collect::<String>()),
        _ => {
            let field = |_| format!("{}={},", pick(dice, "a b id name opts delay x1"), value(dice, depth + 1));
            format!("{{{}}}", (0..4).map(field).collect::<String>())
        }
    }
}

const JSON: &[u8] = br#"{"a":[1,-2.5e3,true,null,{}],"b\n":"\u00e9\ud83d\ude00\/", "c":{"d":false}}"#;
const MESSAGE_PACK: &[u8] =
    b"\x83\xa1a\x94\x01\xd0\x80\xcd\x01\x00\xc0\xd9\x01b\xca\x3f\xc0\0\0\xa1c\xdc\0\x02\xc3\xcf\0\0\0\x01\0\0\0\0";
const LAYOUT: &[u8] = b">Bc0<!4hi3sdxI2";
const PACKED: &[u8] = b"\x02ab\0\x01\x02\x03\x04\x05text\0 and some more bytes for the rest";

fn mutated(dice: &mut Dice, original: &[u8]) -> Vec<u8> {
    let mut bytes = original.to_vec();
    for _ in 0..dice.below(4) {
        let at = dice.below(bytes.len() as u64) as usize;
        match dice.below(8) {
            0 => bytes.truncate(at + 1),
            1 | 2 => bytes[at] = dice.below(256) as u8,
            3 | 4 => bytes.insert(at, dice.pick(original)),
            _ => bytes[at] = dice.pick(original),
        }
    }
    bytes
}

fn random_expression(dice: &mut Dice) -> Step {
    match dice.below(9) {
        0 => {
            let (flags, width) = (joined(dice, 2, "- + # 0"), joined(dice, 1, "1 8 25"));
            let (precision, letter) = (joined(dice, 1, ". .0 .3 .14 .17"), pick(dice, "d i u o x X e E f g G s q"));
            show(&format!("string.format('%{flags}{width}{precision}{letter}', {})", number(dice)))
        }
        1 => show(&format!("tostring({0}), {0} .. '', redis.call('echo', {0})", number(dice))),
        2 => show("tonumber(ARGV[1]), tonumber(ARGV[1], 16)").arg(joined(dice, 5, "0 1 9 . e - + 0x f p \t inf")),
        3 => show(&format!("cjson.encode({0}), cjson.decode(cjson.encode({0}))", value(dice, 0))),
        4 => show(&format!("cmsgpack.pack({0}), cmsgpack.unpack(cmsgpack.pack({0}))", value(dice, 0))),
        5 => {
            let layout = joined(dice, 4, "< > ! !2 b B h H i I i3 I7 l L T f d x s c1");
            let packed = format!("struct.pack('{layout}', {})", [0; 4].map(|_| number(dice)).join(", "));
            show(&format!("{packed}, struct.unpack('{layout}', {packed})"))
        }
        6 => {
            let function = pick(dice, "band bor bxor lshift rshift arshift rol ror bnot bswap tobit");
            show(&format!("bit.{function}({}, {})", number(dice), number(dice)))
        }
        _ => {
            let call =
                pick(dice, "find(S,P) find(S,P,-3) match(S,P,2) gsub(S,P,'<%1%0>') gsub(S,P,{a=1},2) gmatch(S,P)()");
            show(&format!("string.{}", call.replace('S', "ARGV[1]").replace('P', "ARGV[2]")))
                .arg(joined(dice, 8, "a a b 1 ( ) - A ^"))
                .arg(joined(dice, 5, "a b . %a %D [a-b] [^a] [%d-] * + - ? ( ) () (a) (.-) ^ $ %b() %f[%w] %1 % [ ]"))
        }
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_values_pass_through_the_libraries_as_in_redis() {
    harness::compare(8, |dice| flushed((0..200).map(|_| random_expression(dice))));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_damaged_input_is_decoded_or_refused_as_by_redis() {
    // Unlike in Redis, the text of an error is always UTF-8.
    const DECODE: &str = r" local all = {} for i = 1, #ARGV, 2 do all[i] = show(pcall(function() return DECODER end))
        all[i + 1] = all[i][1] == 'boolean:false' and table.remove(all[i]):gsub('[\128-\255]', '') end return all";
    let batch = |dice: &mut Dice, decoder: &str, first: &[u8], second: &[u8]| {
        let inputs = (0..100).flat_map(|_| [mutated(dice, first), mutated(dice, second)]);
        eval(&[SHOW, &DECODE.replace("DECODER", decoder)].concat()).args(inputs)
    };
    harness::compare(30, |dice| {
        flushed([
            batch(dice, "cjson.decode(ARGV[i])", JSON, b"-"),
            batch(dice, "cmsgpack.unpack(ARGV[i])", MESSAGE_PACK, b"-"),
            // C does not define what Redis does with the sign of an integer of more than 8 bytes.
            batch(dice, "struct.unpack(ARGV[i]:gsub('i%d%d', 'I16'):gsub('i9', 'I9'), ARGV[i + 1])", LAYOUT, PACKED),
        ])
    });
}

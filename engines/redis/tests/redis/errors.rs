//! Errors that quote arguments, which can be longer than a node lets an error be.

use crate::harness;

#[test]
fn an_error_keeps_its_end_however_long_the_arguments_that_it_quotes_are() {
    let mut engine = harness::engine();
    for long in [vec![b'x'; 5_000], vec![0xff; 5_000]] {
        engine.call(&[&b"XADD"[..], &long, b"1-1", b"a", b"b"]).expect("the key is new");
        for (line, start, end) in [
            ("EXPIRE k 1 $", "ERR Unsupported option ", ""),
            ("HEXPIRE k 1 $ FIELDS 1 a", "ERR unknown argument: ", ""),
            ("XREADGROUP GROUP $ c STREAMS $ >", "NOGROUP No such key '", "' in XREADGROUP with GROUP option"),
            ("XPENDING $ $", "NOGROUP No such key '", "'"),
            ("XGROUP SETID $ $ 0", "NOGROUP No such consumer group '", "'"),
            ("XINFO CONSUMERS $ $", "NOGROUP No such consumer group '", "'"),
            ("XGROUP $", "ERR unknown subcommand '", "'. Try XGROUP HELP."),
            ("FUNCTION LIST $", "ERR Unknown argument ", ""),
            ("$ $", "ERR unknown command '", "' "),
            ("XGROUP CREATE $ g 0", "", ""),
            ("XCLAIM $ g c 0 1-1 $", "ERR Unrecognized XCLAIM option '", "'"),
        ] {
            let words: Vec<&[u8]> = line.split(' ').map(|it| if it == "$" { &long } else { it.as_bytes() }).collect();
            let error = engine.call(&words).err().unwrap_or_default();
            assert!(error.starts_with(start) && error.ends_with(end) && error.len() < 2_500, "{line}: {error}");
        }
    }
}

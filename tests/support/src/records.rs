//! Fixtures that list the records of an engine's tables.
//!
//! A line has a table, a key and a value. `61*3` is the byte 0x61 three times.

use crate::files::{read, root};

/// Writes a fixture. Its path begins at the top of the repository.
pub fn save_records<'a>(fixture: &str, records: impl Iterator<Item = (u32, &'a [u8], &'a [u8])>) {
    let lines = records.map(|(table, key, value)| format!("{table} | {} | {}", encode(key), encode(value)));
    let text: String = lines.map(|line| format!("{}\n", line.trim_end())).collect();
    std::fs::write(root().join(fixture), text).expect("the folder exists");
}

/// Passes the table, the key and the value of each record of a fixture to a function.
pub fn load_records(fixture: &str, mut put: impl FnMut(u32, &[u8], &[u8])) {
    for line in read(fixture).lines() {
        let fields: Vec<&str> = line.split('|').collect();
        put(fields[0].trim().parse().expect("a table"), &decode(fields[1]), &decode(fields[2]));
    }
}

fn encode(bytes: &[u8]) -> String {
    let run =
        |run: &[u8]| format!("{:02x}{}", run[0], if run.len() > 1 { format!("*{}", run.len()) } else { String::new() });
    bytes.chunk_by(u8::eq).map(run).collect::<Vec<_>>().join(" ")
}

fn decode(text: &str) -> Vec<u8> {
    let run = |run: &str| {
        let (byte, count) = run.split_once('*').unwrap_or((run, "1"));
        vec![u8::from_str_radix(byte, 16).expect("a byte"); count.parse().expect("a count")]
    };
    text.split_whitespace().flat_map(run).collect()
}

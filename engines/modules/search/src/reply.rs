//! The replies of FT.SEARCH and FT.AGGREGATE, in the forms of RediSearch.

use outboard_sdk::reply::{Encoded, write_array_header, write_map_header};
use outboard_sdk::{Protocol, Reply, SimpleString, View};

/// The names and values of a result. A node sends them as an array in RESP2.
pub(crate) struct Pairs<N, V>(pub(crate) Vec<(N, V)>);

impl<N: Reply, V: Reply> Reply for Pairs<N, V> {
    fn write(&self, out: &mut Vec<u8>) {
        write_map_header(out, self.0.len());
        for (name, value) in &self.0 {
            name.write(out);
            value.write(out);
        }
    }
}

/// A result is a map of its parts in RESP3. In RESP2, the parts of all results follow each other.
pub(crate) struct Results {
    is_resp3: bool,
    /// The number of parts of each result.
    parts: usize,
    written_parts: usize,
    out: Vec<u8>,
}

impl Results {
    pub(crate) fn new(view: &View<'_>, parts: usize) -> Results {
        Results { is_resp3: view.context().protocol == Protocol::Resp3, parts, written_parts: 0, out: Vec::new() }
    }

    pub(crate) fn add_part(&mut self, name: &'static str, value: &impl Reply) {
        let out = &mut self.out;
        if self.is_resp3 {
            if self.written_parts.is_multiple_of(self.parts) {
                write_map_header(out, self.parts + 1);
            }
            SimpleString(name).write(out);
        }
        value.write(out);
        self.written_parts += 1;
        if self.is_resp3 && self.written_parts.is_multiple_of(self.parts) {
            write_empty("values", out);
        }
    }

    pub(crate) fn finish(mut self, total: u64) -> Encoded {
        let mut start = Vec::new();
        if self.is_resp3 {
            write_map_header(&mut start, 5);
            write_empty("attributes", &mut start);
            ["format", "STRING", "results"].into_iter().for_each(|word| SimpleString(word).write(&mut start));
            write_array_header(&mut start, self.written_parts / self.parts);
            SimpleString("total_results").write(&mut self.out);
            total.write(&mut self.out);
            write_empty("warning", &mut self.out);
        } else {
            write_array_header(&mut start, 1 + self.written_parts);
            total.write(&mut start);
        }
        self.out.splice(..0, start);
        Encoded(self.out)
    }
}

fn write_empty(name: &'static str, out: &mut Vec<u8>) {
    SimpleString(name).write(out);
    write_array_header(out, 0);
}

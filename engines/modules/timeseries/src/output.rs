//! Writes replies as RedisTimeSeries does. Many of them differ between RESP2 and RESP3.

use std::io::Write as _;

use outboard_sdk::reply::{self, Encoded};
use outboard_sdk::{Protocol, Reply, Result, View};

use crate::limits::{REPLY_BYTES_MAX, REPLY_TOO_LARGE};
use crate::samples::Sample;

/// Whole numbers below this are written with all their digits in both protocols.
const WHOLE_MAX: f64 = 1e16;

pub(crate) struct Output {
    bytes: Vec<u8>,
    pub(crate) protocol: Protocol,
}

/// The position of an array or map whose length is not known yet.
#[derive(Copy, Clone)]
pub(crate) struct Mark(usize);

impl Output {
    pub(crate) fn new(view: &View) -> Output {
        Output { bytes: Vec::with_capacity(512), protocol: view.context().protocol }
    }

    pub(crate) fn finish(self) -> Result<Encoded> {
        self.check_length()?;
        Ok(Encoded(self.bytes))
    }

    pub(crate) fn check_length(&self) -> Result<()> {
        if self.bytes.len() > REPLY_BYTES_MAX { Err(REPLY_TOO_LARGE) } else { Ok(()) }
    }

    pub(crate) fn put(&mut self, value: impl Reply) {
        value.write(&mut self.bytes);
    }

    pub(crate) fn array(&mut self, elements: usize) {
        reply::write_array_header(&mut self.bytes, elements);
    }

    /// Begins a map, which is a flat array in RESP2.
    pub(crate) fn map(&mut self, pairs: usize) {
        reply::write_map_header(&mut self.bytes, pairs);
    }

    pub(crate) fn mark(&self) -> Mark {
        Mark(self.bytes.len())
    }

    /// Takes back what follows a mark.
    pub(crate) fn undo(&mut self, mark: Mark) {
        self.bytes.truncate(mark.0);
    }

    /// Makes an array of what follows a mark.
    pub(crate) fn end_array(&mut self, mark: Mark, elements: usize) {
        self.insert_header(mark, elements, reply::write_array_header);
    }

    /// Begins an entry that has a name and some values. In RESP3, entries form a map. In RESP2,
    /// each entry is an array that begins with the name.
    pub(crate) fn entry(&mut self, name: &[u8], values: usize) {
        if self.protocol == Protocol::Resp2 {
            self.array(1 + values);
        }
        self.put(name);
        if self.protocol == Protocol::Resp3 && values > 1 {
            self.array(values);
        }
    }

    /// Makes one value of the entries that follow a mark.
    pub(crate) fn end_entries(&mut self, mark: Mark, entries: usize) {
        match self.protocol {
            Protocol::Resp2 => self.end_array(mark, entries),
            Protocol::Resp3 => self.insert_header(mark, entries, reply::write_map_header),
        }
    }

    fn insert_header(&mut self, mark: Mark, length: usize, write: fn(&mut Vec<u8>, usize)) {
        let mut header = Vec::with_capacity(reply::FRAME_BYTES_MAX);
        write(&mut header, length);
        let end = self.bytes.len();
        self.bytes.extend_from_slice(&header);
        self.bytes.copy_within(mark.0..end, mark.0 + header.len());
        self.bytes[mark.0..][..header.len()].copy_from_slice(&header);
    }

    pub(crate) fn labels(&mut self, labels: Vec<(&[u8], Option<&[u8]>)>) {
        let mark = self.mark();
        for (name, value) in &labels {
            self.entry(name, 1);
            self.put(value);
        }
        self.end_entries(mark, labels.len());
    }

    /// Writes a sample, or an empty array.
    pub(crate) fn sample(&mut self, sample: Option<Sample>) {
        match sample {
            Some(sample) => self.row(sample.time_ms, &[sample.value]),
            None => self.array(0),
        }
    }

    pub(crate) fn row(&mut self, time_ms: u64, values: &[f64]) {
        self.array(1 + values.len());
        self.put(time_ms);
        for value in values {
            self.value(*value);
        }
    }

    /// Writes the value of a sample: a double in RESP3, and a simple string in RESP2.
    pub(crate) fn value(&mut self, value: f64) {
        let start = self.bytes.len();
        let whole = value as i64;
        if value.abs() < WHOLE_MAX && (whole as f64).to_bits() == value.to_bits() {
            self.put(whole);
        } else {
            self.bytes.push(0);
            write_fraction(&mut self.bytes, value, self.protocol).expect("a vector takes all bytes");
            self.bytes.extend_from_slice(b"\r\n");
        }
        self.bytes[start] = if self.protocol == Protocol::Resp2 { b'+' } else { b',' };
    }
}

/// Writes the shortest digits that identify a number, with an exponent where Redis has one.
fn write_fraction(out: &mut Vec<u8>, value: f64, protocol: Protocol) -> std::io::Result<()> {
    let size = value.abs();
    match protocol {
        Protocol::Resp2 if value.is_infinite() => write!(out, "{}Infinity", if value < 0.0 { "-" } else { "" }),
        Protocol::Resp2 if size == 0.0 || (1.0..WHOLE_MAX).contains(&size) => write!(out, "{value}"),
        Protocol::Resp2 => write!(out, "{value:E}"),
        Protocol::Resp3 if value.is_nan() => write!(out, "nan"),
        Protocol::Resp3 if size == 0.0 || (1e-6..1e19).contains(&size) => write!(out, "{value}"),
        Protocol::Resp3 if size < 1.0 => write!(out, "{value:e}"),
        Protocol::Resp3 => out.write_all(format!("{value:e}").replace('e', "e+").as_bytes()),
    }
}

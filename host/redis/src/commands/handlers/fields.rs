//! Writes the entries of a reply that is a map.

use outboard_resp::Writer;

pub(super) fn texts(writer: &mut Writer<'_>, fields: &[(impl AsRef<[u8]>, impl AsRef<[u8]>)]) {
    for (name, text) in fields {
        writer.bulk(name);
        writer.bulk(text);
    }
}

pub(super) fn numbers(writer: &mut Writer<'_>, fields: &[(&str, i64)]) {
    for (name, number) in fields {
        writer.bulk(name);
        writer.integer(*number);
    }
}

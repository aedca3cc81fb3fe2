//! Fuzz targets. Each accepts any bytes, returns whether they were valid, and panics on a fault.

use outboard_sdk::reply::encode;
use serde_json::Value;

use crate::edit;
use crate::path::Path;
use crate::rdb::cbor;
use crate::text::{self, Document, Format, Kind, Number, children, string};

/// The document for a path that comes without one.
const SAMPLE: &[u8] = br#"{"a":[1,2.5,"x",{"a":null,"b":[true,[]]}],"b":{"a":"\"]","c-d":9007199254740993},"":{}}"#;

/// Checks a text as JSON.SET does. The verdict and the value must be those of `serde_json`, and
/// compact text must stay as it is.
pub fn json_text(bytes: &[u8]) -> bool {
    let (ours, theirs) = (Document::parse(bytes), serde_json::from_slice::<Value>(bytes));
    // `serde_json` stops one level earlier, and rounds less exactly next to the largest float.
    let is_special = |error: String| error.contains("recursion limit") || error.contains("out of range");
    let document = match (ours, theirs) {
        (Ok(document), Ok(value)) => {
            assert!(is_same(document.text(), &value), "{value} became {}", document.text().escape_ascii());
            document
        }
        (Ok(document), Err(error)) => {
            assert!(is_special(error.to_string()), "accepted in spite of: {error}");
            document
        }
        (Err(error), theirs) => {
            assert!(theirs.is_err() || is_special(error.to_string()), "valid text was refused: {error}");
            return false;
        }
    };
    assert_eq!(Document::parse(document.text()).as_ref().map(Document::text), Ok(document.text()));
    let format = Format { indent: b"\t".into(), newline: b"\n".into(), space: b" ".into() };
    let pretty = format.apply(document.text().to_vec()).expect("the text is short");
    assert_eq!(Document::parse(&pretty).as_ref().map(Document::text), Ok(document.text()));
    true
}

/// Whether scanning a text finds the value that `serde_json` has read, and finds each string and
/// number in its only spelling.
fn is_same(text: &[u8], value: &Value) -> bool {
    match value {
        Value::Array(elements) => {
            children(text).count() == elements.len() && children(text).zip(elements).all(|(a, b)| is_same(a.value, b))
        }
        Value::Object(members) => {
            let find = |name: &[u8]| members.get(str::from_utf8(&string::content(name)).ok()?);
            children(text).count() == members.len()
                && children(text).all(|member| find(member.name()).is_some_and(|value| is_same(member.value, value)))
        }
        Value::Number(number) if number.is_f64() => {
            let (Some(Number::Float(ours)), Some(theirs)) = (Number::parse(text), number.as_f64()) else {
                return false;
            };
            ours.to_bits().abs_diff(theirs.to_bits()) <= 4 && Value::from(ours).to_string().as_bytes() == text
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.to_string().as_bytes() == text,
    }
}

/// Parses a path, which a line with a document may follow. Every match must be a value, and
/// replacing or removing the matches must leave compact text.
pub fn json_path(bytes: &[u8]) -> bool {
    let Some((path, document)) = path_and_document(bytes) else { return false };
    let Ok(document) = Document::parse(document).map(Document::into_text) else { return false };
    let Ok(mut matches) = path.select(&document) else { return true };
    let check = |text: &[u8]| assert_eq!(Document::parse(text).as_ref().map(Document::text), Ok(text));
    matches.truncate(100);
    matches.iter().for_each(|found| check(found.value(&document)));
    let replaced = edit::rewrite(&document, &matches, |_, value, out| {
        check(value);
        out.extend(b"true");
        Ok(())
    });
    check(&replaced.expect("the text is short"));
    if !path.is_root() {
        edit::keep_outermost(&document, &mut matches);
        check(&edit::remove(&document, &matches));
    }
    true
}

/// Like [`json_path`], but the document is not checked, as after a RESTORE of forged bytes.
pub fn json_stored(bytes: &[u8]) -> bool {
    let Some((path, document)) = path_and_document(bytes) else { return false };
    let Ok(mut matches) = path.select(document) else { return false };
    matches.truncate(100);
    // The results are meaningless. Only a panic or an endless loop is a fault.
    let _ = Format { indent: b" ".into(), ..Format::default() }.apply(document.to_vec());
    let _ = edit::rewrite(document, &matches, |_, value, out| {
        let _ = (text::equal(value, document), string::content(value), encode(&Number::parse(value)));
        if Kind::of(value).is_container() {
            edit::insert(value, value.len() - 1, &[b"1"], &mut Vec::new());
            for child in children(value) {
                edit::push_without(value, child.offset..child.end(), &mut Vec::new());
            }
        }
        text::Patch::new(br#"{"A":{"B":null},"a":{"b":{}}}"#).apply(value, out);
        Ok(())
    });
    edit::keep_outermost(document, &mut matches);
    edit::remove(document, &matches);
    true
}

/// Reads the CBOR of RedisJSON 8.8. Its text must be valid, unless a name is no string.
pub fn json_cbor(bytes: &[u8]) -> bool {
    let mut text = Vec::new();
    let is_read = cbor::push_all(bytes, &mut text).is_ok();
    let is_valid = is_read && json_text(&text);
    assert!(is_valid || !is_read || text.contains(&b'{'), "{} is not valid", text.escape_ascii());
    is_valid
}

fn path_and_document(bytes: &[u8]) -> Option<(Path, &[u8])> {
    let mut lines = bytes.splitn(2, |byte| *byte == b'\n');
    let path = Path::parse(str::from_utf8(lines.next()?).ok()?.to_owned()).ok()?;
    Some((path, lines.next().unwrap_or(SAMPLE)))
}

//! Takes JSON apart without building a tree. Unlike serde_json, this leaves the digits of numbers
//! as they are, and shows a name that occurs twice.

/// The items of an array, or `None` if the text is no array. A comma may follow the last one.
pub(super) fn elements(text: &str) -> Option<impl Iterator<Item = &str>> {
    Some(items(text.strip_prefix('[')?.strip_suffix(']')?))
}

/// The names and values of an object, or `None` if the text is no object. A member that is not
/// valid is `None` too.
pub(super) fn members(text: &str) -> Option<impl Iterator<Item = Option<(String, &str)>>> {
    Some(items(text.strip_prefix('{')?.strip_suffix('}')?).map(|member| {
        let (name, value) = member.split_at(find(member, b':')?);
        Some((string(name)?, value[1..].trim_ascii()))
    }))
}

pub(super) fn string(text: &str) -> Option<String> {
    serde_json::from_str(text).ok()
}

fn items(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        rest = Some(rest.trim_ascii()).filter(|rest| !rest.is_empty())?;
        let (item, after) = rest.split_at(find(rest, b',').unwrap_or(rest.len()));
        rest = after.get(1..).unwrap_or_default();
        Some(item.trim_ascii())
    })
}

/// Finds the first such sign outside of strings and brackets.
fn find(text: &str, sign: u8) -> Option<usize> {
    let (mut depth, mut is_in_string, mut is_escaped) = (0i64, false, false);
    text.bytes().position(|byte| {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' if is_in_string => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            _ if is_in_string => {}
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            _ => return depth == 0 && byte == sign,
        }
        false
    })
}

//! JSON Merge Patch (RFC 7396).

use super::{Child, Kind, children};

/// Appends the result of applying a valid patch to a value. New members follow the existing ones.
pub(crate) fn merge(target: &[u8], patch: &[u8], out: &mut Vec<u8>) {
    if Kind::of(patch) != Kind::Object {
        return out.extend_from_slice(patch);
    }
    let changes: Vec<Child> = children(patch).collect();
    let mut by_name: Vec<usize> = (0..changes.len()).collect();
    by_name.sort_unstable_by_key(|index| changes[*index].label);
    let mut is_applied = vec![false; changes.len()];

    out.push(b'{');
    for member in children(if Kind::of(target) == Kind::Object { target } else { b"{}" }) {
        match by_name.binary_search_by_key(&member.label, |index| changes[*index].label) {
            Ok(found) => {
                is_applied[by_name[found]] = true;
                apply(member.value, &changes[by_name[found]], out);
            }
            Err(_) => {
                out.extend_from_slice(&target[member.offset..member.end()]);
                out.push(b',');
            }
        }
    }
    for (change, _) in changes.iter().zip(is_applied).filter(|(_, is_applied)| !is_applied) {
        apply(b"null", change, out);
    }
    out.pop_if(|last| *last == b',');
    out.push(b'}');
}

/// Appends a changed member and a comma, unless the patch removes the member.
fn apply(old: &[u8], change: &Child, out: &mut Vec<u8>) {
    if Kind::of(change.value) != Kind::Null {
        out.extend_from_slice(change.label);
        merge(old, change.value, out);
        out.push(b',');
    }
}

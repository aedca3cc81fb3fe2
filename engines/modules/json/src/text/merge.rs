//! JSON Merge Patch (RFC 7396). Both the patch and its target are read once, however deep they are.

use std::ops::Range;

use super::{Kind, next_child, value_end, value_start};

/// A valid patch, with an index of the members of its nested objects.
pub(crate) struct Patch<'a> {
    text: &'a [u8],
    /// In the order of the text. The first stands for the whole patch.
    members: Vec<Member>,
}

#[derive(Copy, Clone)]
struct Member {
    label: u32,
    start: u32,
    end: u32,
    /// The index of the next member that does not lie in this one.
    next: u32,
}

impl<'a> Patch<'a> {
    pub(crate) fn new(text: &'a [u8]) -> Patch<'a> {
        let mut patch = Patch { text, members: Vec::new() };
        patch.index(0, 0);
        patch
    }

    /// Adds a member and those in it. Returns the offset after it.
    fn index(&mut self, label: usize, start: usize) -> usize {
        let own = self.members.len();
        self.members.push(Member { label: label as u32, start: start as u32, end: 0, next: 0 });
        let mut end = start + 1;
        if Kind::of(&self.text[start..]) == Kind::Object {
            while let Some(child) = next_child(self.text, end) {
                end = self.index(child, value_start(self.text, Kind::Object, child));
            }
            end += 1;
        } else {
            end = value_end(self.text, start);
        }
        (self.members[own].end, self.members[own].next) = (end as u32, self.members.len() as u32);
        end
    }

    fn label(&self, member: usize) -> &[u8] {
        &self.text[self.members[member].label as usize..self.members[member].start as usize]
    }

    fn value(&self, member: usize) -> &[u8] {
        &self.text[self.members[member].start as usize..self.members[member].end as usize]
    }

    /// Appends the result of applying the patch to a value. New members follow the existing ones.
    pub(crate) fn apply(&self, target: &[u8], out: &mut Vec<u8>) {
        self.merge(0, target, 0, out);
    }

    /// Applies a member of the patch to the value at `start`. Returns the offset after that value.
    fn merge(&self, member: usize, target: &[u8], start: usize, out: &mut Vec<u8>) -> usize {
        if Kind::of(self.value(member)) != Kind::Object {
            out.extend_from_slice(self.value(member));
            return value_end(target, start);
        }
        if Kind::of(&target[start..]) != Kind::Object {
            self.merge(member, b"{}", 0, out);
            return value_end(target, start);
        }
        // The changes by name, and whether each has been applied.
        let mut changes: Vec<(usize, bool)> = self.members_of(member).map(|change| (change, false)).collect();
        changes.sort_unstable_by_key(|(change, _)| self.label(*change));

        out.push(b'{');
        let mut at = start + 1;
        while let Some(child) = next_child(target, at) {
            let value = value_start(target, Kind::Object, child);
            match changes.binary_search_by_key(&&target[child..value], |(change, _)| self.label(*change)) {
                Ok(found) => {
                    changes[found].1 = true;
                    at = self.change(changes[found].0, target, value, out);
                }
                Err(_) => {
                    at = value_end(target, value);
                    out.extend_from_slice(&target[child..at]);
                    out.push(b',');
                }
            }
        }
        changes.retain(|(_, is_applied)| !is_applied);
        changes.sort_unstable();
        for (change, _) in changes {
            self.change(change, b"", 0, out);
        }
        out.pop_if(|last| *last == b',');
        out.push(b'}');
        target.len().min(at + 1)
    }

    /// Like `merge`, but appends the member's name and a comma too, or nothing if it is removed.
    fn change(&self, member: usize, target: &[u8], start: usize, out: &mut Vec<u8>) -> usize {
        if Kind::of(self.value(member)) == Kind::Null {
            return value_end(target, start);
        }
        out.extend_from_slice(self.label(member));
        let end = self.merge(member, target, start, out);
        out.push(b',');
        end
    }

    /// Returns the indexes of an object's own members.
    fn members_of(&self, object: usize) -> impl Iterator<Item = usize> {
        let mut left: Range<usize> = object + 1..self.members[object].next as usize;
        std::iter::from_fn(move || left.next().inspect(|member| left.start = self.members[*member].next as usize))
    }
}

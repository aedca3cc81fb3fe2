//! Follows segments through compact text.
//!
//! Names and indexes read only the text before their value. A descent reads its value once,
//! however deep that is.

use outboard_sdk::Result;

use super::filter::Trees;
use super::{Segment, Selector};
use crate::limits::{LEVELS_MAX, MATCHES_MAX, TOO_DEEP, TOO_MANY_MATCHES, TOO_MUCH_WORK, visited_bytes_max};
use crate::text::{Kind, next_child, value_at, value_end, value_start};

/// The work of listing a child, in bytes that could be read instead.
const CHILD_BYTES: usize = 3;

/// A value that a path has matched.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) struct Match {
    /// The offset of its name, or of the value if it has none.
    child: u32,
    start: u32,
    depth: u32,
}

impl Match {
    pub(crate) const ROOT: Match = Match { child: 0, start: 0, depth: 0 };

    /// The offset of the member or element in the document.
    pub(crate) fn child_start(self) -> usize {
        self.child as usize
    }

    /// The offset of the value in the document.
    pub(crate) fn start(self) -> usize {
        self.start as usize
    }

    /// The number of arrays and objects around the value.
    pub(crate) fn depth(self) -> usize {
        self.depth as usize
    }

    pub(crate) fn kind(self, document: &[u8]) -> Kind {
        Kind::of(&document[self.start()..])
    }

    /// The text of the value. Finding its end means reading all of it.
    pub(crate) fn value(self, document: &[u8]) -> &[u8] {
        value_at(document, self.start())
    }

    /// Returns the child of this container that begins at an offset.
    fn child(self, document: &[u8], child: usize) -> Match {
        let start = value_start(document, self.kind(document), child);
        Match { child: child as u32, start: start as u32, depth: self.depth + 1 }
    }
}

/// The evaluation of one path on one document.
pub(super) struct Walk<'a> {
    pub(super) document: &'a [u8],
    bytes_left: usize,
    /// The offsets of the children of all containers that are being read.
    children: Vec<u32>,
    pub(super) trees: Trees,
}

impl<'a> Walk<'a> {
    pub(super) fn new(document: &'a [u8]) -> Walk<'a> {
        Walk { document, bytes_left: visited_bytes_max(document.len()), children: Vec::new(), trees: Trees::default() }
    }

    /// Counts work, in bytes of the document or the equivalent.
    pub(super) fn charge(&mut self, bytes: usize) -> Result<()> {
        self.bytes_left = self.bytes_left.checked_sub(bytes).ok_or(TOO_MUCH_WORK)?;
        Ok(())
    }

    pub(super) fn select(&mut self, segments: &[Segment], from: Match) -> Result<Vec<Match>> {
        let mut matches = vec![from];
        for segment in segments {
            let mut next = Vec::new();
            for parent in matches {
                self.charge(1)?;
                match (&segment.selectors[..], parent.kind(self.document)) {
                    (_, Kind::Null | Kind::Boolean | Kind::Number | Kind::String) => {}
                    ([Selector::Name(label)], Kind::Object) if !segment.descends => {
                        next.extend(self.find(parent, |_, text| text.starts_with(label))?);
                    }
                    (&[Selector::Index(wanted @ 0..)], Kind::Array) if !segment.descends => {
                        next.extend(self.find(parent, |index, _| index == wanted)?);
                    }
                    (_, Kind::Array | Kind::Object) => _ = self.visit(segment, parent, &mut next)?,
                }
            }
            if next.is_empty() {
                return Ok(next);
            }
            matches = next;
        }
        Ok(matches)
    }

    /// Returns the first child whose index and text pass a test.
    fn find(&mut self, parent: Match, is_wanted: impl Fn(i64, &[u8]) -> bool) -> Result<Option<Match>> {
        let (mut at, mut index, mut found) = (parent.start() + 1, 0, None);
        while let Some(offset) = next_child(self.document, at) {
            let child = parent.child(self.document, offset);
            if is_wanted(index, &self.document[offset..]) {
                found = Some(child);
                at = child.start();
                break;
            }
            (at, index) = (value_end(self.document, child.start()), index + 1);
        }
        self.charge(at - parent.start())?;
        Ok(found)
    }

    /// Appends what a segment selects in a container. Returns the offset after the container.
    fn visit(&mut self, segment: &Segment, parent: Match, out: &mut Vec<Match>) -> Result<usize> {
        if parent.depth() >= LEVELS_MAX {
            return Err(TOO_DEEP);
        }
        let (first_child, first_match) = (self.children.len(), out.len());
        let (mut at, mut nested_bytes) = (parent.start() + 1, 0);
        while let Some(offset) = next_child(self.document, at) {
            self.children.push(offset as u32);
            let child = parent.child(self.document, offset);
            if segment.descends && child.kind(self.document).is_container() {
                at = self.visit(segment, child, out)?;
                nested_bytes += at - child.start();
            } else {
                at = value_end(self.document, child.start());
            }
        }
        let end = self.document.len().min(at + 1);
        self.charge(end - parent.start() - nested_bytes + CHILD_BYTES * (self.children.len() - first_child))?;

        let of_descendants = out.len() - first_match;
        for selector in &segment.selectors {
            self.apply(selector, parent, first_child, out)?;
        }
        // The container's own matches come before those of its descendants.
        out[first_match..].rotate_left(of_descendants);
        self.children.truncate(first_child);
        Ok(end)
    }

    /// Appends what a selector selects among the children from `first_child` on.
    fn apply(&mut self, selector: &Selector, parent: Match, first_child: usize, out: &mut Vec<Match>) -> Result<()> {
        let count = (self.children.len() - first_child) as i64;
        let kind = parent.kind(self.document);
        let (mut index, end, step) = match *selector {
            Selector::Index(index) if kind == Kind::Array && (-count..count).contains(&index) => {
                (index.rem_euclid(count), index.rem_euclid(count) + 1, 1)
            }
            Selector::Slice { start, end, step } if kind == Kind::Array => slice(start, end, step, count),
            Selector::Name(_) if kind == Kind::Object => (0, count, 1),
            Selector::Wildcard | Selector::Filter(_) => (0, count, 1),
            Selector::Name(_) | Selector::Index(_) | Selector::Slice { .. } => (0, 0, 1),
        };
        self.charge(1)?;
        while (step > 0 && index < end) || (step < 0 && index > end) {
            self.charge(1)?;
            let offset = self.children[first_child + index as usize] as usize;
            let is_selected = match selector {
                Selector::Name(label) => self.document[offset..].starts_with(label),
                Selector::Filter(filter) => filter.accepts(self, parent.child(self.document, offset))?,
                Selector::Index(_) | Selector::Wildcard | Selector::Slice { .. } => true,
            };
            if is_selected {
                if out.len() >= MATCHES_MAX {
                    return Err(TOO_MANY_MATCHES);
                }
                out.push(parent.child(self.document, offset));
            }
            index = index.saturating_add(step);
        }
        Ok(())
    }
}

/// Returns the first index of a slice, the index at which it stops, and its step.
fn slice(start: Option<i64>, end: Option<i64>, step: i64, count: i64) -> (i64, i64, i64) {
    let (low, high) = if step > 0 { (0, count) } else { (-1, count - 1) };
    let bound = |index: i64| (if index < 0 { index + count } else { index }).clamp(low, high);
    let (first, last) = if step > 0 { (low, high) } else { (high, low) };
    (start.map_or(first, bound), end.map_or(last, bound), step)
}

//! SLOP and INORDER: how near to each other the words of an intersection have to stand.

/// The positions at which a clause finds a word in a document. They rise.
pub(crate) type Positions = Vec<u32>;

#[derive(Copy, Clone, Default)]
pub(crate) struct Proximity {
    /// Maximum number of other words between the first member and the last one.
    pub(crate) slop: Option<u64>,
    pub(crate) is_in_order: bool,
}

impl Proximity {
    pub(super) fn is_restrictive(self) -> bool {
        self.slop.is_some() || self.is_in_order
    }

    /// Whether one position of each member can be chosen that meets the condition. Each member has
    /// a position.
    pub(crate) fn holds(self, members: &[Positions]) -> bool {
        let slop = self.slop.unwrap_or(u64::MAX);
        match members {
            [] | [_] => true,
            [first, later @ ..] if self.is_in_order => is_in_order(first, later, slop),
            _ => is_in_window(members, slop.saturating_add(members.len() as u64 - 1)),
        }
    }
}

/// As in RediSearch, one word of the document can serve members that follow each other.
fn is_in_order(first: &[u32], later: &[Positions], slop: u64) -> bool {
    'starts: for start in first {
        let mut previous = *start;
        for (number, positions) in (1..).zip(later) {
            // The nearest position leaves the most room for the further members.
            let Some(next) = positions.get(positions.partition_point(|position| *position < previous)) else {
                return false;
            };
            if u64::from(next - start) > slop.saturating_add(number) {
                continue 'starts;
            }
            previous = *next;
        }
        return true;
    }
    false
}

/// Whether all members have a position within this distance. As in RediSearch, one word of the
/// document cannot serve them all.
fn is_in_window(members: &[Positions], distance_max: u64) -> bool {
    let mut all = Vec::new();
    for (member, positions) in members.iter().enumerate() {
        all.extend(positions.iter().map(|position| (*position, member)));
    }
    all.sort_unstable();

    // A window slides over the positions, and counts those of each member.
    let mut counts = vec![0_u32; members.len()];
    let mut absent = members.len();
    let mut window = &all[..];
    for (last, member) in &all {
        absent -= usize::from(counts[*member] == 0);
        counts[*member] += 1;
        while let [(first, leaving), rest @ ..] = window
            && u64::from(last - first) > distance_max
        {
            counts[*leaving] -= 1;
            absent += usize::from(counts[*leaving] == 0);
            window = rest;
        }
        if absent == 0 && window.first().is_some_and(|(first, _)| first < last) {
            return true;
        }
    }
    false
}

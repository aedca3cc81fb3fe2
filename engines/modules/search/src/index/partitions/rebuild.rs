//! Splits a partition that is too full, or moves its centroid to where its members are now.

use std::iter;

use outboard_sdk::ReadAccess;

use super::stored::Partition;
use super::{CAPACITY, Tree, nearest};
use crate::number::sorting_bits;
use crate::vector::Point;
use crate::vector::cells::Coder;
use crate::vector::clusters::{Member, centroid, divide};

/// One in this many members looks for a better home.
const MEMBERS_PER_MISFIT: usize = 8;

impl Tree<'_, '_> {
    pub(super) fn rebuild(&mut self, level: u8, old: &Partition) {
        let members = self.members(level, old);
        let mut parts = if members.len() > CAPACITY { divide(members) } else { vec![members] };
        if level < self.top.level {
            parts.iter_mut().for_each(|part| self.release_misfits(level, old.number, part));
        }
        let first = self.write(level, old.number, &parts[0]);
        let others: Vec<Member> = parts[1..].iter().map(|part| self.create(level, part)).collect();
        if level < self.top.level {
            let mut parent = self.partition(self.vectors.home(&self.store.view(), level + 1, old.number));
            parent.remove(old.number);
            self.join(level + 1, parent, old.number, &first);
            others.into_iter().for_each(|other| self.add(level + 1, other));
        } else if !others.is_empty() {
            self.top.level += 1;
            self.top.last_number += 1;
            self.top.root = self.top.last_number;
            self.create_root([vec![(old.number, first)], others].concat());
        }
    }

    pub(super) fn create_root(&mut self, members: Vec<Member>) {
        self.settle(self.top.level, self.top.root, &members);
    }

    /// Returns the number and the centroid of a new partition.
    fn create(&mut self, level: u8, members: &[Member]) -> Member {
        self.top.last_number += 1;
        (self.top.last_number, self.settle(level, self.top.last_number, members))
    }

    fn settle(&mut self, level: u8, number: u64, members: &[Member]) -> Point {
        members.iter().for_each(|(member, _)| self.vectors.put_home(self.store, level, *member, Some(number)));
        self.write(level, number, members)
    }

    /// Stores a partition with these members, and returns its centroid.
    fn write(&mut self, level: u8, number: u64, members: &[Member]) -> Point {
        let (space, centroid) = (self.vectors.space, centroid(members));
        let coder = Coder::new(space, &centroid, level == 0);
        let cells = members.iter().map(|(member, point)| coder.cell(*member, point)).collect::<Vec<_>>().concat();
        let partition = Partition { number, centroid, cells, changes: 0, cell_bytes: space.cell_bytes() };
        self.vectors.put_partition(self.store, &partition);
        partition.centroid
    }

    /// Moves the farthest members of a part to partitions that are nearer, and have room without a
    /// split. Such a partition may not have existed when the member came.
    fn release_misfits(&mut self, level: u8, home: u64, part: &mut Vec<Member>) {
        let own = centroid(part);
        part.sort_by_cached_key(|(_, point)| sorting_bits(point.squared_distance(&own)));
        for (member, point) in part.split_off(part.len() - part.len() / MEMBERS_PER_MISFIT) {
            let mut near = self.near(level, &point);
            near.retain(|(number, _)| *number != home);
            let position = nearest(&point, iter::once(&own).chain(near.iter().map(|(_, centroid)| centroid)));
            let better = position.checked_sub(1).map(|position| self.partition(near[position].0));
            let Some(mut better) = better.filter(|better| better.len() < CAPACITY) else {
                part.push((member, point));
                continue;
            };
            better.push(&Coder::new(self.vectors.space, &better.centroid, level == 0).cell(member, &point));
            self.vectors.put_partition(self.store, &better);
            self.vectors.put_home(self.store, level, member, Some(better.number));
        }
    }
}

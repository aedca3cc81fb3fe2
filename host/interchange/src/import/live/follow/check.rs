//! Compares the parts of values that are due, and sets them right, while the source's writers run.
//!
//! Each step holds the cluster back, reads some pages from the source together with its offset, and
//! lets the cluster advance to exactly that offset. Both sides must then be equal, however busy the
//! key is, and what the source has answered can be written in the place of a difference.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::parts::{Id, Large, Part, Shape, Side};
use super::probe::{Command, ELEMENT_BYTES, Probe, Verdict, expiry, items, last_id, name_of};
use super::sides::{Answers, Names, ask_cluster, ask_source, bytes_of, scan};
use super::state::{CLOCK_SLACK, Following, Setback};
use crate::import::collector::now_ms;
use crate::import::live::server::Value;
use crate::import::pipeline::Place;
use crate::import::sink::weight;
use bytes::Bytes;
use outboard_client::ClientError;

/// The number of elements in the first page of a part, and at most in a later one.
const PAGE_ELEMENTS: [u64; 2] = [64, 8_192];
/// Pages grow while they are smaller than this, in bytes.
const PAGE_BYTES: usize = 512 << 10;
/// Maximum number of names in one command.
const NAMES_MAX: usize = 256;
/// A step has at most this many pages, and ends at this many elements or bytes of names.
const STEP_MAX: (usize, u64, usize) = (256, 16_384, 1 << 20);
/// A page that the writers have spoiled this often waits for the next run.
const ATTEMPTS_MAX: u32 = 12;

/// What a run has done.
#[derive(Default)]
pub(super) struct Checked {
    /// The number of parts that were due at its beginning.
    pub(super) parts: usize,
    /// Whether it has ended in the middle of a value.
    pub(super) is_unfinished: bool,
    /// The number of keys whose elements or expiry it has set right.
    pub(super) mended: u64,
}

struct Run<'a> {
    state: &'a Following<'a>,
    waiting: VecDeque<Probe>,
    /// The next pages of long parts.
    later: Vec<Probe>,
    /// The number of pages in a step. It shrinks while their replies are large.
    pages_max: usize,
    mended: Vec<Place>,
}

/// Compares the parts that are due. Of long parts, it reads further pages only for `patience`.
pub(super) async fn check<'a>(state: &'a Following<'a>, patience: Duration) -> Result<Checked, Setback> {
    let mut run = Run { state, waiting: VecDeque::new(), later: Vec::new(), pages_max: 16, mended: Vec::new() };
    let (due, mut checked) = (state.marks.borrow_mut().due.take(), Checked::default());
    for (place, parts) in due {
        checked.parts += parts.len();
        run.add(&place, parts);
    }
    let mut began = None;
    loop {
        while !run.waiting.is_empty() {
            run.step().await?;
        }
        let is_crowded = state.marks.borrow().is_crowded();
        if run.later.is_empty() || began.is_some_and(|began: Instant| is_crowded || began.elapsed() >= patience) {
            break;
        }
        began.get_or_insert_with(Instant::now);
        run.waiting.extend(run.later.drain(..));
    }
    (checked.is_unfinished, checked.mended) = (!run.later.is_empty(), run.mended.len() as u64);
    run.later.into_iter().for_each(|probe| state.marks.borrow_mut().due.insert(&probe.place, probe.part));
    Ok(checked)
}

impl Run<'_> {
    /// Adds parts of one key, with as few commands for its elements as possible.
    fn add(&mut self, place: &Place, parts: impl IntoIterator<Item = Part>) {
        let names_max = self.page_elements(place, NAMES_MAX);
        let count = self.page_elements(place, PAGE_ELEMENTS[0] as usize) as u64;
        for part in parts {
            if let (Part::Elements(shape, more), Some(Probe { place: last, part: Part::Elements(same, names), .. })) =
                (&part, self.waiting.back_mut())
                && (&*last, &*same) == (place, shape)
                && names.len() + more.len() <= names_max
            {
                names.extend_from_slice(more);
                continue;
            }
            self.waiting.push_back(Probe { place: place.clone(), part, count, reach: 0, attempts: 0 });
        }
    }

    /// The number of elements of a key that fill a page, but at most `count`.
    fn page_elements(&self, place: &Place, count: usize) -> usize {
        self.large(place, |large| (PAGE_BYTES / large.element_bytes.max(1)).clamp(1, count)).unwrap_or(count)
    }

    fn large<T>(&self, place: &Place, task: impl FnOnce(&mut Large) -> T) -> Option<T> {
        self.state.marks.borrow_mut().large(place).map(task)
    }

    /// Takes the pages for one step. A repeated one is alone, so that its pipeline is short.
    fn take(&mut self) -> Vec<Probe> {
        let (mut probes, mut elements, mut bytes) = (Vec::<Probe>::new(), 0, 0);
        while probes.len() < self.pages_max && elements < STEP_MAX.1 && bytes < STEP_MAX.2 {
            let is_alone = |probe: &Probe| probe.attempts > 0 || matches!(probe.part, Part::Scan(..));
            let fits = |next: &Probe| {
                probes.first().is_none_or(|first| first.place.0 == next.place.0 && !is_alone(first) && !is_alone(next))
            };
            if !self.waiting.front().is_some_and(fits) {
                break;
            }
            let mut probe = self.waiting.pop_front().expect("the first one fits");
            if let Part::End(end) = probe.part {
                // Half of the page is for the elements that are pushed until the source reads it.
                let unchecked = self.large(&probe.place, |large| large.unchecked[end as usize]).unwrap_or(0);
                probe.reach = if unchecked > 0 { unchecked + probe.count / 2 } else { continue };
            }
            if !self.state.marks.borrow().stale.contains(&probe.place) {
                let names = if let Part::Elements(_, names) = &probe.part { &names[..] } else { &[] };
                elements += if names.is_empty() { probe.count } else { names.len() as u64 };
                bytes += weight(names) + probe.place.1.len();
                probes.push(probe);
            }
        }
        probes
    }

    async fn step(&mut self) -> Result<(), Setback> {
        let (state, mut probes) = (self.state, self.take());
        let Some(first) = probes.first() else { return Ok(()) };
        if let Part::Scan(shape, side, cursor) = &first.part {
            let count = self.page_elements(&first.place, NAMES_MAX);
            let page = scan(state, &first.place, *shape, *side, cursor.clone(), count).await?;
            self.on_names(first, *shape, *side, page);
            return Ok(());
        }
        let (database, hold) = (first.place.0, state.hold());
        let Answers { replies, offset, is_exact } =
            ask_source(state, database, probes.iter().map(Probe::commands).collect()).await?;
        self.pages_max = if replies.len() < probes.len() { replies.len() } else { STEP_MAX.0.min(2 * self.pages_max) };
        probes.drain(replies.len()..).rev().for_each(|probe| self.waiting.push_front(probe));
        let mut pages: Vec<_> = probes.into_iter().zip(replies).collect();
        pages.retain(|(probe, theirs)| !(items(&theirs[0]).contains(&Value::TooLong) && self.split(probe, 4)));
        hold.advance_to(offset).await;

        let ours = ask_cluster(state, database, pages.iter().map(|(probe, _)| probe.commands()).collect()).await?;
        let (mut mends, mut mended) = (Vec::new(), Vec::new());
        for ((probe, theirs), ours) in pages.into_iter().zip(ours) {
            match self.judge(&probe, &theirs, &ours, Duration::ZERO) {
                _ if state.marks.borrow().stale.contains(&probe.place) => {}
                // A write can have moved the elements of a list.
                Verdict::Equal if is_exact || !matches!(probe.part, Part::End(_)) => self.go_on(probe, &theirs, &ours),
                Verdict::Equal | Verdict::Mend(_) | Verdict::Wrong if !is_exact => self.repeat(probe),
                Verdict::Mend(commands) => {
                    mends.extend(commands);
                    mended.push((probe, theirs));
                }
                Verdict::Equal | Verdict::Wrong => state.marks.borrow_mut().condemn(&probe.place),
            }
        }
        if mended.is_empty() { Ok(()) } else { self.mend(database, mends, mended).await }
    }

    fn judge(&self, probe: &Probe, theirs: &[Value], ours: &[Value], slack: Duration) -> Verdict {
        let is_scanning = self.large(&probe.place, |large| large.is_scanning) == Some(true);
        probe.judge(theirs, ours, now_ms() + slack.as_millis() as u64, !is_scanning)
    }

    /// Writes what the source has answered for some pages, and compares them again.
    async fn mend(
        &mut self,
        database: u8,
        mends: Vec<Command>,
        pages: Vec<(Probe, Vec<Value>)>,
    ) -> Result<(), Setback> {
        let Following { client, target, marks, .. } = self.state;
        let empty = client.transaction().timeout(target.timeout).select(database);
        match mends.into_iter().fold(empty, |transaction, command| transaction.command_bytes(command)).await {
            // After a refusal, the pages still differ.
            Ok(_) | Err(ClientError::Rejected(_) | ClientError::Failed(_) | ClientError::Invalid(_)) => {}
            Err(error) => return Err(error.into()),
        }
        let ours = ask_cluster(self.state, database, pages.iter().map(|(probe, _)| probe.commands()).collect()).await?;
        for ((probe, theirs), ours) in pages.into_iter().zip(ours) {
            if self.judge(&probe, &theirs, &ours, CLOCK_SLACK) != Verdict::Equal {
                marks.borrow_mut().condemn(&probe.place);
                continue;
            }
            if let Part::Elements(shape, _) = probe.part {
                self.large(&probe.place, |large| large.is_mended |= large.is_scanning);
                // If the key has expired just before, it now exists again.
                self.add(&probe.place, [Part::Outline(shape)]);
            }
            if matches!(probe.part, Part::Elements(..) | Part::Outline(_)) && self.mended.last() != Some(&probe.place) {
                self.mended.push(probe.place.clone());
            }
            self.go_on(probe, &theirs, &ours);
        }
        Ok(())
    }

    /// Queues a page in this many smaller ones. Returns false if it cannot be smaller.
    fn split(&mut self, probe: &Probe, ways: usize) -> bool {
        match &probe.part {
            Part::Elements(shape, names) if names.len() > 1 => {
                for names in names.chunks(names.len().div_ceil(ways)) {
                    self.waiting.push_front(Probe { part: Part::Elements(*shape, names.to_vec()), ..probe.clone() });
                }
            }
            Part::End(_) | Part::Entries(_) | Part::Pending(..) if probe.count > 1 => {
                self.waiting.push_front(Probe { count: probe.count.div_ceil(ways as u64), ..probe.clone() });
            }
            Part::Outline(_) | Part::Elements(..) | Part::Scan(..) | Part::Range(..) | Part::End(_) => return false,
            Part::Entries(_) | Part::Groups | Part::WholeGroups | Part::Consumers(_) | Part::Pending(..) => {
                return false;
            }
        }
        true
    }

    /// Queues a page again that a write has spoiled.
    fn repeat(&mut self, probe: Probe) {
        let probe = Probe { attempts: probe.attempts + 1, ..probe };
        if probe.attempts >= ATTEMPTS_MAX {
            self.state.marks.borrow_mut().due.insert(&probe.place, probe.part);
        } else if !(probe.attempts > 1 && matches!(probe.part, Part::Elements(..)) && self.split(&probe, 2)) {
            self.waiting.push_front(probe);
        }
    }

    /// Queues what follows a page that is equal.
    fn go_on(&mut self, probe: Probe, theirs: &[Value], ours: &[Value]) {
        let (place, rows) = (&probe.place, items(&theirs[0]));
        let next_id = || last_id(&theirs[0]).filter(|_| rows.len() as u64 == probe.count)?.checked_add(1);
        let is_small = bytes_of(&theirs[0]) < PAGE_BYTES;
        let count = if is_small { PAGE_ELEMENTS[1].min(2 * probe.count) } else { probe.count };
        let rest = match &probe.part {
            Part::Outline(shape) => {
                if theirs[0].to_word().is_some_and(|name| name == shape.name()) {
                    self.large(place, |large| large.expires_ms = expiry(theirs));
                } else if self.large(place, |_| ()).is_some() {
                    self.state.marks.borrow_mut().compare_whole(place);
                }
                None
            }
            Part::Range(start, end) => {
                let length = probe.count * ELEMENT_BYTES;
                let is_full = theirs[0].to_word().is_some_and(|bytes| bytes.len() as u64 == length);
                (is_full && start + length < *end).then_some(Part::Range(start + length, *end))
            }
            Part::End(end) => {
                let left = self.large(place, |large| {
                    let unchecked = &mut large.unchecked[*end as usize];
                    *unchecked = ours[1].to_number().unwrap_or(0).min(*unchecked);
                    if *unchecked <= probe.reach {
                        *unchecked = probe.reach.saturating_sub(probe.count).min(*unchecked);
                    }
                    *unchecked
                });
                if left > Some(probe.reach) {
                    return self.repeat(Probe { count, ..probe });
                }
                (left > Some(0)).then_some(Part::End(*end))
            }
            Part::Entries(_) => next_id().map(Part::Entries),
            Part::Pending(group, _, last) => {
                next_id().filter(|next| next <= last).map(|next| Part::Pending(group.clone(), next, *last))
            }
            Part::Groups | Part::WholeGroups => {
                for (theirs, ours) in rows.iter().zip(items(&ours[0])) {
                    let group = name_of(theirs).unwrap_or_default();
                    let is_whole = probe.part == Part::WholeGroups;
                    if is_whole || theirs.field("consumers") != ours.field("consumers") {
                        self.add(place, [Part::Consumers(group.clone())]);
                    }
                    self.add(place, is_whole.then_some(Part::Pending(group, 0, Id::MAX)));
                }
                None
            }
            Part::Elements(..) | Part::Scan(..) | Part::Consumers(_) => None,
        };
        let rest = rest.filter(|part| matches!(part, Part::Pending(..)) || self.large(place, |_| ()).is_some());
        self.later.extend(rest.map(|part| Probe { part, count, attempts: 0, ..probe }));
    }

    /// Queues the elements that one side has listed, and what follows them.
    fn on_names(&mut self, probe: &Probe, shape: Shape, side: Side, page: Option<Names>) {
        let place = &probe.place;
        let Some(is_mended) = self.large(place, |large| large.is_mended) else { return };
        let Some(Names { names, cursor }) = page else { return self.state.marks.borrow_mut().condemn(place) };
        let mut next = |side, cursor| self.later.push(Probe { part: Part::Scan(shape, side, cursor), ..probe.clone() });
        let is_last = cursor == "0" && side == Side::Cluster;
        if !is_last {
            next(if cursor == "0" { Side::Cluster } else { side }, cursor);
        }
        let mut parts: Vec<_> = names
            .chunks(self.page_elements(place, NAMES_MAX))
            .map(<[Bytes]>::to_vec)
            .map(|it| Part::Elements(shape, it))
            .collect();
        if is_last && is_mended && shape == Shape::SortedSet {
            // While their members differed, a pop can have removed different ones.
            self.state.marks.borrow_mut().compare_whole(place);
        } else if is_last {
            self.large(place, |large| large.is_scanning = false);
            self.later.push(Probe { part: Part::Outline(shape), ..probe.clone() });
        }
        // They come first, so that the names of only one key take memory.
        while let Some(part) = parts.pop() {
            self.waiting.push_front(Probe { part, ..probe.clone() });
        }
    }
}

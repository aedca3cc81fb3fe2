//! What the clients know about each element, and whether first-in, first-out queues explain it.
//! Every reply has the log index of its command, so no search for an order is needed.

use super::QUEUES;
use crate::checks::{Checked, violation};

/// The number of an element, which is also its text.
pub(super) type Element = usize;

const CHECK: &str = "queues";

#[derive(Default)]
pub(super) struct Ledger {
    elements: Vec<Fate>,
    /// Queues in which an attempt has found nothing, each with the log index of that attempt.
    empty: Vec<(usize, u64)>,
    /// Number of attempts whose outcome no client knows. Each may have taken an element.
    abandoned: usize,
}

struct Fate {
    queue: usize,
    /// The log index of the push, if it was acknowledged.
    pushed_at: Option<u64>,
    is_refused: bool,
    taken_at: Option<u64>,
}

impl Ledger {
    pub(super) fn new_element(&mut self, queue: usize) -> Element {
        self.elements.push(Fate { queue, pushed_at: None, is_refused: false, taken_at: None });
        self.elements.len() - 1
    }

    pub(super) fn on_pushed(&mut self, element: Element, index: u64) {
        self.elements[element].pushed_at = Some(index);
    }

    pub(super) fn on_refused(&mut self, element: Element) {
        self.elements[element].is_refused = true;
    }

    pub(super) fn on_empty(&mut self, queues: &[usize], index: u64) {
        self.empty.extend(queues.iter().map(|queue| (*queue, index)));
    }

    pub(super) fn on_abandoned(&mut self) {
        self.abandoned += 1;
    }

    /// An element was found in one of these queues.
    pub(super) fn on_seen(&self, element: Element, queues: &[usize]) -> Checked {
        if self.elements.get(element).is_some_and(|fate| queues.contains(&fate.queue)) {
            return Ok(());
        }
        violation(CHECK, format!("element {element} was found in a queue to which no client pushed it"))
    }

    pub(super) fn on_taken(&mut self, element: Element, queues: &[usize], index: u64) -> Checked {
        self.on_seen(element, queues)?;
        match self.elements[element].taken_at.replace(index) {
            Some(other) => violation(CHECK, format!("element {element} was taken twice, at {other} and at {index}")),
            None => Ok(()),
        }
    }

    /// Checks all elements against the content of the queues. No attempt may be pending.
    pub(super) fn check(&self, contents: &[Vec<Element>]) -> Checked {
        for (queue, content) in contents.iter().enumerate() {
            content.iter().try_for_each(|element| self.on_seen(*element, &[queue]))?;
            self.check_queue(queue, content)?;
        }
        let is_lost = |(element, fate): &(Element, &Fate)| {
            fate.pushed_at.is_some() && fate.taken_at.is_none() && !contents[fate.queue].contains(element)
        };
        let lost: Vec<Element> = self.elements.iter().enumerate().filter(is_lost).map(|(element, _)| element).collect();
        if lost.len() > self.abandoned {
            let abandoned = self.abandoned;
            return violation(
                CHECK,
                format!("the elements {lost:?} are lost, but {abandoned} attempts were abandoned"),
            );
        }
        Ok(())
    }

    fn check_queue(&self, queue: usize, content: &[Element]) -> Checked {
        let name = QUEUES[queue];
        let of_queue = self.elements.iter().enumerate().filter(|(_, fate)| fate.queue == queue);
        let mut leaving: Vec<(u64, Element)> =
            of_queue.filter_map(|(element, fate)| Some((fate.taken_at?, element))).collect();
        leaving.sort_unstable();
        leaving.extend(content.iter().map(|element| (u64::MAX, *element)));
        let mut has_left = vec![false; self.elements.len()];
        let mut last_pushed_at = 0;
        for (taken_at, element) in leaving {
            let Fate { pushed_at, is_refused, .. } = self.elements[element];
            if std::mem::replace(&mut has_left[element], true) {
                return violation(CHECK, format!("{name} has element {element} a second time"));
            }
            if is_refused {
                return violation(CHECK, format!("{name} had element {element}, whose push was refused"));
            }
            let Some(pushed_at) = pushed_at else { continue };
            if pushed_at <= last_pushed_at || taken_at <= pushed_at {
                return violation(CHECK, format!("element {element} leaves {name} out of order"));
            }
            last_pushed_at = pushed_at;
            let overlooks = |(empty, index): &&(usize, u64)| *empty == queue && (pushed_at..taken_at).contains(index);
            if let Some((_, index)) = self.empty.iter().find(overlooks) {
                return violation(CHECK, format!("an attempt at {index} did not find element {element} in {name}"));
            }
        }
        Ok(())
    }
}

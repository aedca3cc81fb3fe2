//! What the clients know about each element, and whether first-in, first-out queues explain it. A return
//! is a write of its own, which puts an element at the front. Every write is known by its log index, so no
//! search for an order is needed.

use super::QUEUES;
use super::repeats::Delivery;
use super::word::{Element, Word};
use crate::checks::{Checked, violation};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const CHECK: &str = "queues";

/// A command of a client: the number of the client, and its round.
type ClientCommand = (usize, u64);

#[derive(Default)]
pub(super) struct Ledger {
    elements: Vec<Fate>,
    /// Queues in which an attempt has found nothing, each with the log index of that attempt.
    empty: Vec<(usize, u64)>,
    /// The commands of native clients that have ended without the outcome of their last attempt.
    abandoned: BTreeSet<ClientCommand>,
}

struct Fate {
    queue: usize,
    /// The log index of the push, if it was acknowledged.
    pushed_at: Option<u64>,
    is_refused: bool,
    /// By their log indexes.
    takes: BTreeMap<u64, Take>,
}

/// A write that has removed an element from its queue.
#[derive(Default)]
pub(super) struct Take {
    /// The log index of the write that has put the element back.
    pub(super) returned_at: Option<u64>,
    /// Set if a client has received the element.
    pub(super) delivery: Option<Delivery>,
    /// The command of a native client for which a node has sent the element.
    sent_for: Option<ClientCommand>,
}

/// What a write has done to a queue.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd)]
enum Event {
    Pushed(Element),
    Taken(Element),
    Returned(Element),
    FoundEmpty,
}

impl Fate {
    fn note_returns(&mut self, word: &Word) {
        for (taken_at, returned_at) in &word.undone {
            self.takes.entry(*taken_at).or_default().returned_at = Some(*returned_at);
        }
    }
}

impl Ledger {
    pub(super) fn new_element(&mut self, queue: usize) -> Element {
        self.elements.push(Fate { queue, pushed_at: None, is_refused: false, takes: BTreeMap::new() });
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

    pub(super) fn on_abandoned(&mut self, command: ClientCommand) {
        self.abandoned.insert(command);
    }

    /// An element was found in one of these queues.
    pub(super) fn on_seen(&self, element: Element, queues: &[usize]) -> Checked {
        if self.elements.get(element).is_some_and(|fate| queues.contains(&fate.queue)) {
            return Ok(());
        }
        violation(CHECK, format!("element {element} was found in a queue to which no client pushed it"))
    }

    /// A node has sent a native client the element that the entry `index` has taken.
    pub(super) fn on_sent_natively(&mut self, word: &Word, index: u64, command: ClientCommand) {
        if let Some(fate) = self.elements.get_mut(word.element) {
            fate.note_returns(word);
            fate.takes.entry(index).or_default().sent_for = Some(command);
        }
    }

    /// A client has received the element that the entry `index` has taken.
    pub(super) fn on_received(&mut self, word: &Word, queues: &[usize], index: u64, delivery: Delivery) -> Checked {
        self.on_seen(word.element, queues)?;
        let fate = &mut self.elements[word.element];
        fate.note_returns(word);
        match fate.takes.entry(index).or_default().delivery.replace(delivery) {
            Some(_) => violation(CHECK, format!("two commands got the reply of entry {index}")),
            None => Ok(()),
        }
    }

    /// Returns all known takes, each with its element and its log index.
    pub(super) fn takes(&self) -> impl Iterator<Item = (Element, u64, &Take)> {
        let fates = self.elements.iter().enumerate();
        fates.flat_map(|(element, fate)| fate.takes.iter().map(move |(index, take)| (element, *index, take)))
    }

    /// Checks all elements against the content of the queues. No attempt may be pending, and no return open.
    pub(super) fn check(&mut self, contents: &[Vec<Word>]) -> Checked {
        let mut queued = BTreeSet::new();
        for (queue, word) in contents.iter().enumerate().flat_map(|(queue, all)| all.iter().map(move |it| (queue, it)))
        {
            self.on_seen(word.element, &[queue])?;
            self.elements[word.element].note_returns(word);
            if !queued.insert(word.element) {
                return violation(CHECK, format!("{} has element {} twice", QUEUES[queue], word.element));
            }
        }

        let mut lost = Vec::new();
        for (element, fate) in self.elements.iter().enumerate() {
            let is_queued = queued.contains(&element);
            check_element(element, fate, is_queued)?;

            let is_abandoned = |take: &Take| take.sent_for.is_some_and(|command| self.abandoned.contains(&command));
            let is_settled = |take: &Take| take.delivery.is_some() || take.returned_at.is_none() && is_abandoned(take);
            if fate.pushed_at.is_some() && !is_queued && !fate.takes.values().any(is_settled) {
                lost.push(element);
            }
        }
        if !lost.is_empty() {
            return violation(CHECK, format!("the elements {lost:?} have reached no client, and are in no queue"));
        }

        contents.iter().enumerate().try_for_each(|(queue, content)| self.check_order(queue, content))
    }

    /// Repeats the writes of a queue in the order of the log. It leaves out the elements whose push, or
    /// whose departure, has no known index.
    fn check_order(&self, queue: usize, content: &[Word]) -> Checked {
        let empty = self.empty.iter().filter(|(empty, _)| *empty == queue);
        let mut events = Vec::from_iter(empty.map(|(_, index)| (*index, Event::FoundEmpty)));
        for (element, fate) in self.elements.iter().enumerate().filter(|(_, fate)| fate.queue == queue) {
            let is_known = !fate.takes.is_empty() || content.iter().any(|word| word.element == element);
            let Some(pushed_at) = fate.pushed_at.filter(|_| is_known) else { continue };
            events.push((pushed_at, Event::Pushed(element)));
            for (taken_at, take) in &fate.takes {
                events.push((*taken_at, Event::Taken(element)));
                events.extend(take.returned_at.map(|index| (index, Event::Returned(element))));
            }
        }
        events.sort_unstable();

        let name = QUEUES[queue];
        let mut model = VecDeque::new();
        for (index, event) in events {
            match (event, model.front().copied()) {
                (Event::Pushed(element), _) => model.push_back(element),
                (Event::Returned(element), _) => model.push_front(element),
                (Event::Taken(element), first) if first == Some(element) => drop(model.pop_front()),
                (Event::Taken(element), _) => {
                    return violation(CHECK, format!("element {element} leaves {name} out of order, at {index}"));
                }
                (Event::FoundEmpty, None) => {}
                (Event::FoundEmpty, Some(first)) => {
                    return violation(CHECK, format!("an attempt at {index} did not find element {first} in {name}"));
                }
            }
        }

        let elements = content.iter().map(|word| word.element);
        let acknowledged = VecDeque::from_iter(elements.filter(|element| self.elements[*element].pushed_at.is_some()));
        if acknowledged == model {
            return Ok(());
        }
        violation(CHECK, format!("{name} has the elements {acknowledged:?} instead of {model:?}"))
    }
}

/// Checks that an element was never in two places at once.
fn check_element(element: Element, fate: &Fate, is_queued: bool) -> Checked {
    if fate.is_refused && (is_queued || !fate.takes.is_empty()) {
        return violation(CHECK, format!("{} had element {element}, whose push was refused", QUEUES[fate.queue]));
    }
    let next_uses = fate.takes.keys().copied().skip(1).chain(is_queued.then_some(u64::MAX));
    for ((taken_at, take), next_use) in fate.takes.iter().zip(next_uses) {
        if take.returned_at.is_none_or(|returned_at| returned_at > next_use) {
            return violation(CHECK, format!("element {element} was taken at {taken_at}, but stayed in its queue"));
        }
    }
    Ok(())
}

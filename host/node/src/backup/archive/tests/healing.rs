//! Surveys of an archive that loses, changes and withholds objects, while its writers and their keys change.
//!
//! Whenever a survey finds no flaw, the newest entry is restored with the writer's key alone. After any
//! history, the remedies that the surveys name lead to such a survey.

use super::memory::Content;
use super::*;
use crate::backup::archive::readback::PROBES;
use outboard_raft::SplitMix64;

const STEPS: usize = 60;
/// The number of surveys in which a writer heals everything.
const ROUNDS_MAX: usize = 6;

struct World {
    random: SplitMix64,
    content: Arc<Mutex<Content>>,
    writer: ArchiveWriter,
    key: Option<u8>,
    /// The last committed index, and the last one that the nodes have compacted.
    committed: u64,
    compacted: u64,
    restored: usize,
}

fn start(content: &Arc<Mutex<Content>>, key: Option<u8>, nonce: u64) -> ArchiveWriter {
    let location = connect(content, |_| Fate::Served);
    let pace = Pace { merge: 3, batch_bytes: 200, ..Pace::of(&location) };
    let recipients = Vec::from_iter(key.map(|key| identity(key).public));
    ArchiveWriter::open_with(&location, CLUSTER, recipients, pace, nonce as u32).expect("opened")
}

impl World {
    fn step(&mut self) {
        match self.random.below(17) {
            0..5 => self.append(),
            5 => drop(self.writer.add_base(&base(self.committed)[..]).expect("stored")),
            6 => self.writer.tidy(point(self.committed.saturating_sub(30)).time_ms, drop).expect("tidied"),
            7 => {
                self.committed += self.random.below(2);
                self.compacted = self.committed;
                self.append();
            }
            8..10 => {
                self.key = self.key.map(|_| 1 + self.random.below(2) as u8);
                self.writer = start(&self.content, self.key, self.random.below(1 << 32));
                self.append();
            }
            10..13 => self.harm(),
            13 => self.withhold(),
            _ => drop(self.survey()),
        }
    }

    fn append(&mut self) {
        let after = self.writer.end().map(|end| end.index).filter(|end| *end >= self.compacted);
        let after = after.unwrap_or(self.committed);
        self.committed += 1 + self.random.below(4);
        append(&self.writer, after, self.committed);
    }

    fn harm(&mut self) {
        let objects = &mut locked(&self.content).objects;
        let mut any = || objects.iter().nth(self.random.below(objects.len().max(1) as u64) as usize);
        let (Some((name, bytes)), Some((_, other))) = (any(), any()) else { return };
        let (name, mut bytes, other) = (name.clone(), bytes.clone(), other.clone());
        let at = self.random.below(bytes.len().max(1) as u64) as usize;
        match self.random.below(9) {
            0 => return objects.clear(),
            1..5 => return drop(objects.remove(&name)),
            5 => bytes.truncate(at),
            6 => bytes = other,
            // A later version in `head` needs an operator, so the first bytes stay.
            _ => bytes.iter_mut().skip(at.max(17)).take(1).for_each(|byte| *byte ^= 1),
        }
        objects.insert(name, bytes);
    }

    /// Moves some objects to cold storage until the archive has healed. Their listing stays the same.
    fn withhold(&mut self) {
        self.heal();
        let names = Vec::from_iter(locked(&self.content).objects.keys().cloned());
        let cold = names.iter().filter(|name| !name.starts_with("head") && self.random.below(3) == 0);
        locked(&self.content).cold = cold.cloned().collect();
        // A survey probes only some of the objects.
        for _ in 0..names.len().div_ceil(PROBES) {
            self.writer.list().and_then(|listing| self.writer.read_back(&listing)).expect("the store works");
        }
        self.heal();
        locked(&self.content).cold.clear();
    }

    fn heal(&mut self) {
        // One base in four fails, so more rounds are allowed than a writer needs.
        let is_healed = (0..3 * ROUNDS_MAX).any(|_| {
            self.append();
            self.survey()
        });
        assert!(is_healed);
    }

    /// Surveys the archive and applies the remedies. Returns whether there was no flaw.
    fn survey(&mut self) -> bool {
        let writer = &self.writer;
        let verdict = match writer.list().and_then(|it| writer.read_back(&it).and_then(|()| writer.judge(&it))) {
            Err(ArchiveError::Gone) => return false,
            verdict => verdict.expect("the store works"),
        };
        if verdict.survey.flaw.is_none() {
            assert_eq!(verdict.survey.span.map(|span| span.last), Some(point(self.committed)));
            self.restore().expect("a sound archive is restored");
            self.restored += 1;
        }
        let holes = Vec::from_iter(verdict.holes.iter().filter(|hole| hole.after.index >= self.compacted));
        for hole in &holes {
            let log = (hole.after.index..self.committed).flat_map(|after| entries(after, after + 1));
            writer.mend(hole, &Vec::from_iter(log)[..]).expect("stored");
        }
        if holes.is_empty() && writer.needs_base(u64::MAX, verdict.base_min) && self.random.below(4) > 0 {
            writer.add_base(&base(self.committed)[..]).expect("stored");
        }
        verdict.survey.flaw.is_none()
    }

    fn restore(&self) -> Result<(), ArchiveError> {
        let keys = Vec::from_iter(self.key.map(identity));
        let archive = Archive::open(&connect(&self.content, |_| Fate::Served), keys.clone())?;
        let (base, log, until) = archive.plan(None)?;
        let first = base.verify(Some(&keys))?.index + 1;
        let entries = log.collect::<Result<Vec<_>, _>>()?.into_iter().flat_map(|piece| piece.entries);
        assert_eq!(until, self.committed);
        assert!(entries.eq((first..=until).map(|index| entry(index, point(index).time_ms))));
        Ok(())
    }
}

fn run(seed: u64) -> usize {
    let content = Arc::default();
    let key = seed.is_multiple_of(2).then_some(1);
    let writer = start(&content, key, 0);
    let random = SplitMix64::new(SplitMix64::mix(seed));
    let mut world = World { random, content, writer, key, committed: 10, compacted: 0, restored: 0 };
    world.append();
    (0..STEPS).for_each(|_| world.step());
    world.heal();
    world.restored
}

#[test]
fn an_archive_without_a_flaw_is_restored_and_every_flaw_heals() {
    let seeds = std::env::var("ARCHIVE_SEEDS").map_or(100, |count| count.parse().expect("a number"));
    let run = |seed| std::panic::catch_unwind(|| run(seed)).unwrap_or_else(|_| panic!("the seed {seed} has failed"));
    assert!((0..seeds).map(run).sum::<usize>() as u64 > 2 * seeds, "too few archives were sound");
}

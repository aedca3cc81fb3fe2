//! Followers and readers on a store that fails. Before any request, its client can be killed, or be
//! suspended while others work. The model is a function that gives each entry of each history.

use super::memory::{Content, Fate, connect};
use super::*;
use outboard_raft::SplitMix64;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

const STEPS: usize = 100;
/// How many clients can be suspended at once.
const DEPTH_MAX: usize = 2;
const KEEP_MS: u64 = 25_000;

/// The last index that a history shares with the first one.
type History = u64;
const FIRST: History = u64::MAX;

/// All histories have the same terms, as copies of a data directory have.
fn logged(history: History, index: u64) -> Logged {
    entry(index, index * 1_000 + if index > history { history } else { 0 })
}

struct Follower {
    writer: ArchiveWriter,
    history: History,
    /// Whether its threads for the log, the bases and the upkeep are in a call.
    is_busy: [AtomicBool; 3],
    /// Whether one thread is writing the head, for which the others would wait.
    is_blocked: Arc<AtomicBool>,
}

#[derive(Default)]
struct Model {
    /// The last committed index, and the last one that the nodes have compacted.
    committed: u64,
    compacted: u64,
    /// The entries and the bases that a follower has reported as stored.
    reported: Vec<std::ops::RangeInclusive<u64>>,
    bases: Vec<u64>,
    followers: Vec<Arc<Follower>>,
    steps: usize,
    depth: usize,
    is_calm: bool,
    /// Number of moments that were restored and compared.
    restored: usize,
}

struct World {
    /// With several histories, or with vandalism, the archive may be damaged. It must never be wrong.
    has_forks: bool,
    is_vandalized: bool,
    keys: Vec<Identity>,
    random: Mutex<SplitMix64>,
    content: Arc<Mutex<Content>>,
    model: Mutex<Model>,
}

impl World {
    fn below(&self, limit: u64) -> u64 {
        locked(&self.random).below(limit)
    }

    fn model(&self) -> MutexGuard<'_, Model> {
        locked(&self.model)
    }

    fn is_safe(&self) -> bool {
        !self.has_forks && !self.is_vandalized
    }

    fn connect(self: &Arc<Self>, rarity: u64, is_blocked: Arc<AtomicBool>) -> Location {
        let (world, is_killed) = (Arc::downgrade(self), AtomicBool::new(false));
        connect(&self.content, move |is_head| {
            let world = world.upgrade().expect("the world outlives its clients");
            let dice = if world.model().is_calm { u64::MAX } else { world.below(rarity) };
            is_killed.fetch_or(dice == 0, Relaxed);
            match dice {
                _ if is_killed.load(Relaxed) => return Fate::Refused,
                1..3 => return Fate::Refused,
                3..6 => return Fate::AnswerLost,
                6..12 if world.model().depth < DEPTH_MAX => {
                    world.model().depth += 1;
                    is_blocked.store(is_head, Relaxed);
                    (0..1 << world.below(5)).for_each(|_| world.step());
                    world.model().depth -= 1;
                    is_blocked.store(false, Relaxed);
                }
                _ => {}
            }
            Fate::Served
        })
    }

    fn step(self: &Arc<Self>) {
        self.model().steps += 1;
        if self.model().steps > STEPS {
            return;
        }
        let (dice, age) = (self.below(24), self.below(6).saturating_sub(3) as usize);
        let follower = self.model().followers.iter().nth_back(age).cloned();
        let result = match (dice, follower) {
            (0..2, _) | (_, None) => self.start().map(drop),
            (2, _) => self.read(),
            (3, _) => return self.disturb(),
            (4..16, Some(follower)) => self.work(&follower, 0),
            (16..19, Some(follower)) => self.work(&follower, 1),
            (_, Some(follower)) => self.work(&follower, 2),
        };
        if let Err(error) = result {
            let is_expected = matches!(error, ArchiveError::Store(_) | ArchiveError::Locked | ArchiveError::Gone);
            assert!(is_expected || !self.is_safe(), "{error}");
        }
    }

    fn start(self: &Arc<Self>) -> Result<Arc<Follower>, ArchiveError> {
        let pause = || [Duration::ZERO, Duration::MAX][self.below(2) as usize];
        let pace = Pace { segment: pause(), head: pause(), merge: 3, batch_bytes: format::BATCH_BYTES };
        let recipients = Vec::from_iter(self.keys.get(self.below(2) as usize).map(|key| key.public));
        let is_blocked = Arc::<AtomicBool>::default();
        let location = self.connect(100 << self.below(3), is_blocked.clone());
        let writer = ArchiveWriter::open_with(&location, CLUSTER, recipients, pace, self.below(1 << 32) as u32)?;
        let history = writer.end().filter(|_| self.has_forks && self.below(2) == 0).map_or(FIRST, |end| end.index);
        let follower = Arc::new(Follower { writer, history, is_busy: Default::default(), is_blocked });
        self.model().followers.push(follower.clone());
        Ok(follower)
    }

    fn work(&self, follower: &Follower, thread: usize) -> Result<(), ArchiveError> {
        if follower.is_blocked.load(Relaxed) || follower.is_busy[thread].swap(true, Relaxed) {
            return Ok(());
        }
        let (writer, now) = (&follower.writer, logged(follower.history, self.model().committed).point());
        let result = match thread {
            0 if writer.has_unstored() && self.below(2) == 0 => writer.retry(),
            0 => self.append(follower),
            1 if !writer.needs_base(15_000, 0) => Ok(()),
            1 => writer.add_base(&base_of(CLUSTER, now)[..]).map(|_| self.model().bases.push(now.index)),
            _ => writer.tidy(now.time_ms.saturating_sub(KEEP_MS), drop),
        };
        follower.is_busy[thread].store(false, Relaxed);
        result
    }

    fn append(&self, Follower { writer, history, .. }: &Follower) -> Result<(), ArchiveError> {
        let mut model = self.model();
        let kept = [writer.overlap(), writer.end()].into_iter().flatten().find(|at| at.index >= model.compacted);
        let mut after = kept.unwrap_or(logged(*history, model.committed).point());
        // Without an overlap, only the term or the hash chain of a replay shows a fork.
        if kept == writer.end() && after != logged(*history, after.index).point() {
            return Err(ArchiveError::OtherHistory(after.index));
        }
        model.committed += 1 + self.below(6);
        let mut log = Vec::new();
        // A node can fail before it has sent everything.
        while after.index < model.committed && (model.is_calm || self.below(8) > 0) {
            let indexes = after.index + 1..=model.committed.min(after.index + 1 + self.below(3));
            let entries = indexes.map(|index| logged(*history, index)).collect();
            let piece = Entries { after, entries, engine: None, chain: None };
            log.extend_from_slice(&piece.to_piece());
            after = piece.last();
        }
        drop(model);
        let mut first = None;
        let result = writer.append_log(&log[..], |began| first = Some(began.after.index + 1));
        self.model().reported.extend(first.zip(writer.end()).map(|(first, last)| first..=last.index));
        result
    }

    /// Lets a failed write take effect, compacts the nodes' logs, or harms an object.
    fn disturb(&self) {
        let Content { objects, delayed, .. } = &mut *locked(&self.content);
        objects.extend(delayed.pop());
        if !self.has_forks && self.below(3) == 0 {
            let mut model = self.model();
            model.committed += self.below(3);
            model.compacted = model.committed;
        }
        if self.is_vandalized && !objects.is_empty() {
            let [one, other] = [(); 2].map(|()| self.below(objects.len() as u64) as usize);
            let name = objects.keys().nth(one).cloned().expect("in range");
            let bytes = objects.values().nth(other).cloned().expect("in range");
            match self.below(3) {
                0 => objects.remove(&name),
                1 => objects.insert(name, bytes),
                _ => objects.insert(name.clone(), objects[&name][..objects[&name].len() / 2].to_vec()),
            };
        }
    }

    /// Verifies the archive, and restores some moments as far as that needs no engine.
    fn read(self: &Arc<Self>) -> Result<(), ArchiveError> {
        let reported = self.model().reported.clone();
        let bases = self.model().bases.clone();
        if bases.is_empty() {
            return Ok(());
        }
        let mut archive = Archive::open(&self.connect(1_000, Arc::default()), self.keys.clone())?;
        let Verified { spans, flaws, .. } = archive.verify([Depth::Content, Depth::Hashes][self.below(2) as usize])?;
        if self.is_safe() {
            assert!(flaws.iter().all(|flaw| matches!(flaw, Flaw::Gap { .. })), "{flaws:?}");
            let oldest = self.model().committed.saturating_sub(KEEP_MS / 1_000);
            for base in bases {
                let promised = (base..).take_while(|at| *at == base || reported.iter().any(|it| it.contains(at)));
                for index in promised.filter(|index| *index >= oldest) {
                    let has = |span: &Span| (span.first.index..=span.last.index).contains(&index);
                    assert!(spans.iter().any(has), "{index} is not in {spans:?}");
                }
            }
        }
        // As in the program, a restore has its own listing.
        let archive = Archive::open(&archive.catalog.location, self.keys.clone())?;
        for Span { first, last } in spans {
            let index = first.index + self.below(last.index - first.index + 1);
            let restored = [last.index, index].into_iter().try_for_each(|index| self.restore(&archive, index));
            if matches!(restored, Err(ArchiveError::TooEarly)) && index + KEEP_MS / 1_000 < self.model().committed {
                continue;
            }
            restored?;
            if self.is_safe() && index < last.index {
                assert_eq!(archive.index_at(index * 1_000 + 500)?, index);
            }
        }
        Ok(())
    }

    fn restore(&self, archive: &Archive, index: u64) -> Result<(), ArchiveError> {
        let (base, mut log, _) = archive.plan(Some(index))?;
        let (at, mut entries) = (base.verify(Some(&self.keys))?, Vec::new());
        while at.index + (entries.len() as u64) < index {
            entries.extend(log.next().expect("the plan has found the entry")?.entries);
        }
        let is_of = |history| {
            logged(history, at.index).point() == at
                && entries.iter().zip(at.index + 1..).all(|(entry, index)| *entry == logged(history, index))
        };
        let is_right = self.model().followers.iter().map(|follower| follower.history).any(is_of);
        assert!(is_right, "the moment {index} is of no history: {at:?} {entries:?}");
        self.model().restored += 1;
        Ok(())
    }
}

fn run(seed: u64) -> usize {
    let world = Arc::new(World {
        has_forks: seed % 4 == 2,
        is_vandalized: seed % 4 == 3,
        keys: if seed.is_multiple_of(5) { vec![identity(1), identity(2)] } else { Vec::new() },
        random: Mutex::new(SplitMix64::new(SplitMix64::mix(seed))),
        content: Arc::default(),
        model: Mutex::new(Model { committed: 10, ..Model::default() }),
    });
    let strangers = ["headline".to_owned(), format!("other/{:020}.base", 1)];
    locked(&world.content).objects.extend(strangers.clone().map(|name| (name, Vec::new())));
    locked(&world.content).uploads.extend(strangers.clone());
    while world.model().steps < STEPS {
        world.step();
    }
    world.model().is_calm = true;
    let finish = || {
        world.read()?;
        let successor = world.start()?;
        (0..3).try_for_each(|thread| world.work(&successor, thread))?;
        world.read()
    };
    let finished = finish();
    if world.is_safe() {
        finished.expect("a successor needs no help");
        let content = locked(&world.content);
        assert!(strangers.iter().all(|name| content.objects.contains_key(name)));
        assert_eq!(content.uploads, strangers.into());
    }
    world.model().restored
}

#[test]
fn an_archive_keeps_what_was_reported_and_never_restores_wrongly() {
    let seeds = std::env::var("ARCHIVE_SEEDS").map_or(100, |count| count.parse().expect("a number"));
    let run = |seed| std::panic::catch_unwind(|| run(seed)).unwrap_or_else(|_| panic!("the seed {seed} has failed"));
    assert!((0..seeds).map(run).sum::<usize>() as u64 > 3 * seeds, "too few moments were restored");
}

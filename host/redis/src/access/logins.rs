//! Password checks. A check deliberately costs tens of milliseconds of CPU time, so anybody can
//! request more checks than the node can carry out.
//!
//! One thread checks one password at a time. It serves the source address with the fewest wrong
//! passwords first, and among those the one that was served least recently. Many clients can share an
//! address, so only its *suspects* pay for its failures: the connections and the names that have had a
//! wrong password. They go last, and after each failure they wait longer, in proportion to the cost of
//! a check. Every other turn goes to the newest of the best passwords, and the rest to the oldest that
//! may be checked. So neither a full queue nor a steady stream holds up a login for good.
//!
//! Checked passwords are remembered as keyed hashes (BLAKE3, with a key that never leaves this
//! process). A client that reconnects is thus logged in at once, even during an attack. A client that
//! repeats an old password is not guessing: it gets its error after a delay, and holds up nobody.

use super::directory::{Directory, Proof};
use super::passwords::random;
use super::source::Source;
use outboard_wire::limits::redis::{LOGIN_PAUSE_FACTOR_MAX, LOGINS_WAITING_MAX};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, Once};
use std::time::{Duration, Instant};

/// Why a lock or a condition variable cannot be poisoned.
const NO_PANIC: &str = "no code panics while it holds the lock on the logins";

/// Maximum number of wrong passwords that are remembered, and of the suspect names of one address.
/// With that many, all its names are suspect.
const WRONG_PASSWORDS_MAX: usize = 4_096;
const SUSPECT_NAMES_MAX: usize = 256;
/// The failures of an address are forgotten when it has had none for this long.
const FORGET_AFTER: Duration = Duration::from_secs(60);
/// Each repetition of a wrong password delays its error by this much more, up to the second value.
const REPEAT_DELAY: Duration = Duration::from_millis(100);
const REPEAT_DELAY_MAX: Duration = Duration::from_secs(1);

/// The result of a login.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum LoginOutcome {
    /// The password was correct when it was checked.
    Right(Proof),
    /// The same, but no leader has confirmed the users.
    Unconfirmed(Proof),
    /// The name or the password is wrong.
    Wrong,
    /// Too many other logins are waiting.
    Busy,
}

/// A password that waits to be checked.
pub(crate) struct Check {
    /// The ID of the connection.
    pub(crate) connection: u64,
    /// The number of its wrong passwords since its last login.
    pub(crate) failures: u32,
    pub(crate) name: Vec<u8>,
    pub(crate) password: Vec<u8>,
    pub(crate) users: Arc<Directory>,
    /// Gets the result, on any thread.
    pub(crate) answer: Box<dyn FnOnce(LoginOutcome) + Send>,
}

/// Handle of the thread that checks passwords. The thread ends when this is dropped.
pub(crate) struct Logins {
    checker: Arc<Checker>,
    /// The thread starts with the first check.
    start: Once,
}

struct Checker {
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    queue: Queue,
    checked_passwords: CheckedPasswords,
    /// Repeated wrong passwords, each with the time of its error.
    repeated: Vec<(Instant, Check)>,
    is_over: bool,
}

impl Logins {
    pub(crate) fn new() -> Logins {
        let checked_passwords = CheckedPasswords::default();
        let state =
            Mutex::new(State { queue: Queue::default(), checked_passwords, repeated: Vec::new(), is_over: false });
        Logins { checker: Arc::new(Checker { state, changed: Condvar::new() }), start: Once::new() }
    }

    /// Requests a password check.
    pub(crate) fn check(&self, source: Source, check: Check) {
        let mut state = self.checker.lock();
        if let Some(proof) = state.checked_passwords.find(&check.users, &check.name, &check.password) {
            drop(state);
            return (check.answer)(LoginOutcome::Right(proof));
        }
        self.start.call_once(|| {
            let worker = self.checker.clone();
            let thread = std::thread::Builder::new().name("redis-logins".to_owned());
            thread.spawn(move || worker.run()).expect("the system can start a thread");
        });
        let refused = state.delay_if_repeated(check).and_then(|check| state.queue.push(source, check));
        drop(state);
        self.checker.changed.notify_one();
        if let Some(refused) = refused {
            (refused.answer)(LoginOutcome::Busy);
        }
    }

    /// Forgets the passwords that these users no longer have.
    pub(crate) fn keep_to(&self, users: &Directory) {
        self.checker.lock().checked_passwords.by_name.retain(|name, known| {
            known.retain(|(_, proof)| users.admit(name, *proof).is_some());
            !known.is_empty()
        });
    }

    /// Removes the checks of a connection that has ended.
    pub(crate) fn cancel(&self, source: Source, connection: u64) {
        let mut state = self.checker.lock();
        state.queue.cancel(source, connection);
        state.repeated.retain(|(_, check)| check.connection != connection);
    }
}

impl Drop for Logins {
    fn drop(&mut self) {
        self.checker.lock().is_over = true;
        self.checker.changed.notify_one();
    }
}

impl State {
    /// Keeps a password that is known to be wrong until its error is due. Returns any other.
    fn delay_if_repeated(&mut self, check: Check) -> Option<Check> {
        let hash = self.checked_passwords.hash_of_wrong(&check);
        match self.checked_passwords.wrong.get_mut(&hash) {
            Some(repeats) if self.repeated.len() < LOGINS_WAITING_MAX => {
                *repeats = repeats.saturating_add(1);
                self.repeated
                    .push((Instant::now() + REPEAT_DELAY.saturating_mul(*repeats).min(REPEAT_DELAY_MAX), check));
                None
            }
            Some(_) | None => Some(check),
        }
    }
}

impl Checker {
    fn run(&self) {
        while let Some((source, check)) = self.next() {
            let began = Instant::now();
            // Another connection may have had the same password checked in the meantime.
            let known = self.lock().checked_passwords.find(&check.users, &check.name, &check.password);
            let proof = known.or_else(|| check.users.verify(&check.name, &check.password));
            let now = Instant::now();
            let mut state = self.lock();
            match (known, proof) {
                (None, Some(proof)) => state.checked_passwords.add(&check.users, &check.name, &check.password, proof),
                (_, None) => state.checked_passwords.add_wrong(&check),
                (Some(_), Some(_)) => {}
            }
            state.queue.on_checked(source, &check.name, proof.is_some(), now - began, now);
            drop(state);
            (check.answer)(proof.map_or(LoginOutcome::Wrong, LoginOutcome::Right));
        }
    }

    /// Waits for the next password that needs a check, and answers the repeated ones meanwhile.
    /// Returns `None` when the listener has ended.
    fn next(&self) -> Option<(Source, Check)> {
        let mut state = self.lock();
        while !state.is_over {
            let now = Instant::now();
            let due: Vec<_> = state.repeated.extract_if(.., |(time, _)| *time <= now).collect();
            if !due.is_empty() {
                drop(state);
                due.into_iter().for_each(|(_, check)| (check.answer)(LoginOutcome::Wrong));
                state = self.lock();
                continue;
            }
            let next_check = match state.queue.pop(now) {
                Next::Check(source, check) => match state.delay_if_repeated(check) {
                    Some(check) => return Some((source, check)),
                    None => continue,
                },
                Next::At(time) => Some(time),
                Next::Never => None,
            };
            state = match state.repeated.iter().map(|(time, _)| *time).chain(next_check).min() {
                Some(time) => self.changed.wait_timeout(state, time.saturating_duration_since(now)).expect(NO_PANIC).0,
                None => self.changed.wait(state).expect(NO_PANIC),
            };
        }
        None
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect(NO_PANIC)
    }
}

/// Decides whose password is checked next.
#[derive(Default)]
struct Queue {
    /// Sources with waiting passwords, or with recent failures.
    sources: BTreeMap<Source, Waiting>,
    waiting: usize,
    served: u64,
}

#[derive(Default)]
struct Waiting {
    /// Waiting passwords, the newest last, each with a hash of its name.
    checks: Vec<(NameHash, Check)>,
    /// Number of wrong passwords since it has had no suspect names.
    failures: u32,
    /// The names whose last password was wrong.
    suspects: BTreeSet<NameHash>,
    /// When the source was last served, as a number that only grows.
    served: u64,
    takes_newest: bool,
    /// Whether the last password was that of a suspect.
    was_suspect: bool,
    /// After a wrong password: the times before which no password is checked, and none of a suspect.
    paused_until: Option<[Instant; 2]>,
}

type NameHash = [u8; 32];

impl Waiting {
    /// Orders its passwords. One that is not of a suspect has the lowest rank.
    fn rank(&self, (name, check): &(NameHash, Check)) -> (u32, bool) {
        (check.failures, self.suspects.contains(name) || self.suspects.len() >= SUSPECT_NAMES_MAX)
    }

    /// Returns when its next password can be checked, if it has one.
    fn ready_at(&self, now: Instant) -> Option<Instant> {
        let is_suspect = self.checks.iter().map(|it| self.is_suspect(it)).min()?;
        Some(self.paused_until.map_or(now, |[all, suspects]| if is_suspect { all.max(suspects) } else { all }))
    }

    fn take(&mut self, now: Instant) -> Option<Check> {
        let best = self.checks.iter().map(|it| self.rank(it)).min()?;
        let takes_any = !self.takes_newest && self.paused_until.is_none_or(|[_, suspects]| suspects <= now);
        let mut places = (0..self.checks.len()).filter(|place| takes_any || self.rank(&self.checks[*place]) == best);
        let place = if self.takes_newest { places.next_back() } else { places.next() }?;
        (self.takes_newest, self.was_suspect) = (!self.takes_newest, self.is_suspect(&self.checks[place]));
        Some(self.checks.remove(place).1)
    }

    fn is_suspect(&self, check: &(NameHash, Check)) -> bool {
        self.rank(check) != (0, false)
    }
}

enum Next {
    Check(Source, Check),
    /// Nothing can be checked before this time.
    At(Instant),
    /// No password is waiting.
    Never,
}

impl Queue {
    /// Adds a password. If there are too many, removes and returns the oldest one of the source
    /// that has the most.
    fn push(&mut self, source: Source, check: Check) -> Option<Check> {
        self.sources.entry(source).or_default().checks.push((blake3::hash(&check.name).into(), check));
        self.waiting += 1;
        if self.waiting <= LOGINS_WAITING_MAX {
            return None;
        }
        let busiest = self.sources.values_mut().max_by_key(|waiting| waiting.checks.len())?;
        self.waiting -= 1;
        Some(busiest.checks.remove(0).1)
    }

    fn cancel(&mut self, source: Source, connection: u64) {
        if let Some(waiting) = self.sources.get_mut(&source) {
            let before = waiting.checks.len();
            waiting.checks.retain(|(_, check)| check.connection != connection);
            self.waiting -= before - waiting.checks.len();
        }
    }

    fn pop(&mut self, now: Instant) -> Next {
        let has_failed = |waiting: &Waiting| waiting.paused_until.is_some_and(|[last, _]| last + FORGET_AFTER > now);
        self.sources.retain(|_, waiting| !waiting.checks.is_empty() || has_failed(waiting));
        let ready =
            self.sources.iter_mut().filter(|(_, waiting)| waiting.ready_at(now).is_some_and(|time| time <= now));
        if let Some((source, waiting)) = ready.min_by_key(|(_, waiting)| (waiting.failures, waiting.served)) {
            self.served += 1;
            self.waiting -= 1;
            waiting.served = self.served;
            return Next::Check(*source, waiting.take(now).expect("the source has a waiting password"));
        }
        self.sources.values().filter_map(|waiting| waiting.ready_at(now)).min().map_or(Next::Never, Next::At)
    }

    /// Records the result and the duration of a check.
    fn on_checked(&mut self, source: Source, name: &[u8], is_right: bool, took: Duration, now: Instant) {
        let (waiting, name) = (self.sources.entry(source).or_default(), blake3::hash(name).into());
        if is_right {
            waiting.suspects.remove::<NameHash>(&name);
            if waiting.suspects.is_empty() {
                (waiting.failures, waiting.paused_until) = (0, None);
            }
            return;
        }
        // Suspects that wait already are not put off by the failures of others.
        let has_queue = !waiting.was_suspect && waiting.checks.iter().any(|it| waiting.is_suspect(it));
        let promised = waiting.paused_until.filter(|_| has_queue).map(|[_, suspects]| suspects);
        if waiting.suspects.len() < SUSPECT_NAMES_MAX {
            waiting.suspects.insert(name);
        }
        waiting.failures = waiting.failures.saturating_add(1);
        let pause = took * waiting.failures.min(LOGIN_PAUSE_FACTOR_MAX);
        waiting.paused_until = Some([now + took, promised.unwrap_or(now + pause)]);
    }
}

/// The passwords that were checked, as keyed hashes.
struct CheckedPasswords {
    key: [u8; blake3::KEY_LEN],
    /// The correct ones of each user.
    by_name: BTreeMap<Vec<u8>, Vec<(blake3::Hash, Proof)>>,
    /// How often each wrong one was repeated.
    wrong: BTreeMap<[u8; 32], u32>,
}

impl Default for CheckedPasswords {
    fn default() -> CheckedPasswords {
        CheckedPasswords { key: random(), by_name: BTreeMap::new(), wrong: BTreeMap::new() }
    }
}

impl CheckedPasswords {
    /// Returns the proof if the password is right without a check.
    fn find(&self, users: &Directory, name: &[u8], password: &[u8]) -> Option<Proof> {
        let hash = self.hash(users, name, password).finalize();
        // `blake3::Hash` compares in constant time.
        let known = self.by_name.get(name).into_iter().flatten().filter(|(known, _)| *known == hash);
        known.map(|(_, proof)| *proof).chain([Proof::Any]).find(|proof| users.admit(name, *proof).is_some())
    }

    fn add(&mut self, users: &Directory, name: &[u8], password: &[u8], proof: Proof) {
        let hash = self.hash(users, name, password).finalize();
        self.by_name.entry(name.to_vec()).or_default().push((hash, proof));
    }

    /// Hashes a login with the passwords that were removed from its user's line. Only a new check
    /// tells whether it is one of those.
    fn hash(&self, users: &Directory, name: &[u8], password: &[u8]) -> blake3::Hasher {
        let mut hasher = blake3::Hasher::new_keyed(&self.key);
        let removed = users.get(name).into_iter().flat_map(|user| user.removed_passwords());
        for part in [name, password].into_iter().chain(removed.map(|it| it.text.as_bytes())) {
            hasher.update(&part.len().to_le_bytes()).update(part);
        }
        hasher
    }

    /// Hashes a login with all that decides it, so that a change of its user makes it a new one.
    fn hash_of_wrong(&self, Check { name, password, users, .. }: &Check) -> [u8; 32] {
        let mut hasher = self.hash(users, name, password);
        for known in users.get(name).filter(|user| user.is_on).iter().flat_map(|user| &user.passwords) {
            hasher.update(known.text.as_bytes());
        }
        hasher.finalize().into()
    }

    fn add_wrong(&mut self, check: &Check) {
        if self.wrong.len() >= WRONG_PASSWORDS_MAX {
            self.wrong.clear();
        }
        self.wrong.insert(self.hash_of_wrong(check), 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::users::Users;
    use crate::access::users::tests::line;

    const CROWD: Source = Source::V4([10, 0, 0, 1]);
    const OTHER: Source = Source::V4([10, 0, 0, 2]);
    const TOOK: Duration = Duration::from_millis(30);

    fn check(connection: u64) -> Check {
        let users = Arc::new(Directory::new(Users::no_login(), false));
        Check { connection, failures: 0, name: Vec::new(), password: Vec::new(), users, answer: Box::new(drop) }
    }

    /// Returns the connection that is served next.
    fn next(queue: &mut Queue, now: Instant) -> Option<(Source, u64)> {
        match queue.pop(now) {
            Next::Check(source, check) => Some((source, check.connection)),
            Next::At(_) | Next::Never => None,
        }
    }

    #[test]
    fn a_login_from_another_address_is_checked_next_even_if_one_address_has_many() {
        let mut queue = Queue::default();
        let now = Instant::now();
        for connection in 0..400 {
            assert!(queue.push(CROWD, check(connection)).is_none());
        }
        assert_eq!([next(&mut queue, now), next(&mut queue, now)], [Some((CROWD, 0)), Some((CROWD, 399))]);
        queue.push(OTHER, check(1_000));
        queue.on_checked(CROWD, b"", false, TOOK, now);
        assert_eq!(next(&mut queue, now), Some((OTHER, 1_000)));
    }

    #[test]
    fn each_wrong_password_in_a_row_makes_the_next_one_from_its_address_wait_longer() {
        let mut queue = Queue::default();
        let mut now = Instant::now();
        for failures in 1..=2 * LOGIN_PAUSE_FACTOR_MAX {
            queue.push(CROWD, check(1));
            assert_eq!(next(&mut queue, now), Some((CROWD, 1)));
            queue.on_checked(CROWD, b"", false, TOOK, now);
            queue.push(CROWD, check(2));
            let pause = TOOK * failures.min(LOGIN_PAUSE_FACTOR_MAX);
            let Next::At(time) = queue.pop(now) else { panic!("no pause after {failures} failures") };
            assert_eq!(time, now + pause);
            now = time;
            assert_eq!(next(&mut queue, now), Some((CROWD, 2)));
        }
        queue.on_checked(CROWD, b"", true, TOOK, now);
        queue.push(CROWD, check(3));
        assert_eq!(next(&mut queue, now), Some((CROWD, 3)), "a correct password ends the pause");
        assert!(matches!(queue.pop(now), Next::Never) && queue.sources.is_empty());
    }

    #[test]
    fn guesses_hold_up_neither_another_name_nor_a_new_connection_of_their_address() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        let login = |connection, failures, name: &str| Check { failures, name: name.into(), ..check(connection) };
        (0..20).for_each(|_| queue.on_checked(CROWD, b"ana", false, TOOK, now));
        (0..20).for_each(|connection| drop(queue.push(CROWD, login(connection, 5, "ana"))));
        queue.push(CROWD, login(20, 0, "ana"));
        queue.push(CROWD, login(21, 0, "bob"));
        assert_eq!(next(&mut queue, now + TOOK), Some((CROWD, 21)));
        queue.on_checked(CROWD, b"bob", true, TOOK, now + TOOK);
        assert_eq!(next(&mut queue, now + 19 * TOOK), None, "the login of another user does not end the pause");
        assert_eq!(next(&mut queue, now + 20 * TOOK), Some((CROWD, 20)));
    }

    /// Lets a guesser fail for ten minutes, with a new connection each time. It waits for each answer,
    /// and then for a pause. Returns how often it has guessed, and when connection 0 was served.
    fn guess(name: impl Fn(u64) -> String, pause: Duration) -> (u64, Option<Duration>) {
        let (mut queue, began) = (Queue::default(), Instant::now());
        let (mut now, mut guesses, mut served) = (began, 1, None);
        queue.push(CROWD, Check { name: name(1).into(), ..check(1) });
        while now < began + 10 * FORGET_AFTER {
            match queue.pop(now) {
                Next::At(time) => now = time,
                Next::Never => unreachable!("the guesser always waits"),
                Next::Check(_, check) if check.connection == 0 => served = Some(now - began),
                Next::Check(_, wrong) => {
                    queue.on_checked(CROWD, &wrong.name, false, TOOK, now + TOOK);
                    (now, guesses) = (now + TOOK + pause, guesses + 1);
                    assert!(served.is_none() || matches!(queue.pop(now), Next::Never));
                    queue.push(CROWD, Check { name: name(guesses).into(), ..check(guesses) });
                    if guesses == 40 {
                        queue.push(CROWD, Check { failures: 1, ..check(0) });
                    }
                }
            }
        }
        (guesses, served)
    }

    #[test]
    fn no_pattern_of_guesses_is_fast_or_starves_a_client_that_has_mistyped() {
        let slow = (10 * FORGET_AFTER).div_duration_f32(TOOK * LOGIN_PAUSE_FACTOR_MAX) as u64;
        for names in [1, 7, 300, u64::MAX] {
            for pause in [0, 1, 2, 20].map(|checks| checks * TOOK) {
                let (guesses, served) = guess(|number| (number % names).to_string(), pause);
                assert!(guesses < slow + 2 * SUSPECT_NAMES_MAX as u64, "{guesses} with {names} names, {pause:?}");
                assert!(served.is_some_and(|time| time < 45 * TOOK * LOGIN_PAUSE_FACTOR_MAX), "{names}, {pause:?}");
            }
        }
    }

    #[test]
    fn a_wrong_password_is_checked_once_until_its_user_changes() {
        let users =
            |password| Arc::new(Directory::new(Users::parse(&line("ana", password)).expect("well-formed"), false));
        let login = |password: &str, users| Check { name: "ana".into(), password: password.into(), users, ..check(1) };
        let logins = Logins::new();
        let mut state = logins.checker.lock();
        state.checked_passwords.add_wrong(&login("next", users("now")));
        let again = [login("next", users("now")), login("other", users("now")), login("next", users("next"))];
        assert_eq!(again.map(|login| state.delay_if_repeated(login).is_some()), [false, true, true]);
        assert_eq!(state.repeated.len(), 1);
    }

    #[test]
    fn at_the_limit_the_busiest_address_gives_up_its_oldest_password() {
        let mut queue = Queue::default();
        queue.push(OTHER, check(1_000_000));
        for connection in 1..LOGINS_WAITING_MAX as u64 {
            assert!(queue.push(CROWD, check(connection)).is_none());
        }
        let refused = queue.push(OTHER, check(1_000_001)).expect("the queue is full");
        assert_eq!(refused.connection, 1);
        queue.cancel(CROWD, 2);
        assert!(queue.push(CROWD, check(3_000)).is_none(), "a connection that ended makes room");
    }

    #[test]
    fn a_right_password_is_remembered_while_its_user_has_it() {
        let users = |text: String| Directory::new(Users::parse(&text).expect("well-formed"), false);
        let before = users(format!("{}\n{}", line("ana", "secret"), line("bob", "secret")));
        let mut checked = CheckedPasswords::default();
        assert_eq!(checked.find(&before, b"ana", b"secret"), None);
        let proof = before.verify(b"ana", b"secret").expect("it is right");
        checked.add(&before, b"ana", b"secret", proof);
        assert_eq!(checked.find(&before, b"ana", b"secret"), Some(proof));
        assert_eq!([checked.find(&before, b"ana", b"secret2"), checked.find(&before, b"bob", b"secret")], [None; 2]);
        assert_eq!(checked.find(&users(line("ana", "other")), b"ana", b"secret"), None);
    }
}

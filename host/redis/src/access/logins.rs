//! Password checks. A check deliberately costs tens of milliseconds of CPU time, so anybody can
//! request more checks than the node can carry out.
//!
//! One thread checks one password at a time. It serves the source address with the fewest wrong
//! passwords in a row first, and among those the one that was served least recently. Of the
//! passwords from one address, it checks the newest first, so that an attacker who fills the queue
//! delays only itself. After each wrong password, the next one from the same address has to wait
//! longer, in proportion to the cost of a check.
//!
//! Correct passwords are remembered as keyed hashes (BLAKE3, with a key that never leaves this
//! process). A client that reconnects is thus logged in at once, even during an attack.

use super::directory::{Directory, Proof};
use super::passwords::random;
use super::source::Source;
use outboard_wire::limits::redis::{LOGIN_PAUSE_FACTOR_MAX, LOGINS_WAITING_MAX};
use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, Once};
use std::time::{Duration, Instant};

/// Why a lock or a condition variable cannot be poisoned.
const NO_PANIC: &str = "no code panics while it holds the lock on the logins";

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
    is_over: bool,
}

impl Logins {
    pub(crate) fn new() -> Logins {
        let checked_passwords = CheckedPasswords::default();
        let state = Mutex::new(State { queue: Queue::default(), checked_passwords, is_over: false });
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
        let refused = state.queue.push(source, check);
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
        self.checker.lock().queue.cancel(source, connection);
    }
}

impl Drop for Logins {
    fn drop(&mut self) {
        self.checker.lock().is_over = true;
        self.checker.changed.notify_one();
    }
}

impl Checker {
    fn run(&self) {
        while let Some((source, Check { name, password, users, answer, .. })) = self.next() {
            let began = Instant::now();
            // Another connection may have had the same password checked in the meantime.
            let known = self.lock().checked_passwords.find(&users, &name, &password);
            let proof = known.or_else(|| users.verify(&name, &password));
            let now = Instant::now();
            let mut state = self.lock();
            if let (None, Some(proof)) = (known, proof) {
                state.checked_passwords.add(&name, &password, proof);
            }
            state.queue.on_checked(source, proof.is_some(), now - began, now);
            drop(state);
            answer(proof.map_or(LoginOutcome::Wrong, LoginOutcome::Right));
        }
    }

    /// Waits for the next password. Returns `None` when the listener has ended.
    fn next(&self) -> Option<(Source, Check)> {
        let mut state = self.lock();
        loop {
            if state.is_over {
                return None;
            }
            let now = Instant::now();
            state = match state.queue.pop(now) {
                Next::Check(source, check) => return Some((source, check)),
                Next::At(time) => {
                    let pause = time.saturating_duration_since(now);
                    self.changed.wait_timeout(state, pause).expect(NO_PANIC).0
                }
                Next::Never => self.changed.wait(state).expect(NO_PANIC),
            };
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect(NO_PANIC)
    }
}

/// Decides whose password is checked next.
#[derive(Default)]
struct Queue {
    /// Sources with waiting passwords, or with a pause that has not ended.
    sources: BTreeMap<Source, Waiting>,
    waiting: usize,
    served: u64,
}

#[derive(Default)]
struct Waiting {
    /// Waiting passwords, the newest last.
    checks: Vec<Check>,
    /// Number of wrong passwords in a row.
    failures: u32,
    /// When the source was last served, as a number that only grows.
    served: u64,
    /// No password of this source is checked before this time.
    paused_until: Option<Instant>,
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
        self.sources.entry(source).or_default().checks.push(check);
        self.waiting += 1;
        if self.waiting <= LOGINS_WAITING_MAX {
            return None;
        }
        let busiest = self.sources.values_mut().max_by_key(|waiting| waiting.checks.len())?;
        self.waiting -= 1;
        Some(busiest.checks.remove(0))
    }

    fn cancel(&mut self, source: Source, connection: u64) {
        if let Some(waiting) = self.sources.get_mut(&source) {
            let before = waiting.checks.len();
            waiting.checks.retain(|check| check.connection != connection);
            self.waiting -= before - waiting.checks.len();
        }
    }

    fn pop(&mut self, now: Instant) -> Next {
        let is_paused = |waiting: &Waiting| waiting.paused_until.is_some_and(|until| until > now);
        self.sources.retain(|_, waiting| !waiting.checks.is_empty() || is_paused(waiting));
        let ready = self.sources.iter_mut().filter(|(_, waiting)| !waiting.checks.is_empty() && !is_paused(waiting));
        if let Some((source, waiting)) = ready.min_by_key(|(_, waiting)| (waiting.failures, waiting.served)) {
            self.served += 1;
            self.waiting -= 1;
            waiting.served = self.served;
            let check = waiting.checks.pop().expect("the source has a waiting password");
            return Next::Check(*source, check);
        }
        let paused = self.sources.values().filter(|waiting| !waiting.checks.is_empty());
        paused.filter_map(|waiting| waiting.paused_until).min().map_or(Next::Never, Next::At)
    }

    /// Records the result and the duration of a check.
    fn on_checked(&mut self, source: Source, is_right: bool, took: Duration, now: Instant) {
        let waiting = self.sources.entry(source).or_default();
        if is_right {
            waiting.failures = 0;
            waiting.paused_until = None;
        } else {
            waiting.failures += 1;
            waiting.paused_until = Some(now + took * waiting.failures.min(LOGIN_PAUSE_FACTOR_MAX));
        }
    }
}

/// The correct passwords of each user, as keyed hashes.
struct CheckedPasswords {
    key: [u8; blake3::KEY_LEN],
    by_name: BTreeMap<Vec<u8>, Vec<(blake3::Hash, Proof)>>,
}

impl Default for CheckedPasswords {
    fn default() -> CheckedPasswords {
        CheckedPasswords { key: random(), by_name: BTreeMap::new() }
    }
}

impl CheckedPasswords {
    /// Returns the proof if the password is right without a check.
    fn find(&self, users: &Directory, name: &[u8], password: &[u8]) -> Option<Proof> {
        let hash = blake3::keyed_hash(&self.key, password);
        // `blake3::Hash` compares in constant time.
        let known = self.by_name.get(name).into_iter().flatten().filter(|(known, _)| *known == hash);
        known.map(|(_, proof)| *proof).chain([Proof::Any]).find(|proof| users.admit(name, *proof).is_some())
    }

    fn add(&mut self, name: &[u8], password: &[u8], proof: Proof) {
        self.by_name.entry(name.to_vec()).or_default().push((blake3::keyed_hash(&self.key, password), proof));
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
        Check { connection, name: Vec::new(), password: Vec::new(), users, answer: Box::new(drop) }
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
        assert_eq!(next(&mut queue, now), Some((CROWD, 399)), "the newest first");
        queue.push(OTHER, check(1_000));
        queue.on_checked(CROWD, false, TOOK, now);
        assert_eq!(next(&mut queue, now), Some((OTHER, 1_000)));
    }

    #[test]
    fn each_wrong_password_in_a_row_makes_the_next_one_from_its_address_wait_longer() {
        let mut queue = Queue::default();
        let mut now = Instant::now();
        for failures in 1..=2 * LOGIN_PAUSE_FACTOR_MAX {
            queue.push(CROWD, check(1));
            assert_eq!(next(&mut queue, now), Some((CROWD, 1)));
            queue.on_checked(CROWD, false, TOOK, now);
            queue.push(CROWD, check(2));
            let pause = TOOK * failures.min(LOGIN_PAUSE_FACTOR_MAX);
            let Next::At(time) = queue.pop(now) else { panic!("no pause after {failures} failures") };
            assert_eq!(time, now + pause);
            now = time;
            assert_eq!(next(&mut queue, now), Some((CROWD, 2)));
        }
        queue.on_checked(CROWD, true, TOOK, now);
        queue.push(CROWD, check(3));
        assert_eq!(next(&mut queue, now), Some((CROWD, 3)), "a correct password ends the pause");
        assert!(matches!(queue.pop(now), Next::Never) && queue.sources.is_empty());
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
        checked.add(b"ana", b"secret", proof);
        assert_eq!(checked.find(&before, b"ana", b"secret"), Some(proof));
        assert_eq!([checked.find(&before, b"ana", b"secret2"), checked.find(&before, b"bob", b"secret")], [None; 2]);
        assert_eq!(checked.find(&users(line("ana", "other")), b"ana", b"secret"), None);
    }
}

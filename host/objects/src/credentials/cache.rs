//! Keeps credentials, and renews them before they expire.
//!
//! While the credentials are valid, a thread renews them, so a slow or failing source delays no
//! request. A request waits for the source only if the credentials are missing, expired or refused.
//! Times are those of the wall clock, which also advances while a machine is suspended.

use super::keys::Keys;
use crate::error::Error;
use rusty_s3::Credentials;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

/// The age at which credentials are renewed, unless half of their lifetime is less.
const RENEWAL: Duration = Duration::from_mins(10);
/// The pause after a renewal has failed.
const RETRY: Duration = Duration::from_secs(30);

pub(crate) struct Cache {
    fetch: Arc<dyn Fn() -> Result<Keys, Error> + Send + Sync>,
    current: Mutex<Option<Entry>>,
}

struct Entry {
    keys: Keys,
    /// When the next renewal begins.
    due: SystemTime,
    renewal: Option<JoinHandle<Result<Keys, Error>>>,
}

impl Entry {
    fn new(keys: Keys, now: SystemTime, pause: Duration) -> Entry {
        let left = keys.expiry.map_or(Duration::MAX, |expiry| expiry.duration_since(now).unwrap_or(Duration::ZERO));
        Entry { keys, due: now + pause.min(left / 2), renewal: None }
    }

    /// Takes over the result of a renewal that has ended.
    fn updated(mut self, now: SystemTime) -> Entry {
        let Some(thread) = self.renewal.take_if(|thread| thread.is_finished()) else { return self };
        match thread.join().expect("fetching credentials does not panic") {
            Ok(keys) if keys.expiry.is_none_or(|expiry| now < expiry) => Entry::new(keys, now, RENEWAL),
            // The failure matters only once the old credentials are useless, and then it recurs.
            Ok(_) | Err(_) => Entry::new(self.keys, now, RETRY),
        }
    }
}

impl Cache {
    pub(super) fn new(fetch: impl Fn() -> Result<Keys, Error> + Send + Sync + 'static) -> Cache {
        Cache { fetch: Arc::new(fetch), current: Mutex::new(None) }
    }

    /// Returns the credentials for a request. `refused` are those that the store has just refused.
    pub(crate) fn get(&self, now: SystemTime, refused: Option<&Credentials>) -> Result<Credentials, Error> {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        *current = current.take().map(|entry| entry.updated(now));
        if let Some(entry) = current.as_mut()
            && entry.keys.expiry.is_none_or(|expiry| now < expiry)
            && Some(&entry.keys.credentials) != refused
        {
            if now >= entry.due && entry.renewal.is_none() {
                let fetch = self.fetch.clone();
                // If there is no thread, the next request tries again.
                entry.renewal = std::thread::Builder::new().name("credentials".to_owned()).spawn(move || fetch()).ok();
            }
            return Ok(entry.keys.credentials.clone());
        }
        // The store judges keys that look expired on arrival, because this clock may be wrong.
        let entry = current.insert(Entry::new((self.fetch)()?, now, RENEWAL));
        Ok(entry.keys.credentials.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::super::keys::missing;
    use super::*;
    use std::sync::mpsc::{Sender, channel};

    fn at(minute: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_mins(minute)
    }

    fn keys(id: &str, expiry_minute: u64) -> Result<Keys, Error> {
        Ok(Keys { credentials: Credentials::new(id, "secret"), expiry: Some(at(expiry_minute)) })
    }

    /// A cache with the key `old`, whose source hangs until it is sent an answer.
    fn start(expiry_minute: u64) -> (Cache, Sender<Result<Keys, Error>>) {
        let (source, answers) = channel();
        let answers = Mutex::new(answers);
        let cache = Cache::new(move || answers.lock().unwrap().recv_timeout(Duration::from_secs(60)).unwrap());
        source.send(keys("old", expiry_minute)).unwrap();
        cache.get(at(0), None).unwrap();
        (cache, source)
    }

    fn await_renewal(cache: &Cache) {
        while !cache.current.lock().unwrap().as_ref().unwrap().renewal.as_ref().unwrap().is_finished() {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    #[test]
    fn keys_are_renewed_before_their_expiry_and_no_request_waits_for_that() {
        for (expiry, due) in [(4, 2), (60, 10)] {
            let (cache, source) = start(expiry);
            assert_eq!(cache.get(at(due), None).unwrap().key(), "old");
            source.send(keys("new", 99)).unwrap();
            await_renewal(&cache);
            assert_eq!(cache.get(at(due), None).unwrap().key(), "new");
        }
    }

    #[test]
    fn a_failed_renewal_is_repeated_and_matters_only_after_the_expiry() {
        let (cache, source) = start(60);
        for (minute, answer) in [(10, Err(missing("down"))), (11, keys("expired", 1)), (59, Err(missing("down")))] {
            source.send(answer).unwrap();
            cache.get(at(minute), None).unwrap();
            await_renewal(&cache);
            assert_eq!(cache.get(at(minute), None).unwrap().key(), "old");
        }
        source.send(Err(missing("still down"))).unwrap();
        assert_eq!(cache.get(at(60), None), Err(missing("still down")));
    }
}

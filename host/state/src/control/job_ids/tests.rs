use super::*;
use outboard_raft::SplitMix64;
use outboard_store::{MemoryStore, Store};

fn job(number: u64) -> String {
    format!(r#"{{"class":"SendInvoice","jid":"{number:024x}"}}"#)
}

fn add(ids: &mut JobIds, jobs: &[String]) {
    ids.add(jobs.iter().map(String::as_bytes));
}

fn find(ids: &mut JobIds, text: &str) -> Option<u64> {
    ids.find([text.as_bytes()].into_iter())
}

fn save(ids: &mut JobIds, store: &MemoryStore) {
    let mut txn = Transaction::new(store.view());
    ids.save(&mut txn).unwrap();
    txn.commit_command();
    store.commit(txn.into_batch(store.applied() + 1)).unwrap();
}

#[test]
fn the_search_finds_the_same_ids_as_splitting_the_text() {
    let mut random = SplitMix64::new(1);
    for _ in 0..2_000 {
        let word = |_| String::from_iter((0..random.below(90)).map(|_| b"09afAF-"[random.below(7) as usize] as char));
        let words = Vec::from_iter((0..4).map(word));
        let text = words.join(["g", "\"", "é", ", "][random.below(4) as usize]);

        let pieces = words.iter().flat_map(|word| word.as_bytes().chunks(64));
        let mut rest = text.as_bytes();
        assert!(std::iter::from_fn(|| next_id(&mut rest)).eq(pieces.filter(|piece| piece.len() >= 20)), "{text}");
    }
}

#[test]
fn a_retry_repeats_the_first_ids_of_its_job_and_a_sibling_or_a_child_does_not() {
    let [own, other, user, tag] = [1, 2, 3, 4].map(|digit| digit.to_string().repeat(32));
    for (job, retry, stranger) in [
        // The id comes first, as with Celery and Huey.
        (format!("{own} {own} {tag}"), format!("retry {own} {own} {other}"), format!("{other} {own}")),
        (own.clone(), format!("{own} failed for {user}"), format!("{other} {own}")),
        // The arguments come first, as with Sidekiq.
        (format!("{user} {own}"), format!("{user} {own} {tag}"), format!("{user} {other}")),
    ] {
        let mut ids = JobIds::default();
        add(&mut ids, &["queued at 1800000000000000000".to_owned(), job]);
        assert_eq!((find(&mut ids, &retry), find(&mut ids, &stranger)), (Some(0), None), "{retry}");
    }
}

#[test]
fn the_latest_jobs_are_known_whichever_batches_and_restarts_there_were() {
    let (mut random, mut handed_out) = (SplitMix64::new(1), Vec::new());
    let (mut ids, store) = (JobIds::default(), MemoryStore::new());
    let mut in_one_batch = JobIds::default();

    while handed_out.len() < 130_000 {
        // Some jobs are handed out again.
        let numbers = Vec::from_iter((0..random.below(1_000)).map(|_| random.below(300_000)));
        let jobs = Vec::from_iter(numbers.iter().copied().map(job));
        add(&mut ids, &jobs);
        add(&mut in_one_batch, &jobs);
        handed_out.extend(numbers);

        if random.below(2) == 0 {
            save(&mut ids, &store);
            if random.below(20) == 0 {
                ids = JobIds::load(&*store.view()).unwrap();
            }
        }
        find(&mut ids, "");
    }

    let latest: HashMap<u64, u64> = handed_out.iter().copied().zip(0..).collect();
    for number in (0..300_000).step_by(7) {
        let age = latest.get(&number).map_or(u64::MAX, |place| handed_out.len() as u64 - place);
        let found = find(&mut ids, &job(number));
        assert!(age > 100_000 || found == Some(latest[&number]), "job {number}");
        assert!(age < 101_000 || found.is_none(), "job {number}");
        assert_eq!(found, find(&mut in_one_batch, &job(number)), "job {number}");
    }

    let other = MemoryStore::new();
    save(&mut ids, &store);
    save(&mut in_one_batch, &other);
    assert!(read_all(&*store.view(), TABLE).unwrap() == read_all(&*other.view(), TABLE).unwrap());
}

#[test]
fn a_page_is_stored_as_fixed_bytes() {
    let (mut ids, store) = (JobIds::default(), MemoryStore::new());
    add(&mut ids, &[job(1) + &job(2)]);
    save(&mut ids, &store);

    let page = store.view().get(TABLE, &[0; 8]).unwrap().unwrap();
    assert_eq!(page[..], [1, 127, 90, 131, 27, 199, 242, 58, 160]);
}

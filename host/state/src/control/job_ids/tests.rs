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
fn a_retry_repeats_the_first_ids_of_its_job_and_a_sibling_or_a_child_does_not() {
    let [own, other, user, tag] = [1, 2, 3, 4].map(|digit| digit.to_string().repeat(32));
    for (job, retry, stranger) in [
        // The id comes first, as with Huey.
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
fn a_job_of_celery_is_known_by_its_id_whatever_its_body_and_its_headers_have() {
    let zeros = "A".repeat(20_000);
    let message = |id: &str, headers: &str| {
        format!(r#"{{"body": "{zeros}", "headers": {{{headers}}}, "properties": {{"correlation_id": "{id}"}}}}"#)
    };
    for id in ["order-17", "01ARZ3NDEKTSV4RRFFQ69G5FAV", "6a6acd57-0179-42fc-9be2-276b8db459bf"] {
        let mut ids = JobIds::default();
        add(&mut ids, &[message(id, "")]);

        let root = format!(r#""root_id": "{id}""#);
        assert_eq!(find(&mut ids, &message(id, &root)), Some(0));
        assert_eq!(find(&mut ids, &message("order-18", &root)), None);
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
        if random.below(50) == 0 {
            ids.drop_index();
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

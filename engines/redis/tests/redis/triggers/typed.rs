//! Triggers that watch the keys of a type, and the timers that they derive.

use std::collections::BTreeMap;

use outboard_sdk::testing::{TestEngine, continue_script, run_script};
use outboard_sdk::triggers::{Change, Event, KeyView, Output};
use outboard_sdk::{Field, Key, Random, ReadAccess, Result, Row, Rows, Store, View, command};
use redis_commands::key_types::Outlined;
use redis_commands::{self as redis, KeyType};

outboard_sdk::module! {
    name: "meters", version: "0.1.0", extends: redis::ENGINE, key_types: [METER], reports_keys: true,
    derives: { locate: { key_type: METER, tables: { SITES: Rows<Site> } } },
    on_write: { record: { key_type: METER } },
    commands: [install, reset, count, expire, sites, hasty],
}

const METER: KeyType<Meter> = KeyType::new("meter", 1).with_outline();

#[derive(Field)]
struct Meter {
    lease: Lease,
    count: u64,
}

#[derive(Field, Clone)]
struct Lease {
    site: String,
    until_ms: u64,
}

impl Outlined for Meter {
    type Outline = Lease;

    fn outline(&self) -> &Lease {
        &self.lease
    }
}

#[derive(Row)]
struct Site {
    #[key]
    key: String,
    site: String,
}

fn locate(key: &KeyView, out: &mut Output) -> Result<()> {
    let Lease { site, until_ms } = METER.outline(key, key.name())?.expect("the key is a meter");
    if site == "nosy" {
        METER.get(key, key.name())?;
    }
    if until_ms > 0 {
        out.schedule(until_ms, ("METER.EXPIRE", key.name()));
    }
    SITES.put(out, &Site { key: key.name().escape_ascii().to_string(), site });
    Ok(())
}

fn record(store: &mut Store, change: &Change) -> Result<()> {
    let event = if let Event::Changed(name) = change.event { name } else { "expired" };
    let call = format!("{} {event},", change.key.escape_ascii());
    store.select(9).call(("APPEND", "calls", call))
}

/// METER.INSTALL key site until_ms -- creates or moves a meter.
#[command(write, name = "METER.INSTALL")]
fn install(store: &mut Store, key: Key, site: String, until_ms: u64) -> Result<()> {
    let mut entry = METER.edit(store, &key)?;
    entry.value = Some(Meter { lease: Lease { site, until_ms }, count: 0 });
    entry.save("install")
}

/// METER.RESET key site -- the same with `put`, and without an end.
#[command(write, name = "METER.RESET")]
fn reset(store: &mut Store, key: Key, site: String) -> Result<()> {
    METER.put(store, &key, &Meter { lease: Lease { site, until_ms: 0 }, count: 0 }, "reset")
}

/// METER.COUNT key -- changes what is no part of the outline.
#[command(write, name = "METER.COUNT")]
fn count(store: &mut Store, key: Key) -> Result<()> {
    let mut entry = METER.edit(store, &key)?;
    entry.value.iter_mut().for_each(|meter| meter.count += 1);
    entry.parts.put(b"part", vec![1]);
    entry.save("count")
}

/// METER.EXPIRE key -- ends the lease.
#[command(write, name = "METER.EXPIRE")]
fn expire(store: &mut Store, key: Key) -> Result<()> {
    reset(store, key, "ended".into())
}

/// SITES -- the keys and sites of all meters.
#[command(read)]
fn sites(store: &View) -> Result<String> {
    Ok(SITES.current(store)?.range(store, ..).map(|Site { key, site }| format!("{key}={site},")).collect())
}

/// HASTY word ... -- runs a command, and then reads the table.
#[command(write)]
fn hasty(store: &mut Store, words: Vec<String>) -> Result<String> {
    store.call::<()>(words)?;
    sites(&store.view())
}

#[test]
fn a_trigger_gets_the_keys_of_its_type_when_their_outline_changes() {
    run_script(
        &ENGINE,
        r#"
        .sleep 0
        SET text 1                  => OK
        METER.INSTALL a roof 0      => OK
        METER.COUNT a               => OK
        METER.INSTALL a roof 0      => OK
        METER.RESET a roof          => OK
        METER.RESET a yard          => OK
        RENAME a b                  => OK
        COPY b text REPLACE         => (integer) 1
        SITES                       => "b=yard,text=yard,"
        SET text 1                  => OK
        PEXPIRE b 5                 => (integer) 1
        .sleep 1000
        SITES                       => ""
        HASTY SET text 2            => ""
        HASTY METER.RESET a roof    => (error) ERR SITES of meters lacks the writes of the running command; read it before writing keys, and not in a trigger
        METER.INSTALL a nosy 0      => (error) ERR a trigger of the type meter hears only of changes of the outline; read it with `outline`, or watch keys by their names
        .select 9
        GET calls => "a install,a reset,a rename_from,b rename_to,text copy_to,text set,b expire,b expired,"
    "#,
    );
}

#[test]
fn other_keys_cost_the_trigger_nothing() {
    let fuel = |engine| {
        let mut engine = run_script(engine, ".sleep 0");
        (0..2).for_each(|_| drop(engine.run("HINCRBY a f 1")));
        let of_write = engine.least_fuel();
        continue_script(&mut engine, ".repeat 2000 SET key:{n} 1 \n SWAPDB 0 1 => OK \n .select 1");
        (of_write, engine)
    };
    let (of_write, mut engine) = fuel(&ENGINE);
    assert_eq!(of_write, fuel(&redis::ENGINE).0);
    // A database without meters needs no scan. With one, a command scans only as much as it may.
    continue_script(&mut engine, "SITES => \"\" \n .repeat 15000 SET key:{n} 1 \n METER.RESET z roof => OK");
    continue_script(&mut engine, "SWAPDB 0 1 => OK \n .select 0");
    assert!(engine.run("SITES").starts_with("(error) TRYAGAIN"));
    continue_script(&mut engine, ".sleep 0 \n SITES => \"z=roof,\"");
}

/// What a key holds: a meter with its site and the end of its lease, or something else.
#[derive(Clone)]
struct Held {
    meter: Option<(String, u64)>,
    expires_ms: Option<u64>,
}

#[derive(Default)]
struct Model([BTreeMap<String, Held>; 2]);

impl Model {
    /// Returns a random command for a database, and applies it.
    fn step(&mut self, random: &mut Random, database: usize, now_ms: u64) -> String {
        let [key, other] = [(); 2].map(|()| format!("k{}", random.below(6)));
        let (site, soon_ms) = (format!("s{}", random.below(3)), now_ms + 500 + 1_000 * random.below(8));
        let own = &mut self.0[database];
        let held = own.get(&key).cloned();
        match random.below(16) {
            0..4 => {
                let until_ms = soon_ms * random.below(2);
                if held.as_ref().is_none_or(|held| held.meter.is_some()) {
                    let expires_ms = held.and_then(|held| held.expires_ms);
                    own.insert(key.clone(), Held { meter: Some((site.clone(), until_ms)), expires_ms });
                }
                format!("METER.INSTALL {key} {site} {until_ms}")
            }
            4..6 => format!("METER.COUNT {key}"),
            6 => {
                own.insert(key.clone(), Held { meter: None, expires_ms: None });
                ["SET {} 1", "MSET {} 1"][random.below(2) as usize].replace("{}", &key)
            }
            7 => {
                own.insert(key.clone(), Held { meter: None, expires_ms: None });
                format!("SUNIONSTORE {key} set")
            }
            8 => {
                own.remove(&key);
                format!("DEL {key}")
            }
            9..11 => {
                own.remove(&key).map(|held| own.insert(other.clone(), held));
                format!("RENAME {key} {other}")
            }
            11 => {
                held.map(|held| own.insert(other.clone(), held));
                format!("COPY {key} {other} REPLACE")
            }
            12 => {
                if held.is_some() && !self.0[1 - database].contains_key(&key) {
                    let moved = self.0[database].remove_entry(&key);
                    self.0[1 - database].extend(moved);
                }
                format!("MOVE {key} {}", 1 - database)
            }
            13 => {
                own.entry(key.clone()).and_modify(|held| held.expires_ms = Some(soon_ms));
                format!("PEXPIREAT {key} {soon_ms}")
            }
            14 => {
                held.map(|held| own.insert(other.clone(), Held { expires_ms: None, ..held }));
                format!("EVAL redis.call('restore','{other}',0,redis.call('dump','{key}'),'replace') 0")
            }
            _ if random.below(4) == 0 => {
                own.clear();
                "FLUSHDB".to_owned()
            }
            _ => {
                self.0.swap(0, 1);
                "SWAPDB 0 1".to_owned()
            }
        }
    }

    fn pass_time(&mut self, now_ms: u64, runs_timers: bool) {
        for keys in &mut self.0 {
            keys.retain(|_, held| held.expires_ms.is_none_or(|expires_ms| expires_ms > now_ms));
            for meter in keys.values_mut().filter_map(|held| held.meter.as_mut()) {
                if runs_timers && (1..=now_ms).contains(&meter.1) {
                    *meter = ("ended".to_owned(), 0);
                }
            }
        }
    }

    fn sites(&self, database: usize) -> String {
        self.0[database].iter().filter_map(|(key, held)| Some(format!("{key}={},", held.meter.as_ref()?.0))).collect()
    }
}

#[test]
fn tables_and_timers_follow_the_keys_of_a_type_through_random_histories() {
    for seed in 0..12 {
        let (mut random, mut model) = (Random::new(seed), Model::default());
        let mut engine: TestEngine = run_script(&ENGINE, ".sleep 0");
        let (mut is_installed, mut history) = (true, Vec::new());
        for _ in 0..200 {
            let database = random.below(2) as usize;
            engine.context_mut().database = database as u32;
            // The scan has to skip whole pages of other keys.
            let others = (0..random.below(2) * 40).flat_map(|it| [format!("k{}:{it}", it % 6), "1".to_owned()]);
            engine.call(&Vec::from_iter(["MSET".to_owned()].into_iter().chain(others))).ok();
            engine.run("SADD set 1");
            let before = model.0.clone();
            let line = model.step(&mut random, database, engine.now_ms());
            if engine.call(&Vec::from_iter(line.split(' '))).is_err() && !is_installed {
                model.0 = before;
            }
            history.push(format!("{database} {line}"));
            if random.below(25) == 0 {
                is_installed = !is_installed;
                engine.upgrade(if is_installed { &ENGINE } else { &redis::ENGINE });
                history.push(format!("is_installed: {is_installed}"));
            }
            engine.sleep_ms(1_000 * random.below(2));
            model.pass_time(engine.now_ms(), is_installed);
            for database in (0..2).filter(|_| is_installed) {
                engine.context_mut().database = database as u32;
                assert_eq!(engine.run("SITES"), format!("{:?}", model.sites(database)), "{seed}: {history:#?}");
            }
        }
    }
}

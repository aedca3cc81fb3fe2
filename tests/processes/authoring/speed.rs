//! How often engines are compiled, and the CPU time of an author's commands.

use super::{Project, until_said};
use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, read, temp_dir, write_file};

#[test]
fn the_first_start_with_a_file_compiles_it_once() {
    // A custom section of 512 KiB, from which size on the log mentions each compilation.
    let section = [&[0, 0x80, 0x80, 0x20][..], &[0; 512 << 10]].concat();
    let home = temp_dir();
    let file = home.path().join("padded.wasm").display().to_string();
    write_file(&file, [outboard_embedded::KV_BASIC, &section].concat());
    let demo = Program::new(OUTBOARD, home.path()).run(["demo", "-vv", "--engine", &file, "--exec", "put a 1"]).ok();
    let mut cluster = Cluster::create(OUTBOARD, 1).with_engine(&file);
    cluster.set_environment(1, vec![("OUTBOARD_LOG".to_owned(), "info".to_owned())]);
    for log in [demo.stderr, cluster.started().log(1)] {
        assert_eq!(log.matches("compiling an engine").count(), 1, "{log}");
    }
}

/// The CPU time in seconds that a process and its ended descendants have used.
fn cpu_seconds(process: impl std::fmt::Display) -> f64 {
    let stat = read(format!("/proc/{process}/stat"));
    let (_, fields) = stat.rsplit_once(") ").expect("the name is in parentheses");
    let ticks = fields.split(' ').skip(11).take(4).map(|ticks| ticks.parse::<f64>().expect("a number"));
    ticks.sum::<f64>() / rustix::param::clock_ticks_per_second() as f64
}

#[test]
#[ignore = "a measurement"]
fn saving_an_extension_manually() {
    let project = Project::new("visits", &["--extends", "redis"]);
    let mut dev = project.spawn(OUTBOARD, &["engine", "dev"]);
    until_said(&mut dev, "Every saved file", || ());
    println!("first start of engine dev: {:.1} s", cpu_seconds(dev.pid()));
    for (old, new) in [("/ 1000", "/ 2000"), ("/ 2000", "/ 3000"), ("/ 3000", "/ 1000")] {
        let before = cpu_seconds(dev.pid());
        until_said(&mut dev, "is live after", || project.replace("src/lib.rs", old, new));
        println!("a save: {:.1} s", cpu_seconds(dev.pid()) - before);
    }
    for command in ["test", "build"] {
        let before = cpu_seconds("self");
        project.run(&["engine", command]).ok();
        println!("first engine {command}: {:.1} s", cpu_seconds("self") - before);
    }
}

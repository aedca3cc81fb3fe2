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

/// The number of saves of each kind of which a median is taken.
const ROUNDS: usize = 5;

/// Makes the change of a round in the source of an extension.
type Edit = fn(&Project, usize);

const EDITS: [(&str, Edit); 2] = [
    ("a new line in a command", |project, round| {
        let line = format!("    assert!(page.len() != 10{round}, \"the check of round {round} has failed\");\n");
        project.replace("src/lib.rs", "    let time_ms", &(line + "    let time_ms"));
    }),
    ("a new command", |project, round| {
        let command = format!(
            "/// SUM{round} n -- adds up.\n#[command(read)]\nfn sum{round}(_: &View, n: u64) -> Result<String> {{\n    \
             Ok(format!(\"{round}: {{}}\", (0..n).sum::<u64>()))\n}}\n"
        );
        let listed = format!("commands: [sum{round}, ");
        project.edit("src/lib.rs", |text| text.replacen("commands: [", &listed, 1) + &command);
    }),
];

/// `PROGRAMS` can name several programs, separated by colons. They take turns, so that the load of
/// the machine affects all alike.
#[test]
#[ignore = "a measurement"]
fn saving_an_extension_manually() {
    let programs = std::env::var("PROGRAMS").unwrap_or_else(|_| OUTBOARD.to_owned());
    let mut authors = Vec::new();
    for program in programs.split(':') {
        let project = Project::new("visits", &["--extends", "redis"]);
        // Each program unpacks its own SDK, and builds it in the project.
        let mut dev = project.spawn("env", &["-u", "CARGO_TARGET_DIR", program, "engine", "dev"]);
        until_said(&mut dev, "Every saved file", || ());
        println!("{program}: the first start of engine dev takes {:.1} s", cpu_seconds(dev.pid()));
        authors.push((program, project, dev));
    }
    for (name, edit) in EDITS {
        let mut seconds = vec![Vec::new(); authors.len()];
        for round in 0..ROUNDS {
            for ((_, project, dev), seconds) in authors.iter_mut().zip(&mut seconds) {
                let before = cpu_seconds(dev.pid());
                until_said(dev, "is live after", || edit(project, round));
                seconds.push(cpu_seconds(dev.pid()) - before);
            }
        }
        for ((program, ..), mut seconds) in authors.iter().zip(seconds) {
            seconds.sort_by(f64::total_cmp);
            println!("{program}: {name} takes {:.1} s, the median of {seconds:.1?}", seconds[ROUNDS / 2]);
        }
    }
}

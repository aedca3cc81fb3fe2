//! Runs programs with a wrong wall clock, using libfaketime.

use crate::{Program, require_program};

const ATTEMPTS_MAX: usize = 100;

/// Starts programs with a wrong wall clock. Their monotonic clocks stay correct.
#[derive(Clone, Debug)]
pub struct WrongClocks {
    /// Value of `LD_PRELOAD`.
    preload: String,
}

impl WrongClocks {
    /// Fails the test if `faketime` is not installed.
    pub fn find() -> WrongClocks {
        require_program("faketime", "faketime");
        let home = std::env::temp_dir();
        // `faketime` fails if a killed process with the same id has left its semaphore behind. Each
        // attempt has another id.
        let attempt = || Program::new("faketime", &home).run(["-f", "+0", "env"]);
        let mut attempts = std::iter::repeat_with(attempt).take(ATTEMPTS_MAX);
        let environment =
            attempts.find(|result| result.text().contains("LD_PRELOAD=")).unwrap_or_else(|| attempt().ok());
        let preload = environment.text().lines().find_map(|line| line.strip_prefix("LD_PRELOAD="));
        let preload = preload.expect("faketime sets LD_PRELOAD").replace("libfaketime.so", "libfaketimeMT.so");
        WrongClocks { preload }
    }

    /// Returns the environment for a wall clock with this offset (`+30d`, `-1h`) or speed
    /// (`+0 x2`).
    pub fn environment(&self, fake_time: &str) -> Vec<(String, String)> {
        let pairs =
            [("LD_PRELOAD", self.preload.as_str()), ("FAKETIME", fake_time), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")];
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec()
    }
}

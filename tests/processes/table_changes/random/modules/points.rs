//! What the model knows about changes of the key type of `points`.

use super::{Run, Value, reads};

/// Whether a warning about the change itself has a cause, whichever keys exist.
pub(super) fn is_about_versions(warning: &str, from: u8, to: u8) -> bool {
    warning.contains("once the new engine has written") && !reads(from, to)
        || warning.contains("points 1.0.0 is older") && from == 9
}

/// The version whose form a key has once this version has exported and imported it.
pub(super) fn writer_after_import(writer: u8, points: u8) -> u8 {
    match (writer, points) {
        // The form for Redis has no encoding.
        (1 | 4 | 8 | 9, 2) => 2,
        (8 | 9, 1 | 4 | 6 | 7) => 1,
        (1 | 2 | 4 | 7, 9) => 9,
        _ => writer,
    }
}

impl Run {
    /// Takes over the losses of a change, after checking that the operator was `told` of each.
    pub(super) fn adopt_losses(&mut self, told: &str) {
        for (database, keys) in self.databases.iter_mut().enumerate() {
            self.app.call(&format!("SELECT {database}"));
            keys.retain(|key, value| {
                let Value::Point { numbers, is_named, .. } = value else { return true };
                if self.app.call(&format!("EXISTS {key}")) == "0" {
                    assert!(told.contains("would be deleted"), "{key} is deleted unannounced");
                    return false;
                }
                *is_named |= told.contains("values of point-one.z would be lost");
                // A value that was given up can return until its key is written.
                let found = self.app.call(&format!("POINT {key}"));
                let start = &numbers[..numbers.len() - 1];
                if *is_named && [format!("{start}0"), format!("{start}3")].contains(&found) {
                    *numbers = found;
                }
                true
            });
        }
    }
}

//! The local time zone. The C library takes a zone that it cannot find for UTC, which would move a
//! time by hours without a word, so this module reads the zone itself.

use std::io::{self, Read};
use std::sync::LazyLock;
use tz::{LocalTimeType, TimeZone, TimeZoneSettings};

const MACHINE_FILE: &str = "/etc/localtime";
/// The file of a zone has a few kilobytes.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The rules of a time zone.
#[derive(Debug)]
pub(super) struct Zone(TimeZone);

/// Returns the zone of `TZ` or else of the machine, or what is wrong with it.
pub(super) fn local() -> Result<&'static Zone, &'static str> {
    static LOCAL: LazyLock<Result<Zone, String>> = LazyLock::new(|| match std::env::var_os("TZ") {
        Some(name) => Zone::named(&name.to_string_lossy()),
        None => Zone::of_machine(MACHINE_FILE),
    });
    LOCAL.as_ref().map_err(String::as_str)
}

impl Zone {
    /// Reads a value of `TZ`: a name, a file, or a POSIX rule such as `CET-1`.
    pub(super) fn named(name: &str) -> Result<Zone, String> {
        // These need no files.
        if matches!(name.strip_prefix(':').unwrap_or(name), "" | "UTC" | "Etc/UTC" | "GMT") {
            return Ok(Zone(TimeZone::utc()));
        }
        let own = std::env::var("TZDIR").ok();
        let folders: Vec<&str> =
            own.as_deref().into_iter().chain(TimeZoneSettings::DEFAULT_DIRECTORIES.to_vec()).collect();
        let settings = TimeZoneSettings::new(&folders, |path| Ok(read(path)?));
        settings.parse_posix_tz(name).map(Zone).map_err(|_| {
            format!(
                "the time zone TZ={} is unknown or unreadable; set TZ to a name such as Europe/Berlin or UTC, and \
                 install the package tzdata if it is missing",
                name.escape_debug()
            )
        })
    }

    /// Reads the file of the machine's zone. A machine without one uses UTC, but a link that leads
    /// nowhere was meant to name another zone.
    fn of_machine(path: &str) -> Result<Zone, String> {
        if std::fs::symlink_metadata(path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
            return Ok(Zone(TimeZone::utc()));
        }
        let bytes = read(path).map_err(|error| error.to_string());
        let zone = bytes.and_then(|bytes| TimeZone::from_tz_data(&bytes).map_err(|error| error.to_string()));
        zone.map(Zone).map_err(|why| {
            format!("cannot read the time zone in {path}: {why}; repair it, or set TZ to a name such as Europe/Berlin")
        })
    }

    /// Returns the offset from UTC at a time, both in milliseconds. It has whole minutes.
    pub(super) fn offset_ms(&self, time_ms: i64) -> i64 {
        i64::from(self.at(time_ms).ut_offset() / 60) * 60_000
    }

    /// Returns what `date` calls the zone at a time, such as `CEST`.
    pub(super) fn abbreviation(&self, time_ms: i64) -> &str {
        Some(self.at(time_ms).time_zone_designation()).filter(|name| !name.is_empty()).unwrap_or("UTC")
    }

    fn at(&self, time_ms: i64) -> &LocalTimeType {
        let zone = self.0.as_ref();
        // A file without a rule for the future keeps its last offset.
        let last = || &zone.local_time_types()[zone.transitions().last().map_or(0, |it| it.local_time_type_index())];
        zone.find_local_time_type(time_ms.div_euclid(1_000)).unwrap_or_else(|_| last())
    }
}

fn read(path: &str) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_that_cannot_be_found_is_not_taken_for_utc() {
        for name in
            ["Europe/Berln", ":Europe/Berln", "Europe", "Berlin", "CEST", "+01:00", "/no/such/file", "/dev/zero"]
        {
            let error = Zone::named(name).expect_err(name);
            assert!(error.contains(name) && error.contains("Europe/Berlin"), "{error}");
        }
        for (name, minutes) in [("", 0), ("UTC", 0), (":UTC", 0), ("CET-1", 60), ("<+0545>-5:45", 345), ("UTC+3", -180)]
        {
            assert_eq!(Zone::named(name).expect(name).offset_ms(0), minutes * 60_000, "{name}");
        }
    }

    #[test]
    fn a_machine_without_a_zone_uses_utc_but_a_broken_one_is_an_error() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = |name: &str| folder.path().join(name).display().to_string();
        assert_eq!(Zone::of_machine(&path("missing")).expect("UTC").offset_ms(0), 0);
        std::os::unix::fs::symlink(path("missing"), path("link")).expect("a link");
        std::fs::write(path("text"), "Europe/Berlin\n").expect("a file");
        for name in ["link", "text", ""] {
            assert!(Zone::of_machine(&path(name)).expect_err(name).contains("set TZ"));
        }
    }
}

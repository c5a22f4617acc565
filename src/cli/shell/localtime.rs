//! Formats dates in the machine's time zone, like Java's `Date.toString`.
//!
//! If the time zone cannot be determined, or the year has more than four digits, a date is printed in UTC and
//! labeled as such.

use crate::types::java::java_date;
use jiff::Timestamp;
use jiff::tz::TimeZone;

/// Formats milliseconds since the Unix epoch, for example as `Fri Nov 20 08:14:32 CET 2026`.
pub(crate) fn date(millis: i64) -> String {
    local_zone().and_then(|zone| in_zone(millis, &zone)).unwrap_or_else(|| java_date(millis))
}

fn local_zone() -> Option<TimeZone> {
    TimeZone::tzif("localtime", &std::fs::read("/etc/localtime").ok()?).ok()
}

fn in_zone(millis: i64, zone: &TimeZone) -> Option<String> {
    let seconds = millis.div_euclid(1000);
    let info = zone.to_offset_info(Timestamp::from_second(seconds).ok()?);
    let shifted = (seconds + i64::from(info.offset().seconds())) * 1000;
    let name = match info.abbreviation() {
        "" => "UTC",
        name => name,
    };
    // `java_date` formats only UTC, so give it the shifted time and replace the name of the zone.
    Some(java_date(shifted).replacen(" UTC ", &format!(" {name} "), 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_follow_the_zone_and_its_summer_time() {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        assert_eq!(in_zone(1_795_162_472_000, &zone).as_deref(), Some("Fri Nov 20 09:14:32 CET 2026"));
        assert_eq!(in_zone(1_784_563_200_000, &zone).as_deref(), Some("Mon Jul 20 18:00:00 CEST 2026"));
        assert_eq!(in_zone(0, &TimeZone::UTC).as_deref(), Some("Thu Jan 01 00:00:00 UTC 1970"));
        assert!(date(i64::MAX).contains("UTC"), "an out-of-range date must still be formatted");
    }
}

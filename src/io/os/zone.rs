//! The time zone in which logs and the shell show times.
//!
//! ZooKeeper's formats do not name a zone, so people and log shippers read them as local time. Times are in UTC
//! until [`select`] has been called, and if the zone cannot be determined.

use std::sync::OnceLock;

use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};

use crate::types::java::{java_date, java_iso8601};

static SELECTED: OnceLock<TimeZone> = OnceLock::new();

/// Selects the zone with this value of Java's `user.timezone`, or else the system's. Returns false if the name is
/// unknown. Only the first call has an effect.
pub fn select(name: Option<&str>) -> bool {
    let named = name.and_then(by_java_name);
    let is_known = name.is_none() || named.is_some();
    SELECTED.get_or_init(|| named.unwrap_or_else(|| TimeZone::try_system().unwrap_or(TimeZone::UTC)));
    is_known
}

/// Finds a zone of the system's database, or one such as `GMT+8` or `GMT+08:00`, which in Java is east of UTC.
fn by_java_name(name: &str) -> Option<TimeZone> {
    let Some(offset) = name.strip_prefix("GMT").filter(|rest| rest.starts_with(['+', '-'])) else {
        return TimeZone::get(name).ok();
    };
    let digits = offset[1..].replace(':', "");
    let number = i32::from(digits.parse::<u16>().ok()?);
    let minutes = if digits.len() > 2 { number / 100 * 60 + number % 100 } else { number * 60 };
    let sign = if offset.starts_with('-') { -1 } else { 1 };
    Offset::from_seconds(sign * minutes * 60).ok().map(TimeZone::fixed)
}

/// A point in time with the offset from UTC that applies to it.
#[derive(Debug, Clone)]
pub struct LocalTime {
    millis: i64,
    offset: Offset,
    zone: &'static TimeZone,
}

impl LocalTime {
    /// Converts milliseconds since the Unix epoch. A year with more than four digits stays in UTC.
    pub fn of(millis: i64) -> LocalTime {
        static UTC: TimeZone = TimeZone::UTC;
        let zone = SELECTED.get().filter(|_| Timestamp::from_millisecond(millis).is_ok());
        LocalTime::in_zone(millis, zone.unwrap_or(&UTC))
    }

    fn in_zone(millis: i64, zone: &'static TimeZone) -> LocalTime {
        let offset = zone.to_offset(Timestamp::from_millisecond(millis).unwrap_or_default());
        LocalTime { millis, offset, zone }
    }

    pub(crate) fn offset_seconds(&self) -> i32 {
        self.offset.seconds()
    }

    fn shifted(&self) -> i64 {
        self.millis + i64::from(self.offset.seconds()) * 1000
    }

    /// Formats the time like logback's `%d{ISO8601}`: `2026-11-20 08:14:32,123`.
    pub fn iso8601(&self) -> String {
        java_iso8601(self.shifted())
    }

    /// Formats the time like Java's `Date.toString`: `Fri Nov 20 08:14:32 CET 2026`.
    pub fn date(&self) -> String {
        let info = self.zone.to_offset_info(Timestamp::from_millisecond(self.millis).unwrap_or_default());
        let name = Some(info.abbreviation()).filter(|name| !name.is_empty()).unwrap_or("UTC");
        java_date(self.shifted()).replacen(" UTC ", &format!(" {name} "), 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: i64, zone: TimeZone) -> LocalTime {
        LocalTime::in_zone(millis, Box::leak(Box::new(zone)))
    }

    #[test]
    fn dates_follow_the_zone_and_its_summer_time() {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        assert_eq!(at(1_795_162_472_000, zone.clone()).date(), "Fri Nov 20 09:14:32 CET 2026");
        assert_eq!(at(1_784_563_200_000, zone).date(), "Mon Jul 20 18:00:00 CEST 2026");
        assert_eq!(at(0, TimeZone::UTC).date(), "Thu Jan 01 00:00:00 UTC 1970");
        assert!(
            LocalTime::of(i64::MAX).date().contains("UTC"),
            "an out-of-range date must still be formatted"
        );
    }

    #[test]
    fn offsets_have_javas_sign() {
        for (name, time) in
            [("GMT+8", "08:00"), ("GMT+08:00", "08:00"), ("GMT+0530", "05:30"), ("GMT-1", "23:00")]
        {
            assert_eq!(&at(0, by_java_name(name).unwrap()).iso8601()[11..16], time, "{name}");
        }
        assert!(["GMT+", "GMT+99", "GMT+八", "Asia/Nowhere"].iter().all(|name| by_java_name(name).is_none()));
    }
}

//! Reads `--since` and `--until`. A search changes nothing, so unlike a restore point they may be local times.

use std::str::FromStr;

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{Disambiguation, TimeZone};
use jiff::{Timestamp, ZonedDateTime};

use crate::backup::point::parse_time;
use crate::common::age::parse_age_ms;
use crate::common::error::CommandError;
use crate::os::clock;
use crate::types::java::rfc3339;

/// A year in which every day of the journal's format exists.
const LEAP_YEAR: i16 = 2000;

/// A time as it was given on the command line.
#[derive(Debug, Clone, Copy)]
pub(crate) enum TimeSpec {
    AgeMs(i64),
    UnixMs(i64),
    Local(DateTime),
    /// A local time as `journalctl` prints it.
    WithoutYear(DateTime),
    TimeOfDay(Time),
}

impl FromStr for TimeSpec {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<TimeSpec, Self::Err> {
        let journal = || DateTime::strptime("%Y %b %d %H:%M:%S%.f", format!("{LEAP_YEAR} {text}")).ok();
        // The parsers of local times would accept a zone and ignore it, and take a bare number for an hour.
        let has_only =
            |text: &str, marks: &str| text.chars().all(|c| c.is_ascii_digit() || marks.contains(c));
        let civil = |text: &str| text.parse::<DateTime>().ok().filter(|_| has_only(text, "-T :,."));
        let utc = || TimeZone::UTC.to_timestamp(civil(text.strip_suffix("UTC")?.trim_end())?).ok();
        let padding = if text.find(':') == Some(1) { "0" } else { "" };
        let time_of_day = || {
            format!("{padding}{text}").parse().ok().filter(|_| has_only(text, ":,.") && text.contains(':'))
        };
        parse_age_ms(text)
            .ok()
            .map(TimeSpec::AgeMs)
            .or_else(|| parse_time(text).map(TimeSpec::UnixMs))
            .or_else(|| utc().map(|time| TimeSpec::UnixMs(time.as_millisecond())))
            .or_else(|| civil(text).map(TimeSpec::Local))
            .or_else(|| journal().map(TimeSpec::WithoutYear))
            .or_else(|| time_of_day().map(TimeSpec::TimeOfDay))
            .ok_or(
                "expected an age (90s, 30m, 2h, 7d), a local time (03:12, \"2026-11-20 03:12:00,123\", \"Nov 20 03:12:00\"), \
                 or a time with an offset (2026-11-20T03:12:00Z, 2026-11-20T03:12:00+08:00, \"2026-11-20 03:12:00,123 UTC\")",
            )
    }
}

impl TimeSpec {
    /// Returns the start of a period. If the clocks were set back and the time occurred twice, it is the earlier one.
    fn as_start(self, now: &ZonedDateTime) -> Result<i64, jiff::Error> {
        self.resolve(now, Disambiguation::Earlier)
    }

    /// Returns the end of a period. A time of day is the first such time from the period's start on.
    fn as_end(self, start_ms: Option<i64>, now: &ZonedDateTime) -> Result<i64, jiff::Error> {
        let (TimeSpec::TimeOfDay(time), Some(start_ms)) = (self, start_ms) else {
            return self.resolve(now, Disambiguation::Later);
        };
        let start = now.time_zone().to_datetime(Timestamp::from_millisecond(start_ms)?);
        let day = if time < start.time() { start.date().tomorrow()? } else { start.date() };
        TimeSpec::Local(day.to_datetime(time)).resolve(now, Disambiguation::Later)
    }

    fn resolve(self, now: &ZonedDateTime, choice: Disambiguation) -> Result<i64, jiff::Error> {
        let local = match self {
            TimeSpec::AgeMs(age) => return Ok(now.timestamp().as_millisecond() - age),
            TimeSpec::UnixMs(ms) => return Ok(ms),
            TimeSpec::Local(local) => local,
            TimeSpec::WithoutYear(local) => {
                let is_last_year = (local.month(), local.day()) > (now.month(), now.day());
                Date::new(now.year() - i16::from(is_last_year), local.month(), local.day())?
                    .to_datetime(local.time())
            }
            TimeSpec::TimeOfDay(time) if time > now.time() => now.date().yesterday()?.to_datetime(time),
            TimeSpec::TimeOfDay(time) => now.date().to_datetime(time),
        };
        Ok(now.time_zone().to_ambiguous_timestamp(local).disambiguate(choice)?.as_millisecond())
    }
}

/// Returns the start and the end of a period, and prints how they were read.
pub(crate) fn announce(
    since: Option<TimeSpec>,
    until: Option<TimeSpec>,
) -> Result<(Option<i64>, Option<i64>), CommandError> {
    let invalid =
        |e: jiff::Error| CommandError::Usage(format!("--since or --until is not a valid time: {e}"));
    let zone = TimeZone::try_system().unwrap_or(TimeZone::UTC);
    let now = Timestamp::from_millisecond(clock::wall_ms()).map_err(invalid)?.to_zoned_datetime(zone);
    let since = since.map(|since| since.as_start(&now)).transpose().map_err(invalid)?;
    let until = until.map(|until| until.as_end(since, &now)).transpose().map_err(invalid)?;
    for (option, ms) in [("--since", since), ("--until", until)] {
        if let Some(ms) = ms {
            eprintln!("{option} is {}", describe(ms, now.time_zone()));
        }
    }
    if since.zip(until).is_some_and(|(since, until)| since > until) {
        return Err(CommandError::Usage("--since is later than --until".to_owned()));
    }
    if since.is_some_and(|since| since > clock::wall_ms()) {
        return Err(CommandError::Usage("--since is in the future; check its time zone".to_owned()));
    }
    Ok((since, until))
}

/// Formats a time in `zone`, and in UTC as the events have it.
fn describe(ms: i64, zone: &TimeZone) -> String {
    match Timestamp::from_millisecond(ms) {
        Ok(time) => {
            format!("{} ({})", time.to_zoned_datetime(zone.clone()).strftime("%F %T %:z"), rfc3339(ms))
        }
        Err(_) => rfc3339(ms),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_is_read_in_the_local_zone() {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let now = "2027-01-02T03:15:00+01:00".parse::<Timestamp>().unwrap().to_zoned_datetime(zone);
        for (since, until, start, end) in [
            ("3:00", "03:30", "2027-01-02T02:00:00Z", "2027-01-02T02:30:00Z"),
            ("23:50", "00:10:05", "2027-01-01T22:50:00Z", "2027-01-01T23:10:05Z"),
            ("2026-07-01 20:12:01,123", "21:00", "2026-07-01T18:12:01.123Z", "2026-07-01T19:00:00Z"),
            ("Dec 31 20:12:01", "Jan 02 01:00:00.5", "2026-12-31T19:12:01Z", "2027-01-02T00:00:00.5Z"),
            ("2026-10-25 02:30", "2026-10-25T02:30", "2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z"),
            (
                "2026-07-01 20:12:01,123 UTC",
                "2026-07-01 21:00 UTC",
                "2026-07-01T20:12:01.123Z",
                "2026-07-01T21:00:00Z",
            ),
            ("2027-01-01 08:00-05:00", "15m", "2027-01-01T13:00:00Z", "2027-01-02T02:00:00Z"),
        ] {
            let start_ms = since.parse::<TimeSpec>().unwrap().as_start(&now).ok();
            let end_ms = until.parse::<TimeSpec>().unwrap().as_end(start_ms, &now).ok();
            assert_eq!((start_ms, end_ms), (parse_time(start), parse_time(end)), "{since} to {until}");
        }
    }

    #[test]
    fn a_zone_is_never_ignored_and_an_impossible_time_is_refused() {
        let zones =
            ["03:00Z", "03:00-05:00", "03:00 UTC", "2027-01-02 03:00[UTC]", "2027-01-02 03:00+08:00 UTC"];
        for text in ["", "10", "25:00", "2027-02-30 03:00"].into_iter().chain(zones) {
            assert!(text.parse::<TimeSpec>().is_err(), "{text}");
        }
    }
}
